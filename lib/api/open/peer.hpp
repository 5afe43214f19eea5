#pragma once
// Opens a node as a member of a cluster.

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "api/open/discovery.hpp"
#include "api/open/node_dependencies.hpp"
#include "os/testkit_api.hpp"
#include "peerq/cluster.hpp"

namespace peerq::detail {

/// The cluster membership as recorded in the catalog's log.
struct LogMembers {
  /// The members in the latest configuration.
  std::vector<port::Server> peers;
  /// The members in the first entry; empty if the log no longer has that entry.
  std::vector<port::Server> initial_members;

  /// The log has no entries: a joining peer has not yet received any.
  bool is_empty = false;
  /// Set if a record is unreadable, and so may hide a later configuration.
  Error damage = {};
  /// The index of the latest configuration.
  LogIndex index = {};

  /// The node is not in a cluster.
  bool is_standalone() const { return peers.size() == 1 && peers.front().address == standalone_address; }
  bool is_joining() const { return peers.size() == 1 && peers.front().address == joining_address; }
  /// The directory was restored from a peer's backup and has not yet been recovered.
  bool is_restored() const { return peers.size() == 1 && peers.front().role == port::ServerRole::spare; }
};

PEERQ_TESTKIT_API Result<LogMembers> members_of(port::Log& log);

/// Reads the record from the data directory, and saves it there.
/// **Errors** data_dir_unsupported, limit_exceeded.
PEERQ_TESTKIT_API Result<std::shared_ptr<node::PeerRecord>> open_peer_record(const std::string& directory);

/// The steps of opening a peer. Call the methods in the order of their declaration.
class PEERQ_TESTKIT_API PeerOpening {
 public:
  /// **Errors** invalid_argument, config_insecure.
  static Result<PeerOpening> begin(const ClusterOptions& options);

  /// If there is no data directory yet, waits for the other initial members, or for admission to an existing
  /// cluster. Then sets the identity and the initial configuration in `store`, and stores the peer's record.
  /// **Errors** timeout, peer_rejected; invalid_argument: the certificate is another peer's; in_use,
  /// config_insecure: as port::Transport::listen.
  Result<void> bootstrap(const NodeDependencies& parts, port::StoreOptions& store);
  /// Replaces `bootstrap` for a joining peer that a cluster has already admitted with this reply.
  void set_join_reply(port::BootstrapStatus answer) { join_reply_ = std::move(answer); }
  /// Once the store is open: turns a standalone node into the first member of a cluster, or clears the log of
  /// a joining peer.
  /// **Errors** invalid_argument; corrupt: no other peer has a copy of the corrupt data.
  Result<void> prepare(port::Store& store) const;
  /// Adds the connections to the other peers to the node's dependencies. `directory` may be empty only for a
  /// peer without a cluster key.
  /// **Errors** invalid_argument: the directory belongs to another peer.
  Result<void> join(NodeDependencies& parts, const std::string& directory = {});
  /// Once the node runs: starts listening. For `authenticator` see `make_client_authenticator`.
  Result<void> serve(const Node& node, std::unique_ptr<port::Authenticator> authenticator = nullptr);

 private:
  explicit PeerOpening(const ClusterOptions& options) : setup_{.options = options} {}

  Error set_up();
  Error check() const;
  Result<void> check_certificate(PeerId self) const;
  routing::Forwarding forwarding(const NodeDependencies& parts) const;

  PeerSetup setup_;
  /// The reply of the member that admitted this peer.
  std::optional<port::BootstrapStatus> join_reply_;

  // Set by `join`.
  struct Joined;
  std::shared_ptr<Joined> joined_;
};

}  // namespace peerq::detail
