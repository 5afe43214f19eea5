// The turns of groups: those that return from a worker's window, and those of each level (S29, S43, S110).

#include <algorithm>
#include <catch2/generators/catch_generators.hpp>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "engine_fixture.hpp"
#include "support/random.hpp"

namespace peerq::test::turns {
namespace {

/// A queue in which a message's body is the letter of its group, or "-" if it has none.
struct Letters : OneQueue {
  using OneQueue::OneQueue;

  void put(std::string_view letters, std::size_t rounds = 1, std::uint8_t priority = 4) {
    std::vector<SendItem> items;
    for (std::size_t i = 0; i < rounds * letters.size(); ++i) {
      SendItem& one = items.emplace_back(item(letters.substr(i % letters.size(), 1)));
      if (as_text(one.payload) != "-") one.group_id = one.payload;
      one.priority = priority;
    }
    REQUIRE(send_batch(queue, items).code == errc::ok);
  }
  std::vector<Grant> fill_window(std::uint32_t size, std::string_view attempt_id = {}) {
    return apply(Receive{.queue = queue,
                         .max_messages = size,
                         .attempt_id = as_bytes(attempt_id),
                         .is_for_window = true})
        .grants;
  }
  void settle_all(std::span<const Grant> grants, Verb verb, std::int64_t value) {
    std::vector<SettleItem> items;
    for (const Grant& grant : grants) items.push_back({.lease = grant.lease, .value_ms = value});
    if (!items.empty()) REQUIRE(apply(Settle{queue, verb, items}).code == errc::ok);
  }
  void return_unseen(std::span<const Grant> grants) { settle_all(grants, Verb::release, released_unseen); }
  /// Receives and deletes one message at a time.
  std::string work(std::size_t jobs) {
    std::string letters;
    while (letters.size() < jobs) {
      const Grant grant = receive_one(queue);
      letters += body_of(grant);
      erase(queue, grant.lease);
    }
    return letters;
  }
};

std::string letters_of(std::span<const Grant> grants) {
  std::string letters;
  for (const Grant& grant : grants) letters += body_of(grant);
  return letters;
}

TEST_CASE("S29 S110 the jobs that start keep the order of the ring, whatever returns from a window") {
  const bool is_fifo = GENERATE(false, true);
  const std::string ring = is_fifo ? "abcde" : "-abc";
  Letters shard({.type = is_fifo ? QueueType::fifo : QueueType::standard});
  shard.put(ring, 40);
  Random random(1);
  std::string started;
  while (started.size() < 100) {
    const auto held = shard.fill_window(static_cast<std::uint32_t>(random.between(1, 12)));
    const auto refill = shard.fill_window(static_cast<std::uint32_t>(random.between(1, 12)));
    REQUIRE(std::ranges::all_of(held, &Grant::keeps_turn));
    const auto jobs = std::span(held).first(random.below(std::min<std::size_t>(held.size(), 4) + 1));
    started += letters_of(jobs);
    shard.settle_all(jobs, Verb::erase, -1);
    shard.return_unseen(std::span(held).subspan(jobs.size()));
    shard.tables.reencode();
    shard.restart();
    shard.return_unseen(refill);
  }
  std::string rounds;
  while (rounds.size() < started.size()) rounds += ring[rounds.size() % ring.size()];
  CHECK(started == rounds);
}

TEST_CASE("S29 S110 a group that opens while a window is out does not wait for all its rounds") {
  Letters shard;
  shard.put("-a", GENERATE(10UZ, 20UZ));
  const auto window = shard.fill_window(19);
  shard.put("b", 10);
  shard.return_unseen(window);
  const std::string started = shard.work(12);
  CAPTURE(started);
  for (const char letter : {'-', 'a', 'b'}) CHECK(std::abs(std::ranges::count(started, letter) - 4) <= 1);
}

TEST_CASE("S29 S110 the returns of one worker cost no group a turn while another worker goes on") {
  Letters shard;
  shard.put("-abc", 200);
  // Which rounds of a wide window were complete is not always certain. Workers keep to half a round.
  const auto [window_max, error_max] = GENERATE(table<int, int>({{4, 1}, {20, 2}}));
  Random random(2);
  std::string started;
  while (started.size() < 600) {
    const auto window = shard.fill_window(static_cast<std::uint32_t>(random.between(2, window_max)));
    started += body_of(window.front()) + shard.work(random.below(7));
    shard.settle_all({&window.front(), 1}, Verb::erase, -1);
    shard.return_unseen(std::span(window).subspan(1));
  }
  started += shard.work(20);
  for (const char letter : {'-', 'a', 'b', 'c'})
    CHECK(std::abs(std::ranges::count(started, letter) - std::ssize(started) / 4) <= error_max);
}

TEST_CASE("S110 a turn belongs to the group, so an older message that has failed can use it") {
  Letters shard;
  shard.put("ab", 6);
  const Grant failed = shard.receive_one(shard.queue);
  shard.return_unseen(shard.fill_window(5));
  shard.nack(shard.queue, failed.lease);
  CHECK(shard.work(1) == "b");
  CHECK(shard.receive_one(shard.queue).id == failed.id);
  CHECK(shard.work(8) == "babababa");
}

TEST_CASE("S110 only the unseen return of a window's message gives a turn back") {
  Letters shard;
  shard.put("ab", 3);
  SECTION("a release by the user") { shard.release(shard.queue, shard.fill_window(1).at(0).lease); }
  SECTION("another receive") { shard.return_unseen(shard.receive(shard.queue)); }
  SECTION("an older entry") {
    shard.version = 11;
    const auto grants = shard.fill_window(1);
    CHECK_FALSE(grants.at(0).keeps_turn);
    shard.return_unseen(grants);
  }
  CHECK(shard.work(2) == "ba");
}

TEST_CASE("S110 returned turns end when their group closes or their messages leave") {
  Letters shard;
  shard.put("-a", 3);
  const auto grants = shard.fill_window(6);
  shard.return_unseen(grants);
  SECTION("a pause") {
    shard.apply(ChangeGroup{shard.queue, GroupVerb::pause, as_bytes("a")});
    shard.apply(ChangeGroup{shard.queue, GroupVerb::resume, as_bytes("a")});
    CHECK(shard.work(4) == "--a-");
    return;
  }
  SECTION("a purge") { shard.apply(Purge{shard.queue}); }
  SECTION("a cancel") {
    for (const Grant& grant : grants) shard.apply(Cancel{shard.queue, {&grant.id, 1}});
  }
  shard.put("-a", 3);
  CHECK(shard.work(6) == "-a-a-a");
}

TEST_CASE("S110 a group holds a limited number of returned turns") {
  const std::string letter = GENERATE("-", "a");
  Letters shard;
  shard.check_every_entry = false;
  shard.put("b");
  shard.work(1);
  constexpr auto half = static_cast<std::uint32_t>(limits::returned_turns_max / 2);
  std::vector<Grant> leased;
  for (const std::uint32_t size : {half / 2, half / 2, half / 2, half / 2, 1U}) {
    shard.put(letter, size);
    leased.append_range(shard.fill_window(size));
  }
  shard.put("b");
  for (const Grant& grant : leased) shard.return_unseen({&grant, 1});
  for (int i = 0; i < 4; ++i) REQUIRE(!letters_of(shard.receive(shard.queue, half / 2)).contains('b'));
  // The lane has kept its regular turn. The group was empty, so it has joined the ring behind the other.
  CHECK(shard.work(2) == (letter == "-" ? "-b" : "ba"));
}

TEST_CASE("S43 a receive for a window takes one message of each FIFO group, and its repeat says so too") {
  Letters shard({.type = QueueType::fifo});
  shard.put("aabb");
  CHECK(letters_of(shard.fill_window(9, "attempt")) == "ab");
  const auto repeated = shard.fill_window(9, "attempt");
  CHECK(letters_of(repeated) == "ab");
  CHECK(std::ranges::all_of(repeated, &Grant::keeps_turn));
  CHECK(shard.fill_window(9).empty());
}

TEST_CASE("S110 a queue that never had a group ignores the wish for a window") {
  Letters shard;
  shard.put("--");
  CHECK_FALSE(shard.engine().has_groups(shard.queue));
  CHECK_FALSE(shard.fill_window(1).at(0).keeps_turn);
  shard.put("a");
  CHECK(shard.engine().has_groups(shard.queue));
  CHECK(shard.fill_window(1).at(0).keeps_turn);
}

TEST_CASE("S29 a group's deliveries at one level do not cost it its turn at another") {
  QueueOptions options{.priority_mode = PriorityMode::weighted};
  options.weights[5] = 3;
  options.weights[4] = 1;
  Letters shard(options);
  shard.version = GENERATE(std::uint16_t{11}, entry_version);
  shard.put("a", 12, 5);
  shard.put("b", 4, 4);
  CHECK_FALSE(shard.engine().spans_levels(shard.queue, 9));
  shard.put("a", 4, 4);
  CHECK(shard.engine().spans_levels(shard.queue, 1));
  std::vector<Grant> grants = shard.receive(shard.queue, 16);
  std::erase_if(grants, [](const Grant& grant) { return grant.priority != 4; });
  CHECK(letters_of(grants) == (shard.version == 11 ? "bbbb" : "abab"));
}

}  // namespace
}  // namespace peerq::test::turns
