#pragma once
// One level of the delta tables: the changes made since the level below was written. An entry is a row or a
// tombstone. It also records whether a lower level has a row with that key; if none has, erasing the row
// leaves no tombstone.

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

#include "adapters/storage/integrity/bucket_checksum.hpp"
#include "adapters/storage/integrity/row_checksum.hpp"
#include "adapters/storage/runs/run_tables.hpp"
#include "adapters/storage/state/erased_rows.hpp"
#include "adapters/storage/state/state_store.hpp"
#include "adapters/storage/tables/hashed_table.hpp"
#include "adapters/storage/tables/ordered_table.hpp"
#include "adapters/storage/tables/row_list.hpp"
#include "adapters/storage/tables/segment_table.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/base/bytes.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::storage {

/// A delta keeps payloads where they are, in their log entries, so storing one takes no allocation and no
/// copy. One payload can then keep a whole entry in memory, so the budget counts entries instead of payloads.
///
/// Counts the buffers that the payloads of one delta level keep in memory.
/// **Thread** one at a time; the payloads may be released on any.
class RetainedEntries {
 public:
  /// Returns `payload` with an owner that counts its buffer: `entry` if it lies there, otherwise itself.
  /// A small part of a large entry is copied, because readers may keep it after the delta is gone.
  SharedBytes retain(const SharedBytes& payload, Bytes entry) {
    const bool is_inside = contains(entry, payload.bytes());
    if (is_inside && entry.size() > std::max(shared_entry_max, 2 * payload.size())) {
      const SharedBytes copy = SharedBytes::copy(payload.bytes());
      return {std::make_shared<Buffer>(copy, total_), copy.bytes()};
    }
    std::shared_ptr<Buffer> buffer = is_inside && entry.data() == last_start_ ? last_.lock() : nullptr;
    if (buffer == nullptr) {
      buffer = std::make_shared<Buffer>(is_inside ? payload.slice(entry) : payload, total_);
      last_ = buffer;
      last_start_ = is_inside ? entry.data() : nullptr;
    }
    return {std::move(buffer), payload.bytes()};
  }

  /// The size of all buffers of which a payload is still in use, here or by a reader.
  std::size_t bytes() const noexcept { return total_->load(std::memory_order_relaxed); }

 private:
  using Total = std::shared_ptr<std::atomic<std::size_t>>;

  /// Adds a buffer to the total for as long as it exists.
  class Buffer {
   public:
    Buffer(SharedBytes bytes, Total total) noexcept : bytes_(std::move(bytes)), total_(std::move(total)) {
      total_->fetch_add(bytes_.size() + buffer_overhead, std::memory_order_relaxed);
    }
    ~Buffer() { total_->fetch_sub(bytes_.size() + buffer_overhead, std::memory_order_relaxed); }
    Buffer(const Buffer&) = delete;
    Buffer& operator=(const Buffer&) = delete;

   private:
    SharedBytes bytes_;
    Total total_;
  };

  static constexpr std::size_t shared_entry_max = 2 * limits::entry_size_aim;
  /// The reference counts and allocation headers of a buffer and its `Buffer`.
  static constexpr std::size_t buffer_overhead = 128;

  static bool contains(Bytes whole, Bytes part) noexcept {
    const std::less<const std::byte*> less;
    return !less(part.data(), whole.data()) && less(part.data(), whole.data() + whole.size());
  }

  Total total_ = std::make_shared<std::atomic<std::size_t>>(0);
  /// The buffer of the last payload, and where it begins if it is an entry.
  std::weak_ptr<Buffer> last_;
  const std::byte* last_start_ = nullptr;
};

/// The result of looking up a key in one level.
template <class Row>
struct Entry {
  /// Whether the level has an entry for the key. If not, the caller must search the next level.
  bool known = false;
  /// Null for a tombstone.
  const Row* row = nullptr;
};

template <class Row>
struct KeyedEntry {
  /// Whether an entry was found. If not, the other fields are meaningless.
  bool exists = false;
  typename Row::Key key{};
  /// Null for a tombstone.
  const Row* row = nullptr;
};

/// **Thread** one at a time. Once frozen, the strand may read it while another thread runs `write_to`.
class DeltaLevel {
 public:
  // Defined out of line, because they contain code for every table.
  DeltaLevel();
  ~DeltaLevel();

