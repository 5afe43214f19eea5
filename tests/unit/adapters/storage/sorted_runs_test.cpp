// Sorted runs against an ordered map: checkpoints, paused merges, restarts, snapshots and corruption.
#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "adapters/storage/inspect/inspected_store.hpp"
#include "adapters/storage/integrity/row_checksum.hpp"
#include "adapters/storage/runs/run_builder.hpp"
#include "adapters/storage/runs/run_merge.hpp"
#include "adapters/storage/runs/run_reader.hpp"
#include "adapters/storage/snapshot/snapshot_stream.hpp"
#include "adapters/storage/state/write_checkpoint.hpp"
#include "harness/storage/memory_state.hpp"
#include "harness/storage/state_file.hpp"
#include "harness/storage/store_driver.hpp"
#include "harness/storage/streamed_state.hpp"
#include "harness/storage/whole_file.hpp"
#include "peerq/engine/rows/tables.hpp"
#include "support/paths.hpp"
#include "support/random.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test::sorted_runs {
namespace {

using storage::RunFilter;
using storage::RunInfo;
using storage::RunManifest;
using storage::RunReader;

constexpr engine::TableId names = engine::TableId::group_names;
constexpr storage::MergeLimits all_merges{.total_bytes = std::uint64_t{1} << 40, .step_bytes = 1 << 20};

/// Encoded rows by encoded key.
using Rows = std::map<std::string, std::string>;

/// Names of one to six digits, so that many are prefixes of others. A tenth of them are long.
std::string name_key(std::uint64_t number) {
  std::string key;
  const std::string name = std::to_string(number) + std::string(number % 10 == 3 ? 120 : 0, 'x');
  engine::encode_key<engine::GroupNameRow>({QueueId(1 + number % 2), name}, key);
  return key;
}

std::string name_row(std::uint64_t group) {
  std::string row;
  engine::encode_row(engine::GroupNameRow{group}, row);
  return row;
}

/// The checkpoint that turns one content of the table into another.
class Difference final : public storage::RowSource {
 public:
  Difference(const Rows& before, const Rows& after) : before_(before), after_(after) {}

  Result<void> write_to(storage::RowSink& sink) const override {
    Rows all = after_;
    all.insert(before_.begin(), before_.end());
    for (auto& [key, row] : all) {
      const auto old = before_.find(key);
      Result<void> done;
      if (!after_.contains(key)) {
        done = sink.erase(names, as_bytes(key));
      } else if (old == before_.end() || old->second != row) {
        storage::append_row_checksum(data_shard, names, as_bytes(key), row);
        done = sink.put(names, as_bytes(key), as_bytes(row), old != before_.end());
      }
      if (!done) return done;
    }
    return {};
  }
  std::uint64_t write_size() const override { return 1 << 20; }

