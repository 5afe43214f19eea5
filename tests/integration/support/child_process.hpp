#pragma once
// Runs part of a test in a forked process, where it can change descriptors, limits and user freely.

#include <sys/mman.h>

#include <unistd.h>
#include <cstddef>
#include <exception>
#include <functional>
#include <stdexcept>
#include <string>

#include "harness/crash/process.hpp"
#include "support/eventually.hpp"

namespace peerq::test {

/// Returns what `work` returns, or the text of its exception, or how the child died. The text travels through
/// shared memory, so the child may close every descriptor. The calling process must have only one thread.
inline std::string in_child(const std::function<std::string()>& work) {
  constexpr std::size_t size = 64 * 1024;
  void* const shared = ::mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (shared == MAP_FAILED) throw std::runtime_error("mmap failed");
  char* const text = static_cast<char*>(shared);
  const auto ended = crash::wait_for(crash::start_fork([&] {
    try {
      work().copy(text, size - 1);
    } catch (const std::exception& error) {
      (std::string("exception: ") + error.what()).copy(text, size - 1);
    }
    return 0;
  }));
  std::string result = ended.clean() ? std::string(text) : "child: " + ended.text();
  ::munmap(shared, size);
  return result;
}

/// Whether `condition` is true in a fork of this process. A fork that hangs is ended.
inline bool holds_in_a_fork(const std::function<bool()>& condition) {
  const pid_t child = crash::start_fork([&] {
    ::alarm(wait_limit.count());
    return condition() ? 0 : 1;
  });
  return crash::wait_for(child).clean();
}

}  // namespace peerq::test