  template <class Row>
  Entry<Row> find(const typename Row::Key& key) const {
    if constexpr (is_dense<Row>) {
      const auto place = messages_.find(dense(key));
      if (!place) return {};
      return {true, (place.segment->erased & place.bit) != 0 ? nullptr : &place.value()};
    } else {
      const Cell<Row>* cell = table<Row>().find(key);
      if (cell == nullptr) return {};
      return {true, cell->erased ? nullptr : &cell->row};
    }
  }

  /// The first entry, including tombstones, whose key is at least `from` (greater, if `after`) and less than
  /// `to`.
  template <class Row>
  KeyedEntry<Row> next(const typename Row::Key& from, bool after, const typename Row::Key& to) const {
    if constexpr (is_dense<Row>) {
      DenseKey start = dense(from);
      if (after && ++start.number == 0) ++start.queue;
      const auto place = messages_.next(start);
      if (!place || !(place.key() < dense(to))) return {};
      const bool erased = (place.segment->erased & place.bit) != 0;
      return {true, message_key(place.key()), erased ? nullptr : &place.value()};
    } else {
      const auto at = table<Row>().next(from, after);
      if (!at || !(at.key() < to)) return {};
      return {true, at.key(), at.value().erased ? nullptr : &at.value().row};
    }
  }

  template <class Row>
  void insert(const typename Row::Key& key, const Row& row) {
    if constexpr (is_dense<Row>) {
      const auto place = messages_.find_or_insert(dense(key));
      mark_inserted(place);
      place.value() = row;
    } else {
      const auto [cell, made] = table<Row>().find_or_insert(key);
      table<Row>().written.note(key);
      PEERQ_ASSERT(made || cell->erased);
      cell->row = row;
      cell->erased = false;
      heap_bytes_ += heap_bytes(row) + heap_bytes(key);
    }
  }

  template <class Row>
  void update(const typename Row::Key& key, const Row& row) {
    if constexpr (is_dense<Row>) {
      const auto place = messages_.find_or_insert(dense(key));
      mark_updated(place);
      place.value() = row;
    } else {
      const auto [cell, made] = table<Row>().find_for_update(key);
      table<Row>().written.note(key);
      PEERQ_ASSERT(!cell->erased);
      if (made) cell->below = true;
      table<Row>().replaced += made ? 1 : 0;
      if constexpr (!std::is_trivially_copyable_v<Row>) {
        if (!made) heap_bytes_ -= std::min(heap_bytes_, heap_bytes(cell->row));
      }
      cell->row = row;
      heap_bytes_ += heap_bytes(row);
    }
  }

  template <class Row>
  void erase(const typename Row::Key& key) {
    if constexpr (is_dense<Row>) {
      mark_erased(messages_, messages_.find_or_insert(dense(key)));
    } else {
      auto& rows = table<Row>();
      const auto [cell, made] = rows.find_or_insert(key);
      rows.removed.note(key);
      PEERQ_ASSERT(!cell->erased);
      if (made) {
        cell->below = true;
        ++rows.replaced;
        heap_bytes_ += heap_bytes(key);
      } else {
        heap_bytes_ -= std::min(heap_bytes_, heap_bytes(cell->row) + (cell->below ? 0 : heap_bytes(key)));
      }
      if (!cell->below || PEERQ_PLANTED(lost_tombstone)) return rows.erase(key);
      cell->erased = true;
      cell->row = Row{};
    }
  }

  /// `entry` is the buffer of which `bytes` may be a slice.
  void insert_payload(MessageId id, const SharedBytes& bytes, Bytes entry) {
    const auto place = payloads_.find_or_insert(dense(id));
    mark_inserted(place);
    payload_bytes_ += bytes.size() + payload_overhead;
    place.value() = retained_.retain(bytes, entry);
  }

  void erase_payload(MessageId id) {
    const auto place = payloads_.find_or_insert(dense(id));
    if ((place.segment->present & place.bit) != 0) payload_bytes_ -= place.value().size() + payload_overhead;
    if (mark_erased(payloads_, place)) ++payloads_erased_;
  }

  /// Looks up a payload, as `find` does a row.
  Entry<SharedBytes> payload(MessageId id) const {
    const auto place = payloads_.find(dense(id));
    if (!place) return {};
    return {true, (place.segment->erased & place.bit) != 0 ? nullptr : &place.value()};
  }

