// Erased rows stay in a delta as tombstones until the next checkpoint. The engine must not scan them again
// each time it looks up the first row of a range, or n operations would take n * n steps.
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <iterator>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "adapters/storage/tables/memory_tables.hpp"
#include "peerq/engine/queue/queue_engine.hpp"

namespace peerq::engine::range_scan_cost {
namespace {

/// Tables that remember erased keys, and count how many of them a lookup of the first row has to skip.
class LeavingTables : public storage::MemoryTables {
 public:
  template <class Row>
  std::optional<Found<Row>> first(const typename Row::Key& from, const typename Row::Key& to) const {
    auto found = storage::MemoryTables::first<Row>(from, to);
    const auto left = left_.find(Row::table);
    if (left == left_.end()) return found;
    passed_ += static_cast<std::size_t>(
        std::distance(left->second.lower_bound(bytes_of<Row>(from)),
                      left->second.lower_bound(bytes_of<Row>(found ? found->key : to))));
    return found;
  }
  template <class Row>
  void insert(const typename Row::Key& key, const Row& row) {
    storage::MemoryTables::insert<Row>(key, row);
    left_[Row::table].erase(bytes_of<Row>(key));
  }
  template <class Row>
  void update(const typename Row::Key& key, const Row& row) {
    storage::MemoryTables::update<Row>(key, row);
    if (Row::table == AttemptRow::table) ++attempt_updates;
  }
  template <class Row>
  void erase(const typename Row::Key& key) {
    storage::MemoryTables::erase<Row>(key);
    left_[Row::table].insert(bytes_of<Row>(key));
  }

  std::size_t passed() const noexcept { return passed_; }

  std::size_t attempt_updates = 0;

 private:
  template <class Row>
  static std::string bytes_of(const typename Row::Key& key) {
    std::string out;
    encode_key<Row>(key, out);
    return out;
  }

  std::map<TableId, std::set<std::string>> left_;
  mutable std::size_t passed_ = 0;
};

constexpr std::size_t count = 1'000;
/// Allows a few scans of each row. Scanning all of them on every lookup would take half a million steps.
constexpr std::size_t passed_max = 20 * count;

class Bench {
 public:
  explicit Bench(QueueType type) : Bench(QueueOptions{.type = type}) {}
  explicit Bench(const QueueOptions& options) {
    Configure configure;
    configure.config.id = queue;
    configure.config.version = 1;
    configure.config.name = "queue";
    configure.config.options = options;
    run(configure);
  }

  Reply run(CommandBody body, Origin origin = {}) {
    header_.stamps.lease = header_.stamps.lease + Microseconds(1);
    const Command command{origin, std::move(body)};
    engine_.apply(LogIndex(++index_), {header_, std::span(&command, 1), {}}, effects_);
    return effects_.replies.at(0);
  }
  /// Sends `count` messages round-robin to `groups` groups, or without a group if `groups` is 0.
  void send(std::size_t groups) {
    for (std::size_t i = 0; i < count; ++i) {
      const std::string group = groups == 0 ? "" : "group" + std::to_string(i % groups);
      SendItem item;
      item.payload = as_bytes("body");
      item.counted_bytes = 4;
      item.group_id = as_bytes(group);
      REQUIRE(run(Send{queue, false, std::span(&item, 1)}).items.at(0).code == errc::ok);
    }
  }
  QueueStats facts() const { return engine_.facts(queue, header_.stamps).value(); }
  bool reclaims() const { return engine_.next_due().more; }

  const QueueId queue{1};
  LeavingTables tables;

