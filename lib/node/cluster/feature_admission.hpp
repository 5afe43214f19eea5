#pragma once
// The checks and decisions that the catalog's leader makes before it logs a command that places replicas, or
// that the last release cannot read (`engine::Feature`).

#include <memory>
#include <optional>
#include <vector>

#include "node/cluster/cluster_members.hpp"
#include "node/shard/shard_runner.hpp"

namespace peerq::node {

/// **Thread** the catalog's strand.
class FeatureAdmission {
 public:
  FeatureAdmission(ShardRunner& catalog, const ClusterMembers& members) noexcept
      : catalog_(catalog), context_(catalog.services.context), members_(members) {}

  /// Returns whether the command may proceed. For a new queue, this method also decides whether the queue is
  /// spread. If it is, the method adds to the command a list of the peers that can store replicas.
  ///
  /// A command that needs a newer entry version is refused with `not_supported` unless all members read it. A
  /// command that places replicas is *held* (kept waiting) while a peer's zone is being recorded (R40).
  bool admit(const std::shared_ptr<CommandRequest>& request);
  /// Routes each held command again once nothing blocks it. Refuses a held command if its deadline is near.
  void poll();
  /// Finishes the held commands with `closed`.
  void end_all();

 private:
  struct Held {
    RequestPointer request;
    SteadyTime refuse_at;
  };

  /// Returns a peer whose zone the command needs, and which is not recorded yet.
  std::optional<PeerId> awaited_peer(const Request& request) const;

  ShardRunner& catalog_;
  Context& context_;
  const ClusterMembers& members_;
  std::vector<Held> held_;
};

}  // namespace peerq::node
