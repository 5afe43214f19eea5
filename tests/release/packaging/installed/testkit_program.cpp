// Uses the testkit: a message survives a simulated power cut, and the loss of a cluster's leader.
#include <chrono>
#include <iostream>
#include <string>

#include <peerq/testkit/cluster.hpp>
#include <peerq/testkit/node.hpp>

namespace {

std::string receive_one(peerq::Node& node) {
  const auto queue = node.open_queue("greetings").value();
  return std::string(queue.receive_and_delete({.wait = std::chrono::seconds(1)}).value().at(0).body());
}

std::string through_a_power_cut(const std::string& body) {
  peerq::testkit::Simulation simulation;
  {
    auto node = peerq::testkit::open_node(simulation).value();
    node.create_queue("greetings").value().send(body).value();
    simulation.cut_power();
  }
  simulation.boot();
  auto node = peerq::testkit::open_node(simulation).value();
  return receive_one(node);
}

std::string through_a_failover(const std::string& body) {
  peerq::testkit::SimCluster cluster;
  for (std::size_t peer = 0; peer < cluster.size(); ++peer) cluster.start(peer).value();
  const std::size_t first = cluster.leader().value();
  cluster.node(first).create_queue("greetings").value().send(body).value();
  cluster.kill(first);
  return receive_one(cluster.node(cluster.leader().value()));
}

}  // namespace

int main() { std::cout << "received: " << through_a_failover(through_a_power_cut("hello")) << '\n'; }
