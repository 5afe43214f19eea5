// Pipelined sends keep their order while a FIFO queue is spread, also through a crash in each stage (S61,
// S86).
#include <algorithm>
#include <catch2/generators/catch_generators_range.hpp>
#include <chrono>
#include <cstddef>
#include <map>
#include <string>
#include <vector>

#include "sim/spread/spreading_cluster.hpp"

namespace peerq::test {
namespace {

/// Sends numbered messages to a few groups of its own, without waiting for the answers.
class PipelinedSender {
 public:
  PipelinedSender(SpreadingCluster& rig, Queue queue, std::string name)
      : rig_(rig), queue_(std::move(queue)), name_(std::move(name)) {}

  void send_one() {
    const std::string group = name_ + std::to_string(sent_ % 7);
    const std::string body = std::to_string(sent_++);
    expected[group].push_back(body);
    const SteadyTime began = rig_.now();
    queue_.send_async(body, {.group_id = group, .timeout = 60s}, [this, began](const Result<Sent>& sent) {
      if (!sent) errors.push_back(sent.error().text());
      longest = std::max<std::chrono::nanoseconds>(longest, rig_.now() - began);
      ++answered_;
    });
  }
  bool is_answered() const noexcept { return answered_ == sent_; }

  std::map<std::string, std::vector<std::string>> expected;
  std::vector<std::string> errors;
  std::chrono::nanoseconds longest{0};

 private:
  SpreadingCluster& rig_;
  Queue queue_;
  std::string name_;
  std::size_t sent_ = 0;
  std::size_t answered_ = 0;
};

/// Keeps several sends in flight around the changes of stage, and few in between.
void send_until(SpreadingCluster& rig, std::vector<PipelinedSender>& senders, std::size_t peer,
                SpreadStage stage) {
  for (int step = 0; stage_at(rig, peer) < stage; ++step) {
    REQUIRE(step < 3'000);
    for (PipelinedSender& sender : senders) sender.send_one();
    rig.run_for(stage_at(rig, peer) < SpreadStage::sealing ? 20ms : 1ms);
  }
}

void check_all_delivered_in_order(SpreadingCluster& rig, std::vector<PipelinedSender>& senders) {
  for (int i = 0; i < 20; ++i) {
    for (PipelinedSender& sender : senders) sender.send_one();
    rig.run_for(1ms);
  }
  REQUIRE(rig.run_until([&] { return std::ranges::all_of(senders, &PipelinedSender::is_answered); }));
  std::map<std::string, std::vector<std::string>> expected;
  for (PipelinedSender& sender : senders) {
    CHECK(sender.errors == std::vector<std::string>());
    expected.merge(sender.expected);
  }
  CHECK(drain_groups(rig.queue("q")) == expected);
}

QueueOptions fifo_before_spreading(bool is_shared) {
  return is_shared ? QueueOptions{.type = QueueType::fifo} : spread_fifo(2);
}

}  // namespace

TEST_CASE("pipelined sends through every peer keep their order and pace while a queue is spread (S86)") {
  const bool is_shared = GENERATE(true, false);
  CAPTURE(is_shared);
  SpreadingCluster rig(fifo_before_spreading(is_shared));
  std::vector<PipelinedSender> senders{{rig, rig.client_queue("q"), "client"}};
  for (std::size_t peer = 0; peer < rig.size(); ++peer)
    senders.emplace_back(rig, rig.queue_at(peer, "q"), "peer" + std::to_string(peer));
  REQUIRE(rig.leading().spread_queue("q", {.deduplicate_by_group = true}));
  send_until(rig, senders, rig.await_leader(), SpreadStage::draining);
  check_all_delivered_in_order(rig, senders);
  rig.await(SpreadStage::complete);
  for (const PipelinedSender& sender : senders) CHECK(sender.longest < 100ms);
}

TEST_CASE("a client's sends are stored once and in order if the leader crashes in any stage (S86)") {
  const bool is_shared = GENERATE(true, false);
  const SpreadStage stage = GENERATE(SpreadStage::creating, SpreadStage::announcing, SpreadStage::sealing,
                                     SpreadStage::forwarding, SpreadStage::draining);
  CAPTURE(is_shared, name_of(stage));
  SpreadingCluster rig(fifo_before_spreading(is_shared), 1 + static_cast<std::uint64_t>(stage));
  std::vector<PipelinedSender> senders{{rig, rig.client_queue("q"), "client"}};
  senders.front().send_one();
  const std::size_t leader = rig.await_leader();
  REQUIRE(rig.leading().spread_queue("q", {.deduplicate_by_group = true}));
  send_until(rig, senders, leader, stage);
  senders.front().send_one();
  rig.run_for(1ms);
  rig.cut_power(leader);
  for (int i = 0; i < 40; ++i) {
    senders.front().send_one();
    rig.run_for(100ms);
  }
  REQUIRE(rig.start(leader));
  rig.await(SpreadStage::draining);
  check_all_delivered_in_order(rig, senders);
  rig.await(SpreadStage::complete);
}

TEST_CASE("a new leader keeps its own sends behind those that wait for their session to be opened (S61)") {
  // One of these cuts comes after the forwarder has its session and before the shard has opened it.
  const auto head_start = std::chrono::microseconds(GENERATE(range(0, 12'000, 2'000)));
  CAPTURE(head_start.count());
  SpreadingCluster rig(spread_fifo(1));
  rig.run_for(1s);
  const std::size_t leader = rig.shard_leader(0);
  std::vector<PipelinedSender> senders;
  for (const std::size_t peer : {(leader + 1) % 3, (leader + 2) % 3})
    senders.emplace_back(rig, rig.queue_at(peer, "q"), "peer" + std::to_string(peer));
  for (PipelinedSender& sender : senders) sender.send_one();
  rig.run_for(head_start);
  rig.cut_power(leader);
  for (int i = 0; i < 400; ++i) {
    for (PipelinedSender& sender : senders) sender.send_one();
    rig.run_for(5ms);
  }
  check_all_delivered_in_order(rig, senders);
}

}  // namespace peerq::test
