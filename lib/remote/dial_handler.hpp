#pragma once
// This folder holds the code that the client (client/), the server (server/) and the connections between
// peers (peer/) share: the handshake of an outgoing connection, feature bits, frame limits, and the route for
// calls within one process. It has no thread or strand of its own. `DialHandler` runs on the transport's
// thread, and the rest runs on the thread of its caller.
//
// This header implements the dialling side of a connection. Clients, peer links and bootstrap queries all log
// in through `DialHandler`.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>

#include "peerq/port/clock.hpp"
#include "peerq/port/entropy.hpp"
#include "remote/login.hpp"

namespace peerq::remote {

/// Receives the events of outgoing connections. The owner of the connections implements this interface. It
/// gives each connection an id, called `link`, and ignores the events of links that it has abandoned.
/// **Thread** calls for one link never overlap; calls for different links may.
class DialListener {
 public:
  virtual ~DialListener() = default;
  /// Returns the link's connection, or null if the owner has abandoned the link. An event can arrive while
  /// the owner is still dialling, and has not stored the connection yet. The implementation must then wait
  /// for the connection, by taking the lock that the owner holds while it dials.
  virtual std::shared_ptr<port::Connection> connection_of(std::uint64_t link) = 0;
  virtual void send_on(std::uint64_t link, std::span<const SharedBytes> frame) {
    if (const auto connection = connection_of(link)) (void)connection->send(frame);
  }

  virtual void on_open(std::uint64_t /*link*/) {}
  /// Called when the server's greeting arrives, before the login is sent. Returning an error ends the link.
  virtual Error on_greeting(std::uint64_t /*link*/, const port::Greeting& /*greeting*/) { return {}; }
  /// Called when the server has accepted the login, and `Identification::check` has verified the server.
  virtual void on_welcome(std::uint64_t link, port::Welcome& welcome, SteadyTime login_sent_at) = 0;
  /// Called before `on_end` if the server itself ends the link. Until the welcome, it gives no reason.
  virtual void on_refusal(std::uint64_t /*link*/) {}
  /// Called for every message other than a greeting, a welcome or a refusal, even if it arrives before the
  /// welcome. Returning an error ends the link. If the message is a ping and no error is returned,
  /// `DialHandler` then sends the pong.
  virtual Error on_message(std::uint64_t link, port::ProtocolMessage& message) = 0;
  /// Called before and after a burst, which is a group of messages that arrived together. Not every transport
  /// reports bursts.
  virtual void on_burst_begin(std::uint64_t /*link*/) {}
  virtual void on_burst_end(std::uint64_t /*link*/) {}
  virtual void on_writable() {}
  /// Called when the connection has ended, or when `DialHandler` has found an error on it. If `DialHandler`
  /// has found the error, the owner must cancel the connection. The cancellation causes a second `on_end` for
  /// the same link, but only the first call reports the real cause.
  virtual void on_end(std::uint64_t link, const Error& why) = 0;
};

/// Performs the handshake on one connection, and then passes the incoming messages to a listener. The handler
/// does not keep the listener alive.
class DialHandler final : public port::ConnectionHandler {
 public:
  struct Config {
    std::uint64_t link = 0;
    /// The first message to send. The handler fills in its nonce, and adds the bits that every hello has.
    port::Hello hello;
    std::shared_ptr<const Identification> identification;
    std::shared_ptr<port::Clock> clock;
    /// The size limit for incoming frames. It applies from the moment at which the login is sent.
    std::size_t frame_bytes_max = 0;
    /// Whether to accept the frames that only peers may send.
    bool accepts_peer_frames = false;
  };

  DialHandler(std::weak_ptr<DialListener> listener, Config config, const port::ProtocolCodec& protocol,
              port::Entropy& entropy);

  void on_open() override;
  void on_frame(SharedBytes frame) override;
  void on_burst_begin() override;
  void on_burst_end() override;
  void on_writable() override;
  void on_end(const Error& why) override;

 private:
  Error handle(DialListener& listener, port::ProtocolMessage& message);
  Error log_in(DialListener& listener, const port::Greeting& greeting);
  Error check_welcome(DialListener& listener, port::Welcome& welcome);

  const std::weak_ptr<DialListener> listener_;
  const Config config_;
  /// The listener owns it, so it may be used only while the listener is locked.
  const port::ProtocolCodec& protocol_;
  const std::unique_ptr<port::FrameDecoder> decoder_;
  Handshake handshake_;
  SteadyTime login_sent_at_;
};

}  // namespace peerq::remote
