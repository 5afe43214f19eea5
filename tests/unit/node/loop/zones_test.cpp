// Unreadable time zones in virtual time: other windows and schedules keep working (S78, S79).

#include <catch2/catch_test_macros.hpp>
#include <memory>
#include <string>
#include <vector>

#include "peerq/peerq.hpp"
#include "peerq/testkit/simulation.hpp"
#include "testkit/dependencies_of.hpp"

namespace peerq::testkit {
namespace {

using namespace std::chrono_literals;

constexpr std::int64_t minute = 60'000;

/// If the zone is readable, windows are open every other minute and schedules run every minute.
class OwnCalendar final : public port::Calendar {
 public:
  /// The zone that cannot be read.
  std::string broken;
  mutable int failures = 0;

  Result<void> check(std::span<const DeliveryWindow>) const override { return {}; }
  Result<port::Turns> turns(std::span<const DeliveryWindow> windows, WallTime from,
                            std::size_t max) const override {
    if (Error error = read(windows.front().zone); error.code != errc::ok) return error;
    return port::Turns{.open = from.ms / minute % 2 == 0, .turns = minutes_after(from, max)};
  }
  Result<void> check_schedule(std::string_view, std::string_view) const override { return {}; }
  Result<std::vector<WallTime>> runs(std::string_view, std::string_view zone, WallTime, WallTime after,
                                     std::size_t max) const override {
    if (Error error = read(zone); error.code != errc::ok) return error;
    return minutes_after(after, max);
  }

 private:
  Error read(std::string_view zone) const {
    if (zone != broken) return {};
    ++failures;
    return {errc::not_supported, "the zone cannot be read"};
  }
  static std::vector<WallTime> minutes_after(WallTime time, std::size_t max) {
    std::vector<WallTime> out;
    for (std::size_t i = 1; i <= max; ++i)
      out.push_back({(time.ms / minute + static_cast<std::int64_t>(i)) * minute});
    return out;
  }
};

Node open(Simulation& sim, std::shared_ptr<const port::Calendar> calendar) {
  auto store = sim.disk().open(
      {.directory = "simulated", .initial_configuration = detail::initial_configuration()}, *sim.entropy());
  auto parts = testkit::dependencies_of(sim, std::move(store).value());
  parts.calendar = std::move(calendar);
  return detail::assemble(std::move(parts)).value();
}

const std::vector<std::string> zones{"A", "B", "C", "D", "E"};

TEST_CASE("an unreadable time zone blocks only its own windows and schedules (S78, S79)") {
  const auto calendar = std::make_shared<OwnCalendar>();
  Simulation sim;
  auto node = open(sim, calendar);
  std::vector<Queue> queues;
  for (const auto& zone : zones) {
    queues.push_back(node.create_queue(zone, {.windows = {{.zone = zone}}}).value());
    queues.back().put_schedule("s", {.specification = "* * * * *", .zone = zone}).value();
  }
  const auto runs_of = [](const Queue& queue) { return queue.schedules().value().at(0).sent; };
  const auto has_turned = [&](const Queue& queue) {
    const bool closed = queue.statistics().value().window_closed;
    sim.run_for(1min);
    return queue.statistics().value().window_closed != closed;
  };
  calendar->broken = "C";
  sim.run_for(3h);  // longer than the precomputed times last
  for (std::size_t i = 0; i < zones.size(); ++i) {
    INFO("zone " << zones[i]);
    CHECK(has_turned(queues[i]) == (zones[i] != calendar->broken));
    CHECK((runs_of(queues[i]) >= 180) == (zones[i] != calendar->broken));
  }
  CHECK(calendar->failures >= 100);
  CHECK(calendar->failures <= 400);  // twice a minute

  calendar->broken.clear();
  sim.run_for(2min);
  CHECK(has_turned(queues[2]));
  const auto before = runs_of(queues[2]);
  sim.run_for(2min);
  CHECK(runs_of(queues[2]) >= before + 2);
}

}  // namespace
}  // namespace peerq::testkit
