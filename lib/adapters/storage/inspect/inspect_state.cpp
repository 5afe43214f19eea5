// Inspects the state file.

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <map>
#include <string>
#include <utility>

#include "adapters/storage/inspect/inspected_file.hpp"
#include "adapters/storage/integrity/bucket_checksum.hpp"
#include "adapters/storage/integrity/row_checksum.hpp"
#include "adapters/storage/runs/run_filter.hpp"
#include "adapters/storage/runs/run_format.hpp"
#include "adapters/storage/snapshot/table_formats.hpp"
#include "adapters/storage/state/erased_rows.hpp"
#include "adapters/storage/state/payload_parts.hpp"
#include "adapters/storage/state/state_table_names.hpp"
#include "peerq/engine/commands/spread_ids.hpp"
#include "peerq/engine/rows/moving_rows.hpp"
#include "peerq/engine/rows/queue_rows.hpp"
#include "peerq/engine/rows/rows.hpp"

namespace peerq::storage {

namespace {

/// Whether a row that matches its checksum has fields that this version does not know. `format` is null for
/// a table without rows of the engine.
bool is_newer_row(const TableFormat* format, Bytes key, Bytes row) {
  std::optional<MessageId> payload;
  return format != nullptr && !format->check(format->has_single_row ? Bytes() : key, row, payload);
}

// Checks that the sorted runs of a shard agree with their manifests and filters (runs/run_format.hpp).

/// Takes the rows of `runs_table` in key order: the manifests, the filters, then the blocks.
class RunCheck {
 public:
  /// `filters` is a second reader of the table.
  explicit RunCheck(TableReader filters) : filters_(std::move(filters)) {}

  /// Returns whether the row is consistent with those before it. `value` is without its checksum.
  bool add(Bytes key, Bytes value) {
    const auto part = RunPartKey::decode(key);
    if (!part) return add_manifest(key, value);
    const auto run = runs_.find({part->table, part->run});
    if (run == runs_.end() || part->segment >= run->second.listed.segments) return false;
    if (part->part == RunPart::block) return add_block(*part, as_text(value), run->second);
    ++run->second.found.segments;
    return part->part == RunPart::filter;
  }

  /// Whether each run has all that its manifest lists. A merge has consumed the runs that have a floor.
  bool is_complete() const {
    for (const auto& [name, run] : runs_) {
      if (run.listed.floor.empty() && run.found != run.listed) return false;
    }
    return true;
  }

  /// A table in which a row of a newer version was found.
  std::optional<engine::TableId> newer_table() const noexcept { return newer_table_; }

 private:
  struct Run {
    RunInfo listed;
    /// The counts of the rows seen so far, and the last key.
    RunInfo found;
    std::string last = {};
  };

  bool add_manifest(Bytes key, Bytes value) {
    const auto table = static_cast<engine::TableId>(key.back());
    const auto manifest = RunManifest::decode(value);
    if (!manifest || !is_in_runs(table) || as_text(key) != manifest_key(table)) return false;
    for (const RunInfo& run : manifest->runs) {
      const Run added{.listed = run, .found = {.id = run.id, .inputs = run.inputs}};
      if (!runs_.try_emplace({table, run.id}, added).second) return false;
    }
    return true;
  }

  bool add_block(const RunPartKey& part, std::string_view entries, Run& run) {
    const RunFilter filter = filter_of(part);
    if (!filter.is_valid()) return false;
    const TableFormat* const format = find_streamed_table(part.table);
    do {
      const auto entry = RunEntry::take(entries);
      if (!entry || entry->key <= run.last) return false;
      if (filter.test(RunFilter::hash(entry->key)) != RunFilter::Answer::maybe) return false;
      if (entry->row && is_newer_row(format, as_bytes(entry->key), as_bytes(*entry->row)))
        newer_table_ = part.table;
      run.last = entry->key;
      ++(entry->row ? run.found.rows : run.found.tombstones);
      run.found.bytes += entry->size();
    } while (!entries.empty());
    return run.last == part.last;
  }

