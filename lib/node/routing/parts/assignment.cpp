#include "node/routing/parts/assignment.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <bit>

#include "call/split_duplicates.hpp"
#include "node/routing/shard_monitor.hpp"
#include "peerq/engine/commands/partition.hpp"

namespace peerq::routing {
namespace {

using node::undivided_batch_max;

std::size_t count_of(engine::PartSet parts) noexcept {
  return static_cast<std::size_t>(std::popcount(parts));
}

/// Chooses the parts for those messages of a call that have no key. A large batch is divided evenly, because
/// each part has only a share of the queue's depth limits. The batch is divided even if the queue has no
/// limits, because limits may be set before a retry, and the retry must choose the same parts.
class KeylessParts {
 public:
  /// Selects consecutive parts from `usable`: one for every `undivided_batch_max` messages, or all usable
  /// parts if that is fewer. `start` determines which part comes first.
  KeylessParts(engine::PartSet usable, std::size_t messages, std::uint64_t start) noexcept
      : usable_(usable),
        first_(start % count_of(usable)),
        used_(std::clamp<std::size_t>((messages + undivided_batch_max - 1) / undivided_batch_max, 1,
                                      count_of(usable))) {}

  /// Returns the part for one message. `index` counts only the call's messages that have no key.
  std::size_t of(std::size_t index) const noexcept {
    engine::PartSet rest = usable_;
    for (std::size_t skipped = (first_ + index % used_) % count_of(usable_); skipped != 0; --skipped)
      rest &= rest - 1;
    return static_cast<std::size_t>(std::countr_zero(rest));
  }

 private:
  engine::PartSet usable_;
  std::size_t first_;
  std::size_t used_;
};

}  // namespace

/// A retry must reach the part that has the stored reply to its first attempt. When a queue is spread
/// further, the catalog therefore records a *mark* for each session: the highest sequence number for which an
/// old part may have a stored reply. A call with a number up to the mark may be a retry from before the
/// spreading. It is routed for generation 0, so that it passes through the old parts.
SendGeneration generation_for(const engine::QueueConfig& queue, const engine::Origin& origin) {
  const engine::Spreading& spreading = queue.spreading;
  if (!spreading.is_used()) return {};
  const auto& marks = spreading.progress.marks;
  const auto mark = std::ranges::lower_bound(marks, origin.session, {}, &engine::SessionMark::session);
  if (mark != marks.end() && mark->session == origin.session && origin.sequence <= mark->number)
    return {0, true};
  const bool is_direct = spreading.progress.stage >= SpreadStage::draining;
  return {spreading.generation() - (is_direct ? 0 : 1), !is_direct};
}

std::size_t part_for_key(const engine::QueueConfig& queue, std::size_t generation, Bytes key) {
  const std::uint64_t hash = engine::partition_hash(key);
  return queue.spreading.is_used() ? queue.spreading.layouts[generation].owner_of(hash)
                                   : hash % queue.options.partitions % queue.shards.size();
}

std::optional<std::size_t> part_for_item(const engine::QueueConfig& queue, std::size_t generation,
                                         const engine::SendItem& item) {
  const Bytes key = engine::key_of(queue, item);
  return key.empty() ? std::nullopt : std::optional(part_for_key(queue, generation, key));
}

engine::PartSet active_parts(const engine::QueueConfig& queue, std::size_t generation) {
  return queue.spreading.is_used() ? queue.spreading.layouts[generation].active()
                                   : engine::first_parts(queue.shards.size());
}

Error check_deduplication(const engine::QueueConfig& queue, std::size_t generation,
                          std::span<const engine::SendItem> items) {
  const auto may_recur = [&queue](const engine::SendItem& item) {
    return node::may_recur_in_other_group(queue.options, item);
  };
  if (std::ranges::none_of(items, may_recur) || std::has_single_bit(active_parts(queue, generation)))
    return {};
  return {errc::cross_shard,
          fmt::format(
              "queue \"{}\" is on several shards, so a message with a group can be deduplicated only if the "
              "queue is created with `deduplication_scope` group",
              queue.name)};
}

/// A call without a session avoids the parts whose shards this peer suspects to have no leader. A call in a
/// session avoids only the parts in its own `avoided_parts` field, so that a retry makes the same choice.
Assignment::Assignment(Router& router, const node::Request& call, const engine::QueueConfig& queue,
                       std::span<const engine::SendItem> items, bool is_atomic)
    : queue_(queue), items_(items), is_atomic_(is_atomic), parts_(std::max<std::size_t>(items.size(), 1)) {
  const engine::Origin& origin = call.origin;
  const auto has_key = [&queue](const engine::SendItem& item) {
    return !engine::key_of(queue, item).empty();
  };
  if (!items.empty() && std::ranges::all_of(items, has_key)) return;
  const bool has_session = origin.session != SessionId();
  seed_ = engine::mix(has_session ? origin.session.value ^ engine::mix(origin.sequence) : router.next_turn());
  avoided_ = has_session ? call.avoided_parts : router.monitor().suspect_parts(queue);
}

void Assignment::choose(std::size_t generation) {
  deal(0, 0, active_parts(queue_, 0));
  for (std::size_t next = 1; next <= generation; ++next) {
    for (engine::PartSet left = all(); left != 0; left &= left - 1) {
      const auto parent = static_cast<std::size_t>(std::countr_zero(left));
      deal(parent, next, queue_.spreading.successors_of(parent, next));
    }
  }
}

void Assignment::divide(std::size_t parent, std::size_t generation) {
  std::ranges::fill(parts_, static_cast<std::uint8_t>(parent));
  deal(parent, generation, queue_.spreading.successors_of(parent, generation));
}

engine::PartSet Assignment::all() const noexcept {
  engine::PartSet parts = 0;
  for (const std::uint8_t part : parts_) parts |= engine::part_bit(part);
  return parts;
}

/// Distributes the messages that are assigned to part `from` over `candidates`. A message with a key goes to
/// the part that its key selects. The messages without a key prefer the part that the first key selects, so
/// that a small batch is not split needlessly.
void Assignment::deal(std::size_t from, std::size_t generation, engine::PartSet candidates) {
  PEERQ_ASSERT(candidates != 0);
  const auto keyed_part = [&](std::size_t item) {
    return item < items_.size() ? part_for_item(queue_, generation, items_[item]) : std::nullopt;
  };
  std::size_t count = 0;
  std::optional<std::size_t> first;
  for (std::size_t i = 0; i < parts_.size(); ++i) {
    if (parts_[i] != from) continue;
    ++count;
    if (!first) first = keyed_part(i);
  }
  const engine::PartSet usable =
      !first && (candidates & ~avoided_) != 0 ? candidates & ~avoided_ : candidates;
  const std::uint64_t start = first             ? count_of(candidates & (engine::part_bit(*first) - 1))
                              : generation == 0 ? seed_
                                                : engine::mix(seed_ + generation);
  const KeylessParts keyless(usable, is_atomic_ ? 1 : count, start);
  for (std::size_t i = 0, without_key = 0; i < parts_.size(); ++i) {
    if (parts_[i] != from) continue;
    const auto part = is_atomic_ || count == 1 ? first : keyed_part(i);
    parts_[i] = static_cast<std::uint8_t>(part ? *part : keyless.of(without_key++));
  }
}

}  // namespace peerq::routing
