// The delta over the tables on disk: what vanishes, what is written, when it is frozen, what a failed write
// leaves.
#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <string>
#include <vector>

#include "adapters/storage/integrity/change_digest.hpp"
#include "adapters/storage/machines/shard_delta.hpp"
#include "adapters/storage/space_plan.hpp"
#include "adapters/storage/tables/delta_budget.hpp"
#include "adapters/storage/tables/memory_tables.hpp"
#include "adapters/storage/tables/payload_copy.hpp"
#include "harness/storage/memory_state.hpp"
#include "peerq/engine/queue/state/attempts.hpp"

using namespace peerq;
using engine::MessageKey;
using engine::MessageRow;
using engine::NoteRow;
using engine::ReadyRow;
using engine::TableId;
using engine::WallDue;
using engine::WallDueRow;
using storage::DeltaBudget;
using storage::DeltaLevel;
using storage::DeltaLimits;
using storage::ShardDelta;

namespace {

constexpr MessageKey key_of(std::uint64_t number) { return {QueueId(9), Sequence{number}}; }
constexpr MessageId id_of(std::uint64_t number) { return {QueueId(9), Sequence{number}}; }

/// Says when a table is read, by failing.
class UnreadableState final : public storage::StateStore {
 public:
  class Unreadable final : public storage::Snapshot {
   public:
    bool empty(ShardId, engine::TableId) const noexcept override { return false; }
    std::optional<Bytes> get(ShardId, engine::TableId, Bytes) override {
      throw engine::TablesFailure{Error(errc::node_failed, "EIO")};
    }
    std::optional<Bytes> next(ShardId, engine::TableId, Bytes, bool) override {
      throw engine::TablesFailure{Error(errc::node_failed, "EIO")};
    }
    Result<SharedBytes> payload(ShardId, MessageId) override { return errc::node_failed; }
    std::uint64_t pages(ShardId, engine::TableId) const noexcept override { return 0; }
    std::uint64_t pages_per_row(ShardId, engine::TableId) const noexcept override { return 0; }
  };
  Result<void> write(ShardId, const storage::RowSource&) override { return errc::node_failed; }
  const std::shared_ptr<storage::Snapshot>& snapshot(ShardId) const noexcept override { return snapshot_; }
  Result<void> refresh(ShardId) override { return {}; }
  Result<std::shared_ptr<storage::Snapshot>> pin() override { return snapshot_; }

 private:
  std::shared_ptr<storage::Snapshot> snapshot_ = std::make_shared<Unreadable>();
};

void apply(ShardDelta& delta) {
  const LogIndex index = next(delta.applied());
  delta.applied(index, Term(1), {LeaseTime{1}, WallTime{1}}, 10);
}

/// One checkpoint has so many bytes and dirty pages at most.
storage::DeltaLimits limits_of(std::size_t bytes, std::size_t pages) {
  return {.freeze_bytes = bytes,
          .total_bytes = 2 * bytes,
          .dirty_pages = pages,
          .dirty_pages_max = pages,
          .log_bytes = 300};
}

}  // namespace

TEST_CASE("a row that came and went between two checkpoints leaves nothing") {
  DeltaLevel level;
  level.insert<MessageRow>(key_of(1), {});
  level.insert<ReadyRow>(key_of(1), {});
  level.insert<NoteRow>(key_of(1), {});
  level.insert_payload(id_of(1), SharedBytes::copy(as_bytes("x")), {});
  CHECK_FALSE(level.empty());
  level.update<MessageRow>(key_of(1), {});
  level.erase<MessageRow>(key_of(1));
  level.erase<ReadyRow>(key_of(1));
  level.erase<NoteRow>(key_of(1));
  level.erase_payload(id_of(1));
  CHECK(level.empty());
}

TEST_CASE("a row that exists below leaves a mark when it is erased, also after it came again") {
  DeltaLevel level;
  level.erase<MessageRow>(key_of(1));
  CHECK(level.find<MessageRow>(key_of(1)).known);
  CHECK(level.find<MessageRow>(key_of(1)).row == nullptr);
  level.insert<MessageRow>(key_of(1), {});
  CHECK(level.find<MessageRow>(key_of(1)).row != nullptr);
  level.erase<MessageRow>(key_of(1));
  CHECK(level.find<MessageRow>(key_of(1)).known);
  level.erase<ReadyRow>(key_of(1));
  level.insert<ReadyRow>(key_of(1), {});
  level.erase<ReadyRow>(key_of(1));
  CHECK(level.find<ReadyRow>(key_of(1)).known);
}

