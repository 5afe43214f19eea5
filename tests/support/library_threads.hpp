#pragma once
// The threads that the library has started in this process.

#include <chrono>
#include <filesystem>
#include <fstream>
#include <set>
#include <string>
#include <thread>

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

/// Waits up to 10 s, because a thread that has ended may still be listed for a moment.
inline bool threads_become(const std::multiset<std::string>& expected) {
  const auto give_up = std::chrono::steady_clock::now() + std::chrono::seconds(10);
  while (library_threads() != expected && std::chrono::steady_clock::now() < give_up)
    std::this_thread::yield();
  return library_threads() == expected;
}

}  // namespace peerq::test
