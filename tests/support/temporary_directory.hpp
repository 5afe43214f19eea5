#pragma once
// A directory that is removed when its test ends.

#include <unistd.h>

#include <cerrno>
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <string>
#include <system_error>

namespace peerq::test {

/// The constructors throw std::system_error if they cannot create the directory.
class TemporaryDirectory {
 public:
  /// `disk` is $TMPDIR or /tmp. `memory` is /dev/shm if that is writable, and otherwise the same as `disk`.
  enum class Where : std::uint8_t { memory, disk };

  TemporaryDirectory() : TemporaryDirectory("test", Where::disk) {}
  explicit TemporaryDirectory(const std::string& name, Where where = Where::memory) {
    const bool is_in_memory = where == Where::memory && ::access("/dev/shm", W_OK) == 0;
    const std::filesystem::path parent = is_in_memory ? "/dev/shm" : std::filesystem::temp_directory_path();
    path_ = parent / ("peerq-" + name + "-XXXXXX");
    if (::mkdtemp(path_.data()) == nullptr) throw std::system_error(errno, std::generic_category(), path_);
  }
  ~TemporaryDirectory() {
    std::error_code ignored;
    if (!is_kept_) std::filesystem::remove_all(path_, ignored);
  }
  TemporaryDirectory(const TemporaryDirectory&) = delete;
  TemporaryDirectory& operator=(const TemporaryDirectory&) = delete;

  const std::string& path() const noexcept { return path_; }
  /// Returns the path of `name` in this directory, without creating it.
  std::string inside(const std::string& name) const { return path_ + "/" + name; }

  /// Keeps the directory for inspection, unless a bug was planted. Returns whether it is kept.
  bool keep() noexcept {
    const char* plant = std::getenv("PEERQ_PLANT");
    is_kept_ = plant == nullptr || *plant == '\0';
    return is_kept_;
  }

 private:
  std::string path_;
  bool is_kept_ = false;
};

}  // namespace peerq::test
