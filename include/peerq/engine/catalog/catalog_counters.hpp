#pragma once
// The catalog's row of counters, which queues and users share.
#include "peerq/base/header_begin.ipp"

#include "peerq/engine/rows/tables.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

template <Tables T>
class CatalogCounters {
 public:
  /// `first_queue` is the id of the first queue. It is ignored once the row exists.
  CatalogCounters(T& tables, QueueId first_queue) noexcept : tables_(&tables), first_queue_(first_queue) {}

  CatalogCountersRow load() const {
    return tables_->template find<CatalogCountersRow>(SingleKey{})
        .value_or(CatalogCountersRow{first_queue_, 0});
  }

  void save(const CatalogCountersRow& row) {
    const bool stored = tables_->template find<CatalogCountersRow>(SingleKey{}).has_value();
    write_row<CatalogCountersRow>(*tables_, stored, SingleKey{}, row);
  }

 private:
  T* tables_;
  QueueId first_queue_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
