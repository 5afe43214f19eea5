// A peer with a slow or nearly full disk or a cut link, in virtual time: the choice of leader, progress, and
// what the status, the log and the metrics say.
#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "integration/spread/spread.hpp"
#include "peerq/testkit/cluster.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

/// Three peers that each lead one of three spread shards. `sick` also leads the root.
///
/// A simulated sync holds up the syncs that are in progress when it begins, and the test itself. So healthy
/// disks take no time here, and the load and the observations are events of the scheduler.
struct DegradedCluster {
  /// What happened in one second.
  struct Second {
    int sent = 0;
    int failed = 0;
    std::ptrdiff_t led_by_sick = 0;
    int leader_changes = 0;
  };

  DegradedCluster() {
    for (std::size_t peer = 0; peer < 3; ++peer) REQUIRE(cluster.start(peer));
    REQUIRE(cluster.leader());
    cluster.overhear([this](std::size_t from, const port::PeerEnvelope& message) {
      const auto* const report = std::get_if<port::StatusReport>(&message.what);
      if (report == nullptr || report->term <= terms[message.shard]) return;
      terms[message.shard] = report->term;
      leaders[message.shard] = from;
      ++current.leader_changes;
    });
    Node& node = cluster.node(healthy);
    for (const char* name : {"a", "b", "c"}) REQUIRE(node.create_queue(name, spread_over(1)));
    REQUIRE(node.create_queue("shared"));
    REQUIRE(node.transfer_leadership(sick + 1));
    cluster.scheduler().run_for(5s);
    REQUIRE(led_by_sick() == 3);
    for (std::size_t i = 0; i < 3; ++i) {
      if (status().shards.at(i).leader == sick + 1) spread_queue = std::string(1, "abc"[i]);
    }
  }
  ~DegradedCluster() { cluster.overhear({}); }

  std::ptrdiff_t led_by_sick() const {
    return std::ranges::count_if(leaders, [](const auto& one) { return one.second == sick; });
  }
  std::vector<testkit::SimDisk*> disks_of(std::size_t peer) const {
    std::vector<testkit::SimDisk*> disks{&cluster.disk(peer)};
    for (const auto& replica : cluster.replicas(peer)) disks.push_back(cluster.replica_disk(peer, replica));
    return disks;
  }
  void set_sync(std::size_t peer, Milliseconds time) const {
    for (testkit::SimDisk* disk : disks_of(peer)) disk->set_log_sync({time, time});
  }
  void set_room(std::size_t peer, std::optional<std::uint64_t> bytes) const {
    for (testkit::SimDisk* disk : disks_of(peer)) disk->set_room(bytes);
  }

  /// One sender at the healthy peer, which begins a send on each `pace` at which its last one has ended.
  std::vector<Second> load(const std::string& name, std::chrono::seconds time, Milliseconds pace = 100ms,
                           std::size_t bytes = 10) {
    const Queue queue = cluster.node(healthy).open_queue(name).value();
    const std::string body(bytes, 'x');
    std::vector<Second> seconds;
    bool is_sending = false;
    const auto on_sent = [&](const Result<Sent>& sent) {
      ++(sent ? current.sent : current.failed);
      is_sending = false;
    };
    testkit::SimScheduler& scheduler = cluster.scheduler();
    current = {};
    for (Milliseconds at = 1ms; at < time; at += pace) {
      scheduler.after(at, [&] {
        if (!std::exchange(is_sending, true)) queue.send_async(body, {}, on_sent, RunOn::any_thread);
      });
    }
    for (auto at = 1s; at <= time; at += 1s) {
      scheduler.after(at, [&] {
        current.led_by_sick = led_by_sick();
        seconds.push_back(std::exchange(current, {}));
      });
    }
    scheduler.run_for(time + 1ms);
    REQUIRE(scheduler.run_until([&] { return !is_sending; }, scheduler.now() + 1min));
    return seconds;
  }

  ClusterStatus status(std::size_t asked = healthy) { return cluster.node(asked).cluster_status().value(); }
  bool leads_spread_queue(std::size_t peer) {
    return status().shards.at(static_cast<std::size_t>(spread_queue.at(0) - 'a')).leader == peer + 1;
  }
  PeerStatus row(std::size_t peer, std::size_t asked = healthy) { return status(asked).peers.at(peer); }
  std::ptrdiff_t logged(std::size_t peer, std::string_view text, LogLevel level = LogLevel::warning) const {
    return std::ranges::count_if(cluster.observer(peer).lines(level),
                                 [text](const std::string& line) { return line.starts_with(text); });
  }
  void cut_link(std::size_t one, std::size_t other) {
    cluster.cut(one, other);
    cluster.cut(other, one);
  }

