#pragma once
// The status reports that a leader sends with its heartbeats and that followers answer: whether the peer can
// lead, which entry versions it reads, the digest of its state, and its wall clock (docs/upgrading.md,
// new features).
//
// A peer that has lost one shard serves none and is not asked to lead. It still votes and keeps its other
// shard, without which there may be no majority.
//
// A replica has *caught up* when it leads, or when it has applied, and its leader has seen it acknowledge,
// two entries: the leader's last one at its first report in the term, and the one that the leader had applied
// at most a second ago. Readiness waits for this once in each run.

#include <cstdint>
#include <optional>

#include "cluster/cluster_members.hpp"
#include "cluster/peer_health.hpp"

namespace peerq::node {

/// **Thread** the shard's strand.
class StatusExchange {
 public:
  StatusExchange(ShardRunner& shard, PeerContacts& contacts, PeerHealth& health) noexcept
      : context_(shard.services.context),
        shard_(shard),
        replica_(shard.replica),
        contacts_(contacts),
        health_(health) {}

  port::StatusReport own_report() const;
  /// On the leader. Raises the entry version once all followers read it, and stops the shard if its state
  /// differs from the majority's. `round` is that of the `ReadBarrier`.
  void send_reports(std::uint64_t round = 0);
  /// Whether a new leader should wait before it serves, because a live peer has not reported its entry
  /// version. Its first calls would follow older rules, or get `not_supported`. The first call of a term asks
  /// for the reports, and the wait ends after a quarter of the election timeout at the latest.
  bool awaits_versions(const ClusterMembers& members);
  /// Stores a report. If it is the leader's, checks this peer against it and answers.
  void on_report(PeerId from, const port::StatusReport& report);
  /// A stopped shard takes no part in Raft, but still tells the leader why.
  void on_report_while_stopped(PeerId from, const port::StatusReport& report);

  /// Sets `ShardStatus::caught_up_at` when it is due.
  void poll_catch_up();
  /// Gives the leader's stamper the median of the voters' wall clocks.
  void compare_clocks() const;
  /// For the catalog: how far this peer can rely on its copy of the users.
  port::Freshness freshness() const;

 private:
  void raise_entry_version();
  std::optional<StateDigest> agreed_digest() const;
  const PeerReport* recent_report(PeerId peer) const;
  bool detect_old_copy(const port::StatusReport& report);

  Context& context_;
  ShardRunner& shard_;
  Replica& replica_;
  PeerContacts& contacts_;
  PeerHealth& health_;
  /// The leader's term, and the end of its log when it first reported to this peer in that term.
  Term first_report_term_;
  LogIndex first_report_last_;
  /// The term in which `awaits_versions` has last asked for reports, and when it stops waiting for them.
  Term asked_in_;
  SteadyTime awaits_until_;
};

}  // namespace peerq::node
