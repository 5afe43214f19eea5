// A follower forwards a large send over a slow link, in virtual time.

#include <cstddef>
#include <string>
#include <vector>

#include "node/routing/leader_clients.hpp"
#include "sim/scenario.hpp"

namespace peerq::test {
namespace {

/// The smallest send that is forwarded as a large one.
constexpr std::size_t large_send = routing::LeaderClients::small_send_bytes_max + 1;

/// Two clients of one follower. A large message needs half a second on each link of the leader.
struct ClientsBehindSlowLink : SimRig {
  explicit ClientsBehindSlowLink(bool is_spread) : SimRig({.full_stack = true, .spread = true}) {
    const QueueOptions options{.max_message_size = 2 * large_send};
    create("jobs", is_spread ? spread_over(1, options) : options);
    run_for(2s);
    const std::size_t slow = is_spread ? shard_leader(0) : first;
    for (int i = 0; i < 2; ++i) {
      queues.push_back(client_queue("jobs", {(slow + 1) % 3}));
      REQUIRE(queues.back().send("opens the session"));
      REQUIRE(queues.back().receive_and_delete().value().size() == 1);
    }
    set_rate(slow, 2 * large_send);
  }

  void begin_send(std::size_t client, std::size_t bytes) {
    queues.at(client).send_async(std::string(bytes, 'x'), {.group_id = "g"}, outcomes);
  }

  /// Expects that all sends succeed, and that their messages are stored once and in this order.
  void check_stored(const std::vector<std::size_t>& sizes) {
    run_for(10s);
    CHECK(outcomes.codes() == std::vector<errc>(sizes.size(), errc::ok));
    std::vector<std::size_t> stored;
    for (const std::string& body : drain_bodies(queues.front())) stored.push_back(body.size());
    CHECK(stored == sizes);
  }

  Outcomes outcomes;
  std::vector<Queue> queues;
};

TEST_CASE("while a large send is forwarded, the sends of other clients pass it, but not those of its own") {
  ClientsBehindSlowLink rig(GENERATE(false, true));
  rig.begin_send(0, large_send);
  rig.begin_send(0, 1);
  rig.run_for(50ms);
  rig.begin_send(1, 2);
  rig.run_for(300ms);
  CHECK(rig.outcomes.codes().size() == 1);
  rig.check_stored({2, large_send, 1});
}

TEST_CASE("a large forwarded send does not overtake the earlier sends of its client (S61)") {
  ClientsBehindSlowLink rig(GENERATE(false, true));
  const std::vector<std::size_t> sizes{large_send - 2'000, large_send - 1'000, large_send, 1};
  for (const std::size_t size : sizes) rig.begin_send(0, size);
  rig.check_stored(sizes);
}

TEST_CASE("a large forwarded send keeps its place when the leader changes (S61)") {
  ClientsBehindSlowLink rig(false);
  // The forwarding peer itself, or the third one.
  const std::size_t successor = GENERATE(false, true) ? rig.third : rig.follower;
  rig.begin_send(0, large_send);
  rig.begin_send(0, 1);
  rig.run_for(50ms);
  rig.make_leader(successor);
  rig.begin_send(0, 2);
  rig.check_stored({large_send, 1, 2});
}

}  // namespace
}  // namespace peerq::test
