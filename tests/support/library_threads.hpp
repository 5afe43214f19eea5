#pragma once
// The threads that the library has started in this process.

#include <filesystem>
#include <fstream>
#include <set>
#include <string>

#include "support/eventually.hpp"

namespace peerq::test {

inline std::multiset<std::string> library_threads() {
  std::multiset<std::string> names;
  for (const auto& task : std::filesystem::directory_iterator("/proc/self/task")) {
    std::string name;
    std::getline(std::ifstream(task.path() / "comm"), name);
    if (name.starts_with("peerq-")) names.insert(name);
  }
  return names;
}

/// Waits, because a thread that has ended may still be listed for a moment.
inline bool threads_become(const std::multiset<std::string>& expected) {
  return eventually([&] { return library_threads() == expected; });
}

}  // namespace peerq::test
