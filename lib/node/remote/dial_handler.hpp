#pragma once
// The dialling side of a connection: clients, peer links and bootstrap queries all log in through it.

#include <cstddef>
#include <cstdint>
#include <memory>

#include "peerq/port/clock.hpp"
#include "peerq/port/entropy.hpp"
#include "remote/login.hpp"

namespace peerq::remote {

/// The owner of dialled connections. It gives each a `link` id, and ignores the events of links that it has
/// abandoned. **Thread** calls for one link never overlap; calls for different links may.
class DialListener {
 public:
  virtual ~DialListener() = default;
  /// Returns null if the link was abandoned. Must take the lock that the owner holds while it dials.
  virtual std::shared_ptr<port::Connection> connection_of(std::uint64_t link) = 0;
  virtual void send_on(std::uint64_t link, const port::ProtocolMessage& message) = 0;

  virtual void on_open(std::uint64_t /*link*/) {}
  /// Called before the login is sent. An error ends the link.
  virtual Error on_greeting(std::uint64_t /*link*/, const port::Greeting& /*greeting*/) { return {}; }
  /// The login was accepted, and the server has passed `Identification::check`.
  virtual void on_welcome(std::uint64_t link, port::Welcome& welcome, SteadyTime login_sent_at) = 0;
  /// Any message but a greeting, welcome or refusal, even before the welcome. An error ends the link;
  /// otherwise a ping is answered afterwards.
  virtual Error on_message(std::uint64_t link, port::ProtocolMessage& message) = 0;
  /// These enclose messages that arrived together, if the transport knows that.
  virtual void on_burst_begin(std::uint64_t /*link*/) {}
  virtual void on_burst_end(std::uint64_t /*link*/) {}
  virtual void on_writable() {}
  /// The connection has ended, or has failed and is for the owner to cancel. In that case further calls
  /// follow, and the first has the cause.
  virtual void on_end(std::uint64_t link, const Error& why) = 0;
};

/// Performs the handshake on one connection, then passes its messages to a listener, which it does not keep
/// alive.
class DialHandler final : public port::ConnectionHandler {
 public:
  struct Config {
    std::uint64_t link = 0;
    /// The handler fills in the nonce.
    port::Hello hello;
    std::shared_ptr<const Identification> identification;
    std::shared_ptr<port::Clock> clock;
    /// The limit for incoming frames once the login is sent.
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
  const std::unique_ptr<port::FrameDecoder> decoder_;
  Handshake handshake_;
  SteadyTime login_sent_at_;
};

}  // namespace peerq::remote
