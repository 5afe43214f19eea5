// The simulated disk keeps a state that another peer streams as the real one does: until the log names it, a
// crash leaves the old one, and afterwards the new one.
#include <catch2/catch_test_macros.hpp>
#include <string>

#include "harness/storage/made_state.hpp"
#include "harness/storage/streamed_state.hpp"
#include "peerq/testkit/simulation.hpp"

using namespace peerq;
using namespace std::chrono_literals;
using test::Chunks;
using testkit::Simulation;

namespace {

Chunks made(std::uint64_t applied) {
  // A simulated disk has no FORMAT file, so its store is back in the lowest format after a boot.
  test::MadeState state({.messages = 40,
                         .chunk_bytes = 9'000,
                         .applied = LogIndex(applied),
                         .format = storage::directory_format});
  return test::rest_of(state);
}

std::string text_in(port::Store& store) { return test::text_of(store.queues(data_shard)); }

}  // namespace

TEST_CASE("a power cut during a simulated take-over leaves the old state or the new one") {
  const Chunks old_chunks = made(50);
  const Chunks new_chunks = made(60);
  std::size_t kept = 0;
  std::size_t taken = 0;
  for (std::uint64_t seed = 0; seed < 200; ++seed) {
    CAPTURE(seed);
    Simulation sim({.seed = seed});
    port::StoreOptions options;
    options.initial_configuration = SharedBytes::copy(as_bytes("configuration"));
    auto store = sim.disk().open(options, *sim.entropy()).value();
    REQUIRE(test::replace_state(*store, data_shard, old_chunks).has_value());
    const std::string old_text = text_in(*store);
    REQUIRE(test::strip_all(*store).has_value());

    bool cut = false;
    sim.scheduler().after(std::chrono::microseconds(sim.scheduler().below(60'000)), [&] {
      sim.cut_power();
      cut = true;
    });
    const bool replaced = test::replace_state(*store, data_shard, new_chunks).has_value();
    while (!cut) {
      (void)test::strip_all(*store);
      sim.scheduler().run_for(1ms);
    }
    store.reset();
    sim.boot();
    store = sim.disk().open(options, *sim.entropy()).value();
    const bool is_new = text_in(*store) != old_text;
    CHECK((is_new || !replaced));
    ++(is_new ? taken : kept);
    REQUIRE(test::strip_all(*store).has_value());
    REQUIRE(test::replace_state(*store, data_shard, new_chunks).has_value());
    const std::string new_text = text_in(*store);
    CHECK(new_text != old_text);
  }
  CHECK(kept > 20);
  CHECK(taken > 20);
}