  /// The filter of the block's segment; not valid if it is missing or ends before the block.
  RunFilter filter_of(const RunPartKey& block) {
    const std::string prefix = RunPartKey{RunPart::filter, block.table, block.run, block.segment}.encode();
    if (!filter_ || !as_text(filter_->key).starts_with(prefix)) {
      filters_.seek(as_bytes(prefix));
      filter_ = filters_.next();
    }
    if (!filter_ || !as_text(filter_->key).starts_with(prefix)) return {};
    if (as_text(filter_->key).substr(prefix.size()) < block.last) return {};
    return {block.run, block.segment, filter_->value.first(filter_->value.size() - row_checksum_size)};
  }

  std::map<std::pair<engine::TableId, std::uint64_t>, Run> runs_;
  TableReader filters_;
  /// The row at which `filters_` stands.
  std::optional<PageRow> filter_;
  std::optional<engine::TableId> newer_table_;
};

/// `table` is the name of the shard's `runs_table`, whose pages and checksums must have been verified.
/// **Errors** version_mismatch; those of the progress callback.
Result<void> inspect_runs(InspectedFile& file, ShardId shard, const std::string& table) {
  RunCheck check(file.silent_reader(table));
  std::optional<std::uint64_t> bad_page;
  auto read = file.each(table, [&](const PageRow& row) {
    if (bad_page) return;
    if (!check.add(row.key, row.value.first(row.value.size() - row_checksum_size))) bad_page = row.page;
  });
  if (!read) return read;
  if (check.newer_table()) return newer_row(shard, *check.newer_table());
  if (!bad_page && !check.is_complete()) bad_page = file.tree(table).root;
  if (bad_page) {
    file.damaged(*bad_page,
                 fmt::format("shard {}: a sorted run does not match its manifest or filter", shard.value));
  }
  return {};
}

/// One table set of a shard.
struct ShardTables {
  ShardId shard;
  TableSet set = 0;

  std::string name(engine::TableId table) const {
    for (const StateTableName& known : state_table_names) {
      if (known.id == table) return state_table_name(shard, set, known.name);
    }
    return {};
  }
  /// The prefix of the names of all its tables.
  std::string prefix() const { return state_table_name(shard, set, ""); }
};

/// Computes the checksum of each bucket from the rows it is given, and compares it with the stored one.
class BucketComparison {
 public:
  BucketComparison(InspectedFile& file, const ShardTables& tables)
      : file_(&file), shard_(tables.shard), sums_(file.silent_reader(tables.name(bucket_table))) {
    advance();
  }

  /// Call it before the first row of each table. Tables must come in the order of their numbers.
  void begin_table() { pages_damaged_ = file_->pages_damaged(); }

  void add(engine::TableId table, const PageRow& row) {
    const auto size = bucket_size(table);
    if (!size) return;
    bucket_key(table, *size, row.key, key_);
    if (key_ != bucket_) end_bucket();
    bucket_ = key_;
    page_ = row.page;
    found_.add(row.value);
  }

  /// Call it after the last row of each table that has bucket checksums.
  void end_table(engine::TableId table, std::uint64_t page) {
    end_bucket();
    while (sum_ && static_cast<engine::TableId>(name_[0]) <= table) {
      report(page);
      advance();
    }
  }

 private:
  void end_bucket() {
    if (bucket_.empty()) return;
    while (sum_ && name_ < bucket_) {
      report(page_);
      advance();
    }
    const bool same = sum_ && name_ == bucket_ && *sum_ == found_;
    if (!same) report(page_);
    if (sum_ && name_ == bucket_) advance();
    bucket_.clear();
    found_ = {};
  }

