// Errors that the caller's library words itself, from what a shard has reported.

#include <cstddef>
#include <string>
#include <vector>

#include "sim/scenario.hpp"

namespace peerq::test {
namespace {

void check_worded_errors(QueueService& service, bool is_spread) {
  // The batch below must fit into an empty part, or it would be refused without waiting (S15).
  QueueOptions options{.max_messages = 16, .overflow = Overflow::block};
  options.placement = is_spread ? QueuePlacement::spread : QueuePlacement::shared;
  options.partitions = 2;
  const Queue full = service.create_queue("full", options).value();
  const Queue gone = service.create_queue("gone").value();
  REQUIRE(service.delete_queue("gone"));
  CHECK(service.transact(Transaction().send(full, "x").send(gone, "y")).error().detail ==
        "queue \"gone\" was deleted");

  constexpr Milliseconds timeout = 300ms;
  const std::vector<Message> batch = one_per_group(8);
  int stored = 0;
  for (const Message& message : batch) {
    SendOptions in_group = message.options;
    in_group.timeout = timeout;
    while (stored < 16 && full.send("x", in_group)) ++stored;
  }
  REQUIRE(stored == 16);
  const std::string expected =
      is_spread ? "a part of queue \"full\" has reached its share of the queue's limits; `max_messages` is 16"
                : "queue \"full\" is full; `max_messages` is 16";
  CHECK(full.send("x", {.timeout = timeout}).error().detail == expected);
  CHECK(full.send_each(batch, {.timeout = timeout}).error().detail == expected);
  REQUIRE(service.delete_queue("full"));
}

TEST_CASE("a deleted queue of a transaction and a queue that stays full are named at every peer and client") {
  const bool is_spread = GENERATE(false, true);
  SimRig rig({.full_stack = true, .spread = is_spread});
  rig.run_for(1s);
  for (std::size_t peer = 0; peer < rig.size(); ++peer) {
    CAPTURE(is_spread, peer);
    check_worded_errors(rig.node(peer), is_spread);
    check_worded_errors(rig.add_client({peer}), is_spread);
  }
}

}  // namespace
}  // namespace peerq::test
