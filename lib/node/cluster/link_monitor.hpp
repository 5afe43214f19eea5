#pragma once
// Finds the links between peers that are *cut*: both peers run, but one has no connection to the other. The
// leader cannot see the links between followers, so each follower tells the leader which members it is not
// connected to.

#include <map>
#include <utility>
#include <vector>

#include "node/shard/replica.hpp"

namespace peerq::node {

/// Returns the members to which `sender` has no connection, according to its report about the data shard.
/// Returns null if the report does not carry this information.
const std::vector<PeerId>* unconnected_in(const port::StatusReport& report, PeerId sender);

/// Each data shard has one instance. Only the leader of the main store tracks the cut links. **Thread** the
/// shard's strand.
class LinkMonitor {
 public:
  LinkMonitor(const Context& context, const Replica& data) noexcept : context_(context), data_(data) {}

  /// Checks this peer's connections.
  void measure();
  /// Adds a row to `view` that lists the members to which this follower has no connection, if there are any.
  /// `view` is part of the follower's status report.
  void report(port::ClusterView& view) const;
  /// Whether the sender of a report is connected to a member to which this peer has no connection.
  bool reaches_more(PeerId sender, const port::StatusReport& report) const;

  /// Updates the cut links from the followers' reports, and logs the changes. Only the leader calls this.
  /// Each row of `view` must already have its `stage`, `reachability` and `problem`.
  void update(const port::ClusterView& view);
  /// Returns the peers whose link to `peer` is cut. Only the leader knows them.
  std::vector<PeerId> cut_off_from(PeerId peer) const;

 private:
  /// The two ends of a link. The lower id comes first.
  using Link = std::pair<PeerId, PeerId>;
  struct Outage {
    SteadyTime since;
    /// True once the outage has lasted too long to be explained by a peer that is starting or stopping.
    bool is_cut = false;
  };

  const std::vector<PeerId>* unconnected_of(const port::PeerView& peer) const;
  bool runs(PeerId peer, const port::ClusterView& view) const;
  void log(LogLevel level, const Link& link, const char* text) const;

  const Context& context_;
  const Replica& data_;
  /// The members that this peer has no connection to.
  std::vector<PeerId> unconnected_;
  std::map<Link, Outage> outages_;
  /// The term in which `outages_` was collected.
  Term term_;
};

}  // namespace peerq::node