  void advance() {
    sum_.reset();
    const auto row = sums_.next();
    if (!row) return;
    name_ = as_text(row->key);
    sum_.emplace();
    const auto bytes = verify_row(shard_, bucket_table, row->key, row->value);
    if (!bytes || !engine::decode_row<BucketChecksum>(*bytes, *sum_)) *sum_ = {};  // the row check reports it
  }

  /// Reports a mismatch, unless a corrupt page that explains it was reported already.
  void report(std::uint64_t page) {
    if (file_->pages_damaged() != pages_damaged_) return;
    file_->damaged(page, fmt::format("shard {}: rows are missing or out of date", shard_.value));
  }

  InspectedFile* file_;
  ShardId shard_;
  std::uint64_t pages_damaged_ = 0;
  TableReader sums_;
  /// The next stored checksum, and the key of its bucket.
  std::optional<BucketChecksum> sum_;
  std::string name_;
  /// The bucket being read: its key, the page of its latest row, and its checksum so far.
  std::string bucket_;
  std::uint64_t page_ = 0;
  BucketChecksum found_;
  std::string key_;
};

/// A payload that does not match its checksum.
struct CorruptPayload {
  std::uint64_t page = 0;
  /// The queue that holds its message; 0 if that is unknown.
  QueueId queue = {};
};
using CorruptPayloadsById = std::map<MessageId, CorruptPayload>;

/// Verifies payloads, whether stored whole or in parts. **Source** payload_parts.hpp.
class PayloadCheck {
 public:
  PayloadCheck(InspectedFile& file, ShardId shard, CorruptPayloadsById& corrupt)
      : file_(&file), shard_(shard), corrupt_(&corrupt) {}

  void add(const PageRow& row) {
    if (row.key.size() == payload_key_size) {
      end();
      if (!verify_row(shard_, engine::TableId::payloads, row.key, row.value)) report(row.key, row.page);
      return;
    }
    const std::string_view key = as_text(row.key);
    const bool first = key.size() == part_key_size && key.ends_with(std::string_view("\0\0\0\0", 4));
    if (first) begin(row);
    if (!first && (key_.empty() || !belongs_to(row.key, as_bytes(key_)))) return report(row.key, row.page);
    if (!first) bytes_ += as_text(row.value);
    if (bytes_.size() > size_) end();
  }

  /// Verifies the multi-part payload collected so far, if there is one.
  void end() {
    if (key_.empty()) return;
    const bool whole = bytes_.size() == size_ &&
                       expected_checksum_ ==
                           row_checksum(shard_, engine::TableId::payloads, as_bytes(key_), as_bytes(bytes_));
    if (!whole) report(as_bytes(key_), page_);
    key_.clear();
    bytes_.clear();
    size_ = 0;
  }

 private:
  void begin(const PageRow& row) {
    end();
    if (row.value.size() < chain_head_size) return report(row.key, row.page);
    key_ = as_text(row.key.first(payload_key_size));
    page_ = row.page;
    std::uint32_t size = 0;
    engine::RowReader reader(row.value.first(chain_head_size));
    reader.field(expected_checksum_);
    reader.field(size);
    size_ = size;
    bytes_ = as_text(row.value.subspan(chain_head_size));
  }

  void report(Bytes key, std::uint64_t page) {
    if (key.size() != payload_key_size && key.size() != part_key_size)
      return file_->damaged(page, fmt::format("shard {}: the key of a payload is damaged", shard_.value));
    MessageId id;
    engine::KeyReader reader(key);
    reader.field(id.incarnation);
    reader.field(id.sequence);
    corrupt_->try_emplace(id, CorruptPayload{page});
  }

  InspectedFile* file_;
  ShardId shard_;
  CorruptPayloadsById* corrupt_;
  /// The multi-part payload being collected; `key_` is empty if there is none.
  std::string key_;
  std::uint64_t page_ = 0;
  std::uint32_t expected_checksum_ = 0;
  std::size_t size_ = 0;
  std::string bytes_;
};

/// Looks up the payloads of messages. Optimized for ids that arrive almost in key order.
class PayloadSearch {
 public:
  explicit PayloadSearch(TableReader payloads) : payloads_(std::move(payloads)) {}

