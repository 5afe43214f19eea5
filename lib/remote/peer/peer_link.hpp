#pragma once
// Maintains the outgoing connection to one other peer, and redials whenever the connection ends. Peer
// messages travel only outward on this connection. After the handshake, the other peer sends only pings and
// pongs on it, and uses its own outgoing connection for its peer messages.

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
#include "remote/progress_monitor.hpp"

namespace peerq::remote {

/// The size limit for a welcome frame. It is large because a welcome lists all members of the cluster.
inline constexpr std::size_t welcome_bytes_max = 1024 * 1024;

/// The dependencies that all links of a peer share.
struct PeerLinkConfig {
  std::shared_ptr<port::Clock> clock;
  std::shared_ptr<port::Entropy> entropy;
  std::shared_ptr<Observer> observer;
  std::shared_ptr<const port::ProtocolCodec> protocol;
  std::shared_ptr<const PeerAuthenticator> authenticator;
  /// The cluster's election timeout. A link logs a warning if its round trip is too long for this timeout.
  /// The value 0 disables the warning.
  Milliseconds election_timeout{0};
};

/// **Thread** any.
class PeerLink final : public DialListener, public std::enable_shared_from_this<PeerLink> {
 public:
  /// The callback by which the link requests a call of `poll` at the given time. The link calls it from any
  /// thread, with the link's lock held.
  using Alarm = std::function<void(SteadyTime)>;

  /// `transport` is null if no transport supports the peer's address.
  PeerLink(PeerLinkConfig config, port::Server to, std::shared_ptr<port::Transport> transport, Alarm alarm)
      : config_(std::move(config)),
        to_(std::move(to)),
        alarm_(std::move(alarm)),
        transport_(std::move(transport)) {}

  const port::Server& to() const noexcept { return to_; }

  /// Sends the messages in one frame, or in several frames if they are large. Drops the messages if there is
  /// no connection. If too many bytes are unsent, drops log entries and snapshot chunks first.
  void send(std::vector<port::PeerEnvelope>&& words) const;
  /// Returns the number of bytes that wait to be sent, or nothing if there is no connection.
  std::optional<std::size_t> unsent_bytes() const;

  /// Dials, pings, or drops a silent connection, whichever is due. Returns the time at which to poll again.
  SteadyTime poll();
  /// Skips the pause before the next dial, because the peer is known to be up.
  void dial_now();
  /// Closes the link for good, and releases the transport.
  void close();

 private:
  enum class Stage : std::uint8_t { waiting, connecting, ready, closed };

  std::shared_ptr<port::Connection> connection_of(std::uint64_t id) override;
  void send_on(std::uint64_t id, std::span<const SharedBytes> frame) override;
  void on_open(std::uint64_t id) override;
  Error on_greeting(std::uint64_t id, const port::Greeting& greeting) override;
  void on_welcome(std::uint64_t id, port::Welcome& welcome, SteadyTime login_sent_at) override;
  Error on_message(std::uint64_t id, port::ProtocolMessage& message) override;
  void on_refusal(std::uint64_t id) override;
  void on_end(std::uint64_t id, const Error& why) override;

  void dial(SteadyTime now);
  void sample(SteadyTime now);
  SteadyTime silent_at() const noexcept;
  void on_rival_of_peer(std::uint64_t id);
  void on_pong(std::uint64_t id, const port::Pong& pong);
  void transmit(port::Connection& connection, std::span<const SharedBytes> parts) const;
  void note_activity(std::uint64_t id);
  void log(LogLevel level, const std::string& what) const;

  const PeerLinkConfig config_;
  const port::Server to_;
  const Alarm alarm_;

  mutable std::mutex mutex_;
  std::shared_ptr<port::Transport> transport_;
  Stage stage_ = Stage::waiting;
  /// The id of the current connection. Events of earlier connections are ignored.
  std::uint64_t link_id_ = 0;
  std::shared_ptr<port::Connection> connection_;
  SteadyTime dial_at_;
  SteadyTime dialled_at_;
  SteadyTime welcomed_at_;
  SteadyTime pinged_at_;
  ProgressMonitor progress_;
  /// How long the connection may go without progress. The limit differs between the dial, the handshake and
  /// normal use. `silent_at` extends it on a slow network.
  Milliseconds silence_max_{0};
  /// The connection is not dropped for silence before this time. The time is set when this process finds that
  /// it has itself been paused or starved. The other peer is then not to blame for the silence.
  SteadyTime spared_until_;
  bool has_warned_of_distance_ = false;
  /// The approximate size of the largest frame sent so far. A large frame raises the limit on unsent bytes.
  mutable std::atomic<std::size_t> largest_frame_{0};
  /// The total number of bytes that this link has passed to its connections.
  mutable std::atomic<std::uint64_t> queued_bytes_{0};
  /// The number of consecutive dials that failed, or whose connection ended within `stable_link_time`.
  unsigned failures_ = 0;
  /// The last link whose hello or login the other peer has refused.
  std::optional<std::uint64_t> refused_link_;
  /// The last failure that was logged, so that the same failure is not logged again. A login resets it to
  /// `ok`.
  errc logged_error_ = errc::ok;
};

}  // namespace peerq::remote
