// What a cluster writes while its consumers wait, and why its reads are current all the same.

#include <cstdint>
#include <optional>
#include <variant>
#include <vector>

#include "api/calls.hpp"
#include "api/node_state.hpp"
#include "sim/spread/three_parts.hpp"

namespace peerq::test {
namespace {

/// Of all stores of all peers.
std::uint64_t all_commits(const SimRig& rig) {
  std::uint64_t sum = 0;
  for (std::size_t peer = 0; peer < rig.size(); ++peer) {
    for (const testkit::SimDisk* disk : rig.disks(peer)) sum += disk->facts().commits;
  }
  return sum;
}

TEST_CASE("S119 waiting consumers cause no write, on any kind of queue and by any route") {
  ThreeParts rig;
  rig.create("one-part", spread_over(1));
  rig.create("shared");
  rig.create("fifo", {.type = QueueType::fifo});
  rig.create("interval", {.durability = Durability::interval});
  rig.create("memory", {.durability = Durability::memory});
  const Queue paused = rig.create("paused", spread_over(3));
  REQUIRE(paused.pause());
  REQUIRE(paused.send("held"));
  Client& client = rig.add_client();
  REQUIRE(client.open_queue("q").value().send("opens the client's session", {.delay = 10min}));
  Node& follower = rig.node(rig.follower);
  rig.run_for(5s);

  const std::uint64_t before = all_commits(rig);
  int handled = 0;
  std::vector<Consumer> consumers;
  for (const char* name : {"q", "one-part", "shared", "fifo", "interval", "memory", "paused"}) {
    for (auto& queue : {rig.leading().open_queue(name), follower.open_queue(name), client.open_queue(name)})
      consumers.emplace_back(queue.value(), [&handled](const Delivery&) { ++handled; });
  }
  rig.run_for(65s);
  CHECK(all_commits(rig) == before);
  REQUIRE(follower.open_queue("q").value().send("job"));
  rig.run_for(100ms);
  CHECK(handled == 1);
}

TEST_CASE("S119 polling an idle shard causes no write") {
  ThreeParts rig;
  const Queue queue = rig.create("polled", spread_over(GENERATE(1U, 3U)));
  rig.run_for(5s);
  const std::uint64_t before = all_commits(rig);
  CHECK(queue.receive().value().empty());
  rig.run_for(5s);
  CHECK(queue.statistics().value().ready == 0);
  CHECK(all_commits(rig) == before);
}

TEST_CASE("R32: the replaced leader of an idle shard serves no read, whatever old answers it gets") {
  ThreeParts rig;
  std::vector<Queue> at_peer;
  for (std::size_t peer = 0; peer < 3; ++peer) at_peer.push_back(rig.queue_at(peer, "q"));
  const ShardSummary shard = rig.status().shards.at(0);
  const std::size_t former = shard.leader - 1;
  std::optional<port::StatusReport> old_answer;
  bool is_replaying = false;
  rig.set_links({.alter = [&](std::size_t to, port::PeerEnvelope& message) {
    if (to != former || message.shard.value != shard.id) return;
    const auto* report = std::get_if<port::StatusReport>(&message.what);
    if (!old_answer && report != nullptr && report->round != 0) old_answer = *report;
    if (is_replaying) message.what = *old_answer;
  }});
  rig.run_for(4s);
  REQUIRE(at_peer[former].statistics());
  REQUIRE(old_answer.has_value());
  rig.run_for(4s);

  is_replaying = true;
  for (std::size_t peer = 0; peer < 3; ++peer) {
    if (peer != former) rig.cut(former, peer);
  }
  send_all(at_peer[(former + 1) % 3], one_per_group(30));
  const auto read = node::make_query(node::ReadStats{});
  read->queue = detail::Access::handle(at_peer[former])->id;
  read->shard = ShardId(shard.id);
  node::Service& service = detail::Access::state(rig.node(former))->core();
  read->deadline = service.clock().steady() + 100ms;
  service.call(read);
  CHECK(read->error == errc::timeout);  // a peer that knew of its replacement would report `no_quorum`
}

TEST_CASE("R32: a read of an idle shard takes an entry if the followers return no round") {
  ThreeParts rig;
  const Queue queue = rig.queue("q");
  rig.set_links({.alter = [&](std::size_t /*to*/, port::PeerEnvelope& message) {
    if (auto* report = std::get_if<port::StatusReport>(&message.what)) report->round = 0;
  }});
  rig.run_for(5s);
  const std::uint64_t before = all_commits(rig);
  const auto began = rig.now();
  CHECK(queue.statistics());
  CHECK(rig.now() - began < 1s);
  CHECK(all_commits(rig) > before);
}

}  // namespace
}  // namespace peerq::test
