// The log writer when storage is full: nothing is lost, the order stays, and what makes room goes first
// (S54).

#include "node/disk/log_writer.hpp"

#include <catch2/catch_test_macros.hpp>
#include <functional>
#include <string>
#include <vector>

#include "peerq/testkit/simulation.hpp"

namespace peerq::node {
namespace {

using Writes = std::vector<port::LogWrite>;

/// Takes what `has_room` says, and notes it: indices of records, and of trims with a minus.
class NarrowLog final : public port::Log {
 public:
  std::function<bool(const Writes&)> has_room;
  std::vector<std::int64_t> written;

  Result<port::ShardLogState> state(ShardId) override { return port::ShardLogState{}; }
  Result<void> commit(const Writes& writes) override {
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
    port::LogWrite write;
    write.records.push_back(
        {LogIndex(index), Term(1), port::EntryType::command, SharedBytes::copy(as_bytes("body"))});
    Writes writes;
    writes.push_back(std::move(write));
    writer.enqueue(std::move(writes), urgent ? LogWriter::at_once : SteadyTime::never());
  }
  void trim(std::uint64_t index) {
    port::LogWrite write;
    write.snapshot.emplace().index = LogIndex(index);
    writer.trim(std::move(write));
    writer.hurry();
  }
  /// Whether it found room. `meanwhile` comes while it is under way.
  bool commit(const std::function<void()>& meanwhile = [] {}) {
    REQUIRE(is_due());
    REQUIRE(writer.start(writer.due_at()));
    meanwhile();
    const bool is_written = writer.commit() == errc::ok;
    if (is_written) writer.take_written(catalog_shard, [](const Writes&) {});
    return is_written;
  }
};

TEST_CASE("what fits into the log is not held up by what does not (S54)") {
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

TEST_CASE("a full log forgets what it need not keep before it takes more (S54)") {
  Writer test;
  // Room for a record comes with the second trim.
  test.log.has_room = [&](const Writes& writes) {
    const bool trims = writes.size() == 1 && writes[0].records.empty();
    return trims || test.log.written.size() >= 2;
  };
  test.trim(1);
  test.enqueue(7);
  test.enqueue(8);
  CHECK_FALSE(test.commit([&] { test.trim(2); }));
  for (int commits = 0; test.has_work() && commits < 50; ++commits) test.commit();
  CHECK(test.log.written == std::vector<std::int64_t>{-1, -2, 7, 8});
}

TEST_CASE("what was due is written to its end, also when a full log had made the writer careful (S82)") {
  Writer test;
  test.log.has_room = [](const Writes& writes) { return writes.size() <= 2; };
  for (std::uint64_t index = 1; index <= 9; ++index) test.enqueue(index);
  while (test.log.written.empty()) test.commit();
  for (std::uint64_t index = 10; index <= 90; ++index) test.enqueue(index, false);
  while (test.is_due()) test.commit();
  CHECK(test.log.written.size() == 90);
}

}  // namespace
}  // namespace peerq::node
