// Batches of FIFO receipts whose groups have many messages in flight: one entry handles only part (S44).

#include "engine_fixture.hpp"

namespace peerq::test {
namespace {

/// Groups with 1,000 messages in flight each, and the lease of the first of each.
struct Leased : OneQueue {
  explicit Leased(std::size_t groups) : OneQueue({.type = QueueType::fifo}) {
    check_every_entry = false;
    version = 6;
    for (std::size_t group = 0; group < groups; ++group) {
      const std::string name = std::to_string(group);
      SendItem one = item("x");
      one.group_id = as_bytes(name);
      REQUIRE(send_batch(queue, std::vector<SendItem>(1'000, one)).code == errc::ok);
      const auto grants = receive(queue, 1'000);
      REQUIRE(grants.size() == 1'000);
      leases.push_back(grants.front().lease);
      last.push_back(grants.back().lease);
    }
  }

  Reply settle_all(Verb verb, const std::vector<LeaseRef>& of, const Origin& origin = {}) {
    std::vector<SettleItem> items;
    for (const LeaseRef lease : of) items.push_back({lease, verb == Verb::extend ? 60'000 : 0, {}, {}});
    return apply({Command{origin, Settle{queue, verb, items}}}).at(0);
  }

  std::vector<LeaseRef> leases;
  std::vector<LeaseRef> last;
};

std::vector<LeaseRef> deferred_of(const Reply& reply, const std::vector<LeaseRef>& asked) {
  std::vector<LeaseRef> out;
  for (std::size_t i = 0; i < asked.size(); ++i) {
    if (reply.items.at(i).deferred) out.push_back(asked[i]);
  }
  return out;
}

TEST_CASE(
    "S44 a batch that returns the messages of many groups is left to the next entry from some place on") {
  Leased shard(7);
  std::vector<LeaseRef> asked = shard.leases;
  asked.push_back(shard.last.front());  // requeued with the first
  const Reply reply = shard.settle_all(Verb::nack, asked);
  CHECK(deferred_of(reply, asked) == std::vector<LeaseRef>{shard.leases.back()});
  CHECK(reply.items.back().already_returned);
  CHECK(shard.counters(shard.queue).in_flight == 1'000);
  const Reply rest = shard.settle_all(Verb::nack, {shard.leases.back()});
  CHECK_FALSE(rest.items.at(0).deferred);
  CHECK_FALSE(rest.items.at(0).already_returned);
  CHECK(shard.counters(shard.queue).in_flight == 0);
}

TEST_CASE("S44 an entry extends so many messages for a batch, and deletes and rejects as many as it names") {
  Leased shard(7);
  CHECK(deferred_of(shard.settle_all(Verb::extend, shard.leases), shard.leases).size() == 2);
  CHECK(deferred_of(shard.settle_all(Verb::erase, shard.leases), shard.leases).empty());
  CHECK(deferred_of(shard.settle_all(Verb::reject, shard.last), shard.last).empty());
}

TEST_CASE("S18 a batch in a session has one outcome, however many messages go back with it") {
  Leased shard(7);
  const SessionId session{5};
  shard.apply(OpenSession{session});
  const Reply reply = shard.settle_all(Verb::release, shard.leases, {session, 1, PrincipalId()});
  CHECK(deferred_of(reply, shard.leases).empty());
  CHECK(shard.counters(shard.queue).in_flight == 0);
}

}  // namespace
}  // namespace peerq::test
