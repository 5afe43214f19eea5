#pragma once
// What a process takes from the system, mostly this one.

#include <sys/resource.h>

#include <algorithm>
#include <cstddef>
#include <filesystem>
#include <fstream>
#include <set>
#include <string>

#include "support/sanitized.hpp"

namespace peerq::test {

/// What each descriptor of a process refers to, such as a path or `socket:[123]`.
inline std::multiset<std::string> open_files(const std::string& process = "self") {
  std::multiset<std::string> targets;
  for (const auto& descriptor : std::filesystem::directory_iterator("/proc/" + process + "/fd")) {
    std::error_code closed;
    targets.insert(std::filesystem::read_symlink(descriptor, closed).string());
  }
  return targets;
}

/// Leaves out one inotify instance, which a node opens whenever it becomes busy, and keeps.
inline std::size_t open_descriptors() {
  const auto files = open_files();
  return files.size() - (files.contains("anon_inode:inotify") ? 1 : 0);
}

/// A size of /proc/<process>/status, such as `VmRSS`; 0 when it is not there.
inline std::size_t size_in_status(const std::string& name, const std::string& process = "self") {
  std::ifstream status("/proc/" + process + "/status");
  for (std::string line; std::getline(status, line);) {
    if (line.starts_with(name + ":")) return std::stoull(line.substr(name.size() + 1)) * 1'024;
  }
  return 0;
}

/// The most memory that this process has at one time from here on, beyond what it has now.
class PeakMemory {
 public:
  PeakMemory() {
    std::ofstream("/proc/self/clear_refs") << 5;  // the peak is what there is
    before_ = size_in_status("VmHWM");
  }
  /// The kernel records the peak only now and then, so it can report less than it did before.
  std::size_t grown() const { return std::max(size_in_status("VmHWM"), before_) - before_; }

 private:
  std::size_t before_ = 0;
};

/// What a sanitizer may keep of the memory that was freed: bounds in tests are higher by it.
inline constexpr std::size_t sanitizer_bytes = is_sanitized ? std::size_t{1'000} * 1024 * 1024 : 0;

/// Allows as many descriptors as this process may have; how many.
inline std::size_t raise_descriptors() {
  rlimit limit{};
  ::getrlimit(RLIMIT_NOFILE, &limit);
  limit.rlim_cur = limit.rlim_max;
  ::setrlimit(RLIMIT_NOFILE, &limit);
  return limit.rlim_cur;
}

}  // namespace peerq::test
