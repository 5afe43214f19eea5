#pragma once
// Mutual authentication of peers, before any other message is exchanged (docs/internals/protocol.md, peers).
//
// 1. The hello names the cluster. The dialler leaves if the greeting shows another cluster or peer than it
//    wanted.
// 2. The login has the method `peer` and names the dialler, which must be another member.
// 3. Both sides give the proof that the transport requires. With a cluster key, each signs its
//    `port::peer_text` with Ed25519.
// 4. The welcome carries the listener's proof, its list of members and the log index of that list
//    (`KnownPeers`).
//
// A refusal gives no reason and proves nothing. So a dialler that passes step 3 but is not a member first
// gets an *exclusion*: a welcome with the proof and the log index, but without members.
//
// A *rival* is a member of another cluster that has the same key, and that expects one of its own peers at
// this address. It signs a text that is valid for no login, and is then refused (R41).

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "peerq/base/assert.hpp"
#include "peerq/port/credentials.hpp"
#include "remote/login.hpp"
#include "remote/peer/known_peers.hpp"
#include "remote/peer/peer_certificate.hpp"

namespace peerq::remote {

struct PeerRules {
  ClusterId cluster;
  /// This peer's id.
  PeerId self;
  /// The user id that peers on this machine must run as.
  std::uint32_t uid = 0;
  /// The cluster key, which all peers share, and the verifier of its signatures. Null if there is no key.
  std::shared_ptr<const port::LoginKey> key = nullptr;
  std::shared_ptr<const port::Credentials> credentials = nullptr;
  /// Over `tcp://` without a key, accepts anyone who claims to be a peer.
  bool insecure = false;
  /// During bootstrapping and joining, ids stand for addresses. The real ids are exchanged after the login,
  /// and compared with the certificates then.
  bool ids_are_provisional = false;
  /// `ClusterOptions::auto_join`. Requires `key`.
  bool auto_join = false;
  /// For a peer that joins by itself: its address, which it states in its login.
  std::string joining_address = {};
  /// The public half of `ClusterOptions::second_key_file`. Requires `key`.
  std::optional<PublicKey> second_key = {};

  PeerCertificates certificates() const noexcept {
    return auto_join ? PeerCertificates::shared : PeerCertificates::own;
  }
};

/// Implements both sides of a peer login. Failures are `peer_rejected`, with a detail for the local log.
/// **Thread** any.
class PeerAuthenticator {
 public:
  PeerAuthenticator(PeerRules rules, std::shared_ptr<KnownPeers> known)
      : rules_(std::move(rules)), known_(std::move(known)) {
    PEERQ_ASSERT(!rules_.auto_join || rules_.key != nullptr);
  }

  const PeerRules& rules() const noexcept { return rules_; }
  KnownPeers& known() const noexcept { return *known_; }

  /// Dialling side: creates the login after the greeting. `expected` is the peer that must have answered; if
  /// 0, any member is accepted.
  Result<port::Login> login(const Handshake& handshake, const port::PeerIdentity& other,
                            PeerId expected) const;
  /// Dialling side: verifies that the welcome comes from the peer that sent the greeting.
  Error check(const Handshake& handshake, const port::PeerIdentity& other,
              const port::Welcome& welcome) const;

  /// Accepting side: verifies the login, and returns the peer's id.
  Result<PeerId> identify(const Handshake& handshake, const port::PeerIdentity& other,
                          const port::Login& login) const;
  /// The same for a peer at `address` that need not be known.
  Result<PeerId> identify_at(const std::string& address, const Handshake& handshake,
                             const port::PeerIdentity& other, const port::Login& login) const;
  /// Accepting side, after a hello for another cluster: whether the login is that of a rival.
  bool is_rival(const Handshake& handshake, const port::PeerIdentity& other, const port::Login& login) const;
  /// Accepting side: creates the welcome after a successful login.
  port::Welcome welcome(const Handshake& handshake, const port::PeerIdentity& other, PeerId caller) const;
  /// Accepting side, for a caller that is not a member. Returns nothing unless the hello has asked for an
  /// exclusion and the login has a valid proof.
  std::optional<port::Welcome> exclusion(const Handshake& handshake, const port::PeerIdentity& other,
                                         const port::Login& login) const;
  /// Dialling side, after `check`: records what the welcome of the member `from` says about the membership.
  /// Returns false for an exclusion, which a refusal follows.
  bool learn_from(PeerId from, const port::Welcome& welcome) const;

  /// See `Service::removal_notice`.
  const char* removal_notice() const;

 private:
  port::PeerLoginContext facts(const Handshake& handshake, const port::PeerIdentity& other,
                               PeerId caller) const;
  port::Login rival_login(const Handshake& handshake, const port::PeerIdentity& other, PeerId expected) const;
  std::string rival_text(const Handshake& handshake, const port::PeerIdentity& other, PeerId caller) const;
  bool is_signed(const std::string& text, const std::string& proof) const;
  Error check_transport(const port::PeerIdentity& other, PeerId claimed) const;
  bool needs_key(const port::PeerIdentity& other) const noexcept;
  std::string sign(const port::PeerLoginContext& facts, port::PeerSide side) const;
  Error check_signature(const port::PeerLoginContext& facts, port::PeerSide side,
                        const std::string& proof) const;

  const PeerRules rules_;
  const std::shared_ptr<KnownPeers> known_;
};

/// Logs in as a peer. `expected` is as for `PeerAuthenticator::login`.
std::shared_ptr<const Identification> make_peer_identification(
    std::shared_ptr<const PeerAuthenticator> authenticator, PeerId expected = {});

/// Logs in at whichever other peer answers, for an address that may lead to any of them. Requires the cluster
/// key, which then is the only proof that the server is a member.
std::shared_ptr<const Identification> make_service_identification(
    std::shared_ptr<const PeerAuthenticator> authenticator);

}  // namespace peerq::remote
