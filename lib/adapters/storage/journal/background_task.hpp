#pragma once
// Runs a function on a thread that exists only while there is work.

#include <unistd.h>

#include <atomic>
#include <exception>
#include <functional>
#include <memory>
#include <thread>
#include <utility>

#include "peerq/port/signals.hpp"

namespace peerq::storage {

/// **Thread** one at a time.
class BackgroundTask {
 public:
  /// `step` does a bounded amount of work, and returns whether to call it again.
  explicit BackgroundTask(std::function<bool()> step) : step_(std::move(step)) {}
  BackgroundTask(const BackgroundTask&) = delete;
  BackgroundTask& operator=(const BackgroundTask&) = delete;
  ~BackgroundTask() { stop(); }

  /// An exception ends the thread, which calls `report` from its catch block. Call it before `start`.
  void report_exceptions_to(std::function<void()> report) noexcept { on_exception_ = std::move(report); }

  /// Does nothing if the thread is still running or cannot be created, so call it again while work remains.
  void start() {
    if (is_running_.load()) return;
    wait();
    is_running_ = true;
    try {
      const port::SignalsBlocked blocked;
      thread_ = std::make_unique<std::thread>([this] {
        try {
          while (!is_stopped_.load() && step_()) {
          }
        } catch (...) {
          if (on_exception_) on_exception_();
        }
        is_running_ = false;
      });
    } catch (const std::exception&) {
      is_running_ = false;
    }
  }

  /// Blocks until the thread has run out of work.
  void wait() {
    if (thread_ == nullptr) return;
    if (is_forked()) {
      (void)thread_.release();  // the thread exists only in the parent
      return;
    }
    thread_->join();
    thread_.reset();
  }

  /// Blocks until the current step has ended. No further step runs.
  void stop() {
    is_stopped_ = true;
    wait();
  }

  /// Whether this is a copy of the object in a forked child.
  bool is_forked() const noexcept { return process_ != ::getpid(); }

 private:
  std::function<bool()> step_;
  std::function<void()> on_exception_;
  std::unique_ptr<std::thread> thread_;
  std::atomic<bool> is_running_{false};
  std::atomic<bool> is_stopped_{false};
  int process_ = ::getpid();
};

}  // namespace peerq::storage
