#pragma once
// An in-memory table for keys that consist of a queue and a text chosen by users, such as deduplication ids.
// These are looked up and inserted in random order, and rarely read in key order. So the table is a hash
// table, and sorts its keys only when they are needed in order. It has the interface of OrderedTable.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "adapters/storage/runs/sort_key.hpp"
#include "os/checksum/checksum.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/engine/rows/deduplication_rows.hpp"
#include "peerq/engine/rows/group_rows.hpp"

namespace peerq::storage {

inline std::string_view key_text(const engine::DeduplicationRow::Key& key) noexcept { return key.id; }
inline std::string_view key_text(const engine::GroupNameRow::Key& key) noexcept { return key.name; }

template <class Key>
concept HashedKey = requires(const Key& key) { key_text(key); };

/// **Thread** one at a time. While there is no writer, a second thread may use `begin`.
template <class Key, class Value>
class HashedTable {
  struct Item {
    Key key{};
    Value value{};
  };
  /// The numbers of all items in key order.
  using Order = std::vector<std::uint32_t>;

 public:
  /// The position of a row, or the end of the table. Any insertion or removal invalidates it.
  struct Position {
    const HashedTable* table = nullptr;
    std::shared_ptr<const Order> order;
    std::size_t at = 0;

    explicit operator bool() const noexcept { return at < order->size(); }
    const Key& key() const noexcept { return table->item((*order)[at]).key; }
    const Value& value() const noexcept { return table->item((*order)[at]).value; }
    /// Items in key order are scattered in memory, so it loads the following ones ahead of time.
    void advance() noexcept {
      if (++at + 16 >= order->size()) return;
      __builtin_prefetch(&table->item((*order)[at + 16]));
      __builtin_prefetch(key_text(table->item((*order)[at + 8]).key).data());
    }
  };

  HashedTable() = default;
  HashedTable(const HashedTable&) = delete;
  HashedTable& operator=(const HashedTable&) = delete;

  const Value* find(const Key& key) const {
    if (size_ == 0) return nullptr;
    const Slot& slot = slots_[probe(key, hash_of(key))];
    return slot.is_used() ? &item(slot.item).value : nullptr;
  }

  /// Returns the value of `key`, default-constructed if the key was absent, and whether it was inserted.
  std::pair<Value*, bool> find_or_insert(const Key& key) {
    if (2 * size_ >= slots_.size()) grow();
    const std::uint32_t hash = hash_of(key);
    Slot& slot = slots_[probe(key, hash)];
    if (slot.is_used()) return {&item(slot.item).value, false};
    slot = {hash, allocate()};
    Item& added = item(slot.item);
    added.key = key;
    added.value = Value{};
    ++size_;
    order_.reset();
    return {&added.value, true};
  }

  std::pair<Value*, bool> find_for_update(const Key& key) { return find_or_insert(key); }

  void erase(const Key& key) {
    PEERQ_ASSERT(size_ != 0);
    std::size_t hole = probe(key, hash_of(key));
    PEERQ_ASSERT(slots_[hole].is_used());
    unused_.push_back(slots_[hole].item);
    // Move each following slot into the hole, unless that would put it before the start of its search.
    for (std::size_t at = (hole + 1) & mask(); slots_[at].is_used(); at = (at + 1) & mask()) {
      if (((at - slots_[at].hash) & mask()) < ((at - hole) & mask())) continue;
      slots_[hole] = slots_[at];
      hole = at;
    }
    slots_[hole] = {};
    --size_;
    order_.reset();
  }

  /// The first row whose key is at least `from` (greater, if `after`). Sorts the table if it has changed.
  Position next(const Key& from, bool after) const {
    if (order_ == nullptr) order_ = sorted();
    const auto found = std::partition_point(order_->begin(), order_->end(), [&](std::uint32_t number) {
      return after ? !(from < item(number).key) : item(number).key < from;
    });
    return {this, order_, static_cast<std::size_t>(found - order_->begin())};
  }

