#pragma once
// How a peer without a data directory finds its cluster: it forms one with the other initial members, or
// joins.

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "api/open/node_dependencies.hpp"
#include "peerq/cluster.hpp"
#include "remote/peer/bootstrap.hpp"
#include "remote/server/server.hpp"

namespace peerq::detail {

/// What a peer needs to talk to the others, whether or not it has a cluster.
struct PeerSetup {
  ClusterOptions options;
  std::vector<std::shared_ptr<port::Transport>> transports = {};
  /// Null without a cluster key.
  std::shared_ptr<const port::LoginKey> key = nullptr;
  std::shared_ptr<const port::Credentials> credentials = nullptr;
  std::shared_ptr<const port::ProtocolCodec> protocol = nullptr;
  std::optional<PublicKey> second_key = {};

  /// Whether this peer's address is among `peers`.
  bool is_listed() const;
  remote::PeerRules rules(ClusterId cluster, PeerId self) const;
  /// For logins under ids that stand for addresses.
  remote::PeerRules provisional_rules(ClusterId cluster, PeerId self) const;
  Result<void> listen(remote::Server& server) const;
};

/// Answers the queries of the other initial members with `answer`. Requires `is_listed`.
std::shared_ptr<const remote::BootstrapPeer> make_bootstrap_peer(const PeerSetup& setup,
                                                                 port::BootstrapStatus answer);

/// Listens meanwhile, but answers only the other initial members. Sets `callers` to the members of an
/// existing cluster that have called and can admit this peer. **Errors** as `remote::bootstrap_cluster`.
Result<port::BootstrapStatus> discover_initial_members(const PeerSetup& setup, const NodeDependencies& parts,
                                                       PeerId self, std::vector<std::string>& callers);

/// Asks an existing cluster for admission, and waits until it is granted. It asks at `peers` and `callers`.
/// For `cluster` see `remote::BootstrapConfig`. **Errors** as `remote::join_cluster`.
Result<port::BootstrapStatus> request_join(const PeerSetup& setup, const NodeDependencies& parts, PeerId self,
                                           const std::vector<std::string>& callers,
                                           std::optional<ClusterId> cluster = {});

}  // namespace peerq::detail