TEST_CASE("changes never read below") {
  UnreadableState state;
  DeltaBudget budget({}, {});
  ShardDelta delta(data_shard, state, budget);
  auto& tables = delta.tables();
  tables.insert<MessageRow>(key_of(1), {});
  tables.update<MessageRow>(key_of(2), {});
  tables.erase<MessageRow>(key_of(3));
  tables.erase<ReadyRow>(key_of(3));
  tables.insert_payload(id_of(1), SharedBytes::copy(as_bytes("x")));
  tables.erase_payload(id_of(2));
  CHECK(tables.find<MessageRow>(key_of(1)).has_value());
  CHECK_FALSE(tables.find<MessageRow>(key_of(3)).has_value());
  CHECK_THROWS_AS(tables.find<MessageRow>(key_of(4)), engine::TablesFailure);
}

TEST_CASE("a small payload is copied out of its entry, one that is most of it is shared") {
  const SharedBytes entry = SharedBytes::copy(as_bytes(std::string(1000, 'e')));
  const SharedBytes small = entry.slice(entry.bytes().first(500));
  const SharedBytes large = entry.slice(entry.bytes().first(501));
  CHECK(storage::own_payload(small, 1000).bytes().data() != entry.bytes().data());
  CHECK(storage::own_payload(large, 1000).bytes().data() == entry.bytes().data());
  CHECK(storage::own_payload(small, 0).bytes().data() == small.bytes().data());
}

TEST_CASE("a checkpoint never holds more than the durable log, and nothing when nothing is new") {
  test::MemoryState state;
  DeltaBudget budget({}, {});
  ShardDelta delta(data_shard, state.store(), budget);
  REQUIRE(delta.open().has_value());
  CHECK_FALSE(delta.freeze(LogIndex(0)));
  apply(delta);
  apply(delta);
  CHECK_FALSE(delta.freeze(LogIndex(1)));
  CHECK(delta.freeze(LogIndex(2)));
  CHECK_FALSE(delta.checkpoint_due());
  REQUIRE(delta.write().has_value());
  const auto finished = delta.finish();
  REQUIRE(finished.has_value());
  CHECK(finished->index == LogIndex(2));
  CHECK_FALSE(delta.freeze(LogIndex(2)));
}

