#pragma once
// Each durable shard has two sets of tables. One is in use. In the other, the spare one, a state that comes
// from another peer is put together, or one that was replaced is taken apart. Which is which says the
// generation in the shard's snapshot record in the log. **Source** docs/formats.md, generations.

#include <array>
#include <cstdint>

namespace peerq::storage {

using TableSet = std::uint8_t;

inline constexpr std::uint32_t durable_shards = 3;
/// By shard: the set in use.
using SetsInUse = std::array<TableSet, durable_shards>;

constexpr TableSet set_of(std::uint64_t generation) noexcept { return generation % 2; }
constexpr TableSet other_set(TableSet set) noexcept { return set ^ 1U; }

}  // namespace peerq::storage
