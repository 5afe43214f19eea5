// Sends, receives and the log while some shards of a queue lose their majority and get it back.

#include <algorithm>
#include <cstddef>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "sim/spread/outage_cluster.hpp"

namespace peerq::test {
namespace {

/// Sends numbered bodies without keys, and remembers their results.
struct KeylessSender {
  void send() {
    const std::string body = name + std::to_string(results.size());
    results[body];
    queue.send_async(body, {}, [this, body](const Result<Sent>& sent) {
      results[body] = sent.error();
      if (!sent) failed_at = rig.now();
    });
  }
  std::size_t count(errc code) const {
    return static_cast<std::size_t>(std::ranges::count_if(
        results, [code](const auto& one) { return one.second && *one.second == code; }));
  }
  /// Every send has ended, and was stored as often as its result says.
  void check_stored(const std::vector<std::string>& bodies) const {
    for (const auto& [body, error] : results) {
      CAPTURE(body);
      REQUIRE(error.has_value());
      const auto stored = std::ranges::count(bodies, body);
      CHECK(stored >= (*error == errc::ok ? 1 : 0));
      CHECK(stored <= (*error == errc::no_quorum ? 0 : 1));
    }
  }

  OutageCluster& rig;
  Queue queue;
  std::string name;
  std::map<std::string, std::optional<Error>> results = {};
  SteadyTime failed_at = {};
};

TEST_CASE("sends without a key fail only in the first three seconds of an outage (S85)", "[heavy]") {
  const bool is_unplugged = GENERATE(false, true);
  const bool kills_leader = GENERATE(false, true);
  CAPTURE(is_unplugged, kills_leader);
  OutageCluster rig;
  rig.choose_victims(kills_leader);
  std::deque<KeylessSender> senders;
  for (const std::size_t peer : rig.survivors()) {
    const std::string name = std::to_string(peer);
    senders.push_back({rig, rig.queue_at(peer, "wide"), "embedded " + name + ": "});
    senders.push_back({rig, rig.client_queue("wide", {peer}), "client " + name + ": "});
  }
  const auto send_for = [&](Milliseconds time) {
    for (; time > 0ms; time -= 100ms) {
      for (KeylessSender& sender : senders) sender.send();
      rig.run_for(100ms);
    }
  };
  send_for(500ms);
  const SteadyTime began = rig.now();
  if (is_unplugged) {
    rig.unplug_victims();
  } else {
    rig.kill_victims();
  }
  send_for(7s);
  rig.run_for(1s);
  for (const KeylessSender& sender : senders) {
    CAPTURE(sender.name);
    CHECK(sender.failed_at < began + 3s);
    CHECK(sender.count(errc::ok) + sender.count(errc::no_quorum) + sender.count(errc::outcome_unknown) == 75);
  }

  rig.revive_victims();
  rig.run_for(8s);
  const std::vector<std::string> bodies = drain_bodies(rig.queue_at(0, "wide"));
  for (const KeylessSender& sender : senders) {
    sender.check_stored(bodies);
    CHECK(parts_among(send_all(sender.queue, std::vector<Message>(80, Message{"job"}))) == rig.parts);
  }
}

TEST_CASE("a retried send meets the part of its first attempt, whichever shards are down (S18, S85)",
          "[heavy]") {
  const bool is_first_in_outage = GENERATE(false, true);
  CAPTURE(is_first_in_outage);
  OutageCluster rig;
  rig.choose_victims();
  KeylessSender sender{rig, rig.client_queue("wide", {0}), "job "};
  if (is_first_in_outage) rig.kill_victims();
  rig.run_for(5s);
  send_all(sender.queue, std::vector<Message>(80, Message{"before"}));

  // The sends are stored, but the client gets no answers and repeats them on a new connection.
  const std::size_t client_host = rig.size();
  rig.cut(0, client_host);
  for (int i = 0; i < 30; ++i) sender.send();
  rig.run_for(1s);
  REQUIRE(rig.queue_at(0, "wide").allow_partial().statistics().value().ready == 110);
  if (is_first_in_outage) {
    rig.start_all();
  } else {
    rig.kill_victims();
  }
  rig.run_for(16s);
  REQUIRE(sender.count(errc::ok) == 0);
  rig.heal();
  rig.run_for(8s);
  CHECK(sender.count(errc::ok) + sender.count(errc::outcome_unknown) == 30);
  CHECK((sender.count(errc::ok) == 30) == is_first_in_outage);

  rig.revive_victims();
  rig.run_for(8s);
  CHECK(rig.queue_at(0, "wide").statistics().value().ready == 110);
}

TEST_CASE("healthy parts deliver at once while others are down, and a long poll ends empty (S85)",
          "[heavy]") {
  OutageCluster rig;
  rig.choose_victims();
  const Queue queue = rig.client_queue("wide", {rig.survivors().back()});
  const Queue producer = rig.queue_at(0, "wide");
  rig.kill_victims();
  rig.run_for(10s);
  for (int round = 0; round < 10; ++round) {
    const SteadyTime began = rig.now();
    CHECK(queue.receive({.wait = 300ms}).value().empty());
    REQUIRE(producer.send("job", {.group_id = rig.healthy_group}));
    CHECK(queue.receive_and_delete({.wait = 1s}).value().size() == 1);
    CHECK(rig.now() - began < 500ms);
  }
  // A caller that drains the queue must not take it for empty.
  const Error error = queue.receive().error();
  CHECK((error == errc::no_quorum && rig.names_dead_shard(error)));

  rig.revive_victims();
  rig.run_for(5s);
  REQUIRE(producer.send("job", {.group_id = rig.dead_group}));
  CHECK(drain_bodies(queue).size() == 1);
}

TEST_CASE("each peer logs a shard's outage once, and once more when it ends (S85)", "[heavy]") {
  OutageCluster rig;
  rig.choose_victims(GENERATE(false, true));
  const auto check_lines = [&rig](LogLevel level, const std::string& text, std::size_t times) {
    for (const std::size_t peer : rig.survivors()) {
      std::vector<std::string> lines = rig.observer(peer).lines(level);
      std::erase_if(lines, [&](const std::string& line) {
        return !line.starts_with("shard ") || !line.contains(text);
      });
      CAPTURE(peer, lines);
      REQUIRE(lines.size() == times * rig.dead_shards.size());
      for (const std::uint32_t shard : rig.dead_shards)
        CHECK(rig.lines_starting(peer, level, "shard " + std::to_string(shard) + text) == times);
    }
  };
  rig.run_for(5s);  // the shards become idle
  rig.kill_victims();
  rig.run_for(3s);
  check_lines(LogLevel::warning, " is unavailable", 1);
  rig.run_for(22s);
  check_lines(LogLevel::info, " is available again", 0);
  rig.revive_victims();
  rig.run_for(10s);
  check_lines(LogLevel::warning, " is unavailable", 1);
  check_lines(LogLevel::info, " is available again", 1);
}

TEST_CASE("a part that was down when its queue was created never reports the queue as deleted (S85)",
          "[heavy]") {
  OutageCluster rig;
  rig.choose_victims();
  rig.kill_victims();
  rig.run_for(5s);
  QueueOptions options = rig.wide_options();
  options.beside = "wide";
  const Error created = rig.leading().create_queue("beside", options).error();
  CHECK((created == errc::outcome_unknown && rig.names_dead_shard(created)));
  const Queue queue = rig.queue("beside");
  REQUIRE(queue.send("job", {.group_id = rig.healthy_group}));

  rig.run_for(10s);  // the pause between the attempts to configure the part grows
  rig.revive_victims();
  const auto send = [&] { return queue.send("job", {.group_id = rig.dead_group}); };
  CHECK(repeat_until_quorum(rig, 10ms, send).error() == errc::ok);
}

}  // namespace
}  // namespace peerq::test
