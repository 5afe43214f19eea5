#pragma once
// Bases for a transport or a handler that changes a part of what another one does.

#include <memory>
#include <string>
#include <utility>

#include "peerq/port/transport.hpp"

namespace peerq::test {

/// Forwards only what every transport must have, so it knows no identity of its own.
class ForwardingTransport : public port::Transport {
 public:
  explicit ForwardingTransport(std::shared_ptr<port::Transport> real) : real_(std::move(real)) {}

  bool has_scheme(std::string_view scheme) const noexcept override { return real_->has_scheme(scheme); }
  Result<std::unique_ptr<port::Listener>> listen(const std::string& address,
                                                 const port::ListenOptions& options,
                                                 port::Acceptor acceptor) override {
    return real_->listen(address, options, std::move(acceptor));
  }
  std::shared_ptr<port::Connection> dial(const std::string& address, const port::DialOptions& options,
                                         std::shared_ptr<port::ConnectionHandler> handler) override {
    return real_->dial(address, options, std::move(handler));
  }

 protected:
  port::Transport& real() const noexcept { return *real_; }

 private:
  const std::shared_ptr<port::Transport> real_;
};

class ForwardingHandler : public port::ConnectionHandler {
 public:
  explicit ForwardingHandler(std::shared_ptr<port::ConnectionHandler> real) : real_(std::move(real)) {}

  void on_open() override { real_->on_open(); }
  void on_frame(SharedBytes frame) override { real_->on_frame(std::move(frame)); }
  void on_writable() override { real_->on_writable(); }
  void on_end(const Error& why) override { real_->on_end(why); }
  void on_partial_frame() override { real_->on_partial_frame(); }
  void on_burst_begin() override { real_->on_burst_begin(); }
  void on_burst_end() override { real_->on_burst_end(); }

 private:
  const std::shared_ptr<port::ConnectionHandler> real_;
};

}  // namespace peerq::test
