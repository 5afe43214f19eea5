// The disk model of the power loss tests, on traces that are written out here.
#include "harness/crash/crash_disk.hpp"

#include <catch2/catch_test_macros.hpp>
#include <set>
#include <string>
#include <string_view>

#include "harness/storage/whole_file.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::crash {
namespace {

/// Builds the trace of one file, which holds `synced` when the changes begin.
class OneFileTrace {
 public:
  explicit OneFileTrace(std::string_view synced) {
    add({.kind = TraceKind::create, .path_size = 4}, "file");
    write(0, synced);
    add({.kind = TraceKind::sync, .upto = 2});
    add({.kind = TraceKind::sync_directory, .upto = 3});
  }

  OneFileTrace& write(std::uint64_t offset, std::string_view data) {
    const auto size = static_cast<std::uint32_t>(data.size());
    return add({.kind = TraceKind::write, .offset = offset, .data_size = size}, data);
  }
  OneFileTrace& resize(std::uint64_t size) { return add({.kind = TraceKind::resize, .offset = size}); }

  /// What the process reads after the last change.
  std::string intact() const {
    const Trace trace = read();
    CrashDisk disk(trace);
    disk.advance(trace.records().size());
    return contents_of(disk.intact());
  }

  /// What many power losses after the last change leave.
  std::set<std::string> after_crashes() const {
    const Trace trace = read();
    CrashDisk disk(trace);
    disk.advance(trace.records().size());
    test::Random random(1);
    std::set<std::string> out;
    for (int i = 0; i < 1'000; ++i) out.insert(contents_of(disk.crash(random)));
    return out;
  }

 private:
  OneFileTrace& add(const TraceHeader& header, std::string_view rest = {}) {
    bytes_.append(reinterpret_cast<const char*>(&header), sizeof(header)).append(rest);
    return *this;
  }

  Trace read() const {
    const test::TemporaryDirectory scratch("trace");
    test::write_file(scratch.path() + "/trace", bytes_);
    return Trace::read(scratch.path() + "/trace");
  }

  /// Shows a zero byte as a dot.
  static std::string contents_of(const Image& image) {
    std::string bytes;
    Image::contents(image.files.at("file"), bytes);
    for (char& byte : bytes) byte = byte == '\0' ? '.' : byte;
    return bytes;
  }

  std::string bytes_;
};

TEST_CASE("crash disk: bytes that an unsynced truncation removed read as zeros when the file grows again") {
  CHECK(OneFileTrace("abcdef").resize(2).resize(5).intact() == "ab...");
  CHECK(OneFileTrace("abcdef").resize(2).write(4, "X").intact() == "ab..X");
  CHECK(OneFileTrace("ab").write(1, "XYZ").write(5, "W").resize(2).resize(6).intact() == "aX....");
}

TEST_CASE("crash disk: a power loss leaves zeros or the old bytes where a truncated file has grown again") {
  CHECK(OneFileTrace("abcdef").resize(2).resize(5).after_crashes() ==
        std::set<std::string>{"abcdef", "ab", "ab...", "abcde"});
}

}  // namespace
}  // namespace peerq::crash
