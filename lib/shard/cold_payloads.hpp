#pragma once
// Payloads that are still on disk. `Rows` is a range of structs with a field `payload`.

#include <algorithm>
#include <utility>

#include "peerq/base/result.hpp"

namespace peerq::node {

template <class Rows>
bool has_cold_payload(const Rows& rows) {
  return std::any_of(rows.begin(), rows.end(), [](const auto& row) { return row.payload.cold != nullptr; });
}

/// Reads them into memory. Blocks on the disk.
template <class Rows>
Error fetch_payloads(Rows& rows) {
  for (auto& row : rows) {
    if (row.payload.cold == nullptr) continue;
    auto bytes = std::exchange(row.payload.cold, nullptr)->fetch();
    if (!bytes) return std::move(bytes).error();
    row.payload.bytes = std::move(*bytes);
  }
  return {};
}

}  // namespace peerq::node