  static constexpr std::size_t sick = 0;
  static constexpr std::size_t healthy = 1;
  std::map<ShardId, Term> terms;
  std::map<ShardId, std::size_t> leaders;
  Second current;
  /// The queue on the shard that `sick` leads.
  std::string spread_queue;
  testkit::SimCluster cluster{
      {.disk = {.log_sync = {}, .checkpoint = {}}, .full_stack = true, .spread = true}};
};

int total(const std::vector<DegradedCluster::Second>& seconds, int DegradedCluster::Second::*field) {
  int sum = 0;
  for (const auto& second : seconds) sum += second.*field;
  return sum;
}

/// From the tenth second on, the sick peer leads nothing and the sender is not held up.
void check_taken_over(const std::vector<DegradedCluster::Second>& seconds, int sends_per_second) {
  for (std::size_t i = 9; i < seconds.size(); ++i) {
    CAPTURE(i);
    CHECK(seconds[i].led_by_sick == 0);
    CHECK(seconds[i].sent == sends_per_second);
  }
  CHECK(total(seconds, &DegradedCluster::Second::leader_changes) == 3);
}

TEST_CASE("a peer with a slow disk leads no shard until the disk has recovered", "[heavy]") {
  DegradedCluster test;
  const std::string queue = GENERATE(false, true) ? test.spread_queue : "shared";
  test.set_sync(test.sick, 500ms);
  const auto slow = test.load(queue, 25s);
  CHECK(slow.at(1).sent <= 2);
  CHECK(total(slow, &DegradedCluster::Second::failed) == 0);
  check_taken_over(slow, 10);
  for (std::size_t asked = 0; asked < 3; ++asked) {
    CHECK(test.row(test.sick, asked).is_disk_slow);
    CHECK(test.row(test.sick, asked).problem == PeerProblem::none);
    CHECK(warnings_of(test.row(test.healthy, asked)).empty());
  }
  CHECK(warnings_of(test.row(test.sick)).at(0).starts_with("has a slow disk"));
  CHECK(test.cluster.node(test.sick).metrics().value().disk.is_slow);
  CHECK(test.cluster.node(test.sick).readiness().ready);
  CHECK(test.logged(test.sick, "this peer has a slow disk") == 1);
  CHECK(test.logged(test.cluster.leader().value(), "peer 1 has a slow disk") == 1);

  test.set_sync(test.sick, 0ms);
  const auto recovered = test.load(queue, 15s);
  CHECK(recovered.back().led_by_sick == 1);
  CHECK(total(recovered, &DegradedCluster::Second::leader_changes) == 1);
  CHECK_FALSE(test.row(test.sick).is_disk_slow);
  CHECK(test.logged(test.sick, "this peer no longer has a slow disk", LogLevel::info) == 1);
}

TEST_CASE("a leader whose room runs out leaves before it refuses a send", "[heavy]") {
  DegradedCluster test;
  const bool is_spread = GENERATE(false, true);
  const std::string queue = is_spread ? test.spread_queue : "shared";
  test.set_room(test.sick, 4 << 20);
  CHECK(total(test.load(queue, 3s), &DegradedCluster::Second::leader_changes) == 0);

  // Another program has filled the disk, and the peer uses up the space that it has preallocated.
  test.set_room(test.sick, (4 << 20) - 1);
  test.cluster.scheduler().after(3s, [&test] { test.set_room(test.sick, 0); });
  const auto seconds = test.load(queue, 8s);
  CHECK(total(seconds, &DegradedCluster::Second::failed) == 0);
  CHECK(seconds.back().sent == 10);
  CHECK(test.cluster.node(test.sick).metrics().value().disk.refusals == 0);
  if (is_spread) {
    CHECK_FALSE(test.leads_spread_queue(test.sick));
  } else {
    CHECK_FALSE(test.cluster.serves(test.sick));
    CHECK(test.logged(test.sick, "this peer gives up leadership because its disk is nearly full") == 1);
  }
}

