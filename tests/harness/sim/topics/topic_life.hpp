#pragma once
// One run of a simulated cluster with a shared and a spread topic, and queues for unique messages. It has the
// faults of `SpreadLife`, and subscriptions change between and during them.
//
// Each topic has a subscriber for everything, one for some subjects that is often full, and others that come
// and go. A run checks I2, I12, I16 and I23 to I25.

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "harness/sim/cluster_life.hpp"
#include "harness/sim/spread/shard_faults.hpp"
#include "harness/sim/topics/topic_history.hpp"

namespace peerq::test {

/// As `ClusterLife`. **Thread** one.
class TopicLife {
 public:
  /// `peers` is the number of initial members.
  TopicLife(std::uint64_t seed, std::size_t peers);
  ~TopicLife();
  TopicLife(const TopicLife&) = delete;
  TopicLife& operator=(const TopicLife&) = delete;

  /// Changes a subscription, and injects or repairs a fault, this many times.
  void run(std::uint64_t steps);
  /// Repairs everything, lets the work end, and checks the result.
  void prove();

  const std::vector<std::string>& violations() const noexcept { return world_.violations(); }
  ClusterFacts facts() const;

 private:
  /// The subscriber of a topic that is changed next.
  struct ChangingSubscriber {
    std::string queue = {};
    /// Its last change has failed, and must be repeated.
    bool is_unfinished = false;
    /// The peer that was not ready when it accepted the last change. A subscription is certain only once it
    /// is (S100).
    std::optional<std::weak_ptr<detail::NodeState>> unready_peer = {};
  };

  void create_topics(Node& node);
  void create_unique_queues(Node& node);
  void start_clients(Node& node);
  void add_queue(const Queue& queue);
  /// Returns a handle to a queue or topic, through the remote client or a random peer.
  Queue any_handle(const std::string& name);

  void begin_change(const std::string& topic, const std::string& queue, std::optional<std::string> prefix);
  Result<void> attempt_change(const Queue& topic, const std::string& queue,
                              QueueDeclaration declaration = {});
  void change_subscription(const std::string& topic);
  void await_unready_peer(const std::string& topic);
  void crash_soon();
  void check_holders(const std::string& queue);

  void await_end_of_work();
  void drain_queues();
  void check_progress(const std::string& topic);

  const std::size_t founders_;
  SimRig cluster_;
  ClusterWorld world_;
  ShardWatch watch_;
  ShardHolders holders_;
  ShardFaults faults_;
  TopicHistory recorded_;
  /// The queues that are known to exist.
  std::vector<std::string> queues_;
  /// By topic.
  std::map<std::string, ChangingSubscriber> changing_;
  std::optional<Client> remote_;
  std::vector<std::unique_ptr<ClusterClient>> clients_;
};

}  // namespace peerq::test
