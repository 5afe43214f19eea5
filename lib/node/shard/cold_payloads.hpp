#pragma once
// Reads *cold* payloads, which are on disk and not in memory. In these functions, `Rows` is a range of
// structs that have a field `payload`.

#include <algorithm>
#include <cstddef>
#include <map>
#include <utility>

#include "peerq/base/result.hpp"

namespace peerq::node {

template <class Rows>
bool has_cold_payload(const Rows& rows) {
  return std::any_of(rows.begin(), rows.end(), [](const auto& row) { return row.payload.cold != nullptr; });
}

/// The errors of corrupt payloads, by the position of their row.
using CorruptPayloads = std::map<std::size_t, Error>;

/// Reads the cold payloads of `rows` into memory. Continues past corrupt payloads, and returns their errors.
/// Blocks on the disk. **Errors** node_failed.
template <class Rows>
Result<CorruptPayloads> fetch_payloads(Rows& rows) {
  CorruptPayloads corrupt;
  for (std::size_t i = 0; i < rows.size(); ++i) {
    auto& payload = rows[i].payload;
    if (payload.cold == nullptr) continue;
    auto bytes = std::exchange(payload.cold, nullptr)->fetch();
    if (!bytes && bytes.error() != errc::corrupt) return std::move(bytes).error();
    if (bytes) {
      payload.bytes = std::move(*bytes);
    } else {
      corrupt.emplace(i, std::move(bytes).error());
    }
  }
  return corrupt;
}

}  // namespace peerq::node
