// A peer with a slow or nearly full disk or a cut link, in virtual time: the choice of leader, progress, and
// what the status, the log and the metrics say.
#include <algorithm>
#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "sim/scenario.hpp"

namespace peerq::test {
namespace {

/// What happened in one second.
struct Second {
  int sent = 0;
  int failed = 0;
  std::ptrdiff_t led_by_sick = 0;
  int leader_changes = 0;
};

/// Three peers that each lead one of three spread shards. `sick` also leads the root.
///
/// A simulated sync holds up the syncs that are in progress when it begins, and the test itself. So healthy
/// disks take no time here, and the load and the observations are events of the scheduler.
struct DegradedPeer : SimRig {
  DegradedPeer() : SimRig({.disk = {.log_sync = {}, .checkpoint = {}}, .full_stack = true, .spread = true}) {
    overhear([this](std::size_t from, const port::PeerEnvelope& message) {
      const auto* const report = std::get_if<port::StatusReport>(&message.what);
      if (report == nullptr || report->term <= terms[message.shard]) return;
      terms[message.shard] = report->term;
      leaders[message.shard] = from;
      ++current.leader_changes;
    });
    for (const char* name : {"a", "b", "c"}) create(name, spread_over(1));
    create("shared");
    make_leader(sick);
    run_for(5s);
    REQUIRE(led_by_sick() == 3);
    for (std::size_t i = 0; i < 3; ++i) {
      if (shard_leader(i) == sick) spread_queue = std::string(1, "abc"[i]);
    }
  }

  std::ptrdiff_t led_by_sick() const {
    return std::ranges::count_if(leaders, [](const auto& one) { return one.second == sick; });
  }
  void set_sync(std::size_t peer, Milliseconds time) const {
    for (testkit::SimDisk* disk : disks(peer)) disk->set_log_sync({time, time});
  }
  void set_room(std::size_t peer, std::optional<std::uint64_t> bytes) const {
    for (testkit::SimDisk* disk : disks(peer)) disk->set_room(bytes);
  }

  /// One sender at the healthy peer, which begins a send on each `pace` at which its last one has ended.
  std::vector<Second> load(const std::string& name, std::chrono::seconds time, Milliseconds pace = 100ms,
                           std::size_t bytes = 10) {
    const Queue target = queue_at(healthy, name);
    const std::string body(bytes, 'x');
    std::vector<Second> seconds;
    bool is_sending = false;
    const auto on_sent = [&](const Result<Sent>& sent) {
      ++(sent ? current.sent : current.failed);
      is_sending = false;
    };
    current = {};
    for (Milliseconds at = 1ms; at < time; at += pace) {
      after(at, [&] {
        if (!std::exchange(is_sending, true)) target.send_async(body, {}, on_sent, RunOn::any_thread);
      });
    }
    for (auto at = 1s; at <= time; at += 1s) {
      after(at, [&] {
        current.led_by_sick = led_by_sick();
        seconds.push_back(std::exchange(current, {}));
      });
    }
    run_for(time + 1ms);
    REQUIRE(run_until([&] { return !is_sending; }));
    return seconds;
  }

  bool leads_spread_queue(std::size_t peer) {
    return shard_leader(static_cast<std::size_t>(spread_queue.at(0) - 'a')) == peer;
  }

