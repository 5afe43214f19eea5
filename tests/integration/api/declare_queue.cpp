// Declaring a queue, and the warnings about options that have no effect.

#include <catch2/catch_test_macros.hpp>
#include <future>
#include <string>
#include <vector>

#include "integration/support/opened.hpp"
#include "peerq/peerq.hpp"

namespace peerq::test {
namespace {

TEST_CASE("declare_queue keeps the options that it does not name (S9)", "[api][ways][not_spread]") {
  Opened opened;
  const auto declare = [&](const QueueDeclaration& named) {
    return opened.node.declare_queue("jobs", named).value().options().value();
  };
  QueueOptions expected{.type = QueueType::fifo, .visibility_timeout = 5s, .poison = Poison::skip};
  CHECK(declare({.type = QueueType::fifo, .visibility_timeout = 5s, .poison = Poison::skip}) == expected);

  expected.max_messages = 7;
  expected.retry.cap = 1min;
  expected.rate.per_second_thousandths = 100'000;
  expected.windows = {{.from = 9h, .to = 17h}};
  expected.tags = {{"by", "operator"}};
  REQUIRE(opened.node.update_queue("jobs", expected));
  opened.reopen();
  CHECK(declare({.visibility_timeout = 5s}) == expected);
  CHECK(declare({}) == expected);

  expected.retry.base = 1s;
  expected.tags["team"] = "billing";
  CHECK(declare({.retry = {.base = 1s}, .tags = {{"team", "billing"}}}) == expected);

  // A default value counts when it is named.
  expected.max_messages.reset();
  expected.visibility_timeout = QueueOptions().visibility_timeout;
  expected.windows.clear();
  CHECK(declare({.max_messages = std::nullopt, .visibility_timeout = 30s, .windows = {}}) == expected);

  CHECK(opened.node.declare_queue("jobs", {.type = QueueType::standard}).error() == errc::invalid_argument);
  CHECK(opened.node.declare_queue("jobs", {.visibility_timeout = 0s}).error() == errc::invalid_argument);
  CHECK(opened.node.declare_queue("new", {.visibility_timeout = 0s}).error() == errc::invalid_argument);
  CHECK(declare({}) == expected);
}

TEST_CASE("a declaration is written like the options, and sets each of them", "[api]") {
#define PEERQ_EVERY_OPTION                                                                       \
  {                                                                                              \
      .type = QueueType::fifo,                                                                   \
      .durability = Durability::interval,                                                        \
      .sync_interval = 2s,                                                                       \
      .partitions = 2,                                                                           \
      .max_message_size = 100,                                                                   \
      .max_messages = 3,                                                                         \
      .max_bytes = 400,                                                                          \
      .overflow = Overflow::block,                                                               \
      .visibility_timeout = 5s,                                                                  \
      .max_lease_time = 6s,                                                                      \
      .delay = 7s,                                                                               \
      .time_to_live = 8s,                                                                        \
      .retention = 9s,                                                                           \
      .max_receives = 10,                                                                        \
      .dead_letter_queue = "dead",                                                               \
      .dead_letter_expired = false,                                                              \
      .retry = {.base = 11s, .cap = 12s, .factor_thousandths = 1'300, .jitter_thousandths = 14}, \
      .max_in_flight = 15,                                                                       \
      .max_in_flight_per_group = 16,                                                             \
      .poison = Poison::park_group,                                                              \
      .priority_mode = PriorityMode::weighted,                                                   \
      .weights = {{9, 8, 7, 6, 5, 4, 3, 2, 1, 1}},                                               \
      .priority_aging = 17s,                                                                     \
      .rate = {.per_second_thousandths = 18, .burst = 19},                                       \
      .group_rate = {.per_second_thousandths = 20, .burst = 21},                                 \
      .deduplication_window = 22s,                                                               \
      .deduplication_scope = DeduplicationScope::group,                                          \
      .content_based_deduplication = true,                                                       \
      .windows = {{.zone = "utc", .from = 1h, .to = 2h}},                                        \
      .tags = {{"a", "b"}},                                                                      \
  }
  OpenedNode opened;
  const QueueOptions created = opened.node.create_queue("a", PEERQ_EVERY_OPTION).value().options().value();
  for (int run = 0; run < 2; ++run)
    CHECK(opened.node.declare_queue("b", PEERQ_EVERY_OPTION).value().options().value() == created);
#undef PEERQ_EVERY_OPTION
}

TEST_CASE("concurrent declarations of a new queue all take effect (S9)", "[api][ways][not_spread]") {
  Opened opened;
  std::vector<QueueDeclaration> declarations{{.max_receives = 3}, {.max_in_flight = 4}, {.delay = 5s}};
  for (const char* key : {"a", "b", "c"}) declarations.push_back({.tags = {{key, "x"}}});
  std::vector<std::future<std::string>> callers;
  callers.reserve(declarations.size());
  for (const QueueDeclaration& named : declarations) {
    callers.push_back(std::async(std::launch::async, [&opened, &named] {
      const auto queue = opened.node.declare_queue("jobs", named);
      return queue ? queue->name() : queue.error().text();
    }));
  }
  for (auto& caller : callers) CHECK(caller.get() == "jobs");
  const QueueOptions all{
      .delay = 5s, .max_receives = 3, .max_in_flight = 4, .tags = {{"a", "x"}, {"b", "x"}, {"c", "x"}}};
  CHECK(opened.node.describe_queue("jobs").value().options == all);
}

TEST_CASE("every call that leaves a dead-letter queue without max_receives logs a warning", "[api]") {
  LoggedNode opened;
  const auto warnings = [&](const std::string& queue) {
    return opened.log->count(LogLevel::warning,
                             "queue " + queue + ": `dead_letter_queue` is set without `max_receives`");
  };
  REQUIRE(opened.node.create_queue("a", {.dead_letter_queue = "dead"}));
  REQUIRE(opened.node.declare_queue("b", {.dead_letter_queue = "dead"}));
  for (const char* name : {"c", "d", "e", "f", "g"})
    REQUIRE(opened.node.create_queue(name, {.max_receives = 3, .dead_letter_queue = "dead"}));
  REQUIRE(opened.node.update_queue("c", {.max_receives = 0}));
  REQUIRE(opened.node.update_queue("d", QueueOptions{.dead_letter_queue = "dead"}));
  REQUIRE(opened.node.edit_queue("e", [](QueueOptions& options) { options.max_receives = 0; }));
  REQUIRE(opened.node.declare_queue("f", {.max_receives = 0}));
  for (const char* name : {"a", "b", "c", "d", "e", "f"}) CHECK(warnings(name) == 1);
  CHECK(warnings("g") == 0);
}

TEST_CASE("options and declarations accept a rate per second or per minute", "[api]") {
  STATIC_CHECK(RateLimit::per_second(20) == RateLimit{.per_second_thousandths = 20'000});
  STATIC_CHECK(RateLimit::per_minute(10, 3) == RateLimit{.per_second_thousandths = 167, .burst = 3});
  STATIC_CHECK(RateLimit::per_second(0.0001) == RateLimit{.per_second_thousandths = 1});
  STATIC_CHECK(RateLimit::per_second(0) == RateLimit{});
  OpenedNode opened;
  const auto declared = opened.node.declare_queue(
      "a", {.rate = RateLimit::per_second(0.5), .group_rate = RateLimit::per_minute(30, 2)});
  CHECK(declared->options()->rate == RateLimit{.per_second_thousandths = 500});
  CHECK(declared->options()->group_rate == RateLimit{.per_second_thousandths = 500, .burst = 2});
  CHECK(opened.node.create_queue("b", {.rate = RateLimit::per_second(-1)}).error() == errc::invalid_argument);
}

TEST_CASE("an option gets a warning only while it lacks the one that it depends on", "[api]") {
  const auto warns = [](const QueueOptions& options) { return !options_warning("q", options).empty(); };
  CHECK_FALSE(warns({}));
  CHECK_FALSE(warns({.type = QueueType::fifo, .poison = Poison::park_group}));
  CHECK(warns({.max_receives = 3, .poison = Poison::park_group}));
  CHECK_FALSE(warns({.type = QueueType::fifo, .max_receives = 3, .poison = Poison::park_group}));
  CHECK(warns({.overflow = Overflow::block}));
  CHECK_FALSE(warns({.max_bytes = 1'000'000, .overflow = Overflow::block}));
  CHECK(warns({.weights = {1, 1, 1, 1, 1, 1, 1, 1, 1, 1}}));
  CHECK_FALSE(warns({.priority_mode = PriorityMode::weighted, .weights = {1, 1, 1, 1, 1, 1, 1, 1, 1, 1}}));
  CHECK(warns({.priority_mode = PriorityMode::weighted, .priority_aging = 1s}));
  CHECK_FALSE(warns({.priority_aging = 1s}));
  CHECK(warns({.group_rate = {.burst = 5}}));
  CHECK_FALSE(warns({.rate = {.per_second_thousandths = 1, .burst = 5}}));
  CHECK(warns({.sync_interval = 1s}));
  CHECK_FALSE(warns({.durability = Durability::interval, .sync_interval = 1s}));
}

}  // namespace
}  // namespace peerq::test
