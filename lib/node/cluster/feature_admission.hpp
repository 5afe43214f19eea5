#pragma once
// What the catalog's leader checks and decides before it logs a command that older versions cannot read
// (`engine::Feature`).

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "cluster/cluster_members.hpp"
#include "shard/shard_runner.hpp"

namespace peerq::node {

/// The newest entry version that all peers are known to read. From now on the catalog's log may use it.
std::uint16_t known_entry_version(ShardRunner& catalog);

/// **Thread** the catalog's strand.
class FeatureAdmission {
 public:
  FeatureAdmission(ShardRunner& catalog, const ClusterMembers& members) noexcept
      : catalog_(catalog), context_(catalog.services.context), members_(members) {}

  /// Decides whether a new queue is spread, and names the peers that can store it. Returns whether the
  /// command may go on. A command that uses a newer feature is refused with `not_supported` if a member
  /// could not read it, and is held while a member has not reported its version. One that places replicas is
  /// also held while a zone is being recorded (R40).
  bool admit(const std::shared_ptr<CommandRequest>& request);
  /// Routes the held commands again once they can be decided, and refuses those whose time is up.
  void poll();
  /// Finishes the held commands with `closed`.
  void end_all();

 private:
  /// A member that is not known to read a command, or whose zone the command needs.
  struct Obstacle {
    PeerId peer;
    /// It has reported an older version. Otherwise it has reported none.
    bool is_older = false;
    /// It reads the command, but its zone is not recorded yet.
    bool awaits_zone = false;
  };
  struct Held {
    RequestPointer request;
    SteadyTime refuse_at;
  };

  std::optional<Obstacle> find_obstacle(const Request& request);
  /// Prefers an older member to a silent one. If there is neither, lets the log use entries of the version
  /// `needed`.
  std::optional<Obstacle> check_versions(const Request& request, std::uint16_t needed);
  void refuse(const RequestPointer& request, const Obstacle& obstacle);

  ShardRunner& catalog_;
  Context& context_;
  const ClusterMembers& members_;
  std::vector<Held> held_;
};

}  // namespace peerq::node