TEST_CASE("a stored queue option of a newer version is refused, and is not taken for corruption") {
  test::MemoryState state;
  DeltaBudget budget({}, {});
  ShardDelta delta(data_shard, state.store(), budget);
  REQUIRE(delta.open().has_value());
  engine::ConfigRow row;
  row.config.options.unknown_options[9'000] = "value";
  delta.tables().insert<engine::ConfigRow>({QueueId(9)}, row);
  apply(delta);
  REQUIRE(delta.freeze(LogIndex(1)));
  REQUIRE(delta.write().has_value());
  REQUIRE(delta.finish().has_value());
  Error error;
  try {
    (void)delta.tables().find<engine::ConfigRow>({QueueId(9)});
  } catch (const engine::TablesFailure& failure) {
    error = failure.error;
  }
  CHECK(error.text().starts_with("version_mismatch: the queue option with number 9000 is unknown"));
}

TEST_CASE("a checkpoint carries the last configuration to whoever opens next") {
  test::MemoryState state;
  DeltaBudget budget({}, {});
  {
    ShardDelta delta(data_shard, state.store(), budget);
    REQUIRE(delta.open().has_value());
    delta.passed(LogIndex(1), Term(1), true, as_bytes("peers"));
    delta.passed(LogIndex(2), Term(2), false, as_bytes("barrier"));
    REQUIRE(delta.freeze(LogIndex(2)));
    REQUIRE(delta.write().has_value());
    const auto finished = delta.finish();
    REQUIRE(finished.has_value());
    CHECK(finished->term == Term(2));
    CHECK(finished->configuration_index == LogIndex(1));
    CHECK(finished->configuration == "peers");
  }
  ShardDelta again(data_shard, state.store(), budget);
  REQUIRE(again.open().has_value());
  CHECK(again.applied() == LogIndex(2));
  apply(again);
  REQUIRE(again.freeze(LogIndex(3)));
  REQUIRE(again.write().has_value());
  CHECK(again.finish()->configuration == "peers");
}

TEST_CASE("I12: the digest is that of all changes, whatever was written to disk meanwhile") {
  const auto digest_of = [](bool saves, std::uint32_t bytes) {
    test::MemoryState state;
    DeltaBudget budget({}, {});
    StateDigest digest;
    for (std::uint64_t number = 1; number <= 3; ++number) {
      ShardDelta delta(data_shard, state.store(), budget);
      REQUIRE(delta.open().has_value());
      CHECK(delta.digest() == digest);  // as it was left
      // A variant that does not save does all of it in one run.
      for (std::uint64_t i = number; i <= (saves ? number : 3); ++i) {
        MessageRow row;
        row.counted_bytes = i == 1 ? bytes : 100;
        delta.tables().insert<MessageRow>(key_of(i), row);
        delta.tables().insert<ReadyRow>(key_of(i), {});
        if (i > 1) delta.tables().erase<MessageRow>(key_of(i - 1));
        apply(delta);
        CHECK_FALSE(delta.digest() == digest);
        digest = delta.digest();
      }
      if (!saves) break;
      REQUIRE(delta.freeze(delta.applied()));
      REQUIRE(delta.write().has_value());
      REQUIRE(delta.finish().has_value());
      CHECK(delta.digest() == digest);
    }
    return digest;
  };
  CHECK(digest_of(true, 100) == digest_of(false, 100));
  // The row that differed is gone at the end: it counts all the same.
  CHECK_FALSE(digest_of(false, 100) == digest_of(false, 101));
}

TEST_CASE("I12: a change adds to the digest what it always added, as peers of two versions compare theirs") {
  storage::ChangeDigest digest;
  digest.put<engine::LaneRow>({QueueId(7), 2}, {3, 4, 5, 6});
  CHECK(digest.value() == StateDigest{0xb953'ece1'9862'c2d7, 0xdb62'59f9'7c57'a4ba});
}

TEST_CASE("I12: the leases of an attempt give the same digest whether they end together or one by one") {
  const auto digest_of = [](bool writes_each) {
    test::MemoryState state;
    DeltaBudget budget({}, {});
    ShardDelta delta(data_shard, state.store(), budget);
    REQUIRE(delta.open().has_value());
    engine::detail::Attempts attempts(delta.tables());
    std::vector<engine::Grant> grants(5);
    for (std::size_t i = 0; i < grants.size(); ++i) grants[i].lease.sequence = Sequence{i};
    attempts.add({QueueId(9), 1}, "attempt", grants);
    for (const engine::Grant& grant : grants) {
      attempts.remove({QueueId(9), 1}, grant.lease.sequence);
      if (writes_each) attempts.write_back();
    }
    return delta.tables().digest();
  };
  CHECK(digest_of(false) == digest_of(true));
}

TEST_CASE("a checkpoint that found the disk full is written later, with what changed meanwhile on top") {
  test::MemoryState state;
  DeltaBudget budget({}, {});
  ShardDelta delta(data_shard, state.store(), budget);
  REQUIRE(delta.open().has_value());
  delta.tables().insert<ReadyRow>(key_of(1), {});
  delta.tables().insert<ReadyRow>(key_of(2), {});
  apply(delta);
  REQUIRE(delta.freeze(LogIndex(1)));
  state.fail_next_write(Error(errc::storage_full));
  CHECK(delta.write().error() == errc::storage_full);
  CHECK(state.tables().empty());
  delta.tables().erase<ReadyRow>(key_of(1));
  apply(delta);
  CHECK_FALSE(delta.tables().find<ReadyRow>(key_of(1)).has_value());
  CHECK(delta.tables().find<ReadyRow>(key_of(2)).has_value());
  REQUIRE(delta.write().has_value());
  CHECK(delta.finish()->index == LogIndex(1));
  CHECK_FALSE(delta.tables().find<ReadyRow>(key_of(1)).has_value());
  REQUIRE(delta.freeze(LogIndex(2)));
  REQUIRE(delta.write().has_value());
  REQUIRE(delta.finish().has_value());
  CHECK_FALSE(delta.tables().find<ReadyRow>(key_of(1)).has_value());
  CHECK(delta.tables().find<ReadyRow>(key_of(2)).has_value());
}

TEST_CASE("a thawed checkpoint is written with the later changes, whichever level has a row (S54)") {
  test::MemoryState state;
  DeltaBudget budget({}, {});
  ShardDelta delta(data_shard, state.store(), budget);
  REQUIRE(delta.open().has_value());
  auto& tables = delta.tables();
  // Each message is present or not at each of three stages: on disk, when frozen, and when thawed.
  const auto change = [&](std::uint32_t stage) {
    for (std::uint64_t number = 0; number < 8; ++number) {
      if (tables.find<MessageRow>(key_of(number))) {
        tables.erase<MessageRow>(key_of(number));
        tables.erase<NoteRow>(key_of(number));
        tables.erase_payload(id_of(number));
      }
      if ((number >> stage & 1U) == 0) continue;
      MessageRow row;
      row.attempt = stage;
      NoteRow note;
      note.attempts = stage;
      tables.insert<MessageRow>(key_of(number), row);
      tables.insert<NoteRow>(key_of(number), note);
      tables.insert_payload(id_of(number), SharedBytes::copy(as_bytes(std::to_string(stage))));
    }
    apply(delta);
  };
  const auto check_rows = [&] {
    for (std::uint64_t number = 0; number < 8; ++number) {
      CAPTURE(number);
      REQUIRE(tables.find<MessageRow>(key_of(number)).has_value() == (number >= 4));
      REQUIRE(tables.find<NoteRow>(key_of(number)).has_value() == (number >= 4));
      if (number < 4) continue;
      CHECK(tables.find<MessageRow>(key_of(number))->attempt == 2);
      CHECK(tables.find<NoteRow>(key_of(number))->attempts == 2);
    }
  };
  change(0);
  REQUIRE((delta.freeze(LogIndex(1)) && delta.write() && delta.finish()));
  change(1);
  REQUIRE(delta.freeze(LogIndex(2)));
  delta.thaw();
  REQUIRE(delta.freeze(LogIndex(2)));
  change(2);
  const StateDigest digest = delta.digest();
  delta.thaw();
  CHECK(tables.frozen() == nullptr);
  CHECK(delta.digest() == digest);
  check_rows();
  CHECK(as_text(tables.payload(id_of(7)).bytes.bytes()) == "2");
  REQUIRE((delta.freeze(LogIndex(3)) && delta.write()));
  CHECK(delta.finish()->index == LogIndex(3));
  check_rows();
  CHECK(budget.total() == 0);
}

TEST_CASE("a payload asked for stays readable after it was erased and the erase was checkpointed") {
  test::MemoryState state;
  DeltaBudget budget({}, {});
  ShardDelta delta(data_shard, state.store(), budget);
  REQUIRE(delta.open().has_value());
  const auto checkpoint = [&] {
    apply(delta);
    REQUIRE(delta.freeze(delta.applied()));
    REQUIRE(delta.write().has_value());
    REQUIRE(delta.finish().has_value());
  };
  delta.tables().insert_payload(id_of(1), SharedBytes::copy(as_bytes("payload")));
  checkpoint();
  const engine::Payload cold = delta.tables().payload(id_of(1));
  REQUIRE(cold.cold != nullptr);
  delta.tables().erase_payload(id_of(1));
  checkpoint();
  CHECK(as_text(cold.cold->fetch()->bytes()) == "payload");
}

TEST_CASE("a checkpoint is due at the first of bytes, dirty pages and log") {
  DeltaBudget budget(limits_of(1000, 50), {});
  CHECK_FALSE(budget.freeze_due(data_shard, 49, 299));
  CHECK(budget.freeze_due(data_shard, 50, 0));
  CHECK(budget.freeze_due(data_shard, 0, 300));
  budget.set_active(data_shard, 700, 0);
  budget.set_active(interval_shard, 299, 0);
  CHECK_FALSE(budget.freeze_due(data_shard, 0, 0));
  budget.set_active(interval_shard, 300, 0);
  CHECK(budget.freeze_due(data_shard, 0, 0));
  CHECK_FALSE(budget.freeze_due(interval_shard, 0, 0));
  CHECK_FALSE(budget.exceeded());
  budget.set_frozen(catalog_shard, 999);
  CHECK_FALSE(budget.exceeded());
  budget.set_frozen(catalog_shard, 1000);
  CHECK(budget.exceeded());
  CHECK(budget.total() == 2000);
}

TEST_CASE("entries wait while a checkpoint runs and the next would make too many pages dirty") {
  DeltaBudget budget(limits_of(1000, 50), {});
  budget.set_active(data_shard, 1, 50);
  CHECK_FALSE(budget.exceeded());
  budget.set_frozen(data_shard, 1);
  CHECK(budget.exceeded());
  budget.set_active(data_shard, 1, 49);
  CHECK_FALSE(budget.exceeded());
}

TEST_CASE("on a full disk entries wait before the next checkpoint outgrows the space that is left (S54)") {
  DeltaBudget budget(limits_of(1000, 4096), [] { return std::uint64_t{200} * 4096; });
  budget.poll_disk_space();
  budget.set_frozen(data_shard, 1);
  budget.set_active(data_shard, 1, 99);
  CHECK_FALSE(budget.exceeded());
  budget.set_active(data_shard, 1, 100);
  CHECK(budget.exceeded());
}

TEST_CASE("a small checkpoint is due at 1/32 of the bytes or the dirty pages") {
  DeltaBudget budget(limits_of(3200, 320), {});
  budget.set_active(data_shard, 99, 9);
  CHECK_FALSE(budget.small_freeze_due(data_shard, 9));
  CHECK(budget.small_freeze_due(data_shard, 10));
  budget.set_active(data_shard, 100, 9);
  CHECK(budget.small_freeze_due(data_shard, 9));
  CHECK_FALSE(budget.small_freeze_due(interval_shard, 9));
}

TEST_CASE("rows in the order of their keys share pages, others have one each as far as there are any") {
  const std::uint64_t pages = GENERATE(0, 100, 100'000);
  const auto pages_of = [&](engine::TableId table) { return table == TableId::wall_due ? pages : 0; };
  DeltaLevel in_order;
  DeltaLevel scattered;
  for (std::int64_t i = 0; i < 10'000; ++i) {
    in_order.insert<WallDueRow>({WallTime{i}, QueueId(1), {}, WallDue::delay}, {});
    const auto mixed = static_cast<std::int64_t>(static_cast<std::uint32_t>(i * 2'654'435'761));
    scattered.insert<WallDueRow>({WallTime{mixed}, QueueId(1), {}, WallDue::delay}, {});
  }
  const std::size_t packed = 10'000 / 32;
  CHECK(in_order.dirty_pages(1024, pages_of) == packed);
  const std::size_t most = std::min<std::size_t>(10'000, pages + packed);
  CHECK(scattered.dirty_pages(1024, pages_of) > packed + most * 7 / 10);
  CHECK(scattered.dirty_pages(1024, pages_of) <= packed + most + 1);
}

TEST_CASE("a segment whose last row was erased is neither counted nor found, and can be filled again") {
  DeltaLevel level;
  level.insert<MessageRow>(key_of(70), {});
  const std::size_t one_segment = level.memory();
  level.erase<MessageRow>(key_of(70));
  CHECK(level.empty());
  CHECK(level.memory() == 0);

  level.insert<MessageRow>(key_of(200), {});
  CHECK(level.memory() == one_segment);
  CHECK(level.next<MessageRow>(key_of(1), false, key_of(300)).key == key_of(200));

  level.insert<MessageRow>(key_of(71), {});
  level.erase<MessageRow>(key_of(200));
  CHECK(level.memory() == one_segment);
  CHECK(level.next<MessageRow>(key_of(1), false, key_of(300)).key == key_of(71));
  level.erase<MessageRow>(key_of(71));
  CHECK(level.empty());
}

TEST_CASE("a little room on disk makes checkpoints small") {
  std::uint64_t room = std::uint64_t{1} << 30;
  DeltaBudget budget(
      {.freeze_bytes = 1 << 24, .total_bytes = 1 << 25, .dirty_pages = 4096, .log_bytes = 1 << 26},
      [&] { return room; });
  budget.poll_disk_space();
  CHECK_FALSE(budget.freeze_due(data_shard, 4095, 0));
  room = 800 * 4096;
  budget.poll_disk_space();
  CHECK(budget.freeze_due(data_shard, 200, 0));
  CHECK_FALSE(budget.freeze_due(data_shard, 199, 0));
}

TEST_CASE("limits follow the memory budget and the disk") {
  const auto usual = DeltaLimits::of(limits::memory_budget_default, std::uint64_t{1} << 40);
  CHECK(usual.freeze_bytes == 16 << 20);
  CHECK(usual.dirty_pages == 4096);
  CHECK(usual.log_bytes == 64 << 20);
  const auto small = DeltaLimits::of(limits::memory_budget_min, 0);
  CHECK(small.freeze_bytes == 1 << 20);
  CHECK(small.total_bytes == 2 << 20);
  const auto tiny = DeltaLimits::of(limits::memory_budget_default, 4 << 20);
  CHECK(tiny.freeze_bytes < 400'000);
  CHECK(tiny.log_bytes == 512 << 10);
}

TEST_CASE("on a large disk, a checkpoint is due after a third of the journal, also in a replica's store") {
  port::StoreOptions options;
  options.has_only_data = GENERATE(false, true);
  if (options.has_only_data) options.memory_budget /= limits::replicas_per_peer_default;
  const auto plan = storage::plan_space(options, std::uint64_t{1} << 40, {}, {4096, 4096});
  CHECK(plan.journal_limit >> 20 == (options.has_only_data ? 31 : 192));
  CHECK(plan.deltas.log_bytes / 1024 == plan.journal_limit / 3 / 1024);
}

std::size_t no_pages(engine::TableId) { return 0; }

TEST_CASE("payloads stay in their entry, which counts once and whole until the last of them is released") {
  DeltaLevel level;
  SharedBytes entry = SharedBytes::copy(as_bytes(std::string(100'000, 'e')));
  const Bytes whole = entry.bytes();
  for (std::uint64_t number = 0; number < 3; ++number)
    level.insert_payload(id_of(number), entry.slice(whole.subspan(number * 8, 8)), whole);
  entry = {};
  SharedBytes read = *level.payload(id_of(2)).row;
  CHECK(read.bytes().data() == whole.data() + 16);
  CHECK(level.memory() / 10'000 == 10);

  for (std::uint64_t number = 0; number < 3; ++number) level.erase_payload(id_of(number));
  CHECK(level.memory() / 10'000 == 10);
  CHECK(as_text(read.bytes()) == "eeeeeeee");
  read = {};
  CHECK(level.memory() == 0);
}

TEST_CASE("a payload keeps a large entry in memory only if it is at least half of it") {
  DeltaLevel level;
  const SharedBytes entry = SharedBytes::copy(as_bytes(std::string(1'000'000, 'e')));
  level.insert_payload(id_of(1), entry.slice(entry.bytes().first(499'999)), entry.bytes());
  CHECK(entry.use_count() == 1);
  CHECK(equal(level.payload(id_of(1)).row->bytes(), entry.bytes().first(499'999)));
  CHECK(level.memory() / 100'000 == 5);
  level.insert_payload(id_of(2), entry.slice(entry.bytes().last(500'000)), entry.bytes());
  CHECK(entry.use_count() == 2);
  CHECK(level.memory() / 100'000 == 15);
}

TEST_CASE("the delta's memory is counted and given back") {
  DeltaLevel level;
  const std::size_t empty = level.memory();
  for (std::uint64_t number = 0; number < 1000; ++number) {
    level.insert<MessageRow>(key_of(number), {});
    level.insert_payload(id_of(number), SharedBytes::copy(as_bytes(std::string(1000, 'x'))), {});
    NoteRow note;
    note.last_error = std::string(500, 'e');
    level.insert<NoteRow>(key_of(number), note);
  }
  CHECK(level.memory() > empty + 1'500'000);
  CHECK(level.memory() < empty + 2'500'000);
  CHECK(level.dirty_pages(0, no_pages) > 250);
  for (std::uint64_t number = 0; number < 1000; ++number) {
    level.erase<MessageRow>(key_of(number));
    level.erase_payload(id_of(number));
    level.erase<NoteRow>(key_of(number));
  }
  CHECK(level.memory() < empty + 50'000);
}
