#pragma once
// Where a transport's thread enters the `ExceptionGuard`.

#include <memory>
#include <utility>

#include "call/guard/exception_guard.hpp"
#include "peerq/port/transport.hpp"

namespace peerq::node {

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
