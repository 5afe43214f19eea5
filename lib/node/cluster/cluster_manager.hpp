#pragma once
// What concerns all replicated shards of a peer: the membership, which peer leads, and the copy of corrupt
// files. It reads the shards' statuses and sends them messages. On a single node it only refuses requests.

#include <memory>

#include "cluster/feature_admission.hpp"
#include "cluster/heartbeat_timer.hpp"
#include "cluster/membership_reconciler.hpp"
#include "cluster/record_saver.hpp"
#include "cluster/snapshots/quarantine.hpp"

namespace peerq::node {

/// **Thread** the catalog's strand.
class ClusterManager {
 public:
  ClusterManager(ShardRunner& catalog, const PeerContacts& contacts);

  /// Tells the network the members of the catalog's log.
  void connect();
  /// For an `engine::ChangeMembers` or `engine::ChangeShards`.
  void admit(const std::shared_ptr<CommandRequest>& request);
  void poll();
  SteadyTime next_deadline() const;

  LeaderPlacement& leadership() noexcept { return leadership_; }
  FeatureAdmission& feature_admission() noexcept { return feature_admission_; }

 private:
  bool leads_any() const;

  ShardRunner& catalog_;
  Context& context_;
  ClusterMembers members_;
  LeaderPlacement leadership_;
  MembershipReconciler reconciler_;
  Quarantine quarantine_;
  HeartbeatTimer heartbeat_;
  FeatureAdmission feature_admission_;
  RecordSaver record_saver_{catalog_};
};

}  // namespace peerq::node
