// However many large messages go at once, one write to the tables removes only some of their payloads. The
// node runs on a real directory, in virtual time.
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include <algorithm>
#include <chrono>
#include <iterator>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/inspect/inspected_store.hpp"
#include "adapters/storage/integrity/page_guard.hpp"
#include "harness/storage/virtual_time_node.hpp"
#include "peerq/peerq.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test::large_removals {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t mib = std::uint64_t{1} << 20;
/// What a checkpoint may remove, the message that crosses that limit, and LMDB's own pages.
constexpr std::uint64_t removal_max = 34 * mib;

/// A node whose queue has 75 MiB of messages in its tables.
struct LargeBacklog {
  explicit LargeBacklog(const QueueOptions& options = {}) {
    reopen();
    node->create_queue("large", options).value();
    const std::vector<Message> batch(20, Message{.body = std::string(256'000, 'x')});
    for (int i = 0; i < 15; ++i) queue().send_all(batch).value();
    reopen();
    look();
    REQUIRE(stored > 2 * removal_max);
  }

  void reopen() {
    if (node) node->close().value();
    node.reset();
    simulation.boot();
    node.emplace(open_in_virtual_time(simulation, {.directory = directory}).value());
  }
  Queue queue() { return node->open_queue("large").value(); }

  /// Measures the payloads of the newest commit.
  void look() {
    const std::string path = directory + "/state/data.mdb";
    const std::string start = storage::read_short_file(path, storage::meta_pages_size).value();
    const storage::PageMeta meta = storage::read_newest_meta(path, as_bytes(start)).value();
    if (std::exchange(transaction, meta.transaction) == meta.transaction) return;
    std::uint64_t bytes = 0;
    const storage::PageTrees trees = storage::PageGuard::open(path).value()->trees(transaction).value();
    for (const auto& [name, tree] : trees) {
      if (name.ends_with(".payloads")) bytes += tree.pages() * meta.page_size;
    }
    largest_removal = std::max(largest_removal, stored - std::min(stored, bytes));
    stored = bytes;
  }

  /// Looks after every task, until at most `bytes` of payloads are stored.
  bool shrinks_to(std::uint64_t bytes) {
    const auto has_shrunk = [&] {
      look();
      return stored <= bytes;
    };
    return simulation.scheduler().run_until(has_shrunk, simulation.scheduler().now() + 2h);
  }

  TemporaryDirectory scratch;
  std::string directory = scratch.inside("data");
  testkit::Simulation simulation;
  std::optional<Node> node;
  std::uint64_t transaction = 0;
  std::uint64_t stored = 0;
  std::uint64_t largest_removal = 0;
};

TEST_CASE("large messages that go at once are removed from the tables in portions (S8)") {
  const std::string way = GENERATE("purge", "delete the queue", "retention", "delete a batch");
  CAPTURE(way);
  QueueOptions options;
  if (way == "retention") options.retention = 1h;
  if (way == "delete the queue") options.durability = Durability::interval;
  LargeBacklog test(options);
  if (way == "purge") test.queue().purge().value();
  if (way == "delete the queue") test.node->delete_queue("large").value();
  if (way == "retention") {
    test.simulation.run_for(61min);
    REQUIRE(test.queue().statistics().value().expired == 300);
    test.reopen();  // so few rows make no checkpoint due
  }
  if (way == "delete a batch") {
    std::vector<Delivery> held;
    while (held.size() < 300) {
      std::vector<Delivery> more = test.queue().receive({.max_messages = 20}).value();
      std::ranges::move(more, std::back_inserter(held));
    }
    test.queue().erase(held).value();
  }
  CHECK(test.shrinks_to(0));
  CHECK(test.largest_removal <= removal_max);
}

TEST_CASE("the payloads that a purge has left are removed after a restart (S8)") {
  LargeBacklog test;
  test.queue().purge().value();
  test.node->close().value();
  test.node.reset();
  test.look();
  REQUIRE(test.stored > removal_max);
  CHECK(storage::inspect_store(test.directory, {.check = true}).value().damages.count() == 0);
  test.largest_removal = 0;
  test.reopen();
  CHECK(test.shrinks_to(0));
  CHECK(test.largest_removal <= removal_max / 2);
}

}  // namespace
}  // namespace peerq::test::large_removals
