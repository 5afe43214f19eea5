#pragma once
// How the peers of a cluster prove to each other who they are, before anything else is said
// (docs/protocol.md, peers).

#include <cstdint>
#include <memory>

#include "peerq/port/credentials.hpp"
#include "remote/login.hpp"
#include "remote/peer/known_peers.hpp"

namespace peerq::remote {

struct PeerRules {
  ClusterId cluster;
  /// This one.
  PeerId self;
  /// As whom the peers on this machine run.
  std::uint32_t uid = 0;
  /// The cluster's, the same on each peer, and who checks its signatures. Null: there is none.
  std::shared_ptr<const port::LoginKey> key = nullptr;
  std::shared_ptr<const port::Credentials> credentials = nullptr;
  /// Said in so many words: over `tcp://` who says to be a peer is one.
  bool insecure = false;
  /// Among founders and with newcomers: ids stand for addresses. The real ones are told after the login, and
  /// compared with the certificates then.
  bool ids_are_provisional = false;
};

/// Both sides of a login. What is wrong is told as `peer_rejected`, with a detail for this side's log.
/// **Thread** any.
class PeerAuthenticator {
 public:
  PeerAuthenticator(PeerRules rules, std::shared_ptr<KnownPeers> known)
      : rules_(std::move(rules)), known_(std::move(known)) {}

  const PeerRules& rules() const noexcept { return rules_; }
  KnownPeers& known() const noexcept { return *known_; }

  /// Who dials, when the other side has greeted. `wanted`: who is to answer; nobody: any peer of the cluster.
  Result<port::Login> login(const Handshake& handshake, const port::PeerIdentity& other,
                            PeerId expected) const;
  /// Who dials: whether the answer comes from who has greeted. Not ok: it does not.
  Error check(const Handshake& handshake, const port::PeerIdentity& other,
              const port::Welcome& welcome) const;

  /// Who was dialled: who it is that logs in.
  Result<PeerId> identify(const Handshake& handshake, const port::PeerIdentity& other,
                          const port::Login& login) const;
  /// Who was dialled, when the other side was let in.
  port::Welcome welcome(const Handshake& handshake, const port::PeerIdentity& other, PeerId caller) const;

 private:
  port::PeerFacts facts(const Handshake& handshake, const port::PeerIdentity& other, PeerId caller) const;
  Error check_transport(const port::PeerIdentity& other, PeerId claimed) const;
  bool needs_key(const port::PeerIdentity& other) const noexcept;
  std::string sign(const port::PeerFacts& facts, port::PeerSide side) const;
  Error check_signature(const port::PeerFacts& facts, port::PeerSide side, const std::string& proof) const;

  const PeerRules rules_;
  const std::shared_ptr<KnownPeers> known_;
};

/// Logs in as a peer. `expected` is as for `PeerAuthenticator::login`.
std::shared_ptr<const Identification> make_peer_identification(
    std::shared_ptr<const PeerAuthenticator> authenticator, PeerId expected = {});

}  // namespace peerq::remote