 private:
  EntryHeader header_;
  QueueEngine<LeavingTables> engine_{tables};
  Effects effects_;
  std::uint64_t index_ = 0;
};

TEST_CASE("receiving from a deep group does not rescan erased messages") {
  Bench bench(QueueType::fifo);
  bench.send(1);
  for (std::size_t left = count; left > 0;) {
    Receive receive;
    receive.queue = bench.queue;
    receive.max_messages = 10;
    const Reply received = bench.run(receive);
    REQUIRE(received.grants.size() == 10);
    std::vector<SettleItem> items;
    for (const Grant& grant : received.grants) items.push_back({grant.lease, -1, {}, {}});
    bench.run(Settle{bench.queue, Verb::erase, items});
    left -= items.size();
  }
  CHECK(bench.tables.passed() < passed_max);
}

TEST_CASE("S21 a batch of deletes writes the leases of its receive once") {
  Bench bench(QueueType::standard);
  bench.send(0);
  const Receive receive{.queue = bench.queue, .max_messages = 100, .attempt_id = as_bytes("attempt")};
  std::vector<SettleItem> items;
  for (const Grant& grant : bench.run(receive).grants) items.push_back({grant.lease, -1, {}, {}});
  bench.run(Settle{bench.queue, Verb::erase, std::span(items).first(99)});
  CHECK(bench.tables.attempt_updates == 1);
  const Reply repeated = bench.run(receive);
  REQUIRE(repeated.grants.size() == 1);
  CHECK(repeated.grants[0].lease == items.back().lease);
}

TEST_CASE("reclaiming the groups of a purged or deleted queue does not rescan erased groups") {
  Bench bench(QueueType::fifo);
  bench.send(count);
  SECTION("purged") { bench.run(Purge{bench.queue}); }
  SECTION("deleted") {
    Configure configure;
    configure.config.id = bench.queue;
    configure.removed = true;
    bench.run(configure);
  }
  for (int entry = 0; bench.reclaims(); ++entry) {
    REQUIRE(entry < 100);
    bench.run(Tick{});
  }
  CHECK(bench.tables.passed() < passed_max);
}

TEST_CASE("closing a session does not rescan its erased leases and replies") {
  Bench bench(QueueType::standard);
  bench.send(1);
  const SessionId session(7);
  bench.run(OpenSession{session});
  for (std::uint64_t request = 1; request <= count; ++request) {
    Receive receive;
    receive.queue = bench.queue;
    receive.bind_to_session = true;
    REQUIRE(bench.run(receive, {session, request, {}}).grants.size() == 1);
  }
  bench.run(CloseSession{session});
  CHECK(bench.tables.passed() < passed_max);
}

TEST_CASE("dropping the oldest message of a full queue does not rescan dropped messages") {
  const std::size_t groups = GENERATE(0, 2);
  QueueOptions options{.max_messages = count, .overflow = Overflow::drop_oldest};
  if (groups != 0) options.type = QueueType::fifo;
  Bench bench(options);
  bench.send(groups);
  Receive receive;  // keeps the first message in place
  receive.queue = bench.queue;
  REQUIRE(bench.run(receive).grants.size() == 1);
  bench.send(groups);
  CHECK(bench.tables.passed() < passed_max);
}

TEST_CASE("reading a queue's counters does not rescan erased messages") {
  Bench bench(GENERATE(QueueType::standard, QueueType::fifo));
  bench.send(1);
  const std::size_t batch = GENERATE(std::size_t{10}, count);  // some are ready; all are in flight
  for (std::size_t left = count; left > 0; left -= batch) {
    Receive receive;
    receive.queue = bench.queue;
    receive.max_messages = static_cast<std::uint32_t>(batch);
    const Reply received = bench.run(receive);
    REQUIRE(received.grants.size() == batch);
    for (const Grant& grant : received.grants) {
      const SettleItem item{grant.lease, -1, {}, {}};
      bench.run(Settle{bench.queue, Verb::erase, {&item, 1}});
      REQUIRE(bench.facts().oldest.has_value() == (bench.facts().counters.live() > 0));
    }
  }
  CHECK(bench.tables.passed() < passed_max);
}

}  // namespace
}  // namespace peerq::engine::range_scan_cost
