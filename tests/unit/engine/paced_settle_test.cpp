// A session's batch of FIFO receipts that takes several entries (S18, S44).

#include <catch2/generators/catch_generators.hpp>

#include "engine_fixture.hpp"

namespace peerq::test {
namespace {

/// Five leased groups, of which two use up an entry. The batch names the first message of each, and then a
/// message that does not exist.
struct DeepGroups : OneQueue {
  static constexpr std::uint32_t depth = limits::followers_per_paced_entry / 2 + 1;

  explicit DeepGroups(Verb of) : OneQueue({.type = QueueType::fifo}), verb(of) {
    check_every_entry = false;
    apply(OpenSession{origin.session});
    for (const std::string_view group : {"a", "b", "c", "d", "e"}) {
      SendItem one = item("x");
      one.group_id = as_bytes(group);
      send_batch(queue, std::vector<SendItem>(depth, one));
      items.push_back({receive(queue, depth).at(0).lease, verb == Verb::extend ? 60'000 : 0, {}, {}});
    }
    items.push_back({{Sequence{1'000'000}, 1}, 0, {}, {}});
  }

  /// One letter for each item: done, returned before, deferred or refused.
  std::string ask(CommandBody body) {
    last = apply({Command{origin, std::move(body)}}).at(0);
    CHECK(last.code == errc::ok);
    CHECK(last.detail.empty());
    std::string letters;
    for (const ItemReply& one : last.items)
      letters += one.deferred ? '-' : one.code != errc::ok ? '!' : one.already_returned ? 'r' : 'd';
    return letters;
  }
  std::string settle_batch() { return ask(Settle{queue, verb, items}); }
  std::uint64_t leased_groups() { return counters(queue).in_flight / depth; }

  const Verb verb;
  const Origin origin{SessionId(5), 1, PrincipalId()};
  std::vector<SettleItem> items;
  Reply last;
};

TEST_CASE("S44 each repeat of a session's batch continues it, also after a restart") {
  const Verb verb = GENERATE(Verb::nack, Verb::release);
  DeepGroups shard(verb);
  CHECK(shard.settle_batch() == "dd----");
  CHECK(shard.leased_groups() == 3);
  shard.restart();
  REQUIRE(shard.receive(shard.queue, DeepGroups::depth).size() == DeepGroups::depth);
  CHECK(shard.settle_batch() == "dddd--");
  CHECK(shard.leased_groups() == 2);
  for (int repeat = 0; repeat < 2; ++repeat) {
    CHECK(shard.settle_batch() == "ddddd!");
    CHECK(shard.leased_groups() == 1);  // the lease that began in between
  }
}

TEST_CASE("S44 a session's extension that takes several entries extends each group once") {
  DeepGroups shard(Verb::extend);
  for (const char* expected : {"dd----", "dddd--", "ddddd!", "ddddd!"}) {
    CHECK(shard.settle_batch() == expected);
    CHECK(shard.last.items.front().granted_ms == 60'000);
    shard.pass(1s);
  }
  shard.pass(55s);
  for (const std::uint64_t leased : {5U, 3U, 1U, 0U}) {
    for (int i = 0; i < 10; ++i) shard.tick();
    CHECK(shard.leased_groups() == leased);
    shard.pass(1s);
  }
}

TEST_CASE("S18 a repeat without the items of an unfinished batch changes nothing") {
  DeepGroups shard(Verb::nack);
  REQUIRE(shard.settle_batch() == "dd----");
  CHECK(shard.ask(Tick{}) == "dd----");
  CHECK(shard.ask(Settle{shard.queue, Verb::nack, std::span(shard.items).first(3)}) == "dd----");
  CHECK(shard.leased_groups() == 3);
  CHECK(shard.settle_batch() == "dddd--");
}

TEST_CASE("S44 a session's batch that finds its entry used up is done by the next ones") {
  DeepGroups shard(Verb::release);
  const Command other{{}, Settle{shard.queue, Verb::release, std::span(shard.items).first(2)}};
  const Command own{shard.origin, Settle{shard.queue, Verb::release, std::span(shard.items).subspan(2, 2)}};
  CHECK(shard.apply({other, own}).at(1).items.at(0).deferred);
  CHECK(shard.ask(own.body) == "dd");
  CHECK(shard.leased_groups() == 1);
}

TEST_CASE("S53 an entry of an older version does a session's whole batch") {
  DeepGroups shard(Verb::nack);
  shard.version = 6;
  CHECK(shard.settle_batch() == "ddddd!");
  CHECK(shard.leased_groups() == 0);
}

}  // namespace
}  // namespace peerq::test