  bool has(MessageId id) {
    payload_key(id, wanted_);
    for (int steps = 0; steps < steps_max && at_ < wanted_; ++steps) at_ = key_of(payloads_.next());
    if (!at_.starts_with(wanted_)) {
      payloads_.seek(as_bytes(wanted_));
      at_ = key_of(payloads_.next());
    }
    return at_.starts_with(wanted_);
  }

 private:
  static std::string key_of(const std::optional<PageRow>& row) {
    return row ? std::string(as_text(row->key)) : std::string();
  }

  /// How many rows to step over before seeking, which costs about as much.
  static constexpr int steps_max = 8;

  TableReader payloads_;
  std::string at_;
  std::string wanted_;
};

/// The messages and payloads of a shard that are stored, but marked as erased.
class ErasedRowSet {
 public:
  /// Takes a row of `erased_table` whose checksum has been verified. Returns false if it is malformed.
  bool add(const PageRow& row) {
    ErasedSpan& span = spans_[std::string(as_text(row.key))];
    return engine::decode_row(row.value.first(row.value.size() - row_checksum_size), span) && !span.empty();
  }

  bool contains(engine::TableId table, MessageId id) {
    if (spans_.empty()) return false;
    payload_key(id, key_);
    const auto span = spans_.find(ErasedSpan::key_of(table, as_bytes(key_)));
    return span != spans_.end() && span->second.has(static_cast<std::uint8_t>(key_.back()));
  }

 private:
  std::map<std::string, ErasedSpan> spans_;
  std::string key_;
};

class StateInspection {
 public:
  StateInspection(InspectedFile& file, InspectedStore& out) : file_(&file), out_(&out) {}

  Result<void> run(bool check) {
    const std::uint64_t damages = out_->damages.count();
    file_->set_quiet(check);  // the full check finds the same corruption again
    for (std::uint32_t shard = 0; shard < InspectedStore::shards; ++shard) {
      if (auto read = read_shard(ShardId(shard)); !read) return read;
    }
    if (auto read = read_catalog(); !read) return read;
    if (!check) return {};
    for (std::uint32_t shard = 0; shard < InspectedStore::shards; ++shard) {
      if (auto checked = check_shard(ShardId(shard)); !checked) return checked;
    }
    if (out_->damages.count() == damages) file_->check_commit(contents_.checksum_sum);
    // Last, so that a corrupt payload, which affects nothing else, does not end the other checks.
    for (std::uint32_t shard = 0; shard < InspectedStore::shards; ++shard) {
      if (auto reported = report_payloads(ShardId(shard)); !reported) return reported;
    }
    return {};
  }

  Result<void> read_applied(ShardId shard) {
    return each<engine::ShardRow>(
        shard, [&](auto&, const engine::ShardRow& row) { out_->shard[shard.value].state = row; });
  }

 private:
  /// Calls `visit` with the key and row of every readable row of a table.
  /// **Errors** version_mismatch; those of the progress callback.
  template <class Row, class Visit>
  Result<void> each(ShardId shard, Visit visit) {
    bool is_newer = false;
    auto read = file_->each(in_use(shard).name(Row::table), [&](const PageRow& found) {
      const auto bytes = verify_row(shard, Row::table, found.key, found.value);
      typename Row::Key key{};
      Row row;
      if (bytes && read_disk_key<Row>(found.key, key) && engine::decode_row<Row>(*bytes, row)) {
        visit(key, row);
      } else if (bytes) {
        is_newer = true;
      } else if (!file_->is_quiet()) {
        file_->damaged(found.page, corrupt_row(shard, Row::table).detail);
      }
    });
    if (is_newer) return newer_row(shard, Row::table);
    return read;
  }

