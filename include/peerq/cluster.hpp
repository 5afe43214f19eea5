#pragma once
// A node among others: applications that name each other are one queue service.

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/time.hpp"
#include "peerq/cluster_status.hpp"
#include "peerq/transports/all.hpp"

namespace peerq {

/// With these, `Node::open` makes a node a peer: what one is asked, whoever serves does. Everything is kept
/// by a majority, so with three peers any one may fail.
struct ClusterOptions {
  /// Where the other peers and clients reach this one: `tls://a.example:7400`, `tcp://10.0.0.1:7400`,
  /// `shm:///run/app/a`. It may not change later.
  std::string address = {};
  /// Where to listen, if that is not `address`: with a name in it, or behind a translation of addresses.
  std::string listen = {};
  /// Who is there already, or begins the cluster with this one. Used until the log of this peer names them.
  /// - Of a new cluster: the addresses of all peers, this one's too: the same for each, in any order.
  /// - A new peer of a cluster that is there: addresses of some of its peers, as those themselves have them,
  ///   but not this one's. It waits until it was added there (`QueueService::add_peer`).
  /// - A node that was alone becomes the first peer of a cluster, with all that it holds: its own address
  ///   alone. Others are added then.
  std::vector<std::string> peers = {};
  /// Peers of this machine by their `address`, this one too, and where each listens besides:
  /// `{{"tcp://10.0.0.1:7401", "shm:///run/app/a"}, ...}`. They take this way to each other, others do not.
  /// The same for each of them.
  std::map<std::string, std::string> local_addresses = {};
  /// File with the cluster's own key, the same for each peer, as `create_login_key` writes it: who has it is
  /// a peer. `tcp://` needs it; elsewhere it is asked for besides what the connection proves, when it is
  /// given.
  std::string key_file = {};
  /// Of `tls://`: each peer has a certificate for the host of its `address` and for its id (`peer_id_of`), by
  /// the one authority in `authority_file`.
  TlsOptions tls = {};
  /// Of `shm://`: who may connect besides the user that runs this process.
  ShmOptions shm = {};
  /// `tcp://` may listen where others than these machines reach it. Peers need the cluster's key there, users
  /// theirs; everybody on the way can read and change what is sent.
  bool plain_tcp = false;
  /// Said in so many words: `tcp://` may go where others than this machine can read and change everything.
  /// And without a `key_file`, who reaches the address is taken at his word: as a peer, or as the owner.
  bool insecure = false;

  /// A leader that is not heard for so long is replaced. From 250 ms to 1 min, the same for each peer; more
  /// than ten times what a message takes there and back.
  Milliseconds election_timeout{300};
  /// How long `Node::open` waits for the others when the cluster has yet to be formed, or this peer to be let
  /// in.
  Milliseconds forming_timeout = std::chrono::minutes(2);

  /// What carries the connections; empty = what `make_transports` gives.
  std::vector<std::shared_ptr<port::Transport>> transports = {};
  /// Named where these options are made, so that who has none needs no transport.
  decltype(&all_transports) make_transports = &all_transports;
};

/// The id of the peer that `directory` is, or is going to be: where there is no data yet, the directory is
/// made and an id is drawn for it. Over `tls://` a peer's certificate has the alternative name
/// `URI:urn:peerq:peer:<id>`, so this comes first. The id lasts as long as the directory (S51).
/// **Errors** data_dir_unsupported, storage_full, corrupt. **Durable** on return. **Thread** blocks on the
/// disk; a node may have the directory open.
PEERQ_API Result<std::uint64_t> peer_id_of(const std::string& directory);

struct RecoveryOptions {
  /// Where others reach this peer from now on; empty: where they did.
  std::string address = {};
};

struct RecoverySummary {
  /// The new cluster's id, 32 hex digits.
  std::string cluster_id = {};
  /// Who is no member any more, as far as this directory knew.
  std::vector<std::string> lost_peers = {};
  /// For people: what may be missing.
  std::string warning = {};
};

/// When most peers of a cluster are gone for good: makes the one of `directory`, which no node has open, the
/// only member of a cluster of its own, with all that it holds. The others must never run again as they are:
/// their directories belong to the cluster that was; begun anew they can be added.
///
/// What was acknowledged may be missing, if only peers that are lost had it, and what was deleted or done may
/// be there again; what had no majority yet may be there. Of several that are left take the one that has most
/// (`inspect`: the greatest last term, then the last index, of `data`). As of a restored backup, receipts
/// given before are `stale_receipt`, and numbers of messages skip (S58).
/// **Errors** data_dir_unsupported, data_dir_locked, corrupt, storage_full, node_failed; invalid_argument:
/// the directory is no peer's, or the address is none. **Durable** on return. **Thread** blocks on the disk.
PEERQ_API Result<RecoverySummary> recover_from_lost_majority(const std::string& directory,
                                                             const RecoveryOptions& options = {});

}  // namespace peerq