TEST_CASE("an idle shard returns to a nearly full peer once that has ample room", "[heavy]") {
  DegradedCluster test;
  for (std::size_t peer = 0; peer < 3; ++peer) test.set_room(peer, 64 << 20);
  test.set_room(test.sick, 3 << 20);
  test.load(test.spread_queue, 3s);
  CHECK_FALSE(test.leads_spread_queue(test.sick));

  test.set_room(test.sick, (16 << 20) - 1);
  CHECK(total(test.load(test.spread_queue, 8s), &DegradedCluster::Second::leader_changes) == 0);
  test.cluster.scheduler().run_for(15s);
  CHECK_FALSE(test.leads_spread_queue(test.sick));

  test.set_room(test.sick, 16 << 20);
  test.cluster.scheduler().run_for(15s);
  CHECK(test.leads_spread_queue(test.sick));
}

TEST_CASE("a nearly full leader that still accepts sends stays if the others would be worse", "[heavy]") {
  DegradedCluster test;
  SECTION("their link is cut") { test.cut_link(test.healthy, 2); }
  SECTION("their disks are slow") {
    for (const std::size_t peer : {1, 2}) test.set_sync(peer, 200ms);
  }
  test.load("shared", 8s);
  test.set_room(test.sick, 3 << 20);
  CHECK(total(test.load("shared", 5s), &DegradedCluster::Second::failed) == 0);
  CHECK(test.cluster.serves(test.sick));
  CHECK(test.logged(test.sick, "this peer gives up leadership") == 0);
}

