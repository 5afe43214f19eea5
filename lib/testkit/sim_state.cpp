#include "testkit/sim_state.hpp"

#include <iterator>
#include <utility>

#include "adapters/storage/integrity/row_checksum.hpp"

namespace peerq::testkit {

namespace {

class SimSnapshot final : public storage::Snapshot {
 public:
  SimSnapshot(const SimTables& tables, const storage::SetsInUse& in_use, std::function<void()> on_read = {})
      : tables_(tables), in_use_(in_use), on_read_(std::move(on_read)) {}

  bool empty(ShardId shard, engine::TableId table) const noexcept override {
    const auto* rows = find(shard, table);
    return rows == nullptr || rows->empty();
  }

  std::optional<Bytes> get(ShardId shard, engine::TableId table, Bytes key) override {
    if (on_read_) on_read_();
    const auto* rows = find(shard, table);
    if (rows == nullptr) return std::nullopt;
    const auto* row = rows->find(as_text(key));
    return row == nullptr ? std::nullopt : std::optional<Bytes>(as_bytes(row->second));
  }

  std::optional<Bytes> next(ShardId shard, engine::TableId table, Bytes from, bool after) override {
    if (on_read_) on_read_();
    const auto* rows = find(shard, table);
    if (rows == nullptr) return std::nullopt;
    const auto* row = rows->next(as_text(from), after);
    return row == nullptr ? std::nullopt : std::optional<Bytes>(as_bytes(row->first));
  }

  Result<SharedBytes> payload(ShardId shard, MessageId id) override {
    std::string key;
    storage::payload_key(id, key);
    const auto bytes = get(shard, engine::TableId::payloads, as_bytes(key));
    if (!bytes) return Error(errc::corrupt, "a payload is missing");
    return SharedBytes::copy(*bytes);
  }

  std::uint64_t pages(ShardId shard, engine::TableId table) const noexcept override {
    const auto* rows = find(shard, table);
    return rows == nullptr ? 0 : rows->size() / 64 + 1;
  }
  std::uint64_t pages_per_row(ShardId, engine::TableId) const noexcept override { return 1'024 / 16; }

 private:
  const SimTable* find(ShardId shard, engine::TableId table) const noexcept {
    if (shard.value >= in_use_.size()) return nullptr;
    const auto found = tables_.find({shard, in_use_[shard.value], table});
    return found == tables_.end() ? nullptr : found->second.get();
  }

  SimTables tables_;
  storage::SetsInUse in_use_;
  std::function<void()> on_read_;
};

/// Collects a checkpoint's rows as changed copies of tables. What callers promise is checked: the order of
/// the keys, and whether a row exists.
class SimSink final : public storage::RowSink {
 public:
  SimSink(ShardId shard, storage::TableSet set, const SimTables& before)
      : shard_(shard), set_(set), before_(before) {}

  Result<void> put(engine::TableId table, Bytes key, Bytes value, bool exists_below) override {
    auto rows = rows_of(table, key, exists_below);
    if (!rows) return std::move(rows).error();
    (*rows)->put(as_text(key), as_text(value));
    return {};
  }
  Result<void> put_payload(MessageId id, Bytes payload, bool exists_below) override {
    std::string key;
    storage::payload_key(id, key);
    return put(engine::TableId::payloads, as_bytes(key), payload, exists_below);
  }
  Result<void> erase(engine::TableId table, Bytes key) override {
    auto rows = rows_of(table, key, true);
    if (!rows) return std::move(rows).error();
    (*rows)->erase(as_text(key));
    return {};
  }
  storage::ReadResult erase_payload(MessageId id) override {
    std::string key;
    storage::payload_key(id, key);
    if (const auto* row = changed(engine::TableId::payloads).find(key)) removed_bytes_ += row->second.size();
    return erase(engine::TableId::payloads, as_bytes(key));
  }
  std::uint64_t removed_bytes() const noexcept override { return removed_bytes_; }

  /// The changes become the state, all in one step.
  void install(SimTables& tables) {
    for (auto& [table, rows] : changed_) tables[{shard_, set_, table}] = std::move(rows);
  }

 private:
  /// The rows that are changed; an error if a promise is broken.
  Result<SimTable*> rows_of(engine::TableId table, Bytes key, bool exists) {
    const std::string_view text = as_text(key);
    if (table == last_table_ && text <= last_key_) return Error(errc::corrupt, "keys do not ascend");
    last_table_ = table;
    last_key_ = text;
    SimTable& rows = changed(table);
    if ((rows.find(text) != nullptr) == exists) return &rows;
    return Error(errc::corrupt, exists ? "a row is missing" : "a row is in the way");
  }

  SimTable& changed(engine::TableId table) {
    auto& rows = changed_[table];
    if (rows == nullptr) {
      const auto found = before_.find({shard_, set_, table});
      rows =
          found == before_.end() ? std::make_shared<SimTable>() : std::make_shared<SimTable>(*found->second);
    }
    return *rows;
  }

