#include "storage/salvage/intact_state.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "storage/integrity/row_checksum.hpp"
#include "storage/state/payload_parts.hpp"
#include "storage/state/state_table_names.hpp"

namespace peerq::storage {

namespace {

/// Searches the intact rows of one table. Searches in key order need no seek.
class IntactTable {
 public:
  IntactTable(ShardId shard, engine::TableId table, TableReader reader)
      : shard_(shard), table_(table), reader_(std::move(reader)) {}

  /// The first row whose key is at least `from`.
  const std::optional<PageRow>& first(std::string from) {
    const auto is_before = [&] { return row_ && as_text(row_->key) < from; };
    const bool is_ahead = from_ && *from_ <= from;
    if (is_ahead && is_before()) advance();
    if (!is_ahead || is_before()) {
      reader_.seek(as_bytes(from));
      advance();
    }
    from_ = std::move(from);
    return row_;
  }

 private:
  /// A payload may take several rows, and is verified as a whole.
  void advance() {
    do {
      row_ = reader_.next();
    } while (row_ && table_ != engine::TableId::payloads &&
             !verify_row(shard_, table_, row_->key, row_->value));
  }

  ShardId shard_;
  engine::TableId table_;
  TableReader reader_;
  /// The last search and its result.
  std::optional<std::string> from_;
  std::optional<PageRow> row_;
};

class IntactSnapshot final : public Snapshot {
 public:
  IntactSnapshot(const DamagedFile& file, ShardId shard, TableSet set) {
    for (const StateTableName& table : state_table_names) {
      const std::string name = state_table_name(shard, set, table.name);
      if (table.is_of(shard) && file.rows(name) != 0)
        tables_.try_emplace(table.id, shard, table.id, *file.read(name));
    }
  }

  bool empty(ShardId, engine::TableId table) const noexcept override { return !tables_.contains(table); }
  std::uint64_t pages(ShardId, engine::TableId) const noexcept override { return 0; }
  std::uint64_t pages_per_row(ShardId, engine::TableId) const noexcept override { return 0; }

  std::optional<Bytes> get(ShardId, engine::TableId table, Bytes key) override {
    const std::string wanted(as_text(key));
    const auto row = first(table, wanted);
    return row && as_text(row->key) == wanted ? std::optional(kept(table, row->value)) : std::nullopt;
  }

  std::optional<Bytes> next(ShardId, engine::TableId table, Bytes from, bool after) override {
    const auto row = first(table, std::string(as_text(from)).append(after ? 1 : 0, '\0'));
    return row ? std::optional(kept(table, row->key)) : std::nullopt;
  }

  Result<SharedBytes> payload(ShardId shard, MessageId id) override {
    constexpr auto table = engine::TableId::payloads;
    std::string key;
    payload_key(id, key);
    const auto row = first(table, key);
    if (!row || !belongs_to(row->key, as_bytes(key))) return errc::corrupt;
    if (row->key.size() == payload_key_size) {
      const auto bytes = verify_row(shard, table, row->key, row->value);
      return bytes ? Result<SharedBytes>(SharedBytes::copy(*bytes)) : errc::corrupt;
    }
    if (row->value.size() < chain_head_size) return errc::corrupt;
    std::uint32_t expected = 0;
    engine::RowReader(row->value.first(sizeof(expected))).field(expected);
    std::string bytes(as_text(row->value.subspan(chain_head_size)));
    for (auto part = following(*row); part && belongs_to(part->key, as_bytes(key)); part = following(*part))
      bytes += as_text(part->value);
    if (expected != row_checksum(shard, table, as_bytes(key), as_bytes(bytes))) return errc::corrupt;
    return SharedBytes::copy(as_bytes(bytes));
  }

 private:
  std::optional<PageRow> first(engine::TableId table, std::string from) {
    const auto found = tables_.find(table);
    return found != tables_.end() ? found->second.first(std::move(from)) : std::nullopt;
  }
  std::optional<PageRow> following(const PageRow& part) {
    return first(engine::TableId::payloads, std::string(as_text(part.key)) + '\0');
  }
  /// The readers of sorted runs keep views of filters and blocks.
  Bytes kept(engine::TableId table, Bytes bytes) {
    return table == runs_table ? as_bytes(*run_bytes_.emplace(as_text(bytes)).first) : bytes;
  }

  std::map<engine::TableId, IntactTable> tables_;
  std::set<std::string> run_bytes_;
};

}  // namespace

Result<DamagedFile> DamagedFile::open(const std::string& path) {
  auto file = PageFile::open(path);
  if (file.error() == errc::corrupt) return DamagedFile();
  if (file.error() == errc::node_failed) return Error(errc::data_dir_unsupported, file.error().detail);
  if (!file) return std::move(file).error();
  std::vector<std::byte> start(std::min<std::uint64_t>(file->size(), meta_pages_size));
  (void)file->read(0, start);  // what cannot be read stays zeros
  DamagedFile out;
  if (const auto meta = read_surviving_meta(start)) {
    out.meta = *meta;
    out.trees = read_tables(*file, *meta, [](auto, auto) {}).trees;
  }
  out.file.emplace(std::move(*file));
  return out;
}

std::optional<TableReader> DamagedFile::read(std::string_view table) const {
  const auto tree = trees.find(table);
  if (tree == trees.end()) return std::nullopt;
  return TableReader(*file, meta, tree->second, [](auto, auto) {});
}

std::uint64_t DamagedFile::rows(std::string_view table) const {
  const auto tree = trees.find(table);
  return tree != trees.end() ? tree->second.rows : 0;
}

IntactState::IntactState(const DamagedFile& file, const SetsInUse& sets) {
  for (std::uint32_t shard = 0; shard < durable_shards; ++shard)
    snapshots_[shard] = std::make_shared<IntactSnapshot>(file, ShardId(shard), sets[shard]);
}

}  // namespace peerq::storage
