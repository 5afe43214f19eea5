// Group commit: when a commit is due, what each shard gets back, and which shard goes next. When storage is
// full, no write is lost, the order is kept, and writes that free space go first (S54).

#include "node/scheduler/log_writer.hpp"

#include <catch2/catch_test_macros.hpp>
#include <functional>
#include <string>
#include <vector>

#include "peerq/testkit/simulation.hpp"

namespace peerq::node {
namespace {

using Writes = std::vector<port::LogWrite>;

/// Accepts the writes that `has_room` allows, and records their indices (negative for trims).
class NarrowLog final : public port::Log {
 public:
  std::function<bool(const Writes&)> has_room = [](const Writes&) { return true; };
  /// Runs once, while the next commit is in progress.
  std::function<void()> meanwhile;
  bool is_broken = false;
  std::vector<std::int64_t> written;

  Result<port::ShardLogState> state(ShardId) override { return port::ShardLogState{}; }
  Result<void> commit(const Writes& writes) override {
    if (meanwhile) std::exchange(meanwhile, nullptr)();
    if (is_broken) return Error(errc::node_failed, "the sync failed");
    if (!has_room(writes)) return Error(errc::storage_full);
    for (const auto& write : writes) {
      for (const auto& record : write.records)
        written.push_back(static_cast<std::int64_t>(record.index.value));
      if (write.snapshot) written.push_back(-static_cast<std::int64_t>(write.snapshot->index.value));
    }
    return {};
  }
  Result<void> read(ShardId, LogIndex, LogIndex, Visitor) override { return {}; }
  port::LogUsage usage() const override { return {}; }
};

struct Writer {
  testkit::Simulation simulation;
  Lifecycle life;
  NarrowLog log;
  LogWriter writer{environment(), life, log, 4};

  Environment environment() const {
    Environment out;
    out.clock = simulation.clock();
    out.observer = simulation.observer();
    return out;
  }
  bool has_work() const { return writer.has_writes_of(catalog_shard); }
  bool is_due() const { return writer.due_at() != SteadyTime::never(); }

