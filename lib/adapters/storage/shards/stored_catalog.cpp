#include "adapters/storage/shards/stored_catalog.hpp"

#include <algorithm>
#include <memory>
#include <span>
#include <utility>

#include "adapters/storage/inspect/inspected_file.hpp"
#include "adapters/storage/integrity/row_checksum.hpp"
#include "adapters/storage/state/state_table_names.hpp"
#include "adapters/storage/tables/memory_tables.hpp"
#include "peerq/engine/catalog/catalog_engine.hpp"

namespace peerq::storage {

namespace {

/// Reads the catalog's tables and log from files in which `inspect_store` has found no corruption.
class CatalogReader {
 public:
  CatalogReader(std::string directory, const InspectedStore& found, port::EntryDecoder& decoder)
      : directory_(std::move(directory)),
        found_(found),
        catalog_(found.shard[catalog_shard.value]),
        decoder_(decoder) {}

  Result<void> read(StoredCatalog& out) {
    if (auto done = with_file("log/data.mdb", &CatalogReader::read_log); !done) return done;
    if (records_.size() != catalog_.log.last.value - catalog_.state.applied.value) return damaged();
    bool has_shards = !found_.shard_map.shards.empty();
    auto done = each_entry([&](LogIndex, const engine::EntryView& entry) {
      for (const auto& command : entry.commands) has_shards = has_shards || concerns_shards(command.body);
    });
    out.map = found_.shard_map;
    if (!done || !has_shards) return done;
    if (done = with_file("state/data.mdb", &CatalogReader::read_tables); !done) return done;
    try {
      return replay(out);
    } catch (const engine::TablesFailure& failure) {
      return failure.error;
    }
  }

 private:
  Error damaged() const { return {errc::corrupt, directory_ + ": the catalog is damaged"}; }

  Result<void> with_file(const char* name, Result<void> (CatalogReader::*read_file)(InspectedFile&)) {
    const auto file = PageFile::open(directory_ + '/' + name);
    if (!file) return file.error();
    const auto meta = file->newest_meta();
    if (!meta) return meta.error();
    Damages damages;
    port::Look no_callback;
    InspectionProgress progress(no_callback, 0);
    InspectedFile inspected(*file, *meta, name, damages, progress);
    auto done = (this->*read_file)(inspected);
    return done && damages.count() != 0 ? damaged() : done;
  }

  bool is_unapplied(LogIndex index) const {
    return index > catalog_.state.applied && index <= catalog_.log.last;
  }

  Result<void> read_log(InspectedFile& file) {
    auto done = file.each("0.records", [&](const PageRow& row) {
      LogIndex index;
      engine::KeyReader(row.key).field(index);
      auto record = is_unapplied(index) ? read_record(catalog_shard, index, row.value) : std::nullopt;
      if (record) records_[index] = std::move(*record);
    });
    InspectedStore stored;
    if (done) done = inspect_log(file, false, stored);
    if (!done) return done;
    StoredStates states;
    for (std::size_t shard = 0; shard < durable_shards; ++shard) states[shard] = stored.shard[shard].log;
    return read_journal(JournalIndex(states, file.meta().page_size));
  }

  Result<void> read_journal(JournalIndex stored) {
    const auto file = JournalFile::open(journal_path(directory_ + "/log"), JournalFile::Mode::read);
    if (!file) return file.error();
    const auto scan =
        scan_journal(**file, *found_.identity->journal, std::move(stored), {.checks_end = false});
    if (!scan) return scan.error();
    for (const RecordPlace& place : scan->index.records(catalog_shard)) {
      if (!is_unapplied(place.index)) continue;
      auto records = read_journal_records(**file, catalog_shard, std::span(&place, 1));
      if (!records) return std::move(records).error();
      if (records->empty()) return damaged();
      records_[place.index] = std::move(records->front());
    }
    return {};
  }

  /// Users and members do not affect the shards.
  Result<void> read_tables(InspectedFile& file) {
    auto done = load<engine::CatalogQueueRow>(file);
    if (done) done = load<engine::CatalogIdRow>(file);
    if (done) done = load<engine::CatalogSourceRow>(file);
    if (done) done = load<engine::CatalogRemovedRow>(file);
    return done ? load<engine::CatalogCountersRow>(file) : done;
  }

  template <class Row>
  Result<void> load(InspectedFile& file) {
    const char* const name = std::ranges::find(state_table_names, Row::table, &StateTableName::id)->name;
    const TableSet set = set_of(catalog_.log.snapshot.generation);
    bool is_newer = false;
    auto done = file.each(state_table_name(catalog_shard, set, name), [&](const PageRow& stored) {
      const auto bytes = verify_row(catalog_shard, Row::table, stored.key, stored.value);
      typename Row::Key key{};
      Row row;
      const bool is_good =
          bytes && read_disk_key<Row>(stored.key, key) && engine::decode_row<Row>(*bytes, row);
      is_newer = is_newer || (bytes && !is_good);
      if (is_good && !tables_->find<Row>(key)) {
        tables_->insert<Row>(key, row);
      } else {
        file.damaged(stored.page, name);
      }
    });
    if (is_newer) return newer_row(catalog_shard, Row::table);
    return done;
  }

  template <class Visit>
  Result<void> each_entry(Visit visit) {
    for (const auto& [index, record] : records_) {
      if (record.type != port::EntryType::command) continue;
      const auto entry = decoder_.decode(record.body);
      if (!entry) return entry.error();
      visit(index, *entry);
    }
    return {};
  }

  Result<void> replay(StoredCatalog& out) {
    engine::CatalogEngine<MemoryTables> catalog(*tables_, out.identity.first_queue);
    engine::Effects effects;
    auto done = each_entry(
        [&](LogIndex index, const engine::EntryView& entry) { catalog.apply(index, entry, effects); });
    out.map = catalog.shards();
    for (const engine::QueueConfig& queue : catalog.list("", "", limits::queues_max)) {
      if (queue.topic.is_topic) continue;
      for (const ShardId shard : queue.shards) out.queues[shard].push_back(queue.name);
    }
    return done;
  }

  const std::string directory_;
  const InspectedStore& found_;
  const InspectedShard& catalog_;
  port::EntryDecoder& decoder_;
  /// The records after the checkpoint.
  std::map<LogIndex, port::LogRecord> records_;
  const std::unique_ptr<MemoryTables> tables_ = std::make_unique<MemoryTables>();
};

}  // namespace

Result<StoredCatalog> read_stored_catalog(const std::string& directory, port::EntryDecoder& decoder) {
  const auto found = inspect_store(directory, {.damages_max = 1});
  if (!found) return found.error();
  if (found->damages.count() != 0) return found->damages.to_error(directory);
  if (!found->identity) return Error(errc::corrupt, directory + ": the directory's identity is missing");
  StoredCatalog out{found->identity->identity};
  out.configuration = found->shard[catalog_shard.value].log.snapshot.configuration;
  for (const InspectedQueue& queue : found->queues) {
    if (queue.config.options.durability == Durability::interval)
      out.interval_homes.emplace(queue.config.name, PeerId(queue.config.options.home));
  }
  if (!found->identity->journal) return out;  // a format from before spread shards
  if (auto read = CatalogReader(directory, *found, decoder).read(out); !read) return std::move(read).error();
  return out;
}

}  // namespace peerq::storage
