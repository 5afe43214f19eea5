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

/// Logs in a peer, and handles the frames that only peers send. A member sends peer messages or forwards
/// calls. A peer that is bootstrapping or joining logs in with a provisional id, and may only ask about the
/// cluster.
///
/// The methods refuse the connection when the remote side violates the protocol.
/// **Thread** the connection's callbacks, except `is_logged_in`.
class InboundPeer {
 public:
  explicit InboundPeer(std::shared_ptr<ServerChannel> channel) noexcept : channel_(std::move(channel)) {}

  /// Whether the remote side has proved to be a peer. **Thread** any.
  bool is_logged_in() const noexcept { return is_logged_in_; }
  /// Returns the id that the peer logged in with. Requires `is_logged_in`.
  PeerId id() const noexcept { return id_; }
  /// Whether the hello asked for bootstrapping or joining.
  bool is_provisional() const noexcept { return provisional_ != nullptr; }

  /// Fills in the cluster id and the peer id of the greeting. If the hello asks for another cluster, ends the
  /// connection and returns false.
  ///
  /// The exception is a *rival*: a member of another cluster that has the same key as this cluster (see
  /// `PeerAuthenticator`). If the hello offers a proof of that key, the connection may stay open until the
  /// login, which carries the proof.
  bool on_hello(const port::Hello& hello, port::Greeting& greeting);
  void on_login(const Handshake& handshake, const port::Login& login);
  /// Returns false, and refuses the connection, if the member has been removed since its login.
  bool check_membership();
  /// Keeps the messages for `deliver_received`, which passes them to the node.
  void on_messages(port::PeerEnvelopes& messages);
  void deliver_received();
  /// Tells the node that a large frame is still arriving from this peer, so that a follower does not conclude
  /// that its leader is dead.
  void on_partial_frame();
  void on_cluster_query(const port::BootstrapStatus& query);

 private:
  bool is_bootstrapping() const noexcept { return config().peers == nullptr && config().bootstrap; }
  void reject_other_cluster(const port::Hello& hello);
  bool awaits_proof(const port::Hello& hello) const;
  void on_founder_call(const Handshake& handshake, const port::Login& login);
  void on_rival_login(const Handshake& handshake, const port::Login& login);
  void note_founder();
  void answer_initial_member();
  bool is_joining() const noexcept {
    return is_provisional() && provisional_->rules().cluster == joining_cluster();
  }
  Result<PeerId> identify_joining(const Handshake& handshake, const port::Login& login);
  const ServerConfig& config() const noexcept { return channel_->config(); }

  const std::shared_ptr<ServerChannel> channel_;
  /// The authenticator for a peer that is bootstrapping or joining. The server's configuration owns it. It is
  /// null if the remote side is a member or a client.
  const PeerAuthenticator* provisional_ = nullptr;
  /// The members as they were before the greeting was sent. It is set only for a joining peer.
  std::vector<port::Server> members_at_hello_;
  /// The request of a joining peer, which is filled in from its login and its cluster query.
  JoinRequest join_request_;
  std::atomic<bool> is_logged_in_{false};
  /// The id that the peer logged in with.
  PeerId id_;
  /// The number that `PeerInbox::next_login` gave this connection. The inbox uses it to tell which of a
  /// peer's connections is the newest.
  std::uint64_t login_ = 0;
  std::vector<port::PeerEnvelope> received_;
  bool is_founder_noted_ = false;
  /// The earliest time at which `on_partial_frame` notifies the node again. It is `never` until the
  /// connection has carried peer messages, because a connection that only forwards calls does not show that a
  /// leader is alive.
  SteadyTime report_partial_at_ = SteadyTime::never();
};

}  // namespace peerq::remote
