// Inspects the log file.

#include <fmt/format.h>

#include <algorithm>

#include "adapters/storage/inspect/inspected_file.hpp"
#include "adapters/storage/log/lmdb_log.hpp"
#include "peerq/engine/rows/layout.hpp"

namespace peerq::storage {

namespace {

/// Decodes a key that consists of one number.
template <class Number>
std::optional<Number> number_key(Bytes key) {
  Number number{};
  engine::KeyReader reader(key);
  reader.field(number);
  return reader.finished() ? std::optional(number) : std::nullopt;
}

class LogInspection {
 public:
  LogInspection(InspectedFile& file, InspectedStore& out) : file_(&file), out_(&out) {}

  Result<void> run(bool check) {
    const std::uint64_t damages = out_->damages.count();
    if (auto read = read_states(); !read) return read;
    for (std::uint32_t shard = 0; shard < InspectedStore::shards; ++shard) read_end(ShardId(shard), check);
    if (!check) return {};
    for (std::uint32_t shard = 0; shard < InspectedStore::shards; ++shard) {
      if (auto checked = check_records(ShardId(shard)); !checked) return checked;
    }
    if (out_->damages.count() == damages) file_->check_commit(contents_);
    return {};
  }

 private:
  static std::string table_of(ShardId shard) { return fmt::format("{}.records", shard.value); }

  /// Reads the hard states, the snapshot metadata and the directory's identity.
  Result<void> read_states() {
    auto read = file_->each("hard_states", [&](const PageRow& row) {
      add_contents(row.value);
      const auto shard = shard_in(row);
      const auto hard = shard ? read_hard_state(*shard, row.value) : std::nullopt;
      if (!hard) return damaged(row, "a term and vote do not match their checksum");
      out_->shard[shard->value].log.hard = *hard;
    });
    if (!read) return read;
    read = file_->each("snapshots", [&](const PageRow& row) {
      add_contents(row.value);
      const auto shard = shard_in(row);
      const auto snapshot = shard ? read_snapshot_meta(*shard, row.value) : std::nullopt;
      if (!snapshot) return damaged(row, "snapshot metadata do not match their checksum");
      out_->shard[shard->value].log.snapshot = *snapshot;
    });
    if (!read) return read;
    return file_->each("identity", [&](const PageRow& row) {
      add_contents(row.value);
      out_->identity = read_identity(row.value);
      if (!out_->identity) damaged(row, "the directory's identity does not match its checksum");
      if (as_text(row.key) != identity_key) damaged(row, "the key of the directory's identity is damaged");
    });
  }

  /// Finds the first and last index of the shard's log, and the last term.
  void read_end(ShardId shard, bool check) {
    InspectedShard& found = out_->shard[shard.value];
    port::ShardLogState& log = found.log;
    found.log_bytes = file_->bytes(table_of(shard));
    log.first = next(log.snapshot.index);
    log.last = log.snapshot.index;
    log.last_term = log.snapshot.term;
    TableReader reader = file_->silent_reader(table_of(shard));  // owns the row's bytes
    const auto row = reader.last();
    const PageTree tree = file_->tree(table_of(shard));
    const auto unreadable = [&] {
      // A full check finds this corruption again when it reads all records.
      if (!check) file_->damaged(tree.root, fmt::format("log of shard {}: its end is damaged", shard.value));
    };
    if (!row) {
      if (tree.rows != 0) unreadable();
      return;
    }
    add_contents(row->value);
    const auto index = number_key<LogIndex>(row->key);
    if (!index || *index <= log.snapshot.index) return;  // trimmed, not yet removed
    log.last = *index;
    const auto term = read_record_term(shard, *index, row->value);
    if (!term) return unreadable();
    log.last_term = *term;
  }

  Result<void> check_records(ShardId shard) {
    const port::ShardLogState& log = out_->shard[shard.value].log;
    LogIndex expected = log.first;
    pages_damaged_ = file_->pages_damaged();
    auto read = file_->each(table_of(shard), [&](const PageRow& row) {
      const auto index = number_key<LogIndex>(row.key);
      if (!index) return damaged(row, fmt::format("log of shard {}: a key is damaged", shard.value));
      if (*index < log.first) return;
      if (*index != expected) missing(shard, row.page, expected, *index);
      expected = next(*index);
      if (!read_record(shard, *index, row.value)) {
        damaged(row, fmt::format("log of shard {}: record {} does not match its checksum", shard.value,
                                 index->value));
      }
    });
    if (read && expected <= log.last)
      missing(shard, file_->tree(table_of(shard)).root, expected, next(log.last));
    return read;
  }

  /// Reports a gap, unless a corrupt page that explains it was reported already.
  void missing(ShardId shard, std::uint64_t page, LogIndex first, LogIndex end) {
    if (file_->pages_damaged() != pages_damaged_) return;
    file_->damaged(page, fmt::format("log of shard {}: records {} to {} are missing", shard.value,
                                     first.value, end.value - 1));
  }

  /// Adds a value to the checksum that LmdbLog::contents computes.
  void add_contents(Bytes value) {
    std::uint64_t value_checksum = 0;
    engine::RowReader(value.first(std::min<std::size_t>(8, value.size()))).field(value_checksum);
    contents_ ^= value_checksum;
  }

  std::optional<ShardId> shard_in(const PageRow& row) const {
    const auto shard = number_key<ShardId>(row.key);
    return shard && shard->value < InspectedStore::shards ? shard : std::nullopt;
  }
  void damaged(const PageRow& row, std::string_view what) const { file_->damaged(row.page, what); }

  InspectedFile* file_;
  InspectedStore* out_;
  std::uint64_t contents_ = 0;
  /// The file's count of corrupt pages before the current table was read.
  std::uint64_t pages_damaged_ = 0;
};

}  // namespace

Result<void> inspect_log(InspectedFile& file, bool check, InspectedStore& out) {
  return LogInspection(file, out).run(check);
}

}  // namespace peerq::storage
