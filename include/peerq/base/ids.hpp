#pragma once
// A distinct type for each kind of id, so that one cannot be passed for another.
#include "peerq/base/header_begin.ipp"

#include <array>
#include <compare>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <functional>

namespace peerq {

/// A numeric id. It is ordered, cheap to copy, and not convertible to an id of another kind.
template <class Tag, class Representation = std::uint64_t>
struct StrongId {
  Representation value{};

  constexpr StrongId() = default;
  constexpr explicit StrongId(Representation v) noexcept : value(v) {}

  friend constexpr auto operator<=>(StrongId, StrongId) = default;
};

/// A shard: a state machine with its own log.
using ShardId = StrongId<struct ShardTag, std::uint32_t>;
/// One creation (incarnation) of a queue. It is never reused: recreating a name gives a new id.
using QueueId = StrongId<struct QueueTag>;
/// A position in a shard's log; the first entry has index 1.
using LogIndex = StrongId<struct LogIndexTag>;
/// A Raft term. A single node stays in term 1.
using Term = StrongId<struct TermTag>;
/// A peer of a cluster; 0 means none.
using PeerId = StrongId<struct PeerTag>;
/// One copy of a spread shard on one peer; 0 means none. It is never reused.
using ReplicaId = StrongId<struct ReplicaTag>;
/// A session (S18); 0 means none.
using SessionId = StrongId<struct SessionTag>;
/// The user who makes a request; 0 is the owner, the embedding process itself.
using PrincipalId = StrongId<struct PrincipalTag>;

constexpr LogIndex next(LogIndex index) noexcept { return LogIndex(index.value + 1); }

/// The shards of every data directory, its *root*; see docs/contributing/architecture.md. The ids of spread
/// shards follow them.
inline constexpr ShardId catalog_shard{0};
inline constexpr ShardId data_shard{1};
inline constexpr ShardId interval_shard{2};
inline constexpr ShardId memory_shard{3};
inline constexpr std::uint32_t shard_count = 4;

/// A message's position in its queue. The top 4 bits are the lane (priority 0 to 9, or 10 for grouped
/// messages), and the rest is a consecutive number within the lane.
struct Sequence {
  std::uint64_t value = 0;

  static constexpr std::uint64_t number_bits = 60;
  static constexpr std::uint64_t number_mask = (std::uint64_t{1} << number_bits) - 1;

  static constexpr Sequence make(std::uint8_t lane, std::uint64_t number) noexcept {
    return {(std::uint64_t{lane} << number_bits) | (number & number_mask)};
  }
  constexpr std::uint8_t lane() const noexcept { return static_cast<std::uint8_t>(value >> number_bits); }
  constexpr std::uint64_t number() const noexcept { return value & number_mask; }
  constexpr Sequence next() const noexcept { return {value + 1}; }

  friend constexpr auto operator<=>(Sequence, Sequence) = default;
};

/// The permanent id of a message, which dead-lettering and redrive preserve (S58).
struct MessageId {
  QueueId incarnation;
  Sequence sequence;

  friend constexpr auto operator<=>(const MessageId&, const MessageId&) = default;
};

/// A digest of all changes made by a shard's entries, used to detect replicas that have diverged.
struct StateDigest {
  std::uint64_t high = 0;
  std::uint64_t low = 0;

  friend constexpr bool operator==(const StateDigest&, const StateDigest&) = default;
};

/// 128 random bits that identify a cluster, chosen when the directory is created.
struct ClusterId {
  std::array<std::byte, 16> bytes{};

  friend auto operator<=>(const ClusterId&, const ClusterId&) = default;
};

}  // namespace peerq

template <class Tag, class Representation>
struct std::hash<peerq::StrongId<Tag, Representation>> {
  std::size_t operator()(peerq::StrongId<Tag, Representation> id) const noexcept {
    return std::hash<Representation>()(id.value);
  }
};

template <>
struct std::hash<peerq::MessageId> {
  std::size_t operator()(const peerq::MessageId& id) const noexcept {
    // The multiplier (2^64 / golden ratio) keeps the dense sequences of different queues apart.
    return std::hash<std::uint64_t>()(id.incarnation.value * 0x9e37'79b9'7f4a'7c15U + id.sequence.value);
  }
};

#include "peerq/base/header_end.ipp"
