#pragma once
// Authenticates two peers to each other, before they exchange any other message (see "Peers" in
// docs/contributing/protocol.md). The *dialler* opens the connection, and the *listener* accepts it. They
// exchange four frames: hello, greeting, login and welcome.
//
// 1. The dialler's hello names the cluster. The dialler disconnects if the listener's greeting shows a
//    different cluster or peer than it expected. The exception is a rival, which is described below.
// 2. The dialler's login has the method `peer` and names the dialler. The dialler must be a member, and must
//    not have the listener's own id.
// 3. Each side proves that it is a peer. The transport decides how: by a certificate over `tls://`, or by the
//    system user over `shm://`. If there is a cluster key, each side also signs a summary of the handshake
//    (`port::peer_text`) with Ed25519. This signature is called its *proof*.
// 4. The listener's welcome carries its proof, its list of members, the log index of that list, and the
//    founders (`KnownPeers`).
//
// A refusal gives no reason, so a removed peer could not tell its removal from a wrong key. If a dialler
// passes step 3 but is not a member, the listener therefore sends an *exclusion* before the refusal. An
// exclusion is a welcome with the proof and the log index, but with an empty list of members.
//
// A *rival* is a dialler that has the same cluster key but belongs to another cluster, which has or had a
// member at the listener's address. This happens if the initial members started with empty directories and
// formed a second cluster, while a member of the first kept running. The rival proves that it has the key by
// signing a text. This text differs from that of step 3, so the signature cannot be used to log in. The
// listener refuses the rival, but remembers it, so that the node can yield (R41). A listener that has yet to
// form its cluster joins the rival instead (`FounderCalls`).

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
  /// Whether to accept anyone who claims to be a peer over `tcp://` when there is no cluster key.
  bool insecure = false;
  /// Whether the peer ids in a login are placeholders that are derived from the peers' addresses, as they are
  /// during bootstrapping and joining. The peers then exchange their real ids after the login, and only then
  /// are the ids compared with the certificates.
  bool ids_are_provisional = false;
  /// The value of `ClusterOptions::auto_join`. Requires `key`.
  bool auto_join = false;
  /// The address that this peer states in its login if it joins with `auto_join`. Otherwise it is empty.
  std::string joining_address = {};
  /// The public key from `ClusterOptions::second_key_file`, which is also accepted during a key rotation.
  /// Requires `key`.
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

  /// Creates the dialler's login after the greeting has arrived. `expected` is the peer that must have sent
  /// the greeting. If it is 0, any member is accepted.
  Result<port::Login> login(const Handshake& handshake, const port::PeerIdentity& other,
                            PeerId expected) const;
  /// Verifies, for the dialler, that the welcome comes from the peer that sent the greeting.
  Error check(const Handshake& handshake, const port::PeerIdentity& other,
              const port::Welcome& welcome) const;

  /// Verifies the login for the listener, and returns the dialler's id.
  Result<PeerId> identify(const Handshake& handshake, const port::PeerIdentity& other,
                          const port::Login& login) const;
  /// Works like `identify`, but for a dialler at `address` that need not be a known peer.
  Result<PeerId> identify_at(const std::string& address, const Handshake& handshake,
                             const port::PeerIdentity& other, const port::Login& login) const;
  /// Returns whether the login comes from a rival. The listener calls this after a hello for another cluster.
  bool is_rival(const Handshake& handshake, const port::PeerIdentity& other, const port::Login& login) const;
  /// Creates the listener's welcome after a successful login.
  port::Welcome welcome(const Handshake& handshake, const port::PeerIdentity& other, PeerId caller) const;
  /// Creates the listener's exclusion for a dialler that is not a member. Returns nothing unless the hello
  /// has `feature_exclusion` and the dialler has proved that it is a peer (step 3).
  std::optional<port::Welcome> exclusion(const Handshake& handshake, const port::PeerIdentity& other,
                                         const port::Login& login) const;
  /// Records what the welcome of the member `from` says about the membership. The dialler calls this after
  /// `check`. Returns false if the welcome is an exclusion, in which case a refusal will follow.
  bool learn_from(PeerId from, const port::Welcome& welcome) const;

  /// Returns advice for the operator if this peer has certainly been removed, and null otherwise. See
  /// `Service::removal_notice`.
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

/// Returns an `Identification` that logs in as a peer. `expected` has the same meaning as in
/// `PeerAuthenticator::login`.
std::shared_ptr<const Identification> make_peer_identification(
    std::shared_ptr<const PeerAuthenticator> authenticator, PeerId expected = {});

/// Returns an `Identification` for a service address, at which any peer may answer. It accepts any server
/// except this peer itself. It requires the cluster key, because nothing else proves that the server is a
/// member.
std::shared_ptr<const Identification> make_service_identification(
    std::shared_ptr<const PeerAuthenticator> authenticator);

}  // namespace peerq::remote
