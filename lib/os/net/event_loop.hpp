#pragma once
// The Asio event loop of the TCP transport and the HTTP server.
//
// Only those two use this folder. It is header-only, because they are separate libraries that hide their
// private symbols.

#include <boost/asio/basic_waitable_timer.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <chrono>
#include <new>
#include <thread>
#include <utility>

#include "os/descriptors.hpp"
#include "os/resource_limits.hpp"
#include "peerq/base/result.hpp"

namespace peerq::os {

/// Sockets and timers name this executor, because Asio's type-erased default compiles to much more code.
using LoopExecutor = boost::asio::io_context::executor_type;
using LoopTimer =
    boost::asio::basic_waitable_timer<std::chrono::steady_clock,
                                      boost::asio::wait_traits<std::chrono::steady_clock>, LoopExecutor>;

/// Calls `start`, which may create a loop's descriptors and thread, and returns its result.
/// **Errors** limit_exceeded if it throws for lack of either.
template <class Start>
Result<void> start_event_loop(Start start) {
  reserve_standard_descriptors();
  try {
    return catch_shortage(start);
  } catch (const boost::system::system_error& error) {
    return shortage(error.code().value());
  }
}

/// The base of an event loop that one thread runs, and that survives exceptions from its handlers.
/// **Thread** any for the public methods; the loop's for the others.
class EventLoop {
 public:
  boost::asio::io_context& context() noexcept { return context_; }

  /// Queues `function`. Returns false if there is no memory for it.
  template <class Function>
  [[nodiscard]] bool try_post(Function&& function) noexcept {
    try {
      boost::asio::post(context_, std::forward<Function>(function));
      return true;
    } catch (const std::bad_alloc&) {
      return false;
    }
  }

 protected:
  /// Calls `prepare`, and runs handlers until the context is stopped or none is left after `allow_exit`.
  /// After an exception it calls `on_exception` in the catch block, backs off briefly, and starts again.
  template <class Prepare, class OnException>
  void run_handlers(Prepare prepare, OnException on_exception) noexcept {
    for (;;) {
      try {
        prepare();
        context_.run();
        return;
      } catch (...) {
        on_exception();
        std::this_thread::sleep_for(std::chrono::milliseconds(1));
      }
    }
  }

  void allow_exit() noexcept { work_.reset(); }
  bool may_exit() const noexcept { return !work_.owns_work(); }

 private:
  /// With a concurrency hint of 1, Asio takes no lock when the loop posts to itself. Other threads may still
  /// post.
  boost::asio::io_context context_{1};
  boost::asio::executor_work_guard<LoopExecutor> work_{context_.get_executor()};
};

}  // namespace peerq::os
