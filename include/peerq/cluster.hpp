#pragma once
// Clusters: several nodes that replicate the same queues.
#include "peerq/base/header_begin.ipp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/time.hpp"
#include "peerq/cluster_status.hpp"
#include "peerq/metrics.hpp"
#include "peerq/transports/all.hpp"
#include "peerq/transports/credentials.hpp"

namespace peerq {

class QueueService;

/// Options for opening a node as a peer of a cluster. Any peer accepts requests and forwards them to the
/// leader. Replicated data is stored on a majority, so a cluster of three survives the failure of any one
/// peer.
struct ClusterOptions {
  /// The address at which other peers and clients reach this peer, such as `tls://a.example:7400`,
  /// `tcp://10.0.0.1:7400` or `shm:///run/app/a`. It has up to 255 B, and cannot be changed later. Its port
  /// must not be 0.
  std::string address = {};
  /// The address to listen on; defaults to `address`. Needed if `address` has a host name or is translated,
  /// except with `credentials_file`.
  std::string listen = {};
  /// The initial or existing members. Once this peer's log records the membership, it connects to those.
  /// - To create a cluster, list all initial members, including this peer. Each lists the same addresses, in
  ///   any order.
  /// - To join a cluster, list some members, spelled as in their own `address`, but not this peer. It then
  ///   waits until it is added with `QueueService::add_peer`.
  /// - To make a single node the first peer of a cluster, keeping its data, list only its own address. Then
  ///   add the other peers. A node with `interval` or `memory` queues is refused with `invalid_argument`.
  /// - With `auto_join`, the initial members list each other, at least three. Only a single node that is
  ///   converted with a `credentials_file` may list just itself. Any other instance lists one or more
  ///   addresses that lead to a running member, such as a name with several records or a load balancer, and
  ///   never forms a cluster. A member that cannot reach the voters it knows also asks at these addresses,
  ///   and the votes go first to members that list themselves, and then to those that the leader lists. A
  ///   name is resolved again for each attempt, and every record is tried, so records that are dead or have
  ///   not joined yet do no harm.
  std::vector<std::string> peers = {};
  /// Maps the `address` of each peer on this machine, including this one, to an additional address that it
  /// listens on: `{{"tcp://10.0.0.1:7401", "shm:///run/app/a"}, ...}`. Only these peers use the additional
  /// addresses, to reach each other. Give all of them the same map.
  std::map<std::string, std::string> local_addresses = {};
  /// File with the cluster key, in the format of `create_login_key`. All peers share it, and anyone who has
  /// it can act as a peer. Required for `tcp://`; on other transports it is an additional check. A new peer
  /// without a key makes one connection to itself, to find out whether the application's own transport needs
  /// one.
  std::string key_file = {};
  /// For `tls://`: each peer needs a certificate for the host of its `address` and for its id (`peer_id_of`),
  /// signed by the one CA in `authority_file`. With `auto_join` it needs no id, and may be shared. A peer
  /// whose certificate names another host or id does not start, and reports the one that it needs.
  ///
  /// A peer both makes and accepts connections, so an extended key usage must include serverAuth and
  /// clientAuth. A new peer refuses a certificate that lacks them or has expired. A restarted or sole peer
  /// logs an error instead, and reloads the file once it has been replaced.
  TlsOptions tls = {};
  /// For `shm://`: the system users that may connect, besides this process's user.
  ShmOptions shm = {};
  /// Allows unencrypted `tcp://` beyond this machine. Anyone on the network can read or alter the traffic.
  /// Peers still need the cluster key, and users their own keys.
  bool plain_tcp = false;
  /// Allows unencrypted `tcp://` beyond this machine, like `plain_tcp`. In addition, without a `key_file`,
  /// anyone who connects is trusted as a peer or as the owner.
  bool insecure = false;

  /// How long a leader may be silent before it is replaced: 250 ms to 1 min. It must be equal on all peers,
  /// and more than ten round-trip times. A longer timeout makes a failover slower. If it is less than two
  /// round trips, each peer logs a warning with the value to set.
  Milliseconds election_timeout{300};
  /// How long `Node::open` waits for a new cluster to form, or for this peer to be added to an existing one.
  Milliseconds forming_timeout = std::chrono::minutes(2);

  /// The available transports; if empty, those that `make_transports` returns.
  std::vector<std::shared_ptr<port::Transport>> transports = {};
  /// Creates the default transports. It is a field so that only programs that use a cluster link them.
  decltype(&all_transports) make_transports = &all_transports;