  void enqueue(std::uint64_t index, bool urgent = true) {
    enqueue(catalog_shard, index, urgent ? LogWriter::at_once : SteadyTime::never());
  }
  void enqueue(ShardId shard, std::uint64_t index, SteadyTime due = LogWriter::at_once) {
    port::LogWrite write;
    write.shard = shard;
    write.records.push_back(
        {LogIndex(index), Term(1), port::EntryType::command, SharedBytes::copy(as_bytes("body"))});
    Writes writes;
    writes.push_back(std::move(write));
    writer.enqueue(std::move(writes), due);
  }
  /// The indices of the records that the shard gets back.
  std::vector<std::uint64_t> take_written(ShardId shard) {
    std::vector<std::uint64_t> indices;
    writer.take_written(shard, [&indices](const Writes& writes) {
      for (const auto& write : writes) indices.push_back(write.records.at(0).index.value);
    });
    return indices;
  }
  void trim(std::uint64_t index) {
    port::LogWrite write;
    write.snapshot.emplace().index = LogIndex(index);
    writer.trim(std::move(write));
    writer.hurry();
  }
  /// Returns whether the commit found space.
  bool commit() {
    REQUIRE(is_due());
    REQUIRE(writer.start(writer.due_at()));
    const bool is_written = writer.commit() == errc::ok;
    if (is_written) writer.take_written(catalog_shard, [](const Writes&) {});
    return is_written;
  }
};

TEST_CASE("a nearly full log takes the queued writes in smaller commits, in order (S54)") {
  Writer test;
  test.log.has_room = [](const Writes& writes) { return writes.size() <= 2; };
  for (std::uint64_t index = 1; index <= 9; ++index) test.enqueue(index);
  CHECK(test.writer.room_needed() == 9 * LogWriter::room_of(4));
  int commits = 0;
  for (; test.has_work() && commits < 50; ++commits) test.commit();
  CHECK(test.log.written == std::vector<std::int64_t>{1, 2, 3, 4, 5, 6, 7, 8, 9});
  CHECK(commits < 20);
  CHECK(test.writer.room_needed() == 0);
}

TEST_CASE("a full log is trimmed before it accepts more records (S54)") {
  Writer test;
  // A record fits only after the second trim.
  test.log.has_room = [&](const Writes& writes) {
    const bool trims = writes.size() == 1 && writes[0].records.empty();
    return trims || test.log.written.size() >= 2;
  };
  test.trim(1);
  test.enqueue(7);
  test.enqueue(8);
  test.log.meanwhile = [&] { test.trim(2); };
  CHECK_FALSE(test.commit());
  for (int commits = 0; test.has_work() && commits < 50; ++commits) test.commit();
  CHECK(test.log.written == std::vector<std::int64_t>{-1, -2, 7, 8});
}

TEST_CASE("a due commit writes all queued records, even after a full log has reduced the commit size (S82)") {
  Writer test;
  test.log.has_room = [](const Writes& writes) { return writes.size() <= 2; };
  for (std::uint64_t index = 1; index <= 9; ++index) test.enqueue(index);
  while (test.log.written.empty()) test.commit();
  for (std::uint64_t index = 10; index <= 90; ++index) test.enqueue(index, false);
  while (test.is_due()) test.commit();
  CHECK(test.log.written.size() == 90);
}

TEST_CASE("a commit is due at the earliest time of its writes, and not while another one runs") {
  Writer test;
  LogWriter& writer = test.writer;
  writer.hurry();
  CHECK(writer.due_at() == SteadyTime::never());
  test.enqueue(interval_shard, 1, SteadyTime{30});
  test.enqueue(interval_shard, 2, SteadyTime{20});
  test.enqueue(interval_shard, 3, SteadyTime{40});
  CHECK(writer.due_at() == SteadyTime{20});
  CHECK_FALSE(writer.start(SteadyTime{19}));
  REQUIRE(writer.start(SteadyTime{20}));
  CHECK(writer.busy_since() == SteadyTime{20});

  test.log.meanwhile = [&] {
    test.enqueue(interval_shard, 4, SteadyTime{50});
    CHECK(writer.due_at() == SteadyTime::never());
    CHECK_FALSE(writer.start(SteadyTime{60}));
  };
  CHECK(writer.commit() == errc::ok);
  CHECK(test.log.written == std::vector<std::int64_t>{1, 2, 3});
  CHECK(writer.due_at() == SteadyTime{50});
  writer.hurry();
  CHECK(writer.due_at() == LogWriter::at_once);
  writer.halt();
  CHECK_FALSE(writer.start(SteadyTime{60}));
}

TEST_CASE("one commit serves all shards, and each gets back its own writes without its trims") {
  Writer test;
  LogWriter& writer = test.writer;
  test.enqueue(data_shard, 1);
  test.enqueue(interval_shard, 7);
  test.enqueue(data_shard, 2);
  test.trim(5);
  REQUIRE(writer.start(SteadyTime()));
  CHECK_FALSE(writer.has_written(data_shard));
  CHECK(writer.commit() == errc::ok);
  CHECK(test.log.written == std::vector<std::int64_t>{-5, 1, 7, 2});
  CHECK(test.simulation.observer()->counter("log.commits") == 1);
  CHECK(test.simulation.observer()->counter("log.bytes") == 12);

  for (const ShardId shard : {catalog_shard, data_shard, interval_shard}) {
    CHECK(writer.take_wake(shard));
    CHECK_FALSE(writer.take_wake(shard));
    CHECK(writer.has_written(shard));
    CHECK(writer.has_writes_of(shard));
  }
  CHECK_FALSE(writer.take_wake(memory_shard));
  CHECK_FALSE(test.life.wants_steps);

  test.enqueue(interval_shard, 8);
  CHECK(test.take_written(catalog_shard).empty());
  CHECK(writer.room_needed() == 4 * LogWriter::room_of(4));
  CHECK(test.take_written(data_shard) == std::vector<std::uint64_t>{1, 2});
  CHECK(test.take_written(interval_shard) == std::vector<std::uint64_t>{7});
  CHECK(writer.room_needed() == LogWriter::room_of(4));
  CHECK_FALSE(writer.has_written(interval_shard));
  CHECK_FALSE(writer.has_writes_of(catalog_shard));
  CHECK_FALSE(writer.has_writes_of(data_shard));
  CHECK(writer.has_writes_of(interval_shard));
}

TEST_CASE("a shard that has waited for a commit may build one entry, even if the next commit has begun") {
  Writer test;
  LogWriter& writer = test.writer;
  CHECK(writer.takes_entry(data_shard));
  test.enqueue(interval_shard, 1);
  REQUIRE(writer.start(SteadyTime()));
  CHECK_FALSE(writer.takes_entry(data_shard));
  test.log.meanwhile = [&] { test.enqueue(interval_shard, 2); };
  CHECK(writer.commit() == errc::ok);
  CHECK(writer.take_wake(data_shard));
  CHECK_FALSE(writer.take_wake(catalog_shard));

  REQUIRE(writer.start(SteadyTime()));
  CHECK_FALSE(writer.takes_entry(catalog_shard));
  CHECK(writer.takes_entry(data_shard));
  test.enqueue(data_shard, 1);
  CHECK_FALSE(writer.takes_entry(data_shard));
}

TEST_CASE("a commit includes every write that is queued before it reaches the disk") {
  Writer test;
  LogWriter& writer = test.writer;
  test.enqueue(data_shard, 1);
  REQUIRE(writer.start(SteadyTime()));
  CHECK_FALSE(writer.grant_turn(data_shard));
  REQUIRE_FALSE(writer.takes_entry(data_shard));
  CHECK(writer.grant_turn(data_shard));
  CHECK_FALSE(writer.will_wake(data_shard));
  CHECK(writer.takes_entry(data_shard));
  test.enqueue(data_shard, 2);
  CHECK_FALSE(writer.takes_entry(data_shard));
  CHECK(writer.commit() == errc::ok);
  CHECK(test.take_written(data_shard) == std::vector<std::uint64_t>{1, 2});
  CHECK_FALSE(test.is_due());
}

TEST_CASE("a commit that finds no space is retried after 100 ms, and all shards learn of both results") {
  Writer test;
  test.log.has_room = [](const Writes&) { return false; };
  test.enqueue(1);
  CHECK_FALSE(test.commit());
  CHECK(test.writer.is_retrying());
  CHECK_FALSE(test.writer.has_written(catalog_shard));
  CHECK(test.life.wants_steps.exchange(false));
  test.writer.hurry();
  CHECK(test.writer.due_at() == test.simulation.clock()->steady() + Milliseconds(100));

  test.log.has_room = [](const Writes&) { return true; };
  CHECK(test.commit());
  CHECK_FALSE(test.writer.is_retrying());
  CHECK(test.life.wants_steps);
  CHECK(test.log.written == std::vector<std::int64_t>{1});
}

TEST_CASE("a closing node gives up after ten commits in a row have found no space") {
  Writer test;
  test.log.has_room = [](const Writes&) { return false; };
  test.enqueue(1);
  for (int commits = 0; commits < 20; ++commits) test.commit();
  test.life.closing = true;
  for (int commits = 0; commits < 9; ++commits) test.commit();
  CHECK_FALSE(test.writer.is_hopeless());
  test.commit();
  CHECK(test.writer.is_hopeless());
}

TEST_CASE("a failed commit stops the node, is not retried, and makes no write durable") {
  Writer test;
  test.log.is_broken = true;
  test.enqueue(1);
  test.log.meanwhile = [&] { test.enqueue(2); };
  CHECK_FALSE(test.commit());
  CHECK(test.life.has_failed());
  CHECK(test.life.failure.detail ==
        "the node has stopped because it could not write its log: the sync failed");
  CHECK(test.life.wants_steps);
  CHECK_FALSE(test.writer.has_written(catalog_shard));
  CHECK_FALSE(test.is_due());
}

}  // namespace
}  // namespace peerq::node