  /// Sorts the table on each call.
  Position begin() const { return {this, sorted(), 0}; }
  std::size_t size() const noexcept { return size_; }
  bool empty() const noexcept { return size_ == 0; }
  /// Estimated bytes of memory, excluding heap memory owned by keys and values.
  std::size_t memory() const noexcept {
    return chunks_.size() * chunk_items * sizeof(Item) + slots_.size() * sizeof(Slot);
  }

 private:
  static constexpr std::uint32_t chunk_items = 64;
  static constexpr std::uint32_t no_item = ~std::uint32_t{0};

  /// A place in the index, which uses linear probing and is at most half full.
  struct Slot {
    std::uint32_t hash = 0;
    std::uint32_t item = no_item;

    bool is_used() const noexcept { return item != no_item; }
  };

  /// The table's address is part of the seed, so that a client cannot prepare texts that collide.
  std::uint32_t hash_of(const Key& key) const noexcept {
    const std::uint64_t seed = key.queue.value + reinterpret_cast<std::uintptr_t>(this);
    return static_cast<std::uint32_t>(checksum(seed, as_bytes(key_text(key))));
  }
  std::size_t mask() const noexcept { return slots_.size() - 1; }
  Item& item(std::uint32_t number) const noexcept {
    return chunks_[number / chunk_items][number % chunk_items];
  }

  /// The slot of the key, or the free slot where it belongs.
  std::size_t probe(const Key& key, std::uint32_t hash) const noexcept {
    std::size_t at = hash & mask();
    while (slots_[at].is_used() && (slots_[at].hash != hash || item(slots_[at].item).key != key)) {
      at = (at + 1) & mask();
    }
    return at;
  }

  std::uint32_t allocate() {
    if (unused_.empty()) {
      if (size_ % chunk_items == 0) chunks_.push_back(std::make_unique<Item[]>(chunk_items));
      return static_cast<std::uint32_t>(size_);
    }
    const std::uint32_t number = unused_.back();
    unused_.pop_back();
    return number;
  }

  void grow() {
    const std::vector<Slot> before =
        std::exchange(slots_, std::vector<Slot>(std::max<std::size_t>(2 * slots_.size(), chunk_items)));
    for (const Slot& slot : before) {
      if (!slot.is_used()) continue;
      std::size_t at = slot.hash & mask();
      while (slots_[at].is_used()) at = (at + 1) & mask();
      slots_[at] = slot;
    }
  }

  std::shared_ptr<const Order> sorted() const {
    struct Ranked {
      std::uint64_t queue;
      std::uint64_t leading;
      std::uint32_t item;
    };
    std::vector<bool> is_unused(size_ + unused_.size());
    for (const std::uint32_t number : unused_) is_unused[number] = true;
    std::vector<Ranked> ranked;
    ranked.reserve(size_);
    for (std::uint32_t number = 0; number < is_unused.size(); ++number) {
      const Key& key = item(number).key;
      if (!is_unused[number]) ranked.push_back({key.queue.value, leading_number(key_text(key)), number});
    }
    std::sort(ranked.begin(), ranked.end(), [&](const Ranked& a, const Ranked& b) {
      if (a.queue != b.queue) return a.queue < b.queue;
      return a.leading != b.leading ? a.leading < b.leading : item(a.item).key < item(b.item).key;
    });
    auto order = std::make_shared<Order>();
    order->reserve(size_);
    for (const Ranked& one : ranked) order->push_back(one.item);
    return order;
  }

  /// Its size is 0 or a power of two.
  std::vector<Slot> slots_;
  /// The items by number. Those below `size_ + unused_.size()` have been used.
  std::vector<std::unique_ptr<Item[]>> chunks_;
  /// The numbers of erased items. Their keys keep their memory for the next use.
  std::vector<std::uint32_t> unused_;
  std::size_t size_ = 0;
  /// What `next` searches; null after a change.
  mutable std::shared_ptr<const Order> order_;
};

}  // namespace peerq::storage