  /// The failure domain of this peer, such as a rack or an availability zone: up to 63 printable ASCII
  /// characters without spaces. Replicas and voters are spread over the zones. A peer without one counts as a
  /// zone of its own. It may change at a restart. A joining peer gets replicas only after the cluster has
  /// recorded its zone.
  /// - A voter in a crowded zone changes places with a learner in another zone. Only learners that hold
  ///   shards are chosen, so a plain learner never votes unasked.
  /// - Zones never block a repair. The replicas of a zone that stays away are rebuilt in the others, and move
  ///   back when it returns.
  /// - While a replica moves within a zone, its shard briefly has two of four voters there, and is
  ///   unavailable if that zone fails just then.
  std::string zone = {};
  /// Lets all instances use the same options, apart from `address`. Set it on every peer; it needs
  /// `credentials_file` or `key_file`. An instance with an empty directory joins the cluster without
  /// `add_peer`, and replaces the member that had its address. A new cluster is formed only if all of `peers`
  /// have empty directories.
  bool auto_join = false;
  /// Called from within `Node::open`, at least every few seconds, while it waits to form or join a cluster.
  /// The argument is what health probes should answer meanwhile: alive, and never `ready`, because a rolling
  /// update would then stop the next member before this one has its data. So start all initial members at
  /// once. A supervisor that must start them in order can wait for the event `awaiting_peers` instead.
  std::function<void(const Readiness&)> on_waiting = {};
  /// File with another cluster key that this peer accepts from the others, for a rotation without downtime.
  /// This peer still identifies itself with `key_file`, which must be set. Restart the peers in turn three
  /// times: with the new key here, with the two keys swapped, and without the old key. A peer that starts
  /// with only the new key before the second round has ended is rejected, and does not become ready.
  std::string second_key_file = {};
  /// The private file from `peerq cluster credentials` or `create_cluster_credentials`, the same on every
  /// peer. It takes the place of `key_file` and of the certificate in `tls`, and needs `auto_join` and
  /// `tls://` addresses. A renewed file is used without a restart (S117).
  /// - Without `listen`, the peer listens on the port of `address`: on all interfaces, unless the host is
  ///   `localhost` or an IP address of this machine.
  /// - The peer adds the host of `address` to the certificate, in memory, also for its `Server` and
  ///   `HttpServer`. The file needs only the other hosts that clients dial, such as a load balancer.
  /// - Clients trust the public file and log in as users. The private file logs in as the owner.
  /// - `tls.authority_file` may name further authorities, such as that of the clients' certificates.
  /// - With the file of another cluster, a new peer logs that and keeps trying until `forming_timeout`. A
  ///   member keeps its data, and rejoins when it restarts with the right file.
  std::string credentials_file = {};
};

/// Returns the peer id of `directory`. If it has no data yet, creates the directory and chooses a random id.
/// For `tls://`, call this first: a peer's certificate needs the alternative name `URI:urn:peerq:peer:<id>`.
/// The id never changes once the directory has data (S51), and before that only with `auto_join`.
/// **Errors** data_dir_unsupported, storage_full, corrupt. **Durable** on return.
/// **Thread** blocks on disk I/O. A node may have the directory open.
PEERQ_API Result<std::uint64_t> peer_id_of(const std::string& directory);

struct RecoveryOptions {
  /// The peer's new address; empty keeps the current one.
  std::string address = {};
  /// Recovers even if the directory has no complete replica of some spread shards. Their messages are lost.
  bool allow_missing_shards = false;
};

/// A spread shard of which a directory has no complete replica.
struct MissingShard {
  std::uint32_t id = 0;
  /// The queues that have a part on it, sorted.
  std::vector<std::string> queues = {};
};

struct RecoverySummary {
  /// The new cluster's id, 32 hex digits.
  std::string cluster_id = {};
  /// The former members that this directory knew of.
  std::vector<std::string> lost_peers = {};
  /// A human-readable description of what may have been lost.
  std::string warning = {};
  /// The shards that lost their messages because of `allow_missing_shards`.
  std::vector<MissingShard> missing_shards = {};
};

/// Recovers from the permanent loss of a majority: makes the peer in `directory`, which must be closed, the
/// only member of a new cluster, with all its data. The other peers must never run again on their
/// directories, which belong to the old cluster; they can be added with empty directories.
///
/// Acknowledged changes that only the lost peers had are lost, so messages may be missing and deleted ones
/// may reappear. Changes that were never committed may take effect. If several peers survive, use the most
/// up-to-date one: the highest last term, then last index, of the shard `data` in `inspect`. As after a
/// restore, older receipts get `stale_receipt` and message sequences skip ahead (S58).
///
/// The peer also takes over all spread shards. It uses the most up-to-date replica of each in the folder
/// `shards`, into which you can first copy those of other stopped peers.
/// **Errors** data_dir_unsupported, data_dir_locked, corrupt, storage_full, node_failed; invalid_argument:
/// the directory does not belong to a peer, or the address is malformed; not_supported: it lacks shards,
/// which the detail lists with their queues.
/// **Durable** on return. **Thread** blocks on disk I/O.
PEERQ_API Result<RecoverySummary> recover_from_lost_majority(const std::string& directory,
                                                             const RecoveryOptions& options = {});

/// Checks that the peer is the home of no `interval` queue, which would be lost with it.
/// `Node::leave_cluster` checks this itself, but `QueueService::remove_peer` does not.
/// **Errors** in_use: the detail names such a queue; otherwise as `QueueService::list_queues`.
PEERQ_API Result<void> check_no_home_queue(QueueService& service, std::uint64_t peer);

}  // namespace peerq

#include "peerq/base/header_end.ipp"
