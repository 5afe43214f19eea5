// When a disk counts as slow or as low on space.
#include "node/scheduler/disk_health.hpp"

#include <catch2/catch_test_macros.hpp>
#include <chrono>

namespace peerq::node {
namespace {

using namespace std::chrono_literals;

struct TimedDisk {
  /// Commits one after the other for `time`.
  void commit_for(Milliseconds time, Milliseconds each) {
    for (const SteadyTime end = now + time; now < end; now = now + each) health.note_commit(now, now + each);
  }
  /// Reports the room once a second for `time`.
  void have_room(std::uint64_t bytes, std::chrono::seconds time) {
    for (const SteadyTime end = now + time; now < end; now = now + 1s) health.note_room(now, bytes);
  }
  DiskCondition condition() const { return health.condition(now); }

  DiskHealth health;
  SteadyTime now = SteadyTime() + 1h;
};

TEST_CASE("a disk is slow after three periods of 100 ms per commit, and for ten more periods") {
  TimedDisk disk;
  disk.commit_for(9'900ms, 99ms);
  CHECK_FALSE(disk.condition().is_slow);
  disk.commit_for(2s, 500ms);
  CHECK_FALSE(disk.condition().is_slow);
  CHECK(disk.condition().worst_write == 500ms);
  disk.commit_for(2s, 500ms);
  CHECK(disk.condition().is_slow);
  CHECK(disk.condition().best_write == 500ms);
  disk.commit_for(8s, 1ms);
  CHECK(disk.condition().is_slow);
  CHECK(disk.condition().worst_write == 1ms);
  disk.commit_for(4s, 1ms);
  CHECK_FALSE(disk.condition().is_slow);
}

TEST_CASE("one long commit does not make a disk slow, even if all stores of an idle peer have it") {
  TimedDisk disk;
  for (int store = 0; store < 30; ++store) disk.health.note_commit(disk.now, disk.now + 5s + store * 1ms);
  disk.now = disk.now + 20s;
  for (int i = 0; i < 5; ++i, disk.now = disk.now + 20s) {
    disk.commit_for(1ms, 1ms);
    CHECK_FALSE(disk.condition().is_slow);
  }
}

TEST_CASE("a slow disk is forgotten after five minutes without a commit") {
  TimedDisk disk;
  disk.commit_for(5s, 500ms);
  disk.now = disk.now + 4min;
  CHECK(disk.condition().is_slow);
  disk.now = disk.now + 62s;
  CHECK_FALSE(disk.condition().is_slow);
  disk.commit_for(500ms, 500ms);
  CHECK_FALSE(disk.condition().is_slow);
}

TEST_CASE("a disk is low until the refused request has fit twice for ten seconds, or for ten minutes") {
  TimedDisk disk;
  disk.health.note_refusal(disk.now, 1'000, true);
  CHECK_FALSE(disk.condition().is_low);
  disk.health.note_refusal(disk.now, 200'000, false);
  disk.have_room(399'999, 60s);
  CHECK(disk.condition().is_low);
  SECTION("space is freed") {
    disk.have_room(400'000, 8s);
    CHECK(disk.condition().is_low);
    disk.have_room(400'000, 1s);
  }
  SECTION("the request never fits") { disk.have_room(399'999, 550s); }
  CHECK_FALSE(disk.condition().is_low);
  CHECK(disk.condition().refusals == 2);
}

}  // namespace
}  // namespace peerq::node
