#pragma once
// What makes a node that is being opened a peer of a cluster.

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "api/open_parts.hpp"
#include "peerq/cluster.hpp"
#include "remote/peer/bootstrap.hpp"
#include "remote/peer/router.hpp"

namespace peerq::detail {

/// Whose log it is.
struct LogMembers {
  /// By the newest that it says of that.
  std::vector<port::Server> peers;
  /// Who began it; none when it does not reach back so far.
  std::vector<port::Server> founders;

  /// A new peer's, which has heard nothing yet.
  bool is_empty = false;
  /// Of a record that cannot be read, and may say something else; ok: there is none.
  Error damage = {};

  /// A node without others.
  bool are_one() const { return peers.size() == 1 && peers.front().address == alone_address; }
  bool are_new() const { return peers.size() == 1 && peers.front().address == newcomer_address; }
  /// Made of a peer's backup, and not recovered yet.
  bool are_restored() const { return peers.size() == 1 && peers.front().role == port::ServerRole::spare; }
};

Result<LogMembers> members_of(port::Log& log);

/// The steps in which a peer is opened, in this order.
class PeerOpening {
 public:
  /// **Errors** invalid_argument, config_insecure.
  static Result<PeerOpening> begin(const ClusterOptions& options);

  /// If there is no directory, waits for the other founders, or to be let in by a cluster that is there; and
  /// sets with what it is to begin.
  /// **Errors** timeout, peer_rejected; invalid_argument: the certificate is another peer's; in_use,
  /// config_insecure: as port::Transport::listen.
  Result<void> found(const OpenParts& parts, port::StoreOptions& store);
  /// In place of `found`, for a new peer that a cluster has already admitted with this answer.
  void set_entrance(port::Founding answer) { entrance_ = std::move(answer); }
  /// The store is open: what was a node alone becomes the first peer of a cluster, a new peer's log begins
  /// with what it hears. **Errors** invalid_argument; corrupt: and nobody else has what is damaged.
  Result<void> prepare(port::Store& store) const;
  /// The store is open: the node is to have others. **Errors** invalid_argument: it is another peer's.
  Result<void> join(OpenParts& parts);
  /// The node runs: starts listening. `authenticator`: see `make_doorkeeper`.
  Result<void> serve(std::unique_ptr<port::Authenticator> authenticator = nullptr);

 private:
  explicit PeerOpening(const ClusterOptions& options) : options_(options) {}

  Error check() const;
  Result<void> check_certificate(PeerId self) const;
  /// A cluster that is there.
  bool joins() const;
  Result<port::Founding> knock(const OpenParts& parts, PeerId self) const;
  remote::BootstrapConfig founding_parts(const OpenParts& parts,
                                         std::shared_ptr<const remote::BootstrapPeer> founders) const;
  Result<port::Founding> find_others(const OpenParts& parts, PeerId self) const;
  std::shared_ptr<const remote::BootstrapPeer> founders(port::Founding answer) const;
  remote::PeerRules rules(ClusterId cluster, PeerId self) const;
  remote::PeerRules guest_rules(ClusterId cluster, PeerId place) const;
  Result<void> listen(remote::Server& server) const;
  std::shared_ptr<node::Service> stand_before(const std::shared_ptr<node::Core>& core);

  ClusterOptions options_;
  std::vector<std::shared_ptr<port::Transport>> transports_;
  std::shared_ptr<const port::LoginKey> key_;
  std::shared_ptr<const port::Credentials> credentials_;
  std::shared_ptr<const port::ProtocolCodec> protocol_;

  /// Who let this one in.
  std::optional<port::Founding> entrance_;

  // Since `join`.
  struct Joined;
  std::shared_ptr<Joined> joined_;
};

}  // namespace peerq::detail
