// Cases: what comes from a process that is no transport of ours, or dies.

#include <algorithm>
#include <array>
#include <bit>
#include <fstream>
#include <limits>

#include "peerq/port/framing.hpp"
#include "testkit/transport_cases.hpp"

namespace peerq::testkit::stage {

namespace {

/// A stream to a new host, and the connection that the host made of it.
struct Raw {
  std::shared_ptr<Host> host;
  std::unique_ptr<RawStream> stream;
  End other;
};

Raw connect_raw(Stage& stage, HostOptions options = {}) {
  Raw raw;
  raw.host = stage.listen(std::move(options));
  raw.stream = stage.subject().connect_raw(raw.host->address());
  expect(raw.stream != nullptr, "connect_raw returned no stream");
  raw.other = stage.accepted(*raw.host);
  return raw;
}

std::vector<std::byte> framed(const SharedBytes& frame) {
  const auto head = port::frame_head(frame.size());
  std::vector<std::byte> bytes(head.size() + frame.size() + port::padding_of(frame.size()));
  std::copy(head.begin(), head.end(), bytes.begin());
  std::copy(frame.bytes().begin(), frame.bytes().end(), bytes.begin() + head.size());
  return bytes;
}

/// The largest size that this process's memory ever had, used or not.
std::size_t peak_kib() {
  std::ifstream status("/proc/self/status");
  for (std::string line; std::getline(status, line);) {
    if (line.starts_with("VmPeak:")) return std::stoull(line.substr(7));
  }
  return 0;
}

std::array<std::byte, port::frame_head_size> head_of(std::uint32_t magic, std::uint32_t size) {
  return std::bit_cast<std::array<std::byte, port::frame_head_size>>(std::array{magic, size});
}

/// The stream begins with these bytes; it must end with one of these errors, and others must not notice.
void expect_refused(Stage& stage, Bytes bytes, std::initializer_list<errc> errors) {
  const Raw raw = connect_raw(stage);
  const End healthy = stage.dial(raw.host->address());
  const End healthy_other = stage.accepted(*raw.host);
  raw.stream->write(bytes);
  stage.wait_for_end(raw.other, errors);
  std::array<std::byte, 1'024> room{};
  while (raw.stream->read(room) != 0) {
  }
  expect(stage.look([&] { return raw.other.record->frames_count; }) == 0,
         "invalid data was delivered as a frame");
  send(healthy, pattern(10, 1));
  stage.wait_for_frames(healthy_other, 1);
}

}  // namespace

void death_of_the_other_side(Stage& stage) {
  const auto host = stage.listen();
  const SharedBytes frame = pattern(123, 1);
  expect(stage.subject().send_and_die(host->address(), frame.bytes()),
         "the subject cannot simulate a crash (send_and_die)");
  const End other = stage.accepted(*host);
  stage.wait_for_end(other, {errc::unreachable, errc::closed});
  const auto frames = stage.look([&] { return other.record->frames; });
  expect(frames.size() == 1 && is_pattern(frames[0].bytes(), 1), "the frame sent before the crash was lost");
}

void death_inside_a_frame(Stage& stage) {
  const auto whole = framed(pattern(100, 1));
  for (const std::size_t size : {std::size_t{1}, port::frame_head_size, whole.size() - 1}) {
    Raw raw = connect_raw(stage);
    raw.stream->write(whole);
    raw.stream->write(Bytes(whole).first(size));
    raw.stream.reset();
    stage.wait_for_end(raw.other, {errc::unreachable});
    expect(stage.look([&] { return raw.other.record->frames_count; }) == 1,
           "only the complete frame must be delivered");
  }
}

void one_byte_at_a_time(Stage& stage) {
  const Raw raw = connect_raw(stage);
  constexpr std::size_t count = 40;
  for (std::size_t size = 1; size <= count; ++size) {
    const auto bytes = framed(pattern(size, size));
    for (std::size_t at = 0; at < bytes.size(); ++at) raw.stream->write(Bytes(bytes).subspan(at, 1));
  }
  stage.wait_for_frames(raw.other, count);
  const auto frames = stage.look([&] { return raw.other.record->frames; });
  for (std::size_t size = 1; size <= count; ++size) {
    expect(frames[size - 1].size() == size && is_pattern(frames[size - 1].bytes(), size),
           "a frame received byte by byte arrived corrupted");
  }
}

void layout_of_the_stream(Stage& stage) {
  const Raw raw = connect_raw(stage);
  std::vector<std::byte> expected;
  for (const std::size_t size : {1, 8, 13, 5'000}) {
    const SharedBytes frame = pattern(size, size);
    send(raw.other, frame);
    const auto bytes = framed(frame);
    expected.insert(expected.end(), bytes.begin(), bytes.end());
  }
  std::vector<std::byte> came(expected.size());
  for (std::size_t at = 0; at < came.size();) {
    const std::size_t count = raw.stream->read(std::span(came).subspan(at));
    expect(count != 0, "the stream ended early");
    at += count;
  }
  expect(came == expected, "the stream layout does not match peerq/port/framing.hpp");
}

void garbage(Stage& stage) {
  expect_refused(stage, as_bytes("GET / HTTP/1.1\r\nHost: somewhere\r\n\r\n"), {errc::frame_invalid});
  expect_refused(stage, pattern(10'000, 3).bytes(), {errc::frame_invalid});
  expect_refused(stage, head_of(port::frame_magic + 1, 8), {errc::frame_invalid});
}

void empty_frame_in_the_stream(Stage& stage) {
  expect_refused(stage, head_of(port::frame_magic, 0), {errc::frame_invalid});
}

void size_without_memory(Stage& stage) {
  constexpr std::uint32_t largest = std::numeric_limits<std::uint32_t>::max();
  expect_refused(stage, head_of(port::frame_magic, 8'193), {errc::frame_too_large});  // threads are there now
  const std::size_t before = peak_kib();
  expect_refused(stage, head_of(port::frame_magic, largest), {errc::frame_too_large});
  expect(peak_kib() - before < largest / 1'024 / 2, "memory was allocated for a rejected frame");
}

}  // namespace peerq::testkit::stage