  bool empty() const {
    return messages_.empty() && payloads_.empty() &&
           OrderedRows::for_each([&]<class Row>() { return table<Row>().empty(); });
  }

  /// Estimated bytes of memory. Payloads count at least what a checkpoint needs to write them.
  std::size_t memory() const {
    std::size_t sum =
        messages_.memory() + payloads_.memory() + std::max(retained_.bytes(), payload_bytes_) + heap_bytes_;
    OrderedRows::for_each([&]<class Row>() {
      if (!is_used<Row>()) return true;
      sum += table<Row>().memory() + (is_in_runs(Row::table) ? table<Row>().size() * run_entry_overhead : 0);
      return true;
    });
    return sum;
  }

  /// Estimates the leaf pages that writing this level makes dirty. Rows that arrived in key order share
  /// pages; any other row counts as one page, up to the size of its table. `pages_of` returns a table's pages
  /// on disk. `payload_pages_per_row` is in units of 1/1024 page.
  template <class PagesOf>
  std::size_t dirty_pages(std::uint64_t payload_pages_per_row, const PagesOf& pages_of,
                          std::size_t page_size = 4096) const {
    const std::size_t rows_per_page = page_size / usual_row_size;
    std::size_t sum = messages_.valued_count() + payloads_.valued_count() + payload_bytes_ / page_size +
                      erased_pages(payload_pages_per_row);
    std::size_t all_scattered = 0;
    OrderedRows::for_each([&]<class Row>() {
      const auto& rows = table<Row>();
      if (!is_used<Row>() || rows.empty()) return true;
      const std::size_t in_order = rows.size() / rows_per_page;
      sum += in_order;
      if (rows.scattered() == 0) return true;
      // Of a table that is stored in runs, only the rows left in its B-tree are changed in place.
      const std::size_t in_place = is_in_runs(Row::table) ? rows.replaced : rows.size();
      const std::size_t pages = pages_of(Row::table) + (is_in_runs(Row::table) ? 0 : in_order) + 1;
      const std::size_t scattered = std::min<std::size_t>({rows.scattered(), in_place, pages});
      sum += scattered;
      all_scattered += scattered;
      return true;
    });
    if (all_scattered == 0) return sum;
    return sum + std::min<std::size_t>(all_scattered, pages_of(bucket_table));
  }

  /// Whether at least `segments` segments have only tombstones, and these fill less than half of them.
  bool has_scattered_erases(std::size_t segments) const noexcept {
    const std::size_t erased = std::max(messages_.valueless_count(), payloads_.valueless_count());
    return erased >= segments && payloads_erased_ < 32 * erased;
  }

  /// Passes every entry to `sink`, with row checksums computed for `shard`. Stops at the first error.
  Result<void> write_to(ShardId shard, RowSink& sink) const;

  /// Makes the changes of the level directly above in this one.
  void absorb(const DeltaLevel& above);

 private:
  template <class Row>
  struct Cell {
    [[no_unique_address]] Row row{};
    /// The entry is a tombstone.
    bool erased = false;
    /// A lower level has a row with this key.
    bool below = false;
  };

  /// Counts the keys that were smaller than their predecessor. For random keys that is every second one.
  template <class Key>
  struct OrderTracker {
    Key last{};
    std::size_t jumps = 0;

    void note(const Key& key) {
      if (key_less(key, last)) ++jumps;
      last = key;
    }
  };
  /// Used for keys that contain strings: tracking would copy each key, and they arrive in no order anyway.
  struct NoOrderTracker {
    void note(const auto&) noexcept {}
  };

  template <class Key, class Value>
  using TableOf = std::conditional_t<HashedKey<Key>, HashedTable<Key, Value>, OrderedTable<Key, Value>>;

  template <class Row>
  struct Holder : TableOf<typename Row::Key, Cell<Row>> {
    static constexpr bool tracks_order = std::is_trivially_copyable_v<typename Row::Key>;
    std::conditional_t<tracks_order, OrderTracker<typename Row::Key>, NoOrderTracker> written;
    /// Tracked apart from the writes, because a queue grows at one end and shrinks at the other.
    std::conditional_t<tracks_order, OrderTracker<typename Row::Key>, NoOrderTracker> removed;
    /// The entries that update or erase a row of a lower level.
    std::size_t replaced = 0;

