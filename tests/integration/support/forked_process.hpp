#pragma once
// Processes that run beside a test, and memory that they share with it.

#include <sys/mman.h>
#include <unistd.h>

#include <chrono>
#include <csignal>
#include <functional>
#include <new>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>

#include "harness/crash/process.hpp"
#include "support/eventually.hpp"

namespace peerq::test {

/// A `T` that is shared with the processes forked later. It must need no destructor.
template <class T>
class SharedWithForks {
 public:
  SharedWithForks() {
    void* const memory =
        ::mmap(nullptr, sizeof(T), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (memory == MAP_FAILED) throw std::runtime_error("mmap failed");
    value_ = new (memory) T();
  }
  SharedWithForks(const SharedWithForks&) = delete;
  SharedWithForks& operator=(const SharedWithForks&) = delete;
  ~SharedWithForks() { ::munmap(value_, sizeof(T)); }

  T* operator->() const noexcept { return value_; }
  T& operator*() const noexcept { return *value_; }

 private:
  T* value_;
};

/// A fork of this process, which must have one thread. It is killed with its object. An exception in `work`
/// is printed, and makes the exit status 126.
class ForkedProcess {
 public:
  explicit ForkedProcess(const std::function<void()>& work)
      : id_(crash::start_fork([&work] {
          work();
          return 0;
        })) {}
  ForkedProcess(const ForkedProcess&) = delete;
  ForkedProcess& operator=(const ForkedProcess&) = delete;
  ~ForkedProcess() { kill(); }

  /// 0 once it has been waited for.
  pid_t id() const noexcept { return id_; }

  /// Kills the process, and returns when it is gone.
  void kill() noexcept {
    if (id_ == 0) return;
    crash::kill_hard(id_);
    crash::wait_for(std::exchange(id_, 0));
  }

  /// How the process has ended; empty while it runs. Does not wait. Call it only while `id` is not 0.
  std::optional<crash::Ended> ended() {
    const auto how = crash::wait_for(id_, std::chrono::milliseconds(0));
    if (how) id_ = 0;
    return how;
  }

  /// Waits for the end. Returns whether `work` has returned.
  bool succeeds() {
    const auto how = crash::wait_for(id_, wait_limit);
    if (how) id_ = 0;
    return how && how->clean();
  }

 private:
  pid_t id_;
};

}  // namespace peerq::test
