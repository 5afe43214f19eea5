#pragma once
// Finds the links that are cut: two peers both run, but one has no connection to the other. Followers send
// each other nothing, so each tells its leader which members it is not connected to.

#include <map>
#include <utility>
#include <vector>

#include "shard/replica.hpp"

namespace peerq::node {

/// The members that `sender` has no connection to, by its report about the data shard; null if it does not
/// tell.
const std::vector<PeerId>* unconnected_in(const port::StatusReport& report, PeerId sender);

/// For a data shard. Only the leader of a root tracks the cut links. **Thread** the shard's strand.
class LinkMonitor {
 public:
  LinkMonitor(const Context& context, const Replica& data) noexcept : context_(context), data_(data) {}

  /// Checks this peer's connections.
  void measure();
  /// On a follower: adds a row for this peer to the view of its report, if it lacks a connection.
  void report(port::ClusterView& view) const;
  /// Whether the sender of a report is connected to a member that this peer is not.
  bool reaches_more(PeerId sender, const port::StatusReport& report) const;

  /// On the leader: updates the cut links from the reports, and logs the changes. The rows of `view` must
  /// have their stage, reachability and problem.
  void update(const port::ClusterView& view);
  /// On the leader: the peers whose link to `peer` is cut.
  std::vector<PeerId> cut_off_from(PeerId peer) const;

 private:
  /// The lower id comes first.
  using Link = std::pair<PeerId, PeerId>;
  struct Outage {
    SteadyTime since;
    /// It has lasted longer than the start or the end of a peer can explain.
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
