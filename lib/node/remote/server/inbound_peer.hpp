#pragma once
// The part of an accepted connection that deals with other peers.

#include <atomic>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "remote/server/peer_admission.hpp"
#include "remote/server/server_channel.hpp"

namespace peerq::remote {

/// Logs in a peer and handles what only peers send. A member sends peer messages or forwards calls. A peer
/// that is bootstrapping or joining logs in with a provisional id, and may only ask about the cluster.
///
/// Methods refuse the connection when the remote side breaks a rule.
/// **Thread** the connection's callbacks, except `is_logged_in`.
class InboundPeer {
 public:
  explicit InboundPeer(std::shared_ptr<ServerChannel> channel) noexcept : channel_(std::move(channel)) {}

  /// Whether the remote side has proved to be a peer. **Thread** any.
  bool is_logged_in() const noexcept { return is_logged_in_; }
  /// Requires `is_logged_in`.
  PeerId id() const noexcept { return id_; }
  /// Whether the hello asked for bootstrapping or joining.
  bool is_provisional() const noexcept { return provisional_ != nullptr; }

  /// Fills in the cluster and peer id of the greeting. Returns false, and ends the connection, if the hello
  /// asks for another cluster, unless it may come from a rival (`PeerAuthenticator`).
  bool on_hello(const port::Hello& hello, port::Greeting& greeting);
  void on_login(const Handshake& handshake, const port::Login& login);
  /// Returns false, and refuses the connection, if the member has been removed since its login.
  bool check_membership();
  /// Keeps the messages for `deliver_received`, which passes them to the node.
  void on_messages(port::PeerEnvelopes& messages);
  void deliver_received();
  /// Reports that a large frame is still arriving, so that a follower does not take its leader for dead.
  void on_partial_frame();
  void on_cluster_query(const port::BootstrapStatus& query);

 private:
  void reject_other_cluster(ClusterId wanted);
  bool listens_for_rivals() const;
  void on_rival_login(const Handshake& handshake, const port::Login& login);
  void answer_initial_member();
  bool is_joining() const noexcept {
    return is_provisional() && provisional_->rules().cluster == joining_cluster();
  }
  Result<PeerId> identify_joining(const Handshake& handshake, const port::Login& login);
  const ServerConfig& config() const noexcept { return channel_->config(); }

  const std::shared_ptr<ServerChannel> channel_;
  /// The authenticator for provisional ids, owned by the server's configuration. Null for members and
  /// clients.
  const PeerAuthenticator* provisional_ = nullptr;
  /// For a joining peer: the members before the greeting was sent, and from the login on its request.
  std::vector<port::Server> members_at_hello_;
  JoinRequest join_request_;
  std::atomic<bool> is_logged_in_{false};
  /// The id that the peer logged in with.
  PeerId id_;
  /// From `PeerInbox::next_login`.
  std::uint64_t login_ = 0;
  std::vector<port::PeerEnvelope> received_;
  /// When a partial frame may next be reported. Never until the connection has carried Raft messages, because
  /// one that forwards calls says nothing about the leader.
  SteadyTime report_partial_at_ = SteadyTime::never();
};

}  // namespace peerq::remote
