#pragma once
// A light workload for `DeploymentLife`: numbered messages to a shared and a spread queue, through any
// instance. They are received only at the end.

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "harness/sim/deployment/instances.hpp"

namespace peerq::test {

/// **Thread** the simulation's one.
class DeploymentLoad {
 public:
  DeploymentLoad(SimInstances& instances, std::vector<std::string>& violations)
      : instances_(instances), violations_(violations) {}

  /// Nothing is sent before this. `second` is the placement of the second queue.
  void create_queues(Node& node, QueuePlacement second = QueuePlacement::spread);
  /// Starts a send through the instance, if it is ready. The send may fail.
  void send_through(std::size_t instance);
  /// Sends to each queue through the instance, which must succeed.
  void require_service(std::size_t instance);
  /// Call it before the instance's process ends.
  void forget(std::size_t instance) { queues_.erase(instance); }
  /// Receives everything. Each acknowledged message must arrive once, and no other more often.
  void drain(Node& node);

  std::uint64_t acknowledged() const;
  std::uint64_t deliveries() const noexcept { return deliveries_; }

 private:
  const std::vector<Queue>& queues_of(std::size_t instance);
  std::size_t next_number();

  SimInstances& instances_;
  std::vector<std::string>& violations_;
  bool is_running_ = false;
  std::map<std::size_t, std::vector<Queue>> queues_;
  /// By the number in the message's body. Shared with the sends in flight.
  const std::shared_ptr<std::vector<bool>> is_acknowledged_ = std::make_shared<std::vector<bool>>();
  std::uint64_t deliveries_ = 0;
};

}  // namespace peerq::test
