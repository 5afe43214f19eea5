#pragma once
// The state of a queue that was spread after its creation (S86; docs/contributing/sharding.md, spreading a
// live queue). Each time, some parts hand partitions over to new ones, which starts a new *generation*.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <string>
#include <type_traits>
#include <vector>

#include "peerq/base/ids.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/base/spreading.hpp"
#include "peerq/base/time.hpp"

namespace peerq::engine {
inline namespace v1 {

/// One bit for each part of a queue.
using PartSet = std::uint64_t;
static_assert(limits::partitions_max <= 64);

constexpr PartSet part_bit(std::size_t part) noexcept { return PartSet{1} << part; }
/// The parts with numbers below `count`, which must not be 0.
constexpr PartSet first_parts(std::size_t count) noexcept { return ~PartSet{0} >> (64 - count); }

namespace detail {

/// Lays out a list of any length. `each` must lay out at least one byte.
void layout_items(auto& archive, auto& list, auto each) {
  auto count = static_cast<std::uint32_t>(list.size());
  archive.field(count);
  if constexpr (std::remove_reference_t<decltype(archive)>::reading) {
    for (list.clear(); list.size() < count && archive.ok();) each(list.emplace_back());
  } else {
    for (auto& item : list) each(item);
  }
}

/// Makes a reader refuse its input unless `is_valid`.
void require_valid(auto& archive, [[maybe_unused]] bool is_valid) {
  if constexpr (std::remove_reference_t<decltype(archive)>::reading) {
    if (!is_valid) archive.refuse();
  }
}

void layout_stage(auto& archive, auto& stage) {
  archive.field(stage);
  require_valid(archive, stage <= SpreadStage::complete);
}

}  // namespace detail

/// Which part takes the messages of each partition, in one generation. A later layout has a multiple of the
/// partitions, and each of its new parts has its partitions from one old part, its *parent*.
struct PartLayout {
  /// By partition. Never empty.
  std::vector<std::uint8_t> owners;

  std::size_t owner_of(std::uint64_t hash) const noexcept { return owners[hash % owners.size()]; }
  /// The parts that take messages. The others have handed all their partitions over.
  PartSet active() const noexcept {
    PartSet parts = 0;
    for (const std::uint8_t owner : owners) parts |= part_bit(owner);
    return parts;
  }
  std::size_t active_count() const noexcept { return static_cast<std::size_t>(std::popcount(active())); }
  /// The number of all parts so far. The newest one is always active.
  std::size_t parts() const noexcept { return std::size_t{std::ranges::max(owners)} + 1; }
  std::size_t partitions_of(std::size_t part) const noexcept {
    return static_cast<std::size_t>(std::ranges::count(owners, part));
  }

  friend bool operator==(const PartLayout&, const PartLayout&) = default;
  static void layout(auto& archive, auto& row) {
    detail::layout_items(archive, row.owners, [&archive](auto& owner) { archive.field(owner); });
    detail::require_valid(archive, !row.owners.empty() && row.parts() <= limits::partitions_max);
  }
};

/// The highest number of a session for which an old part may have a stored reply.
struct SessionMark {
  SessionId session;
  std::uint64_t number = 0;

  friend bool operator==(const SessionMark&, const SessionMark&) = default;
};

namespace detail {

void layout_marks(auto& archive, auto& marks) {
  layout_items(archive, marks, [&archive](auto& mark) {
    archive.field(mark.session);
    archive.field(mark.number);
  });
}

}  // namespace detail

/// What changes while a queue is being spread.
struct SpreadProgress {
  SpreadStage stage = SpreadStage::complete;
  /// As in `SpreadStatus`.
  std::uint64_t messages_left = 0;
  std::uint64_t groups_left = 0;
  /// Ordered by session. They are replaced when the stage `draining` begins.
  std::vector<SessionMark> marks = {};

  friend bool operator==(const SpreadProgress&, const SpreadProgress&) = default;
  static void layout(auto& archive, auto& row) {
    detail::layout_stage(archive, row.stage);
    archive.field(row.messages_left);
    archive.field(row.groups_left);
    detail::layout_marks(archive, row.marks);
  }
};

/// The catalog's record. All fields keep their defaults in a queue that has the parts it was created with.
struct Spreading {
  /// By generation: none, or at least two.
  std::vector<PartLayout> layouts = {};
  /// Of a queue that was created shared, and so has only one id: part n > 0 has this id plus n.
  QueueId part_block = {};
  /// The parts with lower numbers were created before the `deduplication_scope` became `group`.
  std::uint8_t queue_scoped_parts = 0;
  SpreadProgress progress = {};

  bool is_used() const noexcept { return !layouts.empty(); }
  std::size_t generation() const noexcept { return is_used() ? layouts.size() - 1 : 0; }

  /// The parts that own in generation `in`, which must not be 0, what `part` owned before.
  PartSet successors_of(std::size_t part, std::size_t in) const noexcept {
    PartSet parts = 0;
    for (std::size_t partition = 0; partition < layouts[in].owners.size(); ++partition) {
      if (layouts[in - 1].owner_of(partition) == part) parts |= part_bit(layouts[in].owners[partition]);
    }
    return parts;
  }
  bool hands_over(std::size_t part, std::size_t in) const noexcept {
    return (successors_of(part, in) & ~part_bit(part)) != 0;
  }
  /// The last generation up to `limit` in which the part has handed partitions over; 0 = none.
  std::uint8_t last_handover(std::size_t part, std::size_t limit) const noexcept {
    while (limit != 0 && !hands_over(part, limit)) --limit;
    return static_cast<std::uint8_t>(limit);
  }

  friend bool operator==(const Spreading&, const Spreading&) = default;
  static void layout(auto& archive, auto& row) {
    detail::layout_items(archive, row.layouts, [&archive](auto& one) { PartLayout::layout(archive, one); });
    archive.field(row.part_block);
    archive.field(row.queue_scoped_parts);
    SpreadProgress::layout(archive, row.progress);
  }
};

/// Which groups of a new part wait for its parent. The values are stored on disk.
enum class GroupHold : std::uint8_t {
  none = 0,
  listed = 1,  ///< Those that `AwaitGroups` has listed.
  all = 2      ///< The list is not complete yet.
};

/// What a part's shard knows of that.
struct PartRole {
  /// See `Spreading::last_handover`. The part serves only calls that were routed with this in mind.
  std::uint8_t generation = 0;
  /// Empty, or by partition: the part that has it now, or 0 if this one has.
  std::vector<QueueId> successors = {};
  GroupHold hold = GroupHold::none;

  bool is_used() const noexcept { return generation != 0 || hold != GroupHold::none; }
  QueueId successor_of(std::uint64_t hash) const noexcept {
    return successors.empty() ? QueueId() : successors[hash % successors.size()];
  }

  friend bool operator==(const PartRole&, const PartRole&) = default;
  static void layout(auto& archive, auto& row) {
    archive.field(row.generation);
    detail::layout_items(archive, row.successors, [&archive](auto& part) { archive.field(part); });
    archive.field(row.hold);
    detail::require_valid(archive, row.hold <= GroupHold::all);
  }
};

/// The groups of a range of names that a parent still has, or has paused.
struct GroupRange {
  /// The range begins after this name, and includes `last`. If either is empty, that end is open.
  std::string after = {};
  std::string last = {};
  /// In order.
  std::vector<std::string> names = {};

  friend bool operator==(const GroupRange&, const GroupRange&) = default;
  static void layout(auto& archive, auto& row) {
    archive.text(row.after);
    archive.text(row.last);
    detail::layout_items(archive, row.names, [&archive](auto& name) { archive.text(name); });
  }
};

/// What a parent tells the catalog's leader.
struct HandoverReport {
  /// See `PartRole`.
  std::uint8_t generation = 0;
  /// The shard's wall time, and when the last of the part's deduplication ids expires.
  WallTime now = {};
  WallTime ids_until = {};
  /// The messages that are ready, in flight or moving.
  std::uint64_t active = 0;
  /// What counts against the part's limits.
  std::uint64_t messages = 0;
  std::uint64_t bytes = 0;
  /// One page of the groups that a successor must wait for.
  GroupRange groups = {};
  /// Set instead of `groups` if no groups were asked for. The ends of the range in `groups` are then session
  /// ids in decimal, and the first page follows "0".
  std::vector<SessionMark> marks = {};

  friend bool operator==(const HandoverReport&, const HandoverReport&) = default;
  static void layout(auto& archive, auto& row) {
    archive.field(row.generation);
    archive.field(row.now);
    archive.field(row.ids_until);
    for (auto* number : {&row.active, &row.messages, &row.bytes}) archive.field(*number);
    GroupRange::layout(archive, row.groups);
    detail::layout_marks(archive, row.marks);
  }
};

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
