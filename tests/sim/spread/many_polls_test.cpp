// Long polls on so many spread queues that their parts share watches.

#include <algorithm>
#include <cstddef>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "call/joint_watch.hpp"
#include "sim/spread/three_parts.hpp"
#include "support/heap_in_use.hpp"

namespace peerq::test {
namespace {

struct ManyPolls : ThreeParts {
  /// By queue: the body, the name of the error, or "empty".
  using Answers = std::map<std::size_t, std::string>;

  explicit ManyPolls(std::size_t count) {
    while (queues.size() < count)
      queues.push_back(create("q" + std::to_string(queues.size()), spread_over(3)));
    run_for(1s);
  }

  void poll(std::size_t begin, std::size_t end, Milliseconds wait) {
    for (std::size_t i = begin; i < end; ++i) {
      queues[i].receive_async({.wait = wait}, [all = answers, i](const Result<std::vector<Delivery>>& got) {
        (*all)[i] = summary_of(got);
      });
    }
  }

  std::vector<Queue> queues;
  std::shared_ptr<Answers> answers = std::make_shared<Answers>();
};

TEST_CASE("S119 long polls on many spread queues take little memory, and return it", "[heavy]") {
  constexpr std::size_t kib = 1024;
  ManyPolls rig(600);
  const std::size_t at_rest = heap_in_use();
  rig.poll(0, 100, 10s);
  rig.run_for(1s);
  const std::size_t with_100 = heap_in_use();
  rig.poll(100, 600, 9s);
  rig.run_for(8'990ms);
  const std::size_t with_600 = heap_in_use();
  CHECK(with_600 < with_100 + 500 * 6 * kib);

  std::size_t peak = 0;
  for (int i = 0; i < 2'000 && rig.answers->size() < 600; ++i) {
    rig.run_for(250us);
    peak = std::max(peak, heap_in_use());
  }
  CHECK(std::ranges::count(*rig.answers, "empty", &ManyPolls::Answers::value_type::second) == 600);
  CHECK(peak < with_600 + 5'000 * kib);
  rig.answers->clear();
  rig.run_for(61s);
  CHECK(heap_in_use() < at_rest + 600 * kib);
}

TEST_CASE("a consumer that polls again does not ask the part whose only message it has taken") {
  const auto bytes_of_trickle = [](bool polls_again) {
    ManyPolls rig(1);
    const Queue at_other = rig.queue_at(rig.follower, "q0");
    constexpr int messages = 40;
    for (int i = 0; i <= messages; ++i) rig.poll(0, 1, 20s);
    rig.run_for(1s);
    const std::uint64_t before = rig.received_bytes(rig.follower);
    for (int i = 0; i < messages; ++i) {
      REQUIRE(at_other.send(std::to_string(i)));
      rig.run_for(30ms);
      REQUIRE(rig.answers->at(0) == std::to_string(i));
      if (polls_again) rig.poll(0, 1, 20s);
      rig.run_for(5ms);
    }
    return (rig.received_bytes(rig.follower) - before) / messages;
  };
  // A call takes over 100 bytes.
  CHECK(bytes_of_trickle(true) < bytes_of_trickle(false) + 50);
}

TEST_CASE("a joint watch reports a message or a deletion at once, also after a failover (S22)", "[heavy]") {
  ManyPolls rig(170);
  rig.poll(0, 100, 20s);
  rig.run_for(100ms);
  rig.poll(100, 170, 20s);
  rig.run_for(2'100ms);
  ManyPolls::Answers expected;
  const auto send_to = [&](std::size_t first, std::size_t end) {
    for (std::size_t i = first; i < end; ++i) {
      expected[i] = std::to_string(i);
      REQUIRE(rig.queues[i].send(expected[i], {.group_id = expected[i]}));
    }
    rig.run_for(50ms);
    CHECK(*rig.answers == expected);
  };
  send_to(100, 101);
  send_to(101, 110);
  REQUIRE(rig.leading().delete_queue("q110"));
  expected[110] = "queue_deleted";
  send_to(111, 112);
  rig.kill(rig.follower);
  rig.run_for(5s);
  send_to(112, 170);
}

TEST_CASE("a short wait ends on time while the probes of other queues wait for a silent shard", "[heavy]") {
  ManyPolls rig(200);
  rig.prepare("two-parts", spread_over(2));
  const std::vector<ShardSummary> shards = rig.status().shards;
  REQUIRE(shards.size() == 3);
  const std::size_t silent = std::ranges::min_element(shards, {}, &ShardSummary::queues)->leader - 1;
  Node& caller = rig.node((silent + 1) % 3);
  for (std::size_t i = 0; i < rig.queues.size(); ++i)
    rig.queues[i] = caller.open_queue("q" + std::to_string(i)).value();
  const Queue unaffected = caller.open_queue("two-parts").value();

  rig.poll(0, 200, 1s);
  rig.run_for(990ms);
  rig.set_paused(silent, true);
  rig.run_for(15ms);
  const auto began = rig.now();
  CHECK(unaffected.receive({.wait = 20ms}).value().empty());
  CHECK(rig.now() - began < 100ms);
  rig.set_paused(silent, false);
  rig.run_for(5s);
  CHECK(rig.answers->size() == 200);
}

TEST_CASE("the list of a joint watch is refused if it is malformed or too long") {
  std::string list;
  for (std::size_t i = 0; i < node::joint_watch_queues_max; ++i)
    node::append_watched_queue(list, QueueId(~i));
  CHECK(node::parse_watched_queues(list).at(62) == QueueId(~std::size_t{62}));
  CHECK(node::parse_watched_queues(list + "1,").empty());
  for (const char* bad : {"1", ",", "1,x,", "-1,", "99999999999999999999,"})
    CHECK(node::parse_watched_queues(bad).empty());
}

}  // namespace
}  // namespace peerq::test
