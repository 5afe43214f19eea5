#pragma once
// One accepted connection of a client or peer.

#include <chrono>
#include <functional>
#include <memory>

#include "remote/server/call_handler.hpp"
#include "remote/server/idle_monitor.hpp"
#include "remote/server/inbound_peer.hpp"
#include "remote/server/server_channel.hpp"

namespace peerq::remote {

/// Decodes frames, performs the handshake and answers pings. It passes calls to a `CallHandler`, and whatever
/// concerns peers to an `InboundPeer`.
class ServerConnection final : public port::ConnectionHandler,
                               public std::enable_shared_from_this<ServerConnection> {
 public:
  /// Called once, after the connection has ended.
  using OnEnd = std::function<void()>;

  ServerConnection(std::shared_ptr<ServerContext> context, std::shared_ptr<port::Connection> connection,
                   OnEnd on_end);

  void on_open() override { channel_->set_stage(Stage::hello); }
  void on_frame(SharedBytes frame) override;
  void on_burst_begin() override;
  void on_burst_end() override;
  void on_partial_frame() override { peer_.on_partial_frame(); }
  void on_writable() override { calls_->on_writable(); }
  void on_end(const Error& why) override;

  // The following public methods may be called from any thread.

  /// Drops the connection if the remote side has sent no login within `login_max`, or has been silent for too
  /// long. Both limits are raised on a slow link. If the connection is kept, sends a ping when one is due.
  /// Calls of `poll` must not overlap.
  void poll(SteadyTime now, std::chrono::nanoseconds login_max);
  bool awaits_login() const noexcept { return channel_->stage() < Stage::authenticating; }
  bool is_peer() const noexcept { return peer_.is_logged_in(); }
  void close() const { channel_->close(); }
  void cancel() const { channel_->cancel(); }

 private:
  using Stage = ServerChannel::Stage;

  port::Connection& connection() const noexcept { return channel_->connection(); }
  void handle(const port::Hello& hello);
  void handle(const port::Login& login);
  void handle(const port::Ping& ping);
  /// A pong needs no handling, because its arrival has already been recorded as a sign of life.
  void handle(const port::Pong&) {}
  void handle(const port::CancelCall& call) { calls_->on_cancel(call); }
  void handle(port::PeerEnvelopes& messages) { peer_.on_messages(messages); }
  void handle(const port::BootstrapStatus& query) { peer_.on_cluster_query(query); }
  /// Refuses the frames that only a server may send.
  template <class Other>
  void handle(const Other&) {
    channel_->refuse({errc::frame_invalid, "received a frame of an unexpected type"});
  }
  bool take_leader_loss();
  void submit_received();
  void handle_call(const port::Call& call, const SharedBytes& frame);
  bool may_change_own_password(const port::Call& call) const;
  void on_authenticated(Result<AcceptedLogin> login);

  const OnEnd on_end_;
  const std::shared_ptr<ServerChannel> channel_;
  const std::shared_ptr<CallHandler> calls_;
  const std::unique_ptr<port::FrameDecoder> decoder_;
  const SteadyTime accepted_at_;
  InboundPeer peer_;
  IdleMonitor idle_;
  std::uint64_t pings_since_call_ = 0;
  /// Whether this peer reached a leader at the last `poll`.
  bool had_leader_ = true;
  /// Whether the transport is delivering frames that arrived together. Their calls and peer messages are
  /// collected, and passed to the node when the burst ends.
  bool is_in_burst_ = false;
  /// The fields from here on are written before the stage becomes `ready`, and are constant afterwards.
  Handshake handshake_;
  /// Null unless the client logged in with a password or a key.
  std::shared_ptr<void> login_watch_;
};

}  // namespace peerq::remote