  ShardId shard_;
  storage::TableSet set_;
  const SimTables& before_;
  std::map<engine::TableId, std::shared_ptr<SimTable>> changed_;
  std::optional<engine::TableId> last_table_;
  std::string last_key_;
  std::uint64_t removed_bytes_ = 0;
};

/// What one change copies at most.
constexpr std::size_t part_rows_max = 32;

}  // namespace

SimTable::Parts::const_iterator SimTable::part_of(std::string_view key) const {
  return parts_.empty() ? parts_.end() : std::prev(parts_.upper_bound(key));
}

SimTable::Parts::iterator SimTable::own_part(std::string_view key) {
  if (parts_.empty()) return parts_.emplace(std::string(), std::make_shared<Rows>()).first;
  const auto part = std::prev(parts_.upper_bound(key));
  if (part->second.use_count() > 1) part->second = std::make_shared<Rows>(*part->second);
  return part;
}

const SimTable::Row* SimTable::find(std::string_view key) const {
  const auto part = part_of(key);
  if (part == parts_.end()) return nullptr;
  const auto row = part->second->find(key);
  return row == part->second->end() ? nullptr : &*row;
}

const SimTable::Row* SimTable::next(std::string_view key, bool after) const {
  for (auto part = part_of(key); part != parts_.end(); ++part) {
    const Rows& rows = *part->second;
    const auto row = after ? rows.upper_bound(key) : rows.lower_bound(key);
    if (row != rows.end()) return &*row;
  }
  return nullptr;
}

void SimTable::put(std::string_view key, std::string_view value) {
  const auto part = own_part(key);
  Rows& rows = *part->second;
  const auto row = rows.lower_bound(key);
  if (row != rows.end() && row->first == key) {
    bytes_ += value.size() - row->second.size();
    row->second = value;
    return;
  }
  rows.emplace_hint(row, key, value);
  ++count_;
  bytes_ += key.size() + value.size();
  if (rows.size() > part_rows_max) halve(part);
}

void SimTable::halve(Parts::iterator part) {
  Rows& rows = *part->second;
  auto upper = std::make_shared<Rows>();
  while (upper->size() < part_rows_max / 2)
    upper->insert(upper->begin(), rows.extract(std::prev(rows.end())));
  std::string bound = upper->begin()->first;
  parts_.emplace_hint(std::next(part), std::move(bound), std::move(upper));
}

void SimTable::erase(std::string_view key) {
  if (find(key) == nullptr) return;
  const auto part = own_part(key);
  Rows& rows = *part->second;
  const auto row = rows.find(key);
  --count_;
  bytes_ -= row->first.size() + row->second.size();
  rows.erase(row);
  if (rows.empty() && part != parts_.begin()) parts_.erase(part);
}

SimState::SimState(SimTables& durable, Sync sync, storage::SetsInUse in_use, std::function<void()> on_read)
    : durable_(durable), sync_(std::move(sync)), in_use_(in_use), on_read_(std::move(on_read)) {}

Result<void> SimState::write(ShardId shard, const storage::RowSource& rows) {
  return write_set(shard, in_use_[shard.value], rows);
}

Result<void> SimState::write_set(ShardId shard, storage::TableSet set, const storage::RowSource& rows) {
  SimSink sink(shard, set, durable_);
  if (auto given = rows.write_to(sink); !given) return given;
  if (auto synced = sync_(); !synced) return synced;
  sink.install(durable_);  // durable: the whole checkpoint in one step
  return {};
}

Result<void> SimState::refresh(ShardId shard) {
  snapshots_[shard.value] = std::make_shared<SimSnapshot>(durable_, in_use_, on_read_);
  return {};
}

Result<std::shared_ptr<storage::Snapshot>> SimState::pin() {
  return std::shared_ptr<storage::Snapshot>(std::make_shared<SimSnapshot>(durable_, in_use_));
}

Result<void> SimState::write_staging(ShardId shard, const storage::RowSource& rows) {
  return write_set(shard, storage::other_set(in_use_[shard.value]), rows);
}

/// One table at a time.
Result<void> SimState::collect_staging(ShardId shard) {
  if (auto synced = sync_(); !synced) return synced;
  const auto first = durable_.lower_bound({shard, storage::other_set(in_use_[shard.value]), {}});
  if (has_staging_rows(shard)) durable_.erase(first);
  return {};
}

bool SimState::has_staging_rows(ShardId shard) const noexcept {
  const storage::TableSet set = storage::other_set(in_use_[shard.value]);
  const auto first = durable_.lower_bound({shard, set, {}});
  return first != durable_.end() && std::get<0>(first->first) == shard && std::get<1>(first->first) == set;
}

void SimState::swap_sets(ShardId shard) noexcept {
  in_use_[shard.value] = storage::other_set(in_use_[shard.value]);
}

std::uint64_t SimState::bytes(const SimTables& tables) noexcept {
  std::uint64_t sum = 0;
  for (const auto& [name, rows] : tables) sum += rows->bytes();
  return sum;
}

}  // namespace peerq::testkit
