#pragma once
// The wrappers through which threads enter the `ExceptionGuard`. There is one for a service (called by the
// application and by other peers), one for an executor's lanes, and one for a transport's connections.
//
// Three kinds of code stay outside the guard, and report their exceptions to it:
// - the threads of a `Consumer`;
// - the threads that move the storage's journal;
// - the code that runs when the application's `HostExecutor` refuses a task.

#include <memory>
#include <utility>

#include "call/guard/exception_guard.hpp"
#include "call/service.hpp"
#include "peerq/port/transport.hpp"

namespace peerq::node {

/// Returns a service that calls `inner` inside the guard of `inner`'s environment. After a failure, every
/// call ends with node_failed, and `shut` releases the node's resources (`ExceptionGuard::discard`). The
/// returned service is also a `port::PeerListener`, and passes peer messages on to `inner` if `inner`
/// implements that interface. If the environment has no guard, returns `inner` itself.
std::shared_ptr<Service> make_guarded_service(std::shared_ptr<Service> inner);

/// Returns an executor that runs its tasks on `inner`, inside the guard. After a failure, the tasks are
/// dropped, and `ExceptionGuard::discard` stops `inner`.
///
/// The tasks of the callback lane are treated differently, because they are user code. They run outside the
/// guard, and still run after a failure. If one of them throws, the guard fails.
std::shared_ptr<port::Executor> make_guarded_executor(std::shared_ptr<ExceptionGuard> guard,
                                                      std::shared_ptr<port::Executor> inner);

/// Passes the events of a connection to another handler inside the guard, and drops them after a failure.
class GuardedHandler final : public port::ConnectionHandler {
 public:
  /// `guard` may be null.
  GuardedHandler(std::shared_ptr<ExceptionGuard> guard,
                 std::shared_ptr<port::ConnectionHandler> inner) noexcept
      : guard_(std::move(guard)), inner_(std::move(inner)) {}  // NOLINT(bugprone-throw-keyword-missing)

  void on_open() override { pass(&ConnectionHandler::on_open); }
  void on_frame(SharedBytes frame) override {
    guarded(guard_.get(), [&] { inner_->on_frame(std::move(frame)); });
  }
  void on_writable() override { pass(&ConnectionHandler::on_writable); }
  void on_end(const Error& why) override {
    guarded(guard_.get(), [&] { inner_->on_end(why); });
  }
  void on_partial_frame() override { pass(&ConnectionHandler::on_partial_frame); }
  void on_burst_begin() override { pass(&ConnectionHandler::on_burst_begin); }
  void on_burst_end() override { pass(&ConnectionHandler::on_burst_end); }

 private:
  void pass(void (ConnectionHandler::*event)()) {
    guarded(guard_.get(), [&] { (inner_.get()->*event)(); });
  }

  const std::shared_ptr<ExceptionGuard> guard_;
  const std::shared_ptr<port::ConnectionHandler> inner_;
};

}  // namespace peerq::node