  Result<void> read_shard(ShardId shard) {
    InspectedShard& found = out_->shard[shard.value];
    const std::string prefix = in_use(shard).prefix();
    for (const auto& [name, tree] : file_->trees()) {
      if (name.starts_with(prefix)) found.state_bytes += tree.pages() * file_->meta().page_size;
    }
    if (auto read = read_applied(shard); !read || shard == catalog_shard) return read;
    auto read = each<engine::LaneRow>(shard, [&](auto&, const engine::LaneRow& row) {
      found.greatest_number = std::max(found.greatest_number, row.next);
    });
    if (!read) return read;
    read = each<engine::EpochRow>(shard, [&](auto&, const engine::EpochRow& row) {
      found.greatest_number = std::max(found.greatest_number, row.number_floor);
    });
    if (!read) return read;
    return each<engine::QueueRow>(shard, [&](const engine::QueueKey& key, const engine::QueueRow& row) {
      (engine::is_spread(key.queue) ? out_->parts : counters_)[key.queue] = row;
    });
  }

  Result<void> read_catalog() {
    auto read = each<engine::CatalogQueueRow>(catalog_shard, [&](auto&, const engine::CatalogQueueRow& row) {
      InspectedQueue queue{.config = row.config, .counters = {}};
      const auto counted = counters_.find(row.config.id);
      if (counted != counters_.end()) queue.counters = counted->second;
      out_->queues.push_back(std::move(queue));
    });
    if (!read) return read;
    return each<engine::CatalogCountersRow>(catalog_shard, [&](auto&, const engine::CatalogCountersRow& row) {
      out_->next_queue = row.next_queue;
      out_->shard_map = row.shards;
    });
  }

  Result<void> check_shard(ShardId shard) {
    file_->set_quiet(false);
    const std::uint64_t damages = out_->damages.count();
    const ShardTables tables = in_use(shard);
    BucketComparison sums(*file_, tables);
    for (const engine::TableId table : tables_of(shard)) {
      const std::string name = tables.name(table);
      PayloadCheck payloads(*file_, shard, corrupt_payloads_[shard.value]);
      const TableFormat* const format = find_streamed_table(table);
      bool is_newer = false;
      sums.begin_table();
      auto read = file_->each(name, [&](const PageRow& row) {
        if (table == engine::TableId::payloads) return payloads.add(row);
        const auto bytes = verify_row(shard, table, row.key, row.value);
        if (!bytes)
          file_->damaged(row.page, table_text(shard, table) + ": a row does not match its checksum");
        if (bytes && is_newer_row(format, row.key, *bytes)) is_newer = true;
        if (table == bucket_table) return contents_.add(row.value);
        sums.add(table, row);
      });
      if (!read) return read;
      if (is_newer) return newer_row(shard, table);
      payloads.end();
      if (bucket_size(table)) sums.end_table(table, file_->tree(name).root);
    }
    if (auto counted = add_staging_checksums(shard); !counted) return counted;
    if (shard == catalog_shard || out_->damages.count() != damages) return {};
    if (auto checked = inspect_runs(*file_, shard, tables.name(runs_table)); !checked) return checked;
    return check_messages(shard);
  }

  /// The staging set (table_set.hpp) need not be consistent, but the commit record covers its bucket
  /// checksums.
  Result<void> add_staging_checksums(ShardId shard) {
    const ShardTables staging{shard, other_set(in_use(shard).set)};
    return file_->each(staging.name(bucket_table), [&](const PageRow& row) { contents_.add(row.value); });
  }

  /// The log determines the set in use, so it must have been inspected first.
  ShardTables in_use(ShardId shard) const {
    return {shard, set_of(out_->shard[shard.value].log.snapshot.generation)};
  }

  /// The shard's tables in the order of their numbers.
  static std::vector<engine::TableId> tables_of(ShardId shard) {
    std::vector<engine::TableId> out;
    for (const StateTableName& table : state_table_names) {
      if (table.is_of(shard)) out.push_back(table.id);
    }
    std::sort(out.begin(), out.end());
    return out;
  }