    /// Estimates how many changes arrived out of key order.
    std::size_t scattered() const noexcept {
      if constexpr (tracks_order) {
        return 2 * (written.jumps + removed.jumps);
      } else {
        return this->size();
      }
    }
  };

  static constexpr std::size_t payload_overhead = 48;
  /// What an entry takes again while a checkpoint sorts it and builds its run.
  static constexpr std::size_t run_entry_overhead = 96;
  static constexpr std::size_t usual_row_size = 128;

  template <class Row>
  static constexpr std::uint64_t table_bit = std::uint64_t{1} << static_cast<unsigned>(Row::table);

  template <class Row>
  bool is_used() const noexcept {
    return (used_tables_ & table_bit<Row>) != 0;
  }
  template <class Row>
  Holder<Row>& table() noexcept {
    used_tables_ |= table_bit<Row>;
    return ordered_;
  }
  template <class Row>
  const Holder<Row>& table() const noexcept {
    return ordered_;
  }

  /// Estimates the pages that erasing messages and payloads makes dirty. Beyond `scattered_segments_default`,
  /// tombstones either share pages or are deferred. Up to there, each may hit another page of its segment.
  std::size_t erased_pages(std::uint64_t payload_pages_per_row) const noexcept {
    const std::size_t segments = std::min(messages_.valueless_count() + payloads_.valueless_count(),
                                          2 * scattered_segments_default + payloads_erased_ / 32);
    const std::size_t spanned_rows = std::min(payloads_.valueless_count(), scattered_segments_default) *
                                     SegmentTable<SharedBytes>::segment_size;
    const std::size_t scattered =
        std::min<std::size_t>(payloads_erased_, spanned_rows * payload_pages_per_row / 1024);
    return segments + std::max<std::size_t>(scattered, payloads_erased_ * payload_pages_per_row / 1024);
  }

  template <class Position>
  static void mark_inserted(const Position& place) {
    PEERQ_ASSERT((place.segment->present & ~place.segment->erased & place.bit) == 0);
    place.segment->present |= place.bit;
    place.segment->erased &= ~place.bit;
  }

  template <class Position>
  static void mark_updated(const Position& place) {
    auto& segment = *place.segment;
    PEERQ_ASSERT((segment.erased & place.bit) == 0);
    if ((segment.present & place.bit) == 0) segment.below |= place.bit;
    segment.present |= place.bit;
  }

  /// Returns whether a tombstone was left.
  template <class Table, class Position>
  static bool mark_erased(Table& table, const Position& place) {
    mark_updated(place);
    auto& segment = *place.segment;
    if ((segment.below & place.bit) == 0 || PEERQ_PLANTED(lost_tombstone)) {
      const bool leaves_only_tombstones =
          segment.erased != 0 && (segment.present & ~place.bit) == segment.erased;
      table.remove(place);
      if (leaves_only_tombstones) table.release_values(segment);
      return false;
    }
    segment.erased |= place.bit;
    if constexpr (!std::is_trivially_copyable_v<std::remove_cvref_t<decltype(place.value())>>)
      place.value() = {};
    if (segment.present == segment.erased) table.release_values(segment);
    return true;
  }

  class Output;
  void write_messages(Output& output) const;
  Result<void> write_payloads(RowSink& sink) const;
  template <class Row>
  bool write_table(Output& output) const;
  /// `row` is null for a tombstone.
  template <class Row>
  void absorb_row(const typename Row::Key& key, const Row* row, bool exists_below);

  SegmentTable<engine::MessageRow> messages_;
  SegmentTable<SharedBytes> payloads_;
  OrderedRows::Each<Holder> ordered_;
  /// A bit for each of `ordered_` that may have been changed. The others are empty and own no memory, so the
  /// estimates that follow every entry need not load them.
  std::uint64_t used_tables_ = 0;
  RetainedEntries retained_;
  /// The size of the payloads on disk, including a fixed overhead for each.
  std::size_t payload_bytes_ = 0;
  /// Estimated heap bytes of the strings in rows and keys.
  std::size_t heap_bytes_ = 0;
  /// The number of payload tombstones created.
  std::size_t payloads_erased_ = 0;
};

}  // namespace peerq::storage