  static constexpr std::size_t sick = 0;
  static constexpr std::size_t healthy = 1;
  std::map<ShardId, Term> terms;
  std::map<ShardId, std::size_t> leaders;
  Second current;
  /// The queue on the shard that `sick` leads.
  std::string spread_queue;
};

int total(const std::vector<Second>& seconds, int Second::* field) {
  int sum = 0;
  for (const auto& second : seconds) sum += second.*field;
  return sum;
}

/// From the tenth second on, the sick peer leads nothing and the sender is not held up.
void check_taken_over(const std::vector<Second>& seconds, int sends_per_second) {
  for (std::size_t i = 9; i < seconds.size(); ++i) {
    CAPTURE(i);
    CHECK(seconds[i].led_by_sick == 0);
    CHECK(seconds[i].sent == sends_per_second);
  }
  CHECK(total(seconds, &Second::leader_changes) == 3);
}

TEST_CASE("a peer with a slow disk leads no shard until the disk has recovered", "[heavy]") {
  DegradedPeer rig;
  const std::string queue = GENERATE(false, true) ? rig.spread_queue : "shared";
  rig.set_sync(rig.sick, 500ms);
  const auto slow = rig.load(queue, 25s);
  CHECK(slow.at(1).sent <= 2);
  CHECK(total(slow, &Second::failed) == 0);
  check_taken_over(slow, 10);
  for (std::size_t asked = 0; asked < 3; ++asked) {
    CHECK(rig.row_at(asked, rig.sick).is_disk_slow);
    CHECK(rig.row_at(asked, rig.sick).problem == PeerProblem::none);
    CHECK(warnings_of(rig.row_at(asked, rig.healthy)).empty());
  }
  CHECK(warnings_of(rig.row_at(rig.healthy, rig.sick)).at(0).starts_with("has a slow disk"));
  CHECK(rig.node(rig.sick).metrics().value().disk.is_slow);
  CHECK(rig.is_ready(rig.sick));
  CHECK(rig.lines_starting(rig.sick, LogLevel::warning, "this peer has a slow disk") == 1);
  CHECK(rig.lines_starting(rig.await_leader(), LogLevel::warning, "peer 1 has a slow disk") == 1);

  rig.set_sync(rig.sick, 0ms);
  const auto recovered = rig.load(queue, 15s);
  CHECK(recovered.back().led_by_sick == 1);
  CHECK(total(recovered, &Second::leader_changes) == 1);
  CHECK_FALSE(rig.row_at(rig.healthy, rig.sick).is_disk_slow);
  CHECK(rig.lines_starting(rig.sick, LogLevel::info, "this peer no longer has a slow disk") == 1);
}

TEST_CASE("a leader whose room runs out leaves before it refuses a send", "[heavy]") {
  DegradedPeer rig;
  const bool is_spread = GENERATE(false, true);
  const std::string queue = is_spread ? rig.spread_queue : "shared";
  rig.set_room(rig.sick, 4 << 20);
  CHECK(total(rig.load(queue, 3s), &Second::leader_changes) == 0);

  // Another program has filled the disk, and the peer uses up the space that it has preallocated.
  rig.set_room(rig.sick, (4 << 20) - 1);
  rig.after(3s, [&rig] { rig.set_room(rig.sick, 0); });
  const auto seconds = rig.load(queue, 8s);
  CHECK(total(seconds, &Second::failed) == 0);
  CHECK(seconds.back().sent == 10);
  CHECK(rig.node(rig.sick).metrics().value().disk.refusals == 0);
  if (is_spread) {
    CHECK_FALSE(rig.leads_spread_queue(rig.sick));
  } else {
    CHECK_FALSE(rig.serves(rig.sick));
    CHECK(rig.lines_starting(rig.sick, LogLevel::warning,
                             "this peer gives up leadership because its disk is nearly full") == 1);
  }
}

TEST_CASE("an idle shard returns to a nearly full peer once that has ample room", "[heavy]") {
  DegradedPeer rig;
  for (std::size_t peer = 0; peer < 3; ++peer) rig.set_room(peer, 64 << 20);
  rig.set_room(rig.sick, 3 << 20);
  rig.load(rig.spread_queue, 3s);
  CHECK_FALSE(rig.leads_spread_queue(rig.sick));

  rig.set_room(rig.sick, (16 << 20) - 1);
  CHECK(total(rig.load(rig.spread_queue, 8s), &Second::leader_changes) == 0);
  rig.run_for(15s);
  CHECK_FALSE(rig.leads_spread_queue(rig.sick));

  rig.set_room(rig.sick, 16 << 20);
  rig.run_for(15s);
  CHECK(rig.leads_spread_queue(rig.sick));
}

TEST_CASE("a nearly full leader that still accepts sends stays if the others would be worse", "[heavy]") {
  DegradedPeer rig;
  SECTION("their link is cut") { rig.cut_link(rig.healthy, 2); }
  SECTION("their disks are slow") {
    for (const std::size_t peer : {1, 2}) rig.set_sync(peer, 200ms);
  }
  rig.load("shared", 8s);
  rig.set_room(rig.sick, 3 << 20);
  CHECK(total(rig.load("shared", 5s), &Second::failed) == 0);
  CHECK(rig.serves(rig.sick));
  CHECK(rig.lines_starting(rig.sick, LogLevel::warning, "this peer gives up leadership") == 0);
}

TEST_CASE("a peer that refuses large messages leads no shard until it has space", "[heavy]") {
  DegradedPeer rig;
  const std::string queue = GENERATE(false, true) ? rig.spread_queue : "shared";
  // The others have too little room for the leader to leave before it has refused anything.
  for (std::size_t peer = 0; peer < 3; ++peer) rig.set_room(peer, (64 << 20) - 1);
  rig.set_room(rig.sick, 100'000);
  const auto small = rig.load(queue, 2s);
  CHECK(total(small, &Second::sent) == 20);
  CHECK(small.back().led_by_sick == 3);

  const auto large = rig.load(queue, 25s, 500ms, 200'000);
  check_taken_over(large, 2);
  const int refused = total(large, &Second::failed);
  CHECK(refused == 1);
  const DiskMetrics disk = rig.node(rig.sick).metrics().value().disk;
  CHECK(disk.is_low);
  CHECK(disk.refusals == 1);
  for (std::size_t asked = 0; asked < 3; ++asked) CHECK(rig.row_at(asked, rig.sick).is_disk_low);
  CHECK(rig.lines_starting(rig.sick, LogLevel::warning,
                           "this peer has recently refused a request for lack of disk space") == 1);

  rig.set_room(rig.sick, std::nullopt);
  rig.run_for(15s);
  CHECK(rig.led_by_sick() == 1);
  CHECK(warnings_of(rig.row_at(rig.healthy, rig.sick)).empty());
}

TEST_CASE("a nearly full peer does not get its shard back by a restart", "[heavy]") {
  DegradedPeer rig;
  rig.set_room(rig.sick, 100'000);
  rig.restart(rig.sick);
  const auto seconds = rig.load(rig.spread_queue, 8s, 500ms, 200'000);
  CHECK(total(seconds, &Second::failed) == 0);
  CHECK(seconds.back().led_by_sick == 0);
}

TEST_CASE("no leader changes when all disks are alike, or for one long commit", "[heavy]") {
  DegradedPeer rig;
  const auto changes = [&rig](Milliseconds pace, std::size_t bytes) {
    return total(rig.load("shared", 12s, pace, bytes), &Second::leader_changes);
  };
  SECTION("all become slow, and recover") {
    for (std::size_t peer = 0; peer < 3; ++peer) rig.set_sync(peer, 500ms);
    CHECK(changes(600ms, 10) == 0);
    for (std::size_t peer = 0; peer < 3; ++peer) CHECK(rig.row_at(rig.healthy, peer).is_disk_slow);
    for (std::size_t peer = 0; peer < 3; ++peer) rig.set_sync(peer, 0ms);
    CHECK(changes(200ms, 10) == 0);
  }
  SECTION("all are nearly full") {
    for (std::size_t peer = 0; peer < 3; ++peer) rig.set_room(peer, 50'000 * (peer + 1));
    CHECK(changes(1s, 10) == 0);
    CHECK(changes(1s, 200'000) == 0);
    CHECK(rig.row_at(rig.healthy, rig.sick).is_disk_low);
  }
  SECTION("all become nearly full under load") {
    rig.after(GENERATE(1'000ms, 1'030ms, 1'060ms, 1'090ms), [&rig] {
      for (std::size_t peer = 0; peer < 3; ++peer) rig.set_room(peer, 1 << 20);
    });
    CHECK(changes(100ms, 10) == 0);
  }
  SECTION("all stall at once") {
    for (std::size_t peer = 0; peer < 3; ++peer) rig.set_sync(peer, 1'600ms);
    CHECK(changes(2s, 10) == 0);
  }
  SECTION("one commit of the leader is long") {
    rig.set_sync(rig.sick, 1'200ms);
    rig.after(100ms, [&rig] { rig.set_sync(rig.sick, 0ms); });
    CHECK(changes(1s, 10) == 0);
    CHECK(rig.lines_starting(rig.sick, LogLevel::warning, "this peer") == 0);
  }
}

TEST_CASE("a cut link between two running peers is named in the status, the log and the metrics", "[heavy]") {
  using Ids = std::vector<std::uint64_t>;
  DegradedPeer rig;
  // If the link of the root's leader is cut, the peer that reaches both others takes over.
  const std::size_t one = GENERATE(DegradedPeer::sick, DegradedPeer::healthy);
  const std::size_t leader = 1 - one;
  const std::string link = "peers " + std::to_string(one + 1) + " and 3 ";
  rig.cut_link(one, 2);
  rig.run_for(5s);
  CHECK(rig.serves(leader));
  const Term term = rig.terms.at(data_shard);
  rig.run_for(8s);
  CHECK(rig.terms.at(data_shard) == term);
  CHECK(rig.node(2).create_queue("new"));
  for (std::size_t asked = 0; asked < 3; ++asked) {
    const ClusterStatus status = rig.status_at(asked);
    CHECK(status.has_quorum);
    CHECK(status.peers.at(one).cut_off_from == Ids{3});
    CHECK(status.peers.at(2).cut_off_from == Ids{one + 1});
    CHECK(status.peers.at(leader).cut_off_from.empty());
  }
  CHECK(warnings_of(rig.row_at(rig.healthy, one)).at(0).starts_with("has no connection with peer 3"));
  CHECK(rig.lines_starting(leader, LogLevel::warning, link + "both run, but are not connected") == 1);
  const auto links = rig.node(one).metrics().value().links;
  REQUIRE(links.size() == 2);
  for (const LinkMetrics& to : links) CHECK(to.is_connected == (to.peer != 3));

  rig.heal();
  rig.run_for(6s);
  CHECK(rig.row_at(rig.healthy, 2).cut_off_from.empty());
  CHECK(rig.lines_starting(leader, LogLevel::info, link + "are connected again") == 1);
}

TEST_CASE("a peer that is down or restarts has no cut links", "[heavy]") {
  DegradedPeer rig;
  rig.cut_power(2);
  rig.run_for(8s);
  CHECK(rig.row_at(rig.healthy, 2).cut_off_from.empty());
  REQUIRE(rig.start(2));
  rig.run_for(5s);
  CHECK(rig.lines_starting(rig.sick, LogLevel::warning, "peers ") == 0);
  CHECK(rig.serves(rig.sick));
}

TEST_CASE("a slow leader stays while the others are no majority without it", "[heavy]") {
  DegradedPeer rig;
  SECTION("their link is cut") { rig.cut_link(rig.healthy, 2); }
  SECTION("one is down") { REQUIRE(rig.close(2)); }
  rig.run_for(4s);
  rig.set_sync(rig.sick, 500ms);
  rig.after(10s, [&rig] { rig.set_sync(rig.sick, 0ms); });
  const auto seconds = rig.load("shared", 10s);
  CHECK(total(seconds, &Second::leader_changes) == 0);
  CHECK(total(seconds, &Second::sent) >= 15);
  CHECK(rig.row_at(rig.healthy, rig.sick).is_disk_slow);
}

TEST_CASE("a peer without a leader logs that once", "[heavy]") {
  DegradedPeer rig;
  rig.isolate(2);
  rig.run_for(25s);
  CHECK(rig.node(2).metrics().value().spread_shards == 3);
  rig.heal();
  rig.run_for(5s);
  CHECK(rig.lines_starting(2, LogLevel::warning, "this peer has heard from no leader") == 1);
  CHECK(rig.lines_starting(2, LogLevel::info, "the cluster has a leader again") == 1);
  CHECK(rig.lines_starting(rig.healthy, LogLevel::warning, "this peer has heard from no leader") == 0);
}

}  // namespace
}  // namespace peerq::test
