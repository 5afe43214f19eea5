#include "node/shard/replica.hpp"

#include <catch2/catch_test_macros.hpp>

namespace peerq::node {
namespace {

using namespace std::chrono_literals;

TEST_CASE("the interval shard uses the shortest sync interval of its current queues") {
  SyncIntervals intervals;
  CHECK(intervals.shortest() == limits::sync_interval_max);
  intervals.set(QueueId(1), 100ms);
  intervals.set(QueueId(2), 5ms);
  intervals.set(QueueId(3), 5ms);
  CHECK(intervals.shortest() == 5ms);
  intervals.erase(QueueId(2));
  intervals.erase(QueueId(2));
  CHECK(intervals.shortest() == 5ms);  // queue 3 has the same interval
  intervals.set(QueueId(3), 1s);
  CHECK(intervals.shortest() == 100ms);
  intervals.erase(QueueId(1));
  CHECK(intervals.shortest() == 1s);
  intervals.erase(QueueId(3));
  CHECK(intervals.shortest() == limits::sync_interval_max);
}

}  // namespace
}  // namespace peerq::node
