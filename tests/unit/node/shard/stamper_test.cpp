#include "node/shard/time/stamper.hpp"

#include <catch2/catch_test_macros.hpp>

namespace peerq::node {
namespace {

using namespace std::chrono_literals;

/// A clock that the test sets.
class SetClock final : public port::Clock {
 public:
  SteadyTime steady() const noexcept override { return steady_; }
  WallTime wall() const noexcept override { return wall_; }
  void pass(std::chrono::milliseconds time) {
    steady_ = steady_ + time;
    wall_ = wall_ + time;
  }
  void jump(Milliseconds by) { wall_ = wall_ + by; }

 private:
  SteadyTime steady_{1'000'000'000};
  WallTime wall_{1'700'000'000'000};
};

TEST_CASE("stamps continue from the newest in the log, and lease time follows the monotonic clock (S2)") {
  SetClock clock;
  Stamper stamper(clock, {{5'000'000}, {0}});
  CHECK(stamper.stamp().lease == LeaseTime{5'000'000});
  clock.pass(250ms);
  CHECK(stamper.stamp().lease == LeaseTime{5'250'000});
  CHECK(stamper.stamp().wall == clock.wall());
  CHECK(stamper.steady_at({5'250'000}) == clock.steady());
}

TEST_CASE("an observation of the clocks serves for one stamp, unless the stamper has changed since") {
  SetClock clock;
  Stamper stamper(clock, {});
  const Stamps observed = stamper.peek();
  stamper.observe();
  clock.pass(5ms);
  SECTION("it is used once") { CHECK(stamper.stamp_as_observed() == observed); }
  SECTION("another stamp") { stamper.stamp(); }
  SECTION("a confirmation") { stamper.confirm(clock.wall()); }
  SECTION("a new median") { stamper.take_median(clock.wall()); }
  CHECK(stamper.stamp_as_observed() == Stamps{observed.lease + 5ms, observed.wall + 5ms});
}

TEST_CASE("a wall clock jump never moves lease time (S1)") {
  SetClock clock;
  Stamper stamper(clock, {});
  const LeaseTime before = stamper.stamp().lease;
  clock.jump(100h);
  CHECK(stamper.stamp().lease == before);
  clock.jump(-300h);
  CHECK(stamper.stamp().lease == before);
}

TEST_CASE("setting the wall clock back slows wall time to half speed, and never reverses it") {
  SetClock clock;
  Stamper stamper(clock, {});
  const WallTime start = stamper.stamp().wall;
  clock.jump(-10s);
  WallTime last = start;
  for (int i = 0; i < 1'000; ++i) {
    clock.pass(1ms);
    const WallTime now = stamper.stamp().wall;
    REQUIRE(now >= last);
    last = now;
  }
  CHECK(last - start == 500ms);
  clock.pass(19s);
  CHECK(stamper.stamp().wall == clock.wall());
}

TEST_CASE("a wall clock a day ahead of the monotonic clock is suspect until corrected or confirmed (S64)") {
  SetClock clock;
  Stamper stamper(clock, {});
  clock.pass(48h);
  CHECK_FALSE(stamper.observe().is_suspect);
  clock.jump(24h);
  stamper.stamp();
  CHECK(stamper.observe().jump == 24h);
  CHECK_FALSE(stamper.observe().is_suspect);
  clock.jump(1ms);
  CHECK(stamper.observe().jump == 0ms);
  CHECK(stamper.observe().is_suspect);
  const LeaseTime lease = stamper.peek().lease;
  SECTION("corrected") { clock.jump(-24h); }
  SECTION("confirmed") { stamper.confirm(clock.wall()); }
  CHECK_FALSE(stamper.observe().is_suspect);
  CHECK(stamper.peek().lease == lease);
}

TEST_CASE("wall time keeps its speed and its lead over a clock that is more than a day behind (S4)") {
  SetClock clock;
  Stamper stamper(clock, {});
  const WallTime start = stamper.stamp().wall;
  clock.jump(-25h);
  for (int i = 0; i < 1'000; ++i) {
    clock.pass(1ms);
    stamper.stamp();
  }
  CHECK(stamper.peek().wall == start + 1s);
  clock.pass(100h);
  CHECK(stamper.stamp().wall == start + 1s + 100h);
  CHECK(stamper.offset().lasting() == 25h);
  clock.jump(25h);
  CHECK_FALSE(stamper.observe().is_suspect);
  CHECK(stamper.stamp().wall == clock.wall());
  CHECK(stamper.offset().lead == 0ms);
}

TEST_CASE("a leader whose clock is behind the voters' median does not shift the times of callers") {
  SetClock clock;
  Stamper stamper(clock, {});
  stamper.take_median(stamper.stamp().wall);
  clock.jump(-100h);
  clock.pass(5s);
  CHECK(stamper.offset().lead == 0ms);
}

TEST_CASE("while the wall clock is suspect, wall time advances with the monotonic clock (S64)") {
  SetClock clock;
  Stamper stamper(clock, {});
  const WallTime start = stamper.stamp().wall;
  clock.jump(1'000h);
  clock.pass(5s);
  CHECK(stamper.stamp().wall == start + 5s);
  clock.jump(-1'000h);
  clock.pass(5s);
  CHECK(stamper.stamp().wall == start + 10s);
  clock.jump(1'000h);
  stamper.confirm(clock.wall());
  CHECK(stamper.stamp().wall == clock.wall());
}

TEST_CASE("the median of several clocks is the middle one, or the earlier of two") {
  CHECK(median({{5}}) == WallTime{5});
  CHECK(median({{9}, {5}}) == WallTime{5});
  CHECK(median({{9}, {1}, {5}}) == WallTime{5});
  CHECK(median({{9}, {1}, {7}, {5}}) == WallTime{5});
}

TEST_CASE("stamps use a wall clock up to 10 s ahead of the voters' median, and the median beyond that") {
  SetClock clock;
  Stamper stamper(clock, {});
  const WallTime start = stamper.stamp().wall;
  SECTION("exactly 10 s ahead") {
    stamper.take_median(start + -10s);
    CHECK(stamper.stamp().wall == start);
    clock.pass(1s);
    CHECK(stamper.stamp().wall == start + 1s);
  }
  SECTION("a jump while the median is known") {
    stamper.take_median(start);
    clock.jump(1h);
    CHECK(stamper.stamp().wall == start);
    clock.pass(5s);
    CHECK(stamper.stamp().wall == start + 5s);
    clock.jump(-1h);
    CHECK(stamper.stamp().wall == start + 5s);
  }
  SECTION("the other voters' clocks have jumped too") {
    stamper.take_median(start);
    clock.jump(1h);
    stamper.take_median(clock.wall());
    CHECK(stamper.stamp().wall == start + 1h);
  }
  SECTION("stamps never go backwards") {
    stamper.take_median(start + -1h);
    CHECK(stamper.stamp().wall == start);
    clock.pass(10s);
    CHECK(stamper.stamp().wall == start + 5s);
  }
}

}  // namespace
}  // namespace peerq::node
