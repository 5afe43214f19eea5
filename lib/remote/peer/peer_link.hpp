#pragma once
// The way to one other peer: a connection, made anew whenever it ends.

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "peerq/port/clock.hpp"
#include "peerq/port/entropy.hpp"
#include "peerq/port/observer.hpp"
#include "peerq/port/peer_network.hpp"
#include "peerq/port/protocol.hpp"
#include "peerq/port/transport.hpp"
#include "remote/dial_handler.hpp"
#include "remote/peer/peer_authenticator.hpp"

namespace peerq::remote {

/// What all links of a peer work with.
struct PeerLinkConfig {
  std::shared_ptr<port::Clock> clock;
  std::shared_ptr<port::Entropy> entropy;
  std::shared_ptr<Observer> observer;
  std::shared_ptr<const port::ProtocolCodec> protocol;
  std::shared_ptr<const PeerAuthenticator> authenticator;
};

/// **Thread** any.
class PeerLink final : public DialListener, public std::enable_shared_from_this<PeerLink> {
 public:
  /// Asks for `look` at this time, from any thread; called under a lock of the link.
  using Alarm = std::function<void(SteadyTime)>;

  /// `transport`: null when there is none for its address.
  PeerLink(PeerLinkConfig config, port::Server to, std::shared_ptr<port::Transport> transport, Alarm alarm)
      : config_(std::move(config)),
        to_(std::move(to)),
        alarm_(std::move(alarm)),
        transport_(std::move(transport)) {}

  const port::Server& to() const noexcept { return to_; }

  /// In one frame, or in several if they are large. Dropped without a connection, or if its backlog is too
  /// long.
  void send(std::vector<port::PeerWord>&& words) const;
  /// None: there is no connection.
  std::optional<std::size_t> unsent_bytes() const;

  /// Dials, asks for a sign of life, or gives the other side up, as it is due. Returns when to come again.
  SteadyTime poll();
  /// The other side was seen: there is no need to wait with the next try.
  void dial_now();
  /// For good; lets go of the transport.
  void close();

 private:
  enum class Stage : std::uint8_t { waiting, connecting, ready, closed };

  std::shared_ptr<port::Connection> connection_of(std::uint64_t id) override;
  void send_on(std::uint64_t id, const port::ProtocolMessage& message) override;
  Error on_greeting(std::uint64_t id, const port::Greeting& greeting) override;
  void on_welcome(std::uint64_t id, port::Welcome& welcome, SteadyTime login_sent_at) override;
  Error on_message(std::uint64_t id, port::ProtocolMessage& message) override;
  void on_end(std::uint64_t id, const Error& why) override;

  void dial(SteadyTime now);
  void check_backlog();
  void transmit(port::Connection& connection, const port::ProtocolMessage& message) const;
  void note_activity(std::uint64_t id);
  void log(LogLevel level, const std::string& what) const;

  const PeerLinkConfig config_;
  const port::Server to_;
  const Alarm alarm_;

  mutable std::mutex mutex_;
  std::shared_ptr<port::Transport> transport_;
  Stage stage_ = Stage::waiting;
  /// Which connection counts; what earlier ones say does not.
  std::uint64_t link_id_ = 0;
  std::shared_ptr<port::Connection> connection_;
  SteadyTime dial_at_;
  SteadyTime dialled_at_;
  SteadyTime welcomed_at_;
  SteadyTime pinged_at_;
  /// When the other side is taken for gone, unless it says something.
  SteadyTime silent_at_;
  mutable std::atomic<std::size_t> largest_frame_{0};
  /// Bytes given to connections in total.
  mutable std::atomic<std::uint64_t> queued_bytes_{0};
  /// How many of them had left at the last ping, if others were waiting then.
  std::optional<std::uint64_t> backlog_from_;
  /// Tries in a row that came to little.
  unsigned failures_ = 0;
  /// What the log says of this link; not again and again.
  errc logged_error_ = errc::ok;
};

}  // namespace peerq::remote
