#pragma once
// Where threads enter the `ExceptionGuard`: callers and peers, an executor's lanes, and a transport.
//
// A consumer's threads, the journal's moves and a host executor that refuses a task stay outside the guard,
// and report their exceptions to it.

#include <memory>
#include <utility>

#include "call/guard/exception_guard.hpp"
#include "call/service.hpp"
#include "peerq/port/transport.hpp"

namespace peerq::node {

/// Calls `inner` inside the guard of its environment. After a failure every call ends with node_failed, and
/// `shut` discards the node. The result is also a `port::PeerListener`, which passes peer messages on if
/// `inner` is one. Returns `inner` itself if it has no guard.
std::shared_ptr<Service> make_guarded_service(std::shared_ptr<Service> inner);

/// Runs the tasks of `inner` inside the guard, and drops them after a failure. Only the callback lane goes
/// on: it runs user code outside the guard, and an exception there is reported. `discard` stops `inner`.
std::shared_ptr<port::Executor> make_guarded_executor(std::shared_ptr<ExceptionGuard> guard,
                                                      std::shared_ptr<port::Executor> inner);

/// Passes the events of a connection on inside the guard, and drops them after a failure.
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
