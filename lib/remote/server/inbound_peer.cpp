#include "remote/server/inbound_peer.hpp"

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>
#include <variant>

#include "peerq/engine/catalog/members.hpp"
#include "remote/forwarding.hpp"
#include "remote/frame_limits.hpp"
#include "remote/peer/founder_calls.hpp"
#include "remote/peer/peer_certificate.hpp"

namespace peerq::remote {

namespace {

/// The minimum time between two notifications to the node that a frame is still arriving
/// (`on_partial_frame`). It is much shorter than any practical heartbeat interval.
constexpr auto partial_report_interval = std::chrono::milliseconds(10);

bool is_founder_call(const port::Hello& hello) { return (hello.features & feature_founder_call) != 0; }
bool caller_has_quorum(const port::Hello& hello) { return (hello.features & feature_has_quorum) != 0; }

Error removed_peer_error(PeerId peer) {
  return {errc::peer_rejected,
          "peer " + std::to_string(peer.value) + " is no longer a member of this cluster"};
}

}  // namespace

bool InboundPeer::on_hello(const port::Hello& hello, port::Greeting& greeting) {
  // A bootstrapping or joining peer does not know the cluster's id yet. Its hello names a special id instead,
  // which selects the authenticator.
  const auto* const bootstrap = config().bootstrap ? config().bootstrap->authenticator().get() : nullptr;
  const auto* const joining = config().joining ? config().joining->authenticator.get() : nullptr;
  for (const PeerAuthenticator* const one : {bootstrap, joining}) {
    if (!is_provisional() && one != nullptr && hello.cluster == one->rules().cluster) provisional_ = one;
  }
  if (is_joining()) members_at_hello_ = config().peers->known().committed().servers;
  greeting.cluster = is_provisional() ? provisional_->rules().cluster : config().cluster;
  greeting.peer = is_provisional() ? provisional_->rules().self : config().peer;
  if (!hello.cluster || *hello.cluster == greeting.cluster) return true;
  if (awaits_proof(hello)) return true;
  reject_other_cluster(hello);
  return false;
}

/// Ends a connection whose hello asks for another cluster. Normally the remote side is sent a refusal.
///
/// There is an exception while this peer bootstraps as the only initial member, or with `auto_join`. It then
/// waits a while before it creates a cluster, and creates none if a member of an existing cluster dials it
/// meanwhile. It closes that member's connection without a refusal, because a refused member redials less and
/// less often. If this peer were then restarted, the member might not dial during the new wait, and this peer
/// would create a second cluster.
///
/// A founder call is closed too, and counts only with its proof. Such calls never cease, and the address may
/// have passed to an unrelated server.
void InboundPeer::reject_other_cluster(const port::Hello& hello) {
  if (is_founder_call(hello)) return channel_->close();
  if (!is_bootstrapping())
    return channel_->refuse({errc::peer_rejected, "this server belongs to another cluster"});
  if (!config().bootstrap->is_alone() && !config().bootstrap->rules().auto_join) {
    return channel_->refuse({errc::peer_rejected,
                             "this peer has not joined a cluster yet, which is normal during bootstrap; if "
                             "it persists, check that all members have the same list of peers"},
                            RefusalKind::transient);
  }
  if (hello.cluster != joining_cluster()) config().bootstrap->note_contacted();
  channel_->connection().close();
}

/// Returns whether this peer lets a member of another cluster prove that it has the same cluster key.
bool InboundPeer::awaits_proof(const port::Hello& hello) const {
  if ((hello.features & feature_rival_login) == 0) return false;
  if (is_bootstrapping()) return is_founder_call(hello);
  return config().has_formed_cluster && config().joining != nullptr && config().peers != nullptr;
}

/// Handles the login of a member that calls while this peer is waiting to form a cluster (R44).
void InboundPeer::on_founder_call(const Handshake& handshake, const port::Login& login) {
  const BootstrapPeer& self = *config().bootstrap;
  if (self.authenticator()->is_rival(handshake, channel_->connection().peer(), login)) {
    self.note_contacted();
    if (self.rules().auto_join && caller_has_quorum(handshake.hello) &&
        engine::validate_peer_address(login.joining_address) == errc::ok)
      self.note_caller(login.joining_address);
  }
  channel_->close();
}

void InboundPeer::on_rival_login(const Handshake& handshake, const port::Login& login) {
  const port::PeerIdentity& caller = channel_->connection().peer();
  // A copy of this cluster, such as one that was recovered as a drill, must not stop the original.
  const bool is_copy = login.user == lineage_of(config().joining->identity);
  if (!is_copy && config().peers->is_rival(handshake, caller, login)) {
    KnownPeers& known = config().peers->known();
    if (!known.has_rival(channel_->now())) {
      channel_->service().observer().log(
          LogLevel::error,
          "peer " + std::to_string(login.peer.value) + " of another cluster with the same key calls from " +
              caller.address +
              " and has or had a member here, so this peer is not ready, and refuses sends while that "
              "cluster has a quorum. If this cluster was formed by mistake, export its messages, and start "
              "its peers with their former volumes or with empty directories; otherwise stop the other "
              "cluster");
    }
    known.note_rival(channel_->now(), caller_has_quorum(handshake.hello));
  }
  reject_other_cluster(handshake.hello);
}

void InboundPeer::on_login(const Handshake& handshake, const port::Login& login) {
  if (handshake.hello.cluster && *handshake.hello.cluster != handshake.greeting.cluster) {
    if (is_bootstrapping()) return on_founder_call(handshake, login);
    return on_rival_login(handshake, login);
  }
  const PeerAuthenticator* const members = config().peer_listener == nullptr ? nullptr : config().peers.get();
  const PeerAuthenticator* const authenticator = is_provisional() ? provisional_ : members;
  if (authenticator == nullptr)
    return channel_->refuse({errc::peer_rejected, "this server does not accept connections from peers"});
  join_request_.is_automatic =
      is_joining() && authenticator->rules().auto_join && !login.joining_address.empty();
  if (!join_request_.is_automatic && !authenticator->known().has(login.peer)) {
    if (is_joining()) {
      return channel_->refuse(
          {errc::peer_rejected,
           "a new peer is waiting to join, but its address has not been added to the cluster"},
          RefusalKind::transient);
    }
    const port::PeerIdentity& caller = channel_->connection().peer();
    if (const auto exclusion = authenticator->exclusion(handshake, caller, login)) channel_->send(*exclusion);
    if (authenticator->known().was_removed(login.peer))
      return channel_->refuse(removed_peer_error(login.peer), RefusalKind::transient);
  }
  port::Connection& connection = channel_->connection();
  const auto peer = join_request_.is_automatic ? identify_joining(handshake, login)
                                               : authenticator->identify(handshake, connection.peer(), login);
  if (!peer) return channel_->refuse(peer.error());
  id_ = *peer;
  is_logged_in_ = true;
  if (!is_provisional()) login_ = channel_->context().inbox.next_login();
  connection.allow_frames(is_provisional() ? bootstrap_bytes_max : peer_frame_bytes_max);
  port::Welcome welcome = authenticator->welcome(handshake, connection.peer(), id_);
  welcome.now = channel_->now();
  if (is_joining()) {
    welcome.cluster = config().cluster;
    welcome.has_quorum = config().peers->known().reaches_majority(config().peer);
  }
  if (!channel_->become_ready(ServerChannel::Stage::login)) return;
  channel_->send(welcome);
  if (!is_provisional()) authenticator->known().notify_login(id_);
}

/// Authenticates a peer that joins without an administrator (`auto_join`), and finds the member that it may
/// replace. `members_at_hello_` was read before the greeting was sent, and the peer's login signs that
/// greeting. The peer was thus running after the list was read. If the list has a member at the peer's
/// address, that member must be an older instance, and may be replaced.
Result<PeerId> InboundPeer::identify_joining(const Handshake& handshake, const port::Login& login) {
  const std::string& address = login.joining_address;
  if (engine::validate_peer_address(address) != errc::ok || provisional_id(address) != login.peer)
    return Error(errc::peer_rejected, "a joining peer has stated an invalid address");
  const auto predecessor = std::ranges::find(members_at_hello_, address, &port::Server::address);
  if (predecessor != members_at_hello_.end()) join_request_.predecessor = predecessor->id;
  join_request_.address = address;
  return provisional_->identify_at(address, handshake, channel_->connection().peer(), login);
}

bool InboundPeer::check_membership() {
  if (config().peers->known().has(id_)) return true;
  channel_->refuse(removed_peer_error(id_), RefusalKind::transient);
  return false;
}

void InboundPeer::on_messages(port::PeerEnvelopes& messages) {
  if (is_provisional()) {
    return channel_->refuse(
        {errc::frame_invalid, "received peer messages from a peer that has not joined the cluster"});
  }
  if (!check_membership()) return;
  for (port::PeerEnvelope& message : messages.words) {
    if (auto* raft = std::get_if<port::PeerMessage>(&message.what)) raft->peer = id_;
    const auto* report = std::get_if<port::StatusReport>(&message.what);
    if (report != nullptr && report->lists_itself) note_founder();
    received_.push_back(std::move(message));
  }
  if (report_partial_at_ == SteadyTime::never()) report_partial_at_ = {};
}

void InboundPeer::note_founder() {
  if (std::exchange(is_founder_noted_, true) || !config().peers->rules().auto_join) return;
  KnownPeers& known = config().peers->known();
  if (const auto member = known.find(id_)) known.note_founder(member->address);
}

void InboundPeer::deliver_received() {
  if (received_.empty()) return;
  if (!channel_->context().inbox.deliver(id_, login_, std::exchange(received_, {})))
    channel_->connection().cancel();
}

void InboundPeer::on_partial_frame() {
  if (report_partial_at_ == SteadyTime::never()) return;
  const SteadyTime now = channel_->now();
  if (now < report_partial_at_) return;
  report_partial_at_ = now + partial_report_interval;
  if (!channel_->context().inbox.deliver(id_, login_, {})) channel_->connection().cancel();
}

/// Answers the bootstrap query of another initial member. If this peer answers that it has no cluster, the
/// other member may create one. With `auto_join`, this peer therefore refuses the query once a member of an
/// existing cluster has contacted it, so that no second cluster is created.
void InboundPeer::answer_initial_member() {
  const BootstrapPeer& self = *config().bootstrap;
  // Always answer if this peer knows of no other initial member (`is_alone`). With `auto_join`, that is the
  // case only while this peer dials itself to confirm its own address, so the query is its own.
  if (!self.rules().auto_join || self.is_alone() || !self.was_contacted())
    return channel_->send(self.status());
  channel_->refuse(
      {errc::peer_rejected, "members of an existing cluster connect to this peer, so it forms no other"},
      RefusalKind::transient);
}

void InboundPeer::on_cluster_query(const port::BootstrapStatus& query) {
  if (!is_provisional()) {
    return channel_->refuse(
        {errc::frame_invalid,
         "received a bootstrap request from neither an initial member nor a joining peer"});
  }
  if (Error error =
          check_certified_id(channel_->connection().peer(), query.peer, provisional_->rules().certificates());
      error.code != errc::ok)
    return channel_->refuse(std::move(error));
  if (!is_joining()) return answer_initial_member();
  if (!join_request_.is_automatic) {
    const auto expected = provisional_->known().find(id_);
    if (!expected)
      return channel_->refuse(
          {errc::peer_rejected, "the cluster no longer expects a new peer at that address"});
    join_request_.address = expected->address;
  }
  join_request_.peer = query.peer;
  admit_peer(channel_, join_request_);
}

}  // namespace peerq::remote
