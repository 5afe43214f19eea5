#pragma once
// The engine's tables held entirely in memory, for memory queues, tests and benchmarks. Satisfies
// engine::Tables.

#include <algorithm>
#include <cstddef>
#include <optional>
#include <utility>

#include "adapters/storage/tables/ordered_table.hpp"
#include "adapters/storage/tables/payload_copy.hpp"
#include "adapters/storage/tables/row_list.hpp"
#include "adapters/storage/tables/segment_table.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::storage {

/// **Thread** one at a time.
class MemoryTables {
 public:
  template <class Row>
  std::optional<Row> find(const typename Row::Key& key) const {
    if constexpr (is_dense<Row>) {
      const auto place = messages_.find(dense(key));
      if (!place) return std::nullopt;
      return place.value();
    } else {
      const Row* row = table<Row>().find(key);
      return row != nullptr ? std::optional<Row>(*row) : std::nullopt;
    }
  }

  template <class Row>
  std::optional<engine::Found<Row>> first(const typename Row::Key& from, const typename Row::Key& to) const {
    if constexpr (is_dense<Row>) {
      const auto place = messages_.next(dense(from));
      if (!place || !(place.key() < dense(to))) return std::nullopt;
      return engine::Found<Row>{message_key(place.key()), place.value()};
    } else {
      const auto at = table<Row>().next(from, false);
      if (!at || !(at.key() < to)) return std::nullopt;
      return engine::Found<Row>{at.key(), at.value()};
    }
  }

  template <class Row>
  void insert(const typename Row::Key& key, const Row& row) {
    if constexpr (is_dense<Row>) {
      const auto place = messages_.find_or_insert(dense(key));
      PEERQ_ASSERT((place.segment->present & place.bit) == 0);
      place.segment->present |= place.bit;
      place.value() = row;
    } else {
      const auto [value, made] = table<Row>().find_or_insert(key);
      PEERQ_ASSERT(made);
      *value = row;
    }
  }

  template <class Row>
  void update(const typename Row::Key& key, const Row& row) {
    if constexpr (is_dense<Row>) {
      const auto place = messages_.find(dense(key));
      PEERQ_ASSERT(place);
      place.value() = row;
    } else {
      const auto [value, made] = table<Row>().find_for_update(key);
      PEERQ_ASSERT(!made);
      *value = row;
    }
  }

  template <class Row>
  void erase(const typename Row::Key& key) {
    if constexpr (is_dense<Row>) {
      const auto place = messages_.find(dense(key));
      PEERQ_ASSERT(place);
      messages_.remove(place);
    } else {
      table<Row>().erase(key);
    }
  }

  void insert_payload(MessageId id, const SharedBytes& bytes) {
    const auto place = payloads_.find_or_insert(dense(id));
    PEERQ_ASSERT((place.segment->present & place.bit) == 0);
    place.segment->present |= place.bit;
    place.value() = own_payload(bytes, entry_size_);
    payload_bytes_ += bytes.size();
    ++payload_count_;
    peak_bytes_ = std::max(peak_bytes_, message_bytes());
  }

  void erase_payload(MessageId id) {
    const auto place = payloads_.find(dense(id));
    PEERQ_ASSERT(place);
    payload_bytes_ -= place.value().size();
    --payload_count_;
    payloads_.remove(place);
  }

  engine::Payload payload(MessageId id) const {
    const auto place = payloads_.find(dense(id));
    PEERQ_ASSERT(place);
    return {place.value(), nullptr};
  }

  /// Sets the size of the buffer that the payloads inserted from now on share (see `own_payload`).
  void begin_entry(std::size_t size) noexcept { entry_size_ = size; }

  /// Estimated bytes of memory.
  std::size_t memory() const {
    std::size_t sum = messages_.memory() + payloads_.memory() + payload_bytes_;
    OrderedRows::for_each([&]<class Row>() {
      sum += table<Row>().memory();
      return true;
    });
    return sum;
  }

  /// See `port::QueueMachine::take_peak_bytes`.
  std::size_t take_peak_bytes() noexcept { return std::exchange(peak_bytes_, message_bytes()); }

 private:
  /// Cheaper and rougher than `memory`.
  std::size_t message_bytes() const noexcept {
    return payload_bytes_ + payload_count_ * (sizeof(engine::MessageRow) + sizeof(SharedBytes));
  }

  template <class Row>
  struct Holder : OrderedTable<typename Row::Key, Row> {};

  template <class Row>
  Holder<Row>& table() noexcept {
    return ordered_;
  }
  template <class Row>
  const Holder<Row>& table() const noexcept {
    return ordered_;
  }

  SegmentTable<engine::MessageRow> messages_;
  SegmentTable<SharedBytes> payloads_;
  OrderedRows::Each<Holder> ordered_;
  std::size_t payload_bytes_ = 0;
  std::size_t payload_count_ = 0;
  std::size_t peak_bytes_ = 0;
  std::size_t entry_size_ = 0;
};

}  // namespace peerq::storage
