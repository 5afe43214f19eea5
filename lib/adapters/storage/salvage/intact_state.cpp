#include "adapters/storage/salvage/intact_state.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "adapters/storage/integrity/row_checksum.hpp"
#include "adapters/storage/state/payload_parts.hpp"
#include "adapters/storage/state/state_table_names.hpp"

namespace peerq::storage {

namespace {

/// Searches the intact rows of one tree. Searches in key order need no seek.
class IntactTree {
 public:
  IntactTree(ShardId shard, engine::TableId table, TableReader reader)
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
  void advance() {
    do {
      row_ = reader_.next();
    } while (row_ && !is_part(*row_) && !verify_row(shard_, table_, row_->key, row_->value));
  }
  /// A payload that takes several rows is verified as a whole.
  bool is_part(const PageRow& row) const {
    return table_ == engine::TableId::payloads && row.key.size() == part_key_size;
  }

  ShardId shard_;
  engine::TableId table_;
  TableReader reader_;
  /// The last search and its result.
  std::optional<std::string> from_;
  std::optional<PageRow> row_;
};

using DetachedLeaves = std::vector<const DetachedLeaf*>;

/// Searches a table's tree together with its detached leaves, whose key ranges may overlap. If several have a
/// key, the tree's row counts.
class IntactTable {
 public:
  IntactTable(const DamagedFile& file, ShardId shard, engine::TableId table, const std::string& name,
              DetachedLeaves leaves)
      : file_(&file),
        shard_(shard),
        table_(table),
        tree_(shard, table, file.read(name)),
        leaves_(std::move(leaves)),
        least_keys_(leaves_.size()) {
    std::ranges::sort(leaves_, {}, &DetachedLeaf::last_key);
    for (std::size_t at = leaves_.size(); at-- > 0;) {
      least_keys_[at] = leaves_[at]->first_key;
      if (at + 1 < leaves_.size()) least_keys_[at] = std::min(least_keys_[at], least_keys_[at + 1]);
    }
  }

  /// The first row whose key is at least `from`.
  std::optional<PageRow> first(const std::string& from) {
    constexpr std::size_t open_leaves_max = 64;
    if (open_leaves_.size() > open_leaves_max) open_leaves_.clear();
    std::optional<PageRow> best = tree_.first(from);
    const auto is_better = [&best](std::string_view key) { return !best || key < as_text(best->key); };
    const auto begin = std::ranges::lower_bound(leaves_, from, {}, &DetachedLeaf::last_key);
    for (auto at = static_cast<std::size_t>(begin - leaves_.begin());
         at < leaves_.size() && is_better(least_keys_[at]); ++at) {
      if (!is_better(leaves_[at]->first_key)) continue;
      const std::optional<PageRow>& row = open_leaf(*leaves_[at]).first(from);
      if (row && is_better(as_text(row->key))) best = row;
    }
    return best;
  }

 private:
  IntactTree& open_leaf(const DetachedLeaf& leaf) {
    if (const auto found = open_leaves_.find(leaf.page); found != open_leaves_.end()) return found->second;
    return open_leaves_.try_emplace(leaf.page, shard_, table_, file_->read(leaf)).first->second;
  }

  const DamagedFile* file_;
  ShardId shard_;
  engine::TableId table_;
  IntactTree tree_;
  /// Sorted by their last keys.
  DetachedLeaves leaves_;
  /// For each of `leaves_`: the least key in it and in all later ones.
  std::vector<std::string_view> least_keys_;
  /// The leaves that were read recently, by page number.
  std::map<std::uint64_t, IntactTree> open_leaves_;
};

using TableOfShard = std::pair<ShardId, engine::TableId>;

/// The tables to which a leaf may belong. A row's checksum covers its shard and table. The part of a payload
/// has no checksum of its own, so its leaf is offered to both shards of queues.
std::vector<TableOfShard> tables_of_leaf(TableReader rows) {
  while (const auto row = rows.next()) {
    for (std::uint32_t number = 0; number < durable_shards; ++number) {
      const ShardId shard(number);
      for (const StateTableName& table : state_table_names) {
        if (table.is_of(shard) && verify_row(shard, table.id, row->key, row->value))
          return {TableOfShard(shard, table.id)};
      }
    }
    if (row->key.size() == part_key_size && !row->is_table)
      return {{data_shard, engine::TableId::payloads}, {interval_shard, engine::TableId::payloads}};
  }
  return {};
}

class IntactSnapshot final : public Snapshot {
 public:
  explicit IntactSnapshot(std::map<engine::TableId, IntactTable> tables) : tables_(std::move(tables)) {}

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
    if (row->key.size() == payload_key_size)  // `IntactTree` has verified it
      return SharedBytes::copy(row->value.first(row->value.size() - row_checksum_size));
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
  std::optional<PageRow> first(engine::TableId table, const std::string& from) {
    const auto found = tables_.find(table);
    return found != tables_.end() ? found->second.first(from) : std::nullopt;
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

IntactState::IntactState(const DamagedFile& file, const SetsInUse& sets) {
  std::map<TableOfShard, DetachedLeaves> detached;
  for (const DetachedLeaf& leaf : file.detached) {
    for (const TableOfShard& table : tables_of_leaf(file.read(leaf))) detached[table].push_back(&leaf);
  }
  for (std::uint32_t number = 0; number < durable_shards; ++number) {
    const ShardId shard(number);
    std::map<engine::TableId, IntactTable> tables;
    for (const StateTableName& table : state_table_names) {
      if (!table.is_of(shard)) continue;
      const std::string name = state_table_name(shard, sets[number], table.name);
      DetachedLeaves& leaves = detached[{shard, table.id}];
      if (file.complete_tables.contains(name)) leaves.clear();
      if (!leaves.empty()) uses_detached_leaves_ = true;
      if (file.rows(name) != 0 || !leaves.empty())
        tables.try_emplace(table.id, file, shard, table.id, name, std::move(leaves));
    }
    snapshots_[number] = std::make_shared<IntactSnapshot>(std::move(tables));
  }
}

}  // namespace peerq::storage
