#pragma once
// The leases of the receives that have an attempt id (S21).
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/queue/state/helpers.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// Owns the tables of `AttemptRow` and `AttemptIdRow`. A row lists up to a whole batch, so consecutive ends
/// of its leases read and write it only once.
template <Tables T>
class Attempts {
 public:
  explicit Attempts(T& tables) noexcept : tables_(tables) {}

  /// The latest receive with this attempt id, if it still has leases.
  std::optional<Found<AttemptRow>> find(QueueId queue, std::string_view attempt_id) {
    write_back();
    const auto newest = tables_.template find<AttemptIdRow>({queue, std::string(attempt_id)});
    if (!newest) return std::nullopt;
    const AttemptRow::Key key{queue, newest->token};
    auto row = tables_.template find<AttemptRow>(key);
    if (!row) throw_corrupt("an attempt id refers to a missing attempt", {queue, {}});
    return Found<AttemptRow>{key, std::move(*row)};
  }

  /// Records the leases of a receive under a new token.
  void add(const AttemptRow::Key& key, std::string_view attempt_id, std::span<const Grant> grants) {
    AttemptRow row;
    row.attempt_id = attempt_id;
    row.leased.reserve(grants.size());
    for (const Grant& grant : grants) row.leased.push_back(grant.lease.sequence);
    tables_.template insert<AttemptRow>(key, row);
    const AttemptIdRow::Key id{key.queue, row.attempt_id};
    // An older attempt with this id remains only if a purge ended its leases.
    const bool stored = tables_.template find<AttemptIdRow>(id).has_value();
    write_row<AttemptIdRow>(tables_, stored, id, AttemptIdRow{key.token});
  }

  /// Removes an ended lease from its receive, and erases the row with the last lease.
  void remove(const AttemptRow::Key& key, Sequence sequence) {
    if (changed_ && changed_->key == key) {
      skip_update<AttemptRow>(tables_, key, changed_->row);
    } else {
      write_back();
      auto row = tables_.template find<AttemptRow>(key);
      if (!row) throw_corrupt("a lease refers to a missing attempt", {key.queue, sequence});
      changed_ = {key, std::move(*row)};
    }
    auto& leased = changed_->row.leased;
    if (const auto at = std::find(leased.begin(), leased.end(), sequence); at != leased.end())
      leased.erase(at);
    if (!leased.empty()) return;
    tables_.template erase<AttemptRow>(key);
    const AttemptIdRow::Key id{key.queue, std::move(changed_->row.attempt_id)};
    changed_.reset();
    const auto newest = tables_.template find<AttemptIdRow>(id);
    if (newest && newest->token == key.token) tables_.template erase<AttemptIdRow>(id);
  }

  /// Stores what `remove` has changed. Call it at the end of each entry.
  void write_back() {
    if (!changed_) return;
    tables_.template update<AttemptRow>(changed_->key, changed_->row);
    changed_.reset();
  }

 private:
  T& tables_;
  /// The row that `remove` has changed last, until it is written back. It always has a lease left.
  std::optional<Found<AttemptRow>> changed_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
