#pragma once
// The lowest level of the delta tables: reads typed, verified rows from a StateStore's read snapshot. It
// caches the last search of each table, because the engine searches the same key range repeatedly.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "adapters/storage/integrity/row_checksum.hpp"
#include "adapters/storage/runs/run_reader.hpp"
#include "adapters/storage/state/state_store.hpp"
#include "adapters/storage/tables/row_list.hpp"
#include "peerq/base/queue_option_table.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::storage {

/// One shard's tables on disk.
/// **Thread** the shard's strand.
/// **Errors** throws engine::TablesFailure: corrupt, node_failed; version_mismatch for a field or a queue
/// option of a newer version.
class DiskBase {
 public:
  DiskBase(ShardId shard, const StateStore& store);

  template <class Row>
  std::optional<Row> find(const typename Row::Key& key) const {
    Snapshot& snapshot = current();
    if (!is_in_runs(Row::table) && snapshot.empty(shard_, Row::table)) return std::nullopt;
    disk_key<Row>(key, key_);
    const auto bytes = read_row(snapshot, Row::table);
    if (!bytes) return std::nullopt;
    Row row;
    if (!engine::decode_row<Row>(*bytes, row)) newer(Row::table);
    if constexpr (requires { row.config.options; }) {
      if (Error error = peerq::detail::check_options_known(row.config.options); error != errc::ok)
        throw engine::TablesFailure{Error(errc::version_mismatch, std::move(error.detail))};
    }
    return row;
  }

  /// The first key that is at least `from` (greater, if `after`); null if there is none. The pointer is valid
  /// until the next call.
  template <class Row>
  const typename Row::Key* next(const typename Row::Key& from, bool after) const {
    Snapshot& snapshot = current();
    if (!is_in_runs(Row::table) && snapshot.empty(shard_, Row::table)) return nullptr;
    auto& last = last_of<Row>();
    if (last.answers(from, after)) return last.key();
    disk_key<Row>(from, key_);
    const auto found = next_key(snapshot, Row::table, after);
    last.known = false;
    last.exists = found.has_value();
    if (found && !read_disk_key<Row>(*found, last.found)) damaged(Row::table);
    last.from = from;
    last.after = after;
    last.known = true;
    return last.key();
  }

  /// A handle that fetches the payload later, from the current snapshot, regardless of what is written
  /// meanwhile.
  std::shared_ptr<engine::PayloadSource> payload(MessageId id) const;

  /// See Snapshot::pages.
  std::uint64_t pages(engine::TableId table) const { return current().pages(shard_, table); }
  /// See Snapshot::pages_per_row.
  std::uint64_t payload_pages_per_row() const {
    return current().pages_per_row(shard_, engine::TableId::payloads);
  }

 private:
  /// The last search of a table. No key lies between `from` and `found`.
  template <class Row>
  struct Search {
    /// Whether the other fields are valid.
    bool known = false;
    bool after = false;
    /// Whether a key was found.
    bool exists = false;
    typename Row::Key from{};
    typename Row::Key found{};

    const typename Row::Key* key() const noexcept { return exists ? &found : nullptr; }

    /// Whether the given search must have the same result as this one.
    bool answers(const typename Row::Key& asked, bool asked_after) const {
      if (!known || asked < from || (after && !asked_after && asked == from)) return false;
      return !exists || asked < found || (asked == found && !asked_after);
    }
  };

  template <class Row>
  Search<Row>& last_of() const {
    if constexpr (is_dense<Row>) {
      return last_message_;
    } else {
      return last_;
    }
  }
  /// The shard's current snapshot. Clears the cached searches if it has changed.
  Snapshot& current() const {
    const auto& now = store_->snapshot(shard_);
    // Compare owners, not addresses: a new snapshot may reuse the address of a destroyed one.
    if (now.owner_before(seen_) || seen_.owner_before(now)) reset_cache(now);
    return *now;
  }
  void reset_cache(const std::shared_ptr<Snapshot>& now) const;
  /// The verified row for `key_`, and the first key at or after it (only after it, if `after`).
  std::optional<Bytes> read_row(Snapshot& snapshot, engine::TableId table) const;
  std::optional<Bytes> next_key(Snapshot& snapshot, engine::TableId table, bool after) const;
  [[noreturn]] void damaged(engine::TableId table) const;
  [[noreturn]] void newer(engine::TableId table) const;

  ShardId shard_;
  const StateStore* store_;
  /// The snapshot for which the cached searches are valid.
  mutable std::weak_ptr<const Snapshot> seen_;
  /// A reused buffer for encoding keys.
  mutable std::string key_;
  mutable OrderedRows::Each<Search> last_;
  mutable Search<engine::MessageRow> last_message_;
  /// One for each of `tables_in_runs`.
  mutable std::vector<RunReader> run_readers_;
};

}  // namespace peerq::storage
