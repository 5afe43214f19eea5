#include "properties/pairs/environment.hpp"

#include <thread>

#include "harness/sim/rig.hpp"
#include "peerq/server.hpp"
#include "peerq/testkit/node.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test::pairs {
namespace {

class SimulatedNode : public Environment {
 public:
  explicit SimulatedNode(std::uint64_t seed) : simulation_({.seed = seed}) {}

  QueueService& service() override { return node_; }
  Time now() override { return Time(Milliseconds(simulation_.clock()->wall().ms)); }
  void wait(Milliseconds time) override { simulation_.run_for(time); }

 private:
  testkit::Simulation simulation_;
  Node node_ = testkit::open_node(simulation_).value();
};

/// The calls go to the first peer, which is a follower if there are others.
class SimulatedCluster : public Environment {
 public:
  SimulatedCluster(std::uint64_t seed, std::size_t peers)
      : rig_(SimRig::stopped, {.seed = seed, .peers = peers, .full_stack = true, .spread = true}) {
    rig_.start_all();
    const std::size_t leader = rig_.await_leader();
    rig_.run_for(1s);  // the leader learns the versions of the others
    if (leader == 0 && peers > 1) rig_.node(0).transfer_leadership(2).value();
    rig_.run_for(1s);
  }

  QueueService& service() override { return rig_.node(0); }
  Time now() override { return Time(Milliseconds(rig_.scheduler().clock().wall().ms)); }
  void wait(Milliseconds time) override { rig_.run_for(time); }
  void pause_leader() override {
    const std::size_t leader = rig_.await_leader();
    if (leader == 0) return;
    rig_.set_paused(leader, true);
    wait(3s);
    rig_.set_paused(leader, false);
  }

 private:
  SimRig rig_;
};

class RealNode : public Environment {
 public:
  QueueService& service() override { return node_; }
  Time now() override { return std::chrono::floor<Milliseconds>(std::chrono::system_clock::now()); }
  void wait(Milliseconds time) override { std::this_thread::sleep_for(time); }
  std::string address() override { return server_.addresses().front(); }

 private:
  TemporaryDirectory directory_;
  Node node_ = Node::open({.data_dir = directory_.inside("node")}).value();
  Server server_ = Server::start(node_, {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
};

}  // namespace

std::unique_ptr<Environment> make_environment(const Setup& setup, std::uint64_t seed) {
  if (setup.has_bridge()) return std::make_unique<RealNode>();
  if (setup.has_failover) return std::make_unique<SimulatedCluster>(seed, 3);
  if (setup.queue.placement == QueuePlacement::spread || !setup.queue.beside.empty())
    return std::make_unique<SimulatedCluster>(seed, 1);
  return std::make_unique<SimulatedNode>(seed);
}

}  // namespace peerq::test::pairs
