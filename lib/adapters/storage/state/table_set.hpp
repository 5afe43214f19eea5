#pragma once
// Each durable shard has two sets of tables. One is in use. The other, the staging set, receives a snapshot
// from another peer, or holds the obsolete tables until they are collected. The generation in the shard's
// snapshot metadata in the log determines which is which.
// **Source** docs/contributing/storage.md, generations.

#include <array>
#include <cstdint>

namespace peerq::storage {

/// 0 or 1.
using TableSet = std::uint8_t;

inline constexpr std::uint32_t durable_shards = 3;
/// By shard: the set in use.
using SetsInUse = std::array<TableSet, durable_shards>;

constexpr TableSet set_of(std::uint64_t generation) noexcept { return generation % 2; }
constexpr TableSet other_set(TableSet set) noexcept { return set ^ 1U; }

}  // namespace peerq::storage
