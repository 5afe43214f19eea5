#pragma once
// The status reports that a leader sends with its heartbeats and that followers answer: whether the peer can
// lead, which entry versions it reads, the digest of its state, and its wall clock (docs/cluster.md,
// upgrades).
//
// A peer that has lost one shard serves none and is not asked to lead. It still votes and keeps its other
// shard, without which there may be no majority.

#include <optional>

#include "cluster/peer_health.hpp"

namespace peerq::node {

/// **Thread** the strand.
class StatusExchange {
 public:
  StatusExchange(const ShardServices& services, ShardSet& shards, PeerReports& reports,
                 PeerHealth& health) noexcept
      : context_(services.context),
        storage_(services.storage),
        shards_(shards),
        reports_(reports),
        health_(health) {}

  port::Standing own_report(const Replica& replica) const;
  /// On the leader. Raises the entry version once all followers read it, and stops the shard if its state
  /// differs from the majority's.
  void send_reports(ShardRunner& shard);
  /// Stores a report. If it is the leader's, checks this peer against it and answers.
  void on_report(ShardRunner& shard, PeerId from, const port::Standing& report);
  /// A stopped shard takes no part in Raft, but still tells the leader why.
  void on_report_while_stopped(const Replica& replica, PeerId from, const port::Standing& report);

  /// Gives the leader's stamper the median of the voters' wall clocks.
  void compare_clocks(Replica& replica) const;
  /// How far this peer can rely on its copy of the users.
  port::Freshness freshness() const;

 private:
  std::optional<StateDigest> agreed_digest(const Replica& replica) const;
  bool detect_old_copy(ShardRunner& shard, const port::Standing& report);

  Context& context_;
  const StorageMonitor& storage_;
  ShardSet& shards_;
  PeerReports& reports_;
  PeerHealth& health_;
};

}  // namespace peerq::node
