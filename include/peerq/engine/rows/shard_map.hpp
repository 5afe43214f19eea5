#pragma once
// The spread shards and the peers that are to store them, as the catalog records it. The actual replicas of a
// shard are in its Raft configuration, which its leader brings into line with this.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstdint>
#include <type_traits>
#include <vector>

#include "peerq/base/ids.hpp"
#include "peerq/base/shard_options.hpp"

namespace peerq::engine {
inline namespace v1 {

/// The values are stored on disk and are bytes of the wire protocol.
enum class ReplicaStage : std::uint8_t {
  member = 0,   ///< Stores the shard.
  joining = 1,  ///< Receives the shard, and votes once it has caught up.
  leaving = 2,  ///< Is deleted when the shard's Raft group has dropped it.
};

struct ReplicaPlace {
  ReplicaId id;
  PeerId peer;
  ReplicaStage stage = ReplicaStage::member;
  /// Its peer has reported that its files are missing or cannot be opened, or that it has failed.
  bool is_lost = false;

  bool stays() const noexcept { return stage != ReplicaStage::leaving; }
  friend bool operator==(const ReplicaPlace&, const ReplicaPlace&) = default;
  static void layout(auto& archive, auto& row) {
    archive.field(row.id);
    archive.field(row.peer);
    archive.field(row.stage);
    archive.field(row.is_lost);
  }
};

namespace detail {

void layout_list(auto& archive, auto& list) {
  auto count = static_cast<std::uint32_t>(list.size());
  archive.field(count);
  if constexpr (std::remove_reference_t<decltype(archive)>::reading) {
    if (count > std::min<std::size_t>(archive.remaining(), limits::shards_max)) return archive.refuse();
    list.resize(count);
  }
  for (auto& item : list) {
    if constexpr (requires { item.value; }) {
      archive.field(item);
    } else {
      std::remove_cvref_t<decltype(item)>::layout(archive, item);
    }
  }
}

}  // namespace detail

struct ShardPlace {
  ShardId id;
  /// Rises with every change of `replicas` or `leader`.
  std::uint64_t version = 1;
  /// In the order of their ids.
  std::vector<ReplicaPlace> replicas = {};
  /// The replicas that the first entry of the shard's log names. After the step `recover`: its `origin`, as
  /// leaving, and the replica that took over from it.
  std::vector<ReplicaPlace> founders = {};
  /// The peer that should lead.
  PeerId leader = {};
  /// How many queues have a part here, including deleted ones whose removal is not confirmed.
  std::uint64_t queues = 0;

  const ReplicaPlace* find(ReplicaId replica) const noexcept {
    const auto found = std::ranges::find(replicas, replica, &ReplicaPlace::id);
    return found == replicas.end() ? nullptr : &*found;
  }
  /// The peer's newest replica, or null. It has two while it replaces one that it has lost.
  const ReplicaPlace* on(PeerId peer) const noexcept {
    const auto found = std::ranges::find(replicas.rbegin(), replicas.rend(), peer, &ReplicaPlace::peer);
    return found == replicas.rend() ? nullptr : &*found;
  }
  /// If the shard was recovered: the replica from whose data it continues, with id 0 if it was given up.
  /// Otherwise null.
  const ReplicaPlace* origin() const noexcept {
    return !founders.empty() && !founders.front().stays() ? &founders.front() : nullptr;
  }
  bool is_moving() const noexcept {
    return std::ranges::any_of(replicas, [](const auto& one) { return one.stage != ReplicaStage::member; });
  }

  friend bool operator==(const ShardPlace&, const ShardPlace&) = default;
  static void layout(auto& archive, auto& row) {
    archive.field(row.id);
    archive.field(row.version);
    detail::layout_list(archive, row.replicas);
    detail::layout_list(archive, row.founders);
    archive.field(row.leader);
    archive.field(row.queues);
  }
};

struct ShardMap {
  ShardOptions options = {};
  /// The last ids that were assigned. None is ever reused.
  ShardId last_shard{shard_count - 1};
  ReplicaId last_replica = {};
  /// In the order of their ids.
  std::vector<ShardPlace> shards = {};

  ShardPlace* find(ShardId shard) noexcept {
    const auto found = std::ranges::find(shards, shard, &ShardPlace::id);
    return found == shards.end() ? nullptr : &*found;
  }
  const ShardPlace* find(ShardId shard) const noexcept { return const_cast<ShardMap*>(this)->find(shard); }
  /// Whether the catalog has ever had a spread shard, or has other options than the default.
  bool is_used() const noexcept { return last_replica != ReplicaId() || options != ShardOptions(); }
  /// Whether the peer has a replica.
  bool names(PeerId peer) const noexcept {
    return std::ranges::any_of(shards, [peer](const ShardPlace& shard) { return shard.on(peer) != nullptr; });
  }

  friend bool operator==(const ShardMap&, const ShardMap&) = default;
  static void layout(auto& archive, auto& map) {
    archive.field(map.options.spread_by_default);
    archive.field(map.options.replicas);
    archive.field(map.options.replicas_per_peer);
    archive.field(map.last_shard);
    archive.field(map.last_replica);
    detail::layout_list(archive, map.shards);
  }
};

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