 private:
  const Rows& before_;
  const Rows& after_;
};

/// Inserts, updates or erases `count` of `keys` possible rows.
Rows changed(Rows rows, Random& dice, std::uint64_t count, std::uint64_t keys) {
  while (count-- > 0) {
    const std::string key = name_key(dice.below(keys));
    if (!dice.chance(60) || rows.erase(key) == 0) rows[key] = name_row(dice.next());
  }
  return rows;
}

void checkpoint(storage::StateStore& store, Rows& rows, Rows after) {
  REQUIRE(storage::write_checkpoint(store, data_shard, Difference(rows, after), false).has_value());
  rows = std::move(after);
}

RunManifest manifest_of(storage::StateStore& store) {
  return storage::StoredRuns{store.pin().value().get(), data_shard, names}.manifest();
}

bool is_merging(const RunManifest& manifest) {
  return std::ranges::any_of(manifest.runs, [](const RunInfo& run) { return !run.floor.empty(); });
}

Rows scanned(RunReader& reader) {
  Rows rows;
  for (std::string last(1, '\0'); const auto key = reader.next(as_bytes(last), true);) {
    last = as_text(*key);
    rows[last] = as_text(reader.get(as_bytes(last)).value());
  }
  return rows;
}

Rows looked_up(RunReader& reader, std::uint64_t keys) {
  Rows rows;
  for (std::uint64_t number = 0; number < keys; ++number) {
    const std::string key = name_key(number);
    if (const auto row = reader.get(as_bytes(key))) rows[key] = as_text(*row);
  }
  return rows;
}

/// Whether lookups, a scan and searches from random keys all show these rows.
bool shows(RunReader& reader, const Rows& rows, Random& dice, std::uint64_t keys) {
  for (int search = 0; search < 50; ++search) {
    const std::string from = name_key(dice.below(keys));
    const bool after = dice.chance(50);
    const auto expected = after ? rows.upper_bound(from) : rows.lower_bound(from);
    const auto found = reader.next(as_bytes(from), after);
    if (found.has_value() != (expected != rows.end())) return false;
    if (found && as_text(*found) != expected->first) return false;
  }
  return looked_up(reader, keys) == rows && scanned(reader) == rows;
}

/// Fills the store with runs of which some are being merged. Returns the table's rows.
Rows fill_with_runs(storage::StateStore& store, std::uint64_t keys,
                    const std::function<void()>& written = {}) {
  Random dice(7);
  Rows rows;
  for (int round = 0; round < 6; ++round) {
    checkpoint(store, rows, changed(rows, dice, keys / 5, keys));
    REQUIRE(storage::merge_runs(store, data_shard, {.total_bytes = keys * 3, .step_bytes = keys * 3}));
    if (written) written();
  }
  REQUIRE(is_merging(manifest_of(store)));
  return rows;
}

std::string stream_text(storage::StateStore& store) {
  return text_of(rest_of(*storage::make_snapshot_stream(data_shard, store.pin().value(), 10'000)));
}

TEST_CASE("sorted runs equal an ordered map through checkpoints, paused merges and restarts") {
  const std::uint64_t seed = GENERATE(1, 2, 3);
  CAPTURE(seed);
  const std::uint64_t keys = seed == 1 ? 8'000 : 600;
  Random dice(seed);
  const TemporaryDirectory scratch;
  StateFile file(scratch.path());
  REQUIRE(file.open());
  // An older format has left rows in the table's B-tree.
  Rows rows = changed({}, dice, seed == 2 ? 0 : keys / 4, keys);
  REQUIRE(file.store().write(data_shard, Difference({}, rows)));
  RunReader reader(data_shard, names);
  int paused = 0;
  for (int round = 0; round < (seed == 1 ? 25 : 100); ++round) {
    CAPTURE(round);
    checkpoint(file.store(), rows, changed(rows, dice, dice.below(keys / dice.pick({1, 4, 40})), keys));
    const storage::MergeLimits limits{dice.below(keys * 25), 1 + dice.below(keys * 25)};
    REQUIRE(storage::merge_runs(file.store(), data_shard, limits));
    paused += is_merging(manifest_of(file.store())) ? 1 : 0;
    if (dice.chance(15)) {
      REQUIRE(file.open());
      reader = RunReader(data_shard, names);
    }
    const auto snapshot = file.store().pin().value();
    reader.attach(*snapshot);
    REQUIRE(shows(reader, rows, dice, keys));
  }
  CHECK(paused > 5);
}

TEST_CASE("sorted runs stay few, and are gone when their rows are erased") {
  MemoryState state;
  Rows rows;
  for (std::uint64_t round = 0; round < 100; ++round) {
    Rows after = rows;
    for (std::uint64_t i = 0; i < 20; ++i) after[name_key(10'000 + 100 * i + round)] = name_row(i);
    checkpoint(state.store(), rows, after);
    REQUIRE(storage::merge_runs(state.store(), data_shard, all_merges));
    REQUIRE(manifest_of(state.store()).runs.size() <= 12);
  }
  CHECK(state.store().pin().value()->empty(data_shard, names));
  checkpoint(state.store(), rows, {});
  REQUIRE(storage::merge_runs(state.store(), data_shard, all_merges));
  CHECK(manifest_of(state.store()).runs.empty());
  CHECK(testkit::SimState::bytes(state.tables()) < 100);
}

TEST_CASE("a merge of sorted runs keeps the tombstones that hide rows of an older run") {
  MemoryState state;
  Rows rows;
  Rows after;
  for (std::uint64_t number = 0; number < 1'000; ++number) after[name_key(number)] = name_row(number);
  checkpoint(state.store(), rows, after);
  for (std::uint64_t number = 104; number < 109; ++number) {
    after.erase(name_key(number));
    checkpoint(state.store(), rows, after);
  }
  REQUIRE(storage::merge_runs(state.store(), data_shard, all_merges));
  const RunManifest manifest = manifest_of(state.store());
  REQUIRE(manifest.runs.size() == 2);
  CHECK(manifest.runs[1].tombstones == 5);
}

TEST_CASE("a full disk postpones a merge of sorted runs, and other errors are returned") {
  MemoryState state;
  fill_with_runs(state.store(), 500);
  const RunManifest before = manifest_of(state.store());
  state.fail_next_write(Error(errc::storage_full));
  CHECK(storage::merge_runs(state.store(), data_shard, all_merges));
  state.fail_next_write(Error(errc::node_failed));
  CHECK(storage::merge_runs(state.store(), data_shard, all_merges).error() == errc::node_failed);
  CHECK(manifest_of(state.store()) == before);
  CHECK(storage::merge_runs(state.store(), data_shard, all_merges));
  CHECK_FALSE(is_merging(manifest_of(state.store())));
}

TEST_CASE("a snapshot is the same from sorted runs as from a B-tree, and is received into a run") {
  MemoryState source;
  const Rows rows = fill_with_runs(source.store(), 6'000);
  MemoryState tree;
  REQUIRE(tree.store().write(data_shard, Difference({}, rows)));
  const std::string expected = stream_text(tree.store());
  CHECK((stream_text(source.store()) == expected));

  const TemporaryDirectory scratch;
  StateFile target(scratch.path());
  REQUIRE(target.open());
  const auto stream = storage::make_snapshot_stream(data_shard, tree.store().pin().value(), 10'000);
  REQUIRE(receive_state(*stream, data_shard, target.store(), 50'000));
  target.store().swap_sets(data_shard);
  CHECK((stream_text(target.store()) == expected));
  const auto snapshot = target.store().pin().value();
  CHECK(snapshot->empty(data_shard, names));
  CHECK(manifest_of(target.store()).runs.size() == 1);
  CHECK(manifest_of(target.store()).runs.front().segments > 1);
  RunReader reader(data_shard, names);
  reader.attach(*snapshot);
  Random dice(1);
  CHECK(shows(reader, rows, dice, 6'000));
}

/// Looks up every key in a state file with this content.
Result<Rows> look_up_in(const std::string& folder, const std::string& content, std::uint64_t keys) {
  write_file(folder + "/data.mdb", content);
  StateFile file(folder);
  if (auto opened = file.open(); !opened) return std::move(opened).error();
  const auto snapshot = file.store().pin();
  if (!snapshot) return snapshot.error();
  try {
    RunReader reader(data_shard, names);
    reader.attach(**snapshot);
    return looked_up(reader, keys);
  } catch (const engine::TablesFailure& failure) {
    return failure.error;
  }
}

TEST_CASE("a lost write or a flipped bit in sorted runs is refused or makes no difference") {
  constexpr std::uint64_t keys = 1'000;
  constexpr std::size_t page = 4096;
  const TemporaryDirectory scratch;
  std::vector<std::string> files;
  Rows rows;
  {
    StateFile file(scratch.path());
    REQUIRE(file.open());
    rows =
        fill_with_runs(file.store(), keys, [&] { files.push_back(read_file(scratch.inside("data.mdb"))); });
  }
  const std::string& last = files.back();
  std::size_t refused = 0;
  const auto check = [&](const std::string& content) {
    const auto found = look_up_in(scratch.path(), content, keys);
    CHECK((found ? *found == rows : found.error() == errc::corrupt));
    refused += found ? 0 : 1;
  };
  for (std::size_t at = 2 * page; at < last.size(); at += page) {
    CAPTURE(at / page);
    std::string flipped = last;
    flipped[at + page - 100] ^= 4;
    check(flipped);
    for (const std::string& older : files) {
      if (at >= older.size() || last.compare(at, page, older, at, page) == 0) continue;
      check(std::string(last).replace(at, page, older, at, page));
    }
  }
  CHECK(refused > 20);
}

TEST_CASE("a run's filter has every key and few others, and detects a bit that changes while it is in use") {
  std::vector<std::uint64_t> hashes;
  for (std::uint64_t i = 0; i < RunFilter::keys_max; ++i) hashes.push_back(RunFilter::hash(name_key(i)));
  std::string bytes = RunFilter::build(5, 2, hashes);
  CHECK(bytes.size() + storage::row_checksum_size <= 4080);
  const auto count = [&](const RunFilter& filter, RunFilter::Answer answer) {
    return std::ranges::count_if(hashes, [&](std::uint64_t hash) { return filter.test(hash) == answer; });
  };
  const RunFilter filter(5, 2, as_bytes(bytes));
  CHECK(count(filter, RunFilter::Answer::maybe) == std::ssize(hashes));
  bytes[650] = bytes[651] = 0;
  CHECK(count(filter, RunFilter::Answer::absent) == 0);
  CHECK(count(filter, RunFilter::Answer::corrupt) > 0);

  for (std::uint64_t& hash : hashes) hash = RunFilter::hash(std::to_string(hash));
  CHECK(count(filter, RunFilter::Answer::maybe) < std::ssize(hashes) / 100);
  CHECK(count(RunFilter(5, 3, as_bytes(bytes)), RunFilter::Answer::absent) == 0);
}

TEST_CASE("an inspection finds a sorted run that does not match its manifest") {
  const TemporaryDirectory scratch;
  const std::string directory = scratch.inside("data");
  REQUIRE(StoreDriver(directory).open());
  const auto damages = [&] { return storage::inspect_store(directory, {.check = true}).value().damages; };
  {
    StateFile file(directory + "/state");
    REQUIRE(file.open());
    fill_with_runs(file.store(), 6'000);
  }
  CHECK(damages().count() == 0);
  {
    StateFile file(directory + "/state");
    REQUIRE(file.open());
    RunManifest manifest = manifest_of(file.store());
    ++manifest.runs.back().rows;
    storage::RunChanges changes(data_shard);
    changes.put_manifest(names, manifest, true);
    REQUIRE(file.store().write(data_shard, changes));
  }
  const auto found = damages();
  REQUIRE(found.count() == 1);
  CHECK(found.first()[0].what == "shard 1: a sorted run does not match its manifest or filter");
}

TEST_CASE("a key that is shorter than its bucket's prefix is not mistaken for corruption") {
  const TemporaryDirectory scratch;
  StateFile file(scratch.path());
  REQUIRE(file.open());
  const Rows rows{{name_key(2), name_row(1)}, {name_key(20), name_row(2)}};
  REQUIRE(file.store().write(data_shard, Difference({}, rows)));
  CHECK(file.store().pin().value()->get(data_shard, names, as_bytes(name_key(2))).has_value());
}

TEST_CASE("sorted runs are byte for byte what format 5 says") {
  MemoryState state;
  Rows rows;
  checkpoint(state.store(), rows, {{name_key(2), name_row(7)}, {name_key(4), name_row(8)}});
  checkpoint(state.store(), rows, {{name_key(2), name_row(7)}, {name_key(6), name_row(9)}});
  checkpoint(state.store(), rows, {{name_key(2), name_row(7)}});
  REQUIRE(storage::merge_runs(state.store(), data_shard, {.total_bytes = 1, .step_bytes = 1}));
  std::string text;
  const auto append_hex = [&](Bytes bytes, char end) {
    for (const std::byte byte : bytes) {
      text += "0123456789abcdef"[std::to_integer<unsigned>(byte) >> 4U];
      text += "0123456789abcdef"[std::to_integer<unsigned>(byte) & 15U];
    }
    text += end;
  };
  const auto snapshot = state.store().pin().value();
  for (std::string last;
       const auto key = snapshot->next(data_shard, storage::runs_table, as_bytes(last), true);) {
    last = as_text(*key);
    append_hex(as_bytes(last), ' ');
    append_hex(snapshot->get(data_shard, storage::runs_table, as_bytes(last)).value(), '\n');
  }
  CHECK(text == read_file(source_dir() + "tests/unit/adapters/storage/golden/runs_5.txt"));
}

}  // namespace
}  // namespace peerq::test::sorted_runs
