// A client's or a session's nack of deep FIFO groups, which takes several entries (S44).

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/scenario.hpp"

namespace peerq::test {
namespace {

/// Ten leased groups, of which two use up an entry.
struct DeepNack : SimRig {
  static constexpr std::uint32_t depth = limits::followers_per_paced_entry / 2 + 1;

  explicit DeepNack(bool uses_client)
      : SimRig({.full_stack = true}),
        jobs(uses_client ? client_queue("q", {0, 1, 2}) : local),
        nacking(uses_client ? jobs : jobs.in(leading().open_session().value().request(1))) {
    for (int group = 0; group < 10; ++group) {
      REQUIRE(jobs.send_all(std::vector<Message>(depth, {"x", {.group_id = std::to_string(group)}})));
      heads.push_back(jobs.receive({.max_messages = depth}).value().at(0));
    }
    run_for(100ms);
    before = applied();
  }

  std::uint64_t applied() const { return progress(first, data_shard).applied.value; }
  /// Returns when the first entry is applied.
  void begin() {
    returned.reset();
    nacking.nack_async(heads, {.delay = 0ms}, [this](const Result<std::vector<Result<Returned>>>& results) {
      const auto is_first = [](const Result<Returned>& one) { return one && !one->already_returned; };
      returned = results ? std::ranges::count_if(*results, is_first) : -1;
    });
    REQUIRE(run_until([this] { return applied() > before; }));
  }
  void finish() {
    REQUIRE(run_until([this] { return returned.has_value(); }));
    CHECK(returned == 10);
  }

  std::optional<std::ptrdiff_t> returned;
  Queue local = prepare("q", {.type = QueueType::fifo, .visibility_timeout = 1h});
  Queue jobs;
  Queue nacking;
  std::vector<Delivery> heads;
  std::uint64_t before = 0;
};

TEST_CASE("a nack of deep groups takes several entries (S44)") {
  const bool uses_client = GENERATE(true, false);
  CAPTURE(uses_client);
  DeepNack rig(uses_client);
  rig.begin();
  rig.finish();
  CHECK(rig.applied() - rig.before == 5);
  CHECK(rig.jobs.statistics().value().in_flight == 0);
  rig.run_for(1s);
  CHECK(rig.progress(2, data_shard).applied.value == rig.applied());
}

TEST_CASE("other calls proceed during a session's nack, and a repeat gets the same reply (S18, S44)") {
  DeepNack rig(false);
  rig.begin();
  REQUIRE(rig.jobs.receive().value().size() == 1);
  CHECK(rig.applied() - rig.before < 5);
  rig.finish();
  rig.begin();
  rig.finish();
  CHECK(rig.jobs.statistics().value().in_flight == 1);
}

TEST_CASE("a client's retry finishes a nack that a crash has interrupted (S18, S44)") {
  const bool all_crash = GENERATE(false, true);
  CAPTURE(all_crash);
  DeepNack rig(true);
  rig.begin();
  REQUIRE(rig.applied() - rig.before < 3);
  for (std::size_t peer = 0; peer < 3; ++peer) {
    if (all_crash || peer == rig.first) rig.cut_power(peer);
  }
  if (all_crash) rig.start_all();
  rig.finish();
  CHECK(rig.jobs.statistics().value().in_flight == 0);
}

TEST_CASE("extending every lease of a large FIFO group takes one entry (S44, S54)") {
  constexpr std::uint32_t count = limits::followers_per_paced_entry + 1;
  const bool uses_client = GENERATE(false, true);
  DeepNack rig(uses_client);
  REQUIRE(rig.jobs.send_all(std::vector<Message>(count, {"x", {.group_id = "large"}})));
  const std::vector<Delivery> leased = rig.jobs.receive({.max_messages = count}).value();
  REQUIRE(leased.size() == count);
  rig.run_for(100ms);
  const std::uint64_t before = rig.applied();
  CHECK(all_succeeded(rig.jobs.extend(leased, 5min)));
  rig.run_for(100ms);
  CHECK(rig.applied() == before + 1);
}

}  // namespace
}  // namespace peerq::test
