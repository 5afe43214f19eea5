#pragma once
// The engine's tables for durable shards: an in-memory delta over the tables on disk. Satisfies
// engine::Tables.
//
//   active   changes since the last freeze           read and written on the strand
//   frozen   what a checkpoint is writing, or null   read-only; also read by the checkpoint
//   base     the tables on disk: DiskBase, or an in-memory substitute in tests
//
// A lookup goes from top to bottom, and the first level with an entry for the key decides. Changes go to the
// active level and never read a lower one, because the caller knows whether the row exists
// (engine/rows/tables.hpp).

#include <cstddef>
#include <memory>
#include <optional>
#include <utility>

#include "adapters/storage/integrity/change_digest.hpp"
#include "adapters/storage/tables/delta_level.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::storage {

/// `Base` provides `find<Row>(key)`, `payload(id)`, and `next<Row>(from, after)`, which returns a key or
/// null.
/// **Thread** the strand.
template <class Base>
class DeltaTables {
 public:
  /// The digest is maintained only if `is_compared`, that is, if other peers replicate this state.
  explicit DeltaTables(Base base, bool is_compared = true)
      : base_(std::move(base)), active_(std::make_unique<DeltaLevel>()), digest_(is_compared) {}

  template <class Row>
  std::optional<Row> find(const typename Row::Key& key) const {
    auto entry = active_->find<Row>(key);
    if (!entry.known && frozen_ != nullptr) entry = frozen_->find<Row>(key);
    if (!entry.known) return base_.template find<Row>(key);
    if (entry.row == nullptr) return std::nullopt;
    return *entry.row;
  }

  template <class Row>
  std::optional<engine::Found<Row>> first(const typename Row::Key& from, const typename Row::Key& to) const {
    Merge<Row> merge{*this, to};
    merge.seek(from);
    while (true) {
      const auto* lowest = merge.lowest();
      if (lowest == nullptr) return std::nullopt;
      const typename Row::Key key = *lowest;
      if (auto row = merge.row(key)) return engine::Found<Row>{key, std::move(*row)};
      merge.skip(key);
    }
  }

  template <class Row>
  void insert(const typename Row::Key& key, const Row& row) {
    digest_.put<Row>(key, row);
    active_->insert<Row>(key, row);
  }
  template <class Row>
  void update(const typename Row::Key& key, const Row& row) {
    digest_.put<Row>(key, row);
    active_->update<Row>(key, row);
  }
  /// See `engine::detail::skip_update`.
  template <class Row>
  void digest_update(const typename Row::Key& key, const Row& row) noexcept {
    digest_.put<Row>(key, row);
  }
  template <class Row>
  void erase(const typename Row::Key& key) {
    digest_.erase<Row>(key);
    active_->erase<Row>(key);
  }

  void insert_payload(MessageId id, const SharedBytes& bytes) { active_->insert_payload(id, bytes, entry_); }
  void erase_payload(MessageId id) { active_->erase_payload(id); }

  engine::Payload payload(MessageId id) const {
    auto entry = active_->payload(id);
    if (!entry.known && frozen_ != nullptr) entry = frozen_->payload(id);
    if (!entry.known) return {{}, base_.payload(id)};
    if (entry.row == nullptr)
      throw engine::TablesFailure{Error(errc::corrupt, "a live message has no payload")};
    return {.bytes = *entry.row, .cold = nullptr, .shares_entry = true};
  }

  /// Sets the entry of which the payloads inserted from now on may be slices.
  void begin_entry(Bytes entry) noexcept { entry_ = entry; }

  /// Freezes the active level and starts a new one. There must be no frozen level.
  void freeze() {
    PEERQ_ASSERT(frozen_ == nullptr);
    frozen_ = std::exchange(active_, std::make_unique<DeltaLevel>());
  }

  /// Drops the frozen level. The base must contain its changes by now.
  void drop_frozen() noexcept { frozen_.reset(); }

  /// Undoes `freeze`: the frozen level takes the later changes and becomes the active one again.
  void thaw() {
    PEERQ_ASSERT(frozen_ != nullptr);
    frozen_->absorb(*active_);
    active_ = std::move(frozen_);
  }

  /// The digest of all changes so far.
  const StateDigest& digest() const noexcept { return digest_.value(); }
  void set_digest(const StateDigest& found) noexcept { digest_.resume_from(found); }

  const DeltaLevel& active() const noexcept { return *active_; }
  /// Null unless a checkpoint is in progress.
  const DeltaLevel* frozen() const noexcept { return frozen_.get(); }
  const Base& base() const noexcept { return base_; }

 private:
  /// A merging iterator over the three levels, each positioned at its first entry not yet skipped.
  template <class Row>
  struct Merge {
    using Key = typename Row::Key;
    const DeltaTables& tables;
    const Key& to;
    KeyedEntry<Row> active{};
    KeyedEntry<Row> frozen{};
    bool base_exists = false;
    Key base{};

    void seek(const Key& from) {
      active = tables.active_->template next<Row>(from, false, to);
      if (tables.frozen_ != nullptr) frozen = tables.frozen_->template next<Row>(from, false, to);
      seek_base(from, false);
    }

    void seek_base(const Key& from, bool after) {
      const Key* found = tables.base_.template next<Row>(from, after);
      base_exists = found != nullptr && *found < to;
      if (base_exists) base = *found;
    }

    const Key* lowest() const {
      const Key* low = active.exists ? &active.key : nullptr;
      if (frozen.exists && (low == nullptr || frozen.key < *low)) low = &frozen.key;
      if (base_exists && (low == nullptr || base < *low)) low = &base;
      return low;
    }

    /// The row for `key`, which must be `lowest()`, from the topmost level that has it; none if it is erased.
    std::optional<Row> row(const Key& key) const {
      if (active.exists && active.key == key) return copy(active.row);
      if (frozen.exists && frozen.key == key) return copy(frozen.row);
      return tables.base_.template find<Row>(key);
    }

    void skip(const Key& key) {
      if (active.exists && active.key == key) active = tables.active_->template next<Row>(key, true, to);
      if (frozen.exists && frozen.key == key) frozen = tables.frozen_->template next<Row>(key, true, to);
      if (base_exists && base == key) seek_base(key, true);
    }

    static std::optional<Row> copy(const Row* row) {
      return row != nullptr ? std::optional<Row>(*row) : std::nullopt;
    }
  };

  Base base_;
  std::unique_ptr<DeltaLevel> active_;
  std::unique_ptr<DeltaLevel> frozen_;
  Bytes entry_;
  ChangeDigest digest_;
};

}  // namespace peerq::storage
