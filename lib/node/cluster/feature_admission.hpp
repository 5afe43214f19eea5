#pragma once
// The checks and decisions that the catalog's leader makes before it logs a command that places replicas, or
// that the last release cannot read (`engine::Feature`).

#include <cstdint>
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
  /// A command that needs a newer entry version is refused with `not_supported` if a member is too old to
  /// read it. The command is *held* (kept waiting) while any member has not reported its version. A command
  /// that places replicas is also held while a peer's zone is being recorded (R40).
  bool admit(const std::shared_ptr<CommandRequest>& request);
  /// Routes each held command again once nothing blocks it. Refuses a held command if its deadline is near,
  /// or if a member has reported a version that is too old.
  void poll();
  /// Finishes the held commands with `closed`.
  void end_all();

 private:
  /// A member that blocks a command: either the member is not known to read the command's entry version, or
  /// the command needs the member's zone.
  struct Obstacle {
    PeerId peer;
    /// True if the member has reported a version that is too old. If neither this flag nor `awaits_zone` is
    /// set, the member has not reported a version.
    bool is_older = false;
    /// True if the member can read the command, but its zone is not recorded yet.
    bool awaits_zone = false;
  };
  struct Held {
    RequestPointer request;
    SteadyTime refuse_at;
  };

  std::optional<Obstacle> find_obstacle(const Request& request);
  /// Returns a member that is not known to read the entry version `needed`. A member that has reported an
  /// older version is returned in preference to one that has reported none. If all members read `needed`,
  /// returns nothing and allows the log to use that version.
  std::optional<Obstacle> check_versions(std::uint16_t needed);
  void refuse(const RequestPointer& request, const Obstacle& obstacle);

  ShardRunner& catalog_;
  Context& context_;
  const ClusterMembers& members_;
  std::vector<Held> held_;
};

}  // namespace peerq::node
