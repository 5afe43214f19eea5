#include "remote/peer/peer_authenticator.hpp"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "remote/forwarding.hpp"

namespace peerq::remote {

namespace {

Error rejected(std::string why) { return {errc::peer_rejected, std::move(why)}; }

Error other_cluster_error() { return rejected("the server at this address belongs to another cluster"); }

std::string peer_name(PeerId peer) { return "peer " + std::to_string(peer.value); }

class PeerIdentification final : public Identification {
 public:
  PeerIdentification(std::shared_ptr<const PeerAuthenticator> authenticator,
                     std::optional<PeerId> expected) noexcept
      : authenticator_(std::move(authenticator)), expected_(expected) {}

  Result<port::Login> login(const Handshake& handshake, const port::PeerIdentity& server) const override {
    if (!expected_ && handshake.greeting.peer == authenticator_->rules().self)
      return rejected("the server at this address has the same id as this peer");
    return authenticator_->login(handshake, server, expected_.value_or(handshake.greeting.peer));
  }
  Error check(const Handshake& handshake, const port::PeerIdentity& server,
              const port::Welcome& welcome) const override {
    return authenticator_->check(handshake, server, welcome);
  }

 private:
  const std::shared_ptr<const PeerAuthenticator> authenticator_;
  /// The peer that must answer. It is unset if any other peer may answer, even an unknown peer.
  const std::optional<PeerId> expected_;
};

}  // namespace

Result<port::Login> PeerAuthenticator::login(const Handshake& handshake, const port::PeerIdentity& other,
                                             PeerId expected) const {
  const port::Greeting& greeting = handshake.greeting;
  if (greeting.cluster != rules_.cluster) {
    if ((handshake.hello.features & feature_rival_login) != 0) return rival_login(handshake, other, expected);
    return other_cluster_error();
  }
  if (expected == PeerId() ? !known_->has(greeting.peer) : greeting.peer != expected)
    return rejected("the server at this address is " + peer_name(greeting.peer) + ", not the expected peer");
  if (Error error = check_transport(other, greeting.peer); error.code != errc::ok) return error;
  port::Login login{.method = port::LoginMethod::peer,
                    .user = {},
                    .proof = {},
                    .peer = rules_.self,
                    .joining_address = rules_.joining_address};
  if (needs_key(other)) login.proof = sign(facts(handshake, other, rules_.self), port::PeerSide::dialling);
  return login;
}

Error PeerAuthenticator::check(const Handshake& handshake, const port::PeerIdentity& other,
                               const port::Welcome& welcome) const {
  if (handshake.greeting.cluster != rules_.cluster) return other_cluster_error();
  if (!needs_key(other)) return {};
  return check_signature(facts(handshake, other, rules_.self), port::PeerSide::dialled, welcome.proof);
}

Result<PeerId> PeerAuthenticator::identify(const Handshake& handshake, const port::PeerIdentity& other,
                                           const port::Login& login) const {
  const auto peer = known_->find(login.peer);
  if (!peer) return rejected(peer_name(login.peer) + " is not a member of this cluster");
  return identify_at(peer->address, handshake, other, login);
}

Result<PeerId> PeerAuthenticator::identify_at(const std::string& address, const Handshake& handshake,
                                              const port::PeerIdentity& other,
                                              const port::Login& login) const {
  if (login.peer == rules_.self) return rejected(peer_name(login.peer) + " has the same id as this peer");
  if (Error error = check_transport(other, login.peer); error.code != errc::ok) return error;
  // Check that the dialler's certificate covers the dialler's address. The opposite check needs no code here,
  // because the dialler's transport has already checked the listener's certificate.
  if (Error error = check_certified_host(other, address, rules_.certificates()); error.code != errc::ok)
    return error;
  if (needs_key(other)) {
    Error error = check_signature(facts(handshake, other, login.peer), port::PeerSide::dialling, login.proof);
    if (error.code != errc::ok) return error;
  }
  return login.peer;
}

port::Welcome PeerAuthenticator::welcome(const Handshake& handshake, const port::PeerIdentity& other,
                                         PeerId caller) const {
  port::Welcome welcome;
  port::Membership committed = known_->committed();
  welcome.peers = std::move(committed.servers);
  welcome.peers_as_of = committed.index;
  welcome.founders = known_->founders();
  if (needs_key(other)) welcome.proof = sign(facts(handshake, other, caller), port::PeerSide::dialled);
  return welcome;
}

/// An *exclusion* is a welcome that tells the dialler that it is not a member. The host in the dialler's
/// certificate is not checked, because the listener knows no address for a non-member.
std::optional<port::Welcome> PeerAuthenticator::exclusion(const Handshake& handshake,
                                                          const port::PeerIdentity& other,
                                                          const port::Login& login) const {
  if ((handshake.hello.features & feature_exclusion) == 0) return std::nullopt;
  if (check_transport(other, login.peer) != errc::ok) return std::nullopt;
  if (needs_key(other) &&
      check_signature(facts(handshake, other, login.peer), port::PeerSide::dialling, login.proof) != errc::ok)
    return std::nullopt;
  port::Welcome out = welcome(handshake, other, login.peer);
  // Check the members again, because the dialler may have been added since `identify` looked it up.
  if (out.peers_as_of == LogIndex() || std::ranges::contains(out.peers, login.peer, &port::Server::id))
    return std::nullopt;
  out.peers.clear();
  out.founders.clear();
  return out;
}

bool PeerAuthenticator::learn_from(PeerId from, const port::Welcome& welcome) const {
  if (welcome.peers.empty() && welcome.peers_as_of != LogIndex()) {
    known_->note_excluded(welcome.peers_as_of);
    return false;
  }
  const auto includes = [&](PeerId id) {
    return std::ranges::contains(welcome.peers, id, &port::Server::id);
  };
  for (const std::string& address : welcome.founders) known_->note_founder(address);
  if (includes(rules_.self)) known_->note_included(welcome.peers_as_of);
  // Record the sender's list of members, because it may include members that this peer does not know yet.
  // Ignore a list that lacks the sender itself. The sender has then only just joined, and its list is empty
  // or outdated. If the sender admitted this peer, recording the list would overwrite the fuller one that
  // came with the admission (`admit_peer`).
  if (includes(from)) known_->set_reported(from, welcome.peers, welcome.peers_as_of);
  return true;
}

const char* PeerAuthenticator::removal_notice() const {
  if (!known_->is_excluded()) return nullptr;
  if (rules_.auto_join)
    return "this peer has left the cluster or was removed; it joins again if it is started with an empty "
           "directory";
  return "this peer has left the cluster or was removed; to join again, start it with an empty directory and "
         "with only other members in peers, and add it with peerq cluster add";
}

port::PeerLoginContext PeerAuthenticator::facts(const Handshake& handshake, const port::PeerIdentity& other,
                                                PeerId caller) const {
  return {.cluster = rules_.cluster,
          .dialling = caller,
          .dialled = handshake.greeting.peer,
          .dialling_nonce = handshake.hello.nonce,
          .dialled_nonce = handshake.greeting.nonce,
          .channel = other.channel_binding ? Bytes(*other.channel_binding) : Bytes()};
}

/// Creates the login for a listener that belongs to another cluster. The login normally carries a signature,
/// which proves that this peer is a *rival*: it has the listener's cluster key, but is in a different
/// cluster. A rival shows that the cluster was formed twice, so the listener then reports itself as not
/// ready.
///
/// The signature is omitted if the listener has the peer id that this peer expected. The listener is then the
/// same peer as before, and has a new cluster id only because `recover_from_lost_majority` was run on it.
/// That recovery left this peer out on purpose, so the listener should stay ready.
port::Login PeerAuthenticator::rival_login(const Handshake& handshake, const port::PeerIdentity& other,
                                           PeerId expected) const {
  port::Login login{.method = port::LoginMethod::peer, .user = {}, .proof = {}, .peer = rules_.self};
  if (rules_.key != nullptr && handshake.greeting.peer != expected)
    login.proof = as_text(rules_.key->sign(rival_text(handshake, other, rules_.self)));
  return login;
}

bool PeerAuthenticator::is_rival(const Handshake& handshake, const port::PeerIdentity& other,
                                 const port::Login& login) const {
  return rules_.key != nullptr && is_signed(rival_text(handshake, other, login.peer), login.proof);
}

std::string PeerAuthenticator::rival_text(const Handshake& handshake, const port::PeerIdentity& other,
                                          PeerId caller) const {
  port::PeerLoginContext context = facts(handshake, other, caller);
  context.cluster = handshake.greeting.cluster;
  return "peerq rival 1" + port::peer_text(context, port::PeerSide::dialling);
}

/// Checks what the transport has verified about the other side, such as its certificate or its system user. A
/// valid signature with the cluster key does not replace this check.
Error PeerAuthenticator::check_transport(const port::PeerIdentity& other, PeerId claimed) const {
  if (other.same_process) return {};
  if (other.uid) {
    if (*other.uid == rules_.uid) return {};
    return rejected("the other peer runs as uid " + std::to_string(*other.uid) +
                    ", but peers on shm:// must all run as uid " + std::to_string(rules_.uid));
  }
  if (other.is_private)
    return check_certified_id(other, rules_.ids_are_provisional ? std::nullopt : std::optional(claimed),
                              rules_.certificates());
  if (rules_.key != nullptr || rules_.insecure) return {};
  return rejected(
      "peers on an unencrypted connection need the cluster's key; "
      "set `cluster.key_file`, use tls://, or set `insecure`");
}

/// If there is a cluster key, it is required of every peer outside this process.
bool PeerAuthenticator::needs_key(const port::PeerIdentity& other) const noexcept {
  return rules_.key != nullptr && !other.same_process;
}

std::string PeerAuthenticator::sign(const port::PeerLoginContext& facts, port::PeerSide side) const {
  return std::string(as_text(rules_.key->sign(port::peer_text(facts, side))));
}

bool PeerAuthenticator::is_signed(const std::string& text, const std::string& proof) const {
  std::vector<PublicKey> keys(1, rules_.key->public_key());
  if (rules_.second_key) keys.push_back(*rules_.second_key);
  return rules_.credentials->is_signed(text, proof, keys);
}

Error PeerAuthenticator::check_signature(const port::PeerLoginContext& facts, port::PeerSide side,
                                         const std::string& proof) const {
  if (is_signed(port::peer_text(facts, side), proof)) return {};
  return rejected(
      proof.empty()
          ? "the other peer has no cluster key; give all peers the same `cluster.key_file`"
          : "the other peer has a different cluster key; give all peers the same `cluster.key_file`, "
            "or during a rotation the other key as `second_key_file`");
}

std::shared_ptr<const Identification> make_peer_identification(
    std::shared_ptr<const PeerAuthenticator> authenticator, PeerId expected) {
  return std::make_shared<PeerIdentification>(std::move(authenticator), expected);
}

std::shared_ptr<const Identification> make_service_identification(
    std::shared_ptr<const PeerAuthenticator> authenticator) {
  PEERQ_ASSERT(authenticator->rules().key != nullptr);
  return std::make_shared<PeerIdentification>(std::move(authenticator), std::nullopt);
}

}  // namespace peerq::remote
