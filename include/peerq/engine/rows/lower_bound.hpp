#pragma once
// A cached search position, so that `first` does not step over the same erased rows again. It exists only in
// memory and never changes a result; after a restart it begins at the smallest key.
#include "peerq/base/header_begin.ipp"

#include <optional>
#include <utility>

#include "peerq/engine/rows/tables.hpp"

namespace peerq::engine {
inline namespace v1 {

/// A key below which a table has no relevant row. Every insert into the table must be reported with `note`.
template <class Row>
class LowerBound {
 public:
  using Key = typename Row::Key;

  void note(const Key& inserted) {
    if (inserted < key_) key_ = inserted;
  }

  /// The first row in [from, to). `from` must not decrease between calls: rows below it are no longer
  /// relevant.
  template <class T>
  std::optional<Found<Row>> first(const T& tables, const Key& from, const Key& to) {
    if (key_ < from) key_ = from;
    if (!(key_ < to)) return std::nullopt;
    auto found = tables.template first<Row>(key_, to);
    key_ = found ? found->key : to;
    return found;
  }

  /// The key of the table's first row, if it is below `end`. Searches up to `table_end`, so that the bound
  /// moves to the first row even if that is not due, and most later calls return without a search.
  template <class T>
  std::optional<Key> first_before(const T& tables, const Key& end, const Key& table_end) {
    if (nothing_before(end)) return std::nullopt;
    auto found = first(tables, {}, table_end);
    if (!found || !(found->key < end)) return std::nullopt;
    return std::move(found->key);
  }

  /// Whether the bound alone shows that no relevant row is below `to`.
  bool nothing_before(const Key& to) const { return !(key_ < to); }

  /// Declares the row that `first` returned irrelevant, and continues at `next`.
  void skip_to(const Key& next) { key_ = next; }

 private:
  Key key_{};
};

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