TEST_CASE("a peer that refuses large messages leads no shard until it has space", "[heavy]") {
  DegradedCluster test;
  const std::string queue = GENERATE(false, true) ? test.spread_queue : "shared";
  // The others have too little room for the leader to leave before it has refused anything.
  for (std::size_t peer = 0; peer < 3; ++peer) test.set_room(peer, (64 << 20) - 1);
  test.set_room(test.sick, 100'000);
  const auto small = test.load(queue, 2s);
  CHECK(total(small, &DegradedCluster::Second::sent) == 20);
  CHECK(small.back().led_by_sick == 3);

  const auto large = test.load(queue, 25s, 500ms, 200'000);
  check_taken_over(large, 2);
  const int refused = total(large, &DegradedCluster::Second::failed);
  CHECK(refused == 1);
  const DiskMetrics disk = test.cluster.node(test.sick).metrics().value().disk;
  CHECK(disk.is_low);
  CHECK(disk.refusals == 1);
  for (std::size_t asked = 0; asked < 3; ++asked) CHECK(test.row(test.sick, asked).is_disk_low);
  CHECK(test.logged(test.sick, "this peer has recently refused a request for lack of disk space") == 1);

  test.set_room(test.sick, std::nullopt);
  test.cluster.scheduler().run_for(15s);
  CHECK(test.led_by_sick() == 1);
  CHECK(warnings_of(test.row(test.sick)).empty());
}

TEST_CASE("a nearly full peer does not get its shard back by a restart", "[heavy]") {
  DegradedCluster test;
  test.set_room(test.sick, 100'000);
  REQUIRE(test.cluster.close(test.sick));
  REQUIRE(test.cluster.start(test.sick));
  const auto seconds = test.load(test.spread_queue, 8s, 500ms, 200'000);
  CHECK(total(seconds, &DegradedCluster::Second::failed) == 0);
  CHECK(seconds.back().led_by_sick == 0);
}

TEST_CASE("no leader changes when all disks are alike, or for one long commit", "[heavy]") {
  DegradedCluster test;
  const auto changes = [&test](Milliseconds pace, std::size_t bytes) {
    return total(test.load("shared", 12s, pace, bytes), &DegradedCluster::Second::leader_changes);
  };
  SECTION("all become slow, and recover") {
    for (std::size_t peer = 0; peer < 3; ++peer) test.set_sync(peer, 500ms);
    CHECK(changes(600ms, 10) == 0);
    for (std::size_t peer = 0; peer < 3; ++peer) CHECK(test.row(peer).is_disk_slow);
    for (std::size_t peer = 0; peer < 3; ++peer) test.set_sync(peer, 0ms);
    CHECK(changes(200ms, 10) == 0);
  }
  SECTION("all are nearly full") {
    for (std::size_t peer = 0; peer < 3; ++peer) test.set_room(peer, 50'000 * (peer + 1));
    CHECK(changes(1s, 10) == 0);
    CHECK(changes(1s, 200'000) == 0);
    CHECK(test.row(test.sick).is_disk_low);
  }
  SECTION("all become nearly full under load") {
    test.cluster.scheduler().after(GENERATE(1'000ms, 1'030ms, 1'060ms, 1'090ms), [&test] {
      for (std::size_t peer = 0; peer < 3; ++peer) test.set_room(peer, 1 << 20);
    });
    CHECK(changes(100ms, 10) == 0);
  }
  SECTION("all stall at once") {
    for (std::size_t peer = 0; peer < 3; ++peer) test.set_sync(peer, 1'600ms);
    CHECK(changes(2s, 10) == 0);
  }
  SECTION("one commit of the leader is long") {
    test.set_sync(test.sick, 1'200ms);
    test.cluster.scheduler().after(100ms, [&test] { test.set_sync(test.sick, 0ms); });
    CHECK(changes(1s, 10) == 0);
    CHECK(test.logged(test.sick, "this peer") == 0);
  }
}

TEST_CASE("a cut link between two running peers is named in the status, the log and the metrics", "[heavy]") {
  using Ids = std::vector<std::uint64_t>;
  DegradedCluster test;
  // If the link of the root's leader is cut, the peer that reaches both others takes over.
  const std::size_t one = GENERATE(DegradedCluster::sick, DegradedCluster::healthy);
  const std::size_t leader = 1 - one;
  const std::string link = "peers " + std::to_string(one + 1) + " and 3 ";
  test.cut_link(one, 2);
  test.cluster.scheduler().run_for(5s);
  CHECK(test.cluster.serves(leader));
  const Term term = test.terms.at(data_shard);
  test.cluster.scheduler().run_for(8s);
  CHECK(test.terms.at(data_shard) == term);
  CHECK(test.cluster.node(2).create_queue("new"));
  for (std::size_t asked = 0; asked < 3; ++asked) {
    const ClusterStatus status = test.status(asked);
    CHECK(status.has_quorum);
    CHECK(status.peers.at(one).cut_off_from == Ids{3});
    CHECK(status.peers.at(2).cut_off_from == Ids{one + 1});
    CHECK(status.peers.at(leader).cut_off_from.empty());
  }
  CHECK(warnings_of(test.row(one)).at(0).starts_with("has no connection with peer 3"));
  CHECK(test.logged(leader, link + "both run, but are not connected") == 1);
  const auto links = test.cluster.node(one).metrics().value().links;
  REQUIRE(links.size() == 2);
  for (const LinkMetrics& to : links) CHECK(to.is_connected == (to.peer != 3));

  test.cluster.heal();
  test.cluster.scheduler().run_for(6s);
  CHECK(test.row(2).cut_off_from.empty());
  CHECK(test.logged(leader, link + "are connected again", LogLevel::info) == 1);
}

TEST_CASE("a peer that is down or restarts has no cut links", "[heavy]") {
  DegradedCluster test;
  test.cluster.cut_power(2);
  test.cluster.scheduler().run_for(8s);
  CHECK(test.row(2).cut_off_from.empty());
  REQUIRE(test.cluster.start(2));
  test.cluster.scheduler().run_for(5s);
  CHECK(test.logged(test.sick, "peers ") == 0);
  CHECK(test.cluster.serves(test.sick));
}

TEST_CASE("a slow leader stays while the others are no majority without it", "[heavy]") {
  DegradedCluster test;
  SECTION("their link is cut") { test.cut_link(test.healthy, 2); }
  SECTION("one is down") { REQUIRE(test.cluster.close(2)); }
  test.cluster.scheduler().run_for(4s);
  test.set_sync(test.sick, 500ms);
  test.cluster.scheduler().after(10s, [&test] { test.set_sync(test.sick, 0ms); });
  const auto seconds = test.load("shared", 10s);
  CHECK(total(seconds, &DegradedCluster::Second::leader_changes) == 0);
  CHECK(total(seconds, &DegradedCluster::Second::sent) >= 15);
  CHECK(test.row(test.sick).is_disk_slow);
}

TEST_CASE("a peer without a leader logs that once", "[heavy]") {
  DegradedCluster test;
  test.cut_link(2, test.sick);
  test.cut_link(2, test.healthy);
  test.cluster.scheduler().run_for(25s);
  CHECK(test.cluster.node(2).metrics().value().spread_shards == 3);
  test.cluster.heal();
  test.cluster.scheduler().run_for(5s);
  CHECK(test.logged(2, "this peer has heard from no leader") == 1);
  CHECK(test.logged(2, "the cluster has a leader again", LogLevel::info) == 1);
  CHECK(test.logged(test.healthy, "this peer has heard from no leader") == 0);
}

}  // namespace
}  // namespace peerq::test