  /// Checks that every message has its payload. Bucket checksums do not cover payloads.
  Result<void> check_messages(ShardId shard) {
    const std::string name = in_use(shard).name(engine::TableId::payloads);
    ErasedRowSet erased;
    auto read = file_->each(in_use(shard).name(erased_table), [&](const PageRow& row) {
      if (!erased.add(row)) file_->damaged(row.page, corrupt_row(shard, erased_table).detail);
    });
    if (!read) return read;
    PayloadSearch payloads(file_->silent_reader(name));
    const auto need = [&](MessageId id) {
      if (payloads.has(id) && !erased.contains(engine::TableId::payloads, id)) return;
      file_->damaged(file_->tree(name).root,
                     fmt::format("shard {}: the payload of message {:016x}{:016x} is missing", shard.value,
                                 id.incarnation.value, id.sequence.value));
    };
    read = each<engine::MessageRow>(shard, [&](const engine::MessageKey& key, const engine::MessageRow& row) {
      if (!erased.contains(engine::TableId::messages, {key.queue, key.sequence})) need(row.id(key));
    });
    if (!read) return read;
    return each<engine::MovingRow>(shard, [&](auto&, const engine::MovingRow& row) { need(row.id); });
  }

  /// Names the queue and the message of each corrupt payload. One that is marked as erased is never read.
  Result<void> report_payloads(ShardId shard) {
    CorruptPayloadsById& corrupt = corrupt_payloads_[shard.value];
    if (corrupt.empty()) return {};
    file_->set_quiet(true);  // these tables have been checked
    ErasedRowSet erased;
    std::map<QueueId, std::string> names;
    const auto place = [&](MessageId id, QueueId queue) {
      if (const auto found = corrupt.find(id); found != corrupt.end()) found->second.queue = queue;
    };
    auto read = file_->each(in_use(shard).name(erased_table), [&](const PageRow& row) {
      if (verify_row(shard, erased_table, row.key, row.value)) erased.add(row);
    });
    if (!read) return read;
    read = each<engine::MessageRow>(shard, [&](const engine::MessageKey& key, const engine::MessageRow& row) {
      if (!erased.contains(engine::TableId::messages, {key.queue, key.sequence}))
        place(row.id(key), key.queue);
    });
    if (!read) return read;
    read = each<engine::MovingRow>(shard, [&](auto& key, auto& row) { place(row.id, key.queue); });
    if (!read) return read;
    read = each<engine::ConfigRow>(shard, [&](auto& key, auto& row) { names[key.queue] = row.config.name; });
    if (!read) return read;
    for (const auto& [id, payload] : corrupt) {
      if (erased.contains(engine::TableId::payloads, id)) continue;
      const std::string& queue = names[payload.queue];
      const std::string what = fmt::format(
          "shard {}: the payload of message {:016x}{:016x}{} does not match its checksum", shard.value,
          id.incarnation.value, id.sequence.value, queue.empty() ? "" : " of queue \"" + queue + '"');
      out_->damages.add({file_->name(), payload.page * file_->meta().page_size, what, id, queue});
    }
    return {};
  }

  InspectedFile* file_;
  InspectedStore* out_;
  std::map<QueueId, engine::QueueRow> counters_;
  BucketChecksum contents_;
  std::array<CorruptPayloadsById, InspectedStore::shards> corrupt_payloads_;
};

}  // namespace

Result<void> inspect_state(InspectedFile& file, bool check, InspectedStore& out) {
  return StateInspection(file, out).run(check);
}

Result<void> inspect_applied(InspectedFile& file, InspectedStore& out) {
  StateInspection inspection(file, out);
  for (std::uint32_t shard = 0; shard < InspectedStore::shards; ++shard) {
    if (auto read = inspection.read_applied(ShardId(shard)); !read) return read;
  }
  return {};
}

}  // namespace peerq::storage
