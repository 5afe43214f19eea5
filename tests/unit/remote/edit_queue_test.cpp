// Partial updates of a queue's options through a client, in virtual time.

#include <catch2/catch_test_macros.hpp>
#include <functional>
#include <memory>
#include <string>

#include "api/node_state.hpp"
#include "call/request.hpp"
#include "peerq/port/protocol.hpp"
#include "support/net/simulated_server.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

void raise_max_receives(QueueOptions& options) { ++options.max_receives; }

QueueOptions options_of_jobs(SimulatedServer& served) {
  return served.node.open_queue("jobs").value().options().value();
}

TEST_CASE("edit_queue starts again when the queue has changed since it was read") {
  SimulatedServer served;
  REQUIRE(served.node.create_queue("jobs", {.dead_letter_queue = "failed"}));
  QueueOptions expected{.max_receives = 5, .dead_letter_queue = "failed"};
  std::function<void()> interfere;
  const auto submit_slowly = [&](const std::shared_ptr<node::Request>& request) {
    served.simulation.disk().set_log_sync({1s, 1s});
    detail::Access::state(served.node)->service()->submit(request);
  };
  SECTION("by an update that is applied") {
    interfere = [&] { REQUIRE(served.node.update_queue("jobs", expected)); };
  }
  SECTION("by an update that is not applied yet") {
    const auto update =
        node::make_command(engine::UpdateQueue{.name = "jobs", .queue = {}, .options = expected});
    interfere = [&, update] { submit_slowly(update); };
  }
  SECTION("by the deletion of its dead-letter queue, which is not applied yet") {
    const auto deletion =
        node::make_command(engine::DeleteQueue{.name = "failed", .queue = {}, .force = true});
    expected = {};
    interfere = [&, deletion] { submit_slowly(deletion); };
  }
  SECTION("by a new queue of the same name and version") {
    interfere = [&] {
      REQUIRE(served.node.delete_queue("jobs"));
      REQUIRE(served.node.create_queue("jobs", expected));
    };
  }
  int calls = 0;
  REQUIRE(served.client.edit_queue("jobs", [&](QueueOptions& options) {
    if (++calls == 1) interfere();
    raise_max_receives(options);
  }));
  CHECK(calls == 2);
  raise_max_receives(expected);
  CHECK(options_of_jobs(served) == expected);
}

TEST_CASE("edit_queue times out if other changes always come first") {
  SimulatedServer served;
  REQUIRE(served.node.create_queue("jobs"));
  served.simulation.disk().set_log_sync({1s, 1s});
  const auto edited = served.client.edit_queue("jobs", [&](QueueOptions& options) {
    options.tags["mine"] = "x";
    REQUIRE(served.node.edit_queue("jobs", raise_max_receives));
  });
  REQUIRE_FALSE(edited);
  CHECK(edited.error().code == errc::timeout);
  CHECK(options_of_jobs(served).tags.empty());
}

TEST_CASE("edit_queue applies an edit once when its answer is lost") {
  SimulatedServer served;
  REQUIRE(served.node.create_queue("jobs"));
  const auto edited = served.client.edit_queue("jobs", [&](QueueOptions& options) {
    raise_max_receives(options);
    served.wire->silent.insert(first_address);
    served.simulation.scheduler().after(1s, [&] { served.wire->cut(); });
  });
  REQUIRE_FALSE(edited);
  CHECK(edited.error().code == errc::outcome_unknown);
  CHECK(options_of_jobs(served).max_receives == 1);
}

}  // namespace
}  // namespace peerq::test
