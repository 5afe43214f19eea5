#pragma once
// Exchanges status reports. A leader sends its report with each heartbeat, and each follower answers with its
// own. A report says whether the peer can lead, and which versions of the log entry format it can read. It
// also carries a digest of the shard's state, and the peer's wall clock time.
//
// If a peer's catalog or data shard has stopped, the peer reports that it cannot lead, and it serves requests
// for neither shard. It still votes and replicates in the other shard, because that shard may need this peer
// for its majority.
//
// The reports also tell a replica when it has *caught up*. The active leader always counts as caught up. A
// follower has caught up once it has applied the two entries below, and the leader's latest report confirms
// that the follower has acknowledged them:
// - the leader's last entry at the time of the leader's first report in this term;
// - the entry that the latest report names in `compared_at`. It was the leader's last applied entry at some
//   point in the second before that report.
//
// After each start, a peer becomes ready only once it has caught up.

#include <cstdint>
#include <optional>

#include "node/cluster/cluster_members.hpp"
#include "node/cluster/peer_health.hpp"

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
  /// Sends the leader's report to all followers. Stops the shard if the leader's state differs from the
  /// majority's. `round` is the current round of the `ReadBarrier`.
  void send_reports(std::uint64_t round = 0);
  /// Stores a report. If the report comes from the leader, also checks this peer's log and state against it,
  /// and answers with this peer's own report.
  void on_report(PeerId from, const port::StatusReport& report);
  /// Handles a report for a stopped shard. Such a shard takes no part in Raft, but still tells the leader why
  /// it has stopped.
  void on_report_while_stopped(PeerId from, const port::StatusReport& report);

  /// Sets `ShardStatus::caught_up_at` once this replica has caught up.
  void poll_catch_up();
  /// Passes the median of the voters' wall clocks to the stamper, which timestamps the leader's entries.
  void compare_clocks() const;
  /// Returns whether this peer's copy of the user accounts is up to date. Only the catalog calls this.
  port::Freshness freshness() const;

 private:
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
};

}  // namespace peerq::node
