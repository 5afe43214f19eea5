#pragma once
// A transport between client and server that a test can disturb: all that it carries goes through a real one.

#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "peerq/port/transport.hpp"

namespace peerq::test {

/// **Thread** the simulation's one. It outlives its connections.
class Wire final : public port::Transport {
 public:
  explicit Wire(std::shared_ptr<port::Transport> real) : real_(std::move(real)) {}

  /// What servers at these addresses say does not arrive. They hear their clients all the same.
  std::set<std::string> silent;
  /// Servers at these addresses are frozen: what clients send waits, also after a client has hung up.
  std::set<std::string> frozen;
  /// Told of each frame of a client before it goes out.
  std::function<void(std::span<const SharedBytes>)> before_send;
  /// Called when a client has closed a connection, before that call returns.
  std::function<void()> after_close;

  /// How many connections clients have begun.
  std::size_t dials() const noexcept { return dials_; }
  /// Ends the newest connection, and lets servers be heard again.
  void cut();
  /// The same for its client alone; its server learns of it at `notice`.
  void lose();
  void notice();
  /// The frozen servers go on, and read what has waited.
  void thaw();
  /// The server of the newest connection says this, or so its client finds.
  void say(SharedBytes frame);
  /// Begins a burst at the client of the newest connection, and never ends it.
  void begin_burst() { newest_handler_.lock()->on_burst_begin(); }

  bool has_scheme(std::string_view scheme) const noexcept override { return real_->has_scheme(scheme); }
  Result<std::unique_ptr<port::Listener>> listen(const std::string& address,
                                                 const port::ListenOptions& options,
                                                 port::Acceptor acceptor) override {
    return real_->listen(address, options, std::move(acceptor));
  }
  std::shared_ptr<port::Connection> dial(const std::string& address, const port::DialOptions& options,
                                         std::shared_ptr<port::ConnectionHandler> handler) override;

 private:
  class Mouth;
  class Ear;

  const std::shared_ptr<port::Transport> real_;
  std::size_t dials_ = 0;
  std::weak_ptr<port::Connection> newest_;
  std::weak_ptr<port::ConnectionHandler> newest_handler_;
  std::shared_ptr<port::Connection> lost_;
  std::vector<std::pair<std::shared_ptr<port::Connection>, std::vector<SharedBytes>>> waiting_frames_;
};

}  // namespace peerq::test
