// Long polls on so many spread queues that their parts share watches.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstddef>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "node/call/joint_watch.hpp"
#include "sim/spread/three_parts.hpp"
#include "support/heap_in_use.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

struct ManyPolls : ThreeParts {
  /// By queue: the body, the name of the error, or "empty".
  using Answers = std::map<std::size_t, std::string>;

  explicit ManyPolls(std::size_t count) {
    while (queues.size() < count)
      queues.push_back(node().create_queue("q" + std::to_string(queues.size()), spread_over(3)).value());
    run_for(1s);
  }

  void poll(std::size_t first, std::size_t end, Milliseconds wait) {
    for (std::size_t i = first; i < end; ++i) {
      queues[i].receive_async({.wait = wait}, [all = answers, i](const Result<std::vector<Delivery>>& got) {
        std::string& answer = (*all)[i];
        answer = got ? "empty" : name_of(got.error().code);
        if (got && !got->empty()) answer = got->front().body();
      });
    }
  }

  std::vector<Queue> queues;
  std::shared_ptr<Answers> answers = std::make_shared<Answers>();
};

TEST_CASE("S119 long polls on many spread queues take little memory, and return it", "[heavy]") {
  constexpr std::size_t kib = 1024;
  ManyPolls test(600);
  const std::size_t at_rest = heap_in_use();
  test.poll(0, 100, 10s);
  test.run_for(1s);
  const std::size_t with_100 = heap_in_use();
  test.poll(100, 600, 9s);
  test.run_for(8'990ms);
  const std::size_t with_600 = heap_in_use();
  CHECK(with_600 < with_100 + 500 * 6 * kib);

  std::size_t peak = 0;
  for (int i = 0; i < 2'000 && test.answers->size() < 600; ++i) {
    test.run_for(250us);
    peak = std::max(peak, heap_in_use());
  }
  CHECK(std::ranges::count(*test.answers, "empty", &ManyPolls::Answers::value_type::second) == 600);
  CHECK(peak < with_600 + 5'000 * kib);
  test.answers->clear();
  test.run_for(61s);
  CHECK(heap_in_use() < at_rest + 600 * kib);
}

TEST_CASE("a consumer that polls again does not ask the part whose only message it has taken") {
  const auto bytes_of_trickle = [](bool polls_again) {
    ManyPolls test(1);
    const std::size_t other = (test.peer + 1) % 3;
    const Queue at_other = test.cluster.node(other).open_queue("q0").value();
    constexpr int messages = 40;
    for (int i = 0; i <= messages; ++i) test.poll(0, 1, 20s);
    test.run_for(1s);
    const std::uint64_t before = test.cluster.received_bytes(other);
    for (int i = 0; i < messages; ++i) {
      REQUIRE(at_other.send(std::to_string(i)));
      test.run_for(30ms);
      REQUIRE(test.answers->at(0) == std::to_string(i));
      if (polls_again) test.poll(0, 1, 20s);
      test.run_for(5ms);
    }
    return (test.cluster.received_bytes(other) - before) / messages;
  };
  // A call takes over 100 bytes.
  CHECK(bytes_of_trickle(true) < bytes_of_trickle(false) + 50);
}

TEST_CASE("a joint watch reports a message or a deletion at once, also after a failover (S22)", "[heavy]") {
  ManyPolls test(170);
  test.poll(0, 100, 20s);
  test.run_for(100ms);
  test.poll(100, 170, 20s);
  test.run_for(2'100ms);
  ManyPolls::Answers expected;
  const auto send_to = [&](std::size_t first, std::size_t end) {
    for (std::size_t i = first; i < end; ++i) {
      expected[i] = std::to_string(i);
      REQUIRE(test.queues[i].send(expected[i], {.group_id = expected[i]}));
    }
    test.run_for(50ms);
    CHECK(*test.answers == expected);
  };
  send_to(100, 101);
  send_to(101, 110);
  REQUIRE(test.node().delete_queue("q110"));
  expected[110] = "queue_deleted";
  send_to(111, 112);
  test.cluster.kill((test.peer + 1) % 3);
  test.run_for(5s);
  send_to(112, 170);
}

TEST_CASE("a short wait ends on time while the probes of other queues wait for a silent shard", "[heavy]") {
  ManyPolls test(200);
  REQUIRE(test.node().create_queue("two-parts", spread_over(2)));
  test.run_for(1s);
  const std::vector<ShardSummary> shards = test.node().cluster_status().value().shards;
  REQUIRE(shards.size() == 3);
  const std::size_t silent = std::ranges::min_element(shards, {}, &ShardSummary::queues)->leader - 1;
  Node& caller = test.cluster.node((silent + 1) % 3);
  for (std::size_t i = 0; i < test.queues.size(); ++i)
    test.queues[i] = caller.open_queue("q" + std::to_string(i)).value();
  const Queue unaffected = caller.open_queue("two-parts").value();

  test.poll(0, 200, 1s);
  test.run_for(990ms);
  test.cluster.set_paused(silent, true);
  test.run_for(15ms);
  const auto began = test.cluster.scheduler().now();
  CHECK(unaffected.receive({.wait = 20ms}).value().empty());
  CHECK(test.cluster.scheduler().now() - began < 100ms);
  test.cluster.set_paused(silent, false);
  test.run_for(5s);
  CHECK(test.answers->size() == 200);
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
