#pragma once
// The rows of queues, of the shard and of the catalog. The rows of messages are in rows.hpp.
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <string>
#include <vector>

#include "peerq/base/ids.hpp"
#include "peerq/base/queue_option_table.hpp"
#include "peerq/base/time.hpp"
#include "peerq/engine/commands/config.hpp"
#include "peerq/engine/rows/clock_state.hpp"
#include "peerq/engine/rows/deduplication_rows.hpp"
#include "peerq/engine/rows/group_rows.hpp"
#include "peerq/engine/rows/rows.hpp"
#include "peerq/engine/rows/shard_map.hpp"

namespace peerq::engine {
inline namespace v1 {

/// Exact counters of a queue. Live states add up to what came in minus what went out:
/// sent + arrived == ready + delayed + in_flight + parked + moving + deleted + expired + dead_lettered +
/// purged + cancelled + dropped + redriven.
/// A topic counts each message as `sent`, and also as `dropped` if no subscriber matched, or else `deleted`.
struct QueueRow {
  using Key = QueueKey;
  static constexpr TableId table = TableId::queues;

  /// Live messages by state; `ready` counts fresh ones too.
  std::uint64_t ready = 0;
  std::uint64_t delayed = 0;
  std::uint64_t in_flight = 0;
  std::uint64_t parked = 0;
  std::uint64_t moving = 0;
  /// The counted bytes of all live messages except moving ones.
  std::uint64_t bytes = 0;

  /// This and the following counters are totals since the queue was created.
  std::uint64_t sent = 0;
  /// Arrived by dead-lettering or redrive.
  std::uint64_t arrived = 0;
  /// Deliveries, and those of them that were not a message's first.
  std::uint64_t received = 0;
  std::uint64_t redelivered = 0;
  std::uint64_t deleted = 0;
  /// Removed by time-to-live or retention without a dead-letter queue.
  std::uint64_t expired = 0;
  /// Moved to the dead-letter queue.
  std::uint64_t dead_lettered = 0;
  std::uint64_t purged = 0;
  std::uint64_t cancelled = 0;
  /// Dropped by `drop_oldest` without a dead-letter queue.
  std::uint64_t dropped = 0;
  /// Moved to another queue by a redrive.
  std::uint64_t redriven = 0;
  /// The counted bytes of moving messages.
  std::uint64_t moving_bytes = 0;

  /// Time of the queue's retention timer in `wall_due`; 0 = none.
  WallTime retention_timer;
  /// The last token assigned to a receive with an attempt id.
  std::uint64_t last_attempt_token = 0;
  /// Receipts of an older epoch are stale (S58).
  std::uint32_t receipt_epoch = 1;

  /// Ready messages of groups that are not open.
  std::uint64_t held = 0;
  /// The next group number, and the last ring position assigned. Positions up to `purged_turn` are obsolete.
  std::uint64_t next_group = 1;
  std::uint64_t turn = 0;
  std::uint64_t purged_turn = 0;
  std::uint32_t purges = 0;
  /// Weighted priorities: the deliveries left to each level in this round; negative if it is overdrawn.
  std::array<std::int16_t, limits::priority_count> credits{};
  /// The queue's token bucket, and the time of its `GroupTimerRow`; 0 = no timer.
  TokenBucket bucket;
  LeaseTime timer{0};
  /// Groups from this number on must still be placed after a change of options; 0 = none.
  std::uint64_t unplaced_groups = 0;
  /// Groups that wait for an operator.
  std::uint64_t parked_groups = 0;
  std::uint64_t paused_groups = 0;
  /// Sends that were not stored because they repeated an id or a key (S17, S96). They are not in `sent`.
  std::uint64_t duplicates = 0;

  std::uint64_t live() const noexcept { return ready + delayed + in_flight + parked + moving; }
  friend bool operator==(const QueueRow&, const QueueRow&) = default;
  static void layout(auto& archive, auto& row) {
    for (auto* number : {&row.ready, &row.delayed, &row.in_flight, &row.parked, &row.moving, &row.bytes,
                         &row.sent, &row.arrived, &row.received, &row.redelivered, &row.deleted, &row.expired,
                         &row.dead_lettered, &row.purged}) {
      archive.field(*number);
    }
    archive.field(row.retention_timer);
    archive.field(row.last_attempt_token);
    archive.field(row.receipt_epoch);
    if (archive.more(row.has_groups_or_rates())) layout_second(archive, row);
  }

 private:
  bool has_groups_or_rates() const noexcept {
    const QueueRow plain;
    return cancelled != 0 || dropped != 0 || redriven != 0 || moving_bytes != 0 || held != 0 ||
           next_group != plain.next_group || turn != 0 || purged_turn != 0 || purges != 0 ||
           credits != plain.credits || bucket != plain.bucket || timer != plain.timer || has_third();
  }
  bool has_third() const noexcept {
    return unplaced_groups != 0 || parked_groups != 0 || paused_groups != 0 || duplicates != 0;
  }
  /// What the second format added.
  static void layout_second(auto& archive, auto& row) {
    for (auto* number : {&row.cancelled, &row.dropped, &row.redriven, &row.moving_bytes, &row.held,
                         &row.next_group, &row.turn, &row.purged_turn}) {
      archive.field(*number);
    }
    archive.field(row.purges);
    for (auto& credit : row.credits) archive.field(credit);
    TokenBucket::layout(archive, row.bucket);
    archive.field(row.timer);
    if (!archive.more(row.has_third())) return;
    archive.field(row.unplaced_groups);
    archive.field(row.parked_groups);
    archive.field(row.paused_groups);
    if (archive.more(row.duplicates != 0)) archive.field(row.duplicates);
  }
};

/// When the queue's delivery windows open and close (S78). Absent if it has none or they are not resolved
/// yet.
struct WindowRow {
  using Key = QueueKey;
  static constexpr TableId table = TableId::windows;

  /// The configuration version that `turns` was resolved for.
  std::uint64_t version = 0;
  bool open = false;
  /// The times at which `open` flips, in order.
  std::vector<WallTime> turns;

  friend bool operator==(const WindowRow&, const WindowRow&) = default;
  static void layout(auto& archive, auto& row) {
    archive.field(row.version);
    archive.field(row.open);
    detail::layout_size(archive, row.turns, sizeof(std::int64_t));
    for (auto& turn : row.turns) archive.field(turn);
  }
};

/// A dense run of message numbers with a cursor. A queue has one lane per priority, and one for all messages
/// with a group.
struct LaneRow {
  struct Key {
    QueueId queue;
    std::uint8_t lane = 0;
    friend constexpr auto operator<=>(const Key&, const Key&) = default;
    static void layout(auto& archive, auto& key) {
      archive.field(key.queue);
      archive.field(key.lane);
    }
  };
  static constexpr TableId table = TableId::lanes;

  /// Number of the next message.
  std::uint64_t next = 1;
  /// Fresh messages have numbers from here on.
  std::uint64_t cursor = 1;
  /// Messages with smaller numbers were purged. Their rows are invisible to every operation (S8).
  std::uint64_t horizon = 1;
  /// Rows of smaller numbers have been reclaimed, or never needed it.
  std::uint64_t reclaimed = 1;
  /// The lane's position in its level's ring: messages without a group count as one group (S29).
  std::uint64_t turn = 0;
  /// Fresh messages have smaller numbers; 0 means up to `next`, and is always the value in the group lane. It
  /// is set when a delayed message is sent while fresh ones are waiting. Until those are delivered, later
  /// messages get a `ReadyRow`, so a receive never has to skip delayed messages.
  std::uint64_t fresh_end = 0;
  /// The turns that unseen returns have given back, in order (S110). They come before `turn`, and are never
  /// more than the lane's ready messages that have returned unseen.
  std::vector<std::uint64_t> returned_turns = {};

  std::uint64_t next_turn() const noexcept { return returned_turns.empty() ? turn : returned_turns.front(); }
  std::uint64_t end_of_fresh() const noexcept { return fresh_end != 0 ? fresh_end : next; }
  /// Returns whether the message just appended can be fresh, and if so makes the fresh range include it.
  bool add_fresh() noexcept {
    if (fresh_end == 0) return true;
    if (cursor < fresh_end) return false;
    cursor = next - 1;
    fresh_end = 0;
    return true;
  }
  /// Excludes the message just appended from the fresh range.
  void add_other() noexcept {
    if (cursor == next - 1) {
      cursor = next;
    } else if (fresh_end == 0) {
      fresh_end = next - 1;
    }
  }

  friend bool operator==(const LaneRow&, const LaneRow&) = default;
  static void layout(auto& archive, auto& row) {
    archive.field(row.next);
    archive.field(row.cursor);
    archive.field(row.horizon);
    archive.field(row.reclaimed);
    const bool has_turns = !row.returned_turns.empty();
    if (archive.more(row.turn != 0 || row.fresh_end != 0 || has_turns)) archive.field(row.turn);
    if (archive.more(row.fresh_end != 0 || has_turns)) archive.field(row.fresh_end);
    if (!archive.more(has_turns)) return;
    detail::layout_size(archive, row.returned_turns, sizeof(std::uint64_t));
    for (auto& returned : row.returned_turns) archive.field(returned);
  }
};

/// What `NewEpoch` and `SetClockLag` set for the whole shard; absent = epoch 0, floor 1, no lag.
struct EpochRow {
  using Key = SingleKey;
  static constexpr TableId table = TableId::epoch;

  /// Added to the queue's own receipt epoch.
  std::uint32_t receipt_epoch = 0;
  /// A lane whose next number is lower continues from here.
  std::uint64_t number_floor = 1;
  ClockState clock = {};

  friend bool operator==(const EpochRow&, const EpochRow&) = default;
  static void layout(auto& archive, auto& row) {
    archive.field(row.receipt_epoch);
    archive.field(row.number_floor);
    if (archive.more(row.clock != ClockState())) ClockState::layout(archive, row.clock);
  }
};

/// Marks a queue with work left for later entries: purged rows to reclaim, or groups to place after a change
/// of options. If `removed`, all of its rows must be reclaimed.
struct ReclaimRow {
  using Key = QueueKey;
  static constexpr TableId table = TableId::reclaim;

  bool removed = false;

  friend bool operator==(const ReclaimRow&, const ReclaimRow&) = default;
  static void layout(auto& archive, auto& row) { archive.field(row.removed); }
};

namespace detail {

void layout_duration(auto& archive, auto& duration) {
  std::int64_t ms = duration.count();
  archive.field(ms);
  if constexpr (std::remove_reference_t<decltype(archive)>::reading) duration = Milliseconds(ms);
}

void layout_optional(auto& archive, auto& optional) {
  using Optional = std::remove_cvref_t<decltype(optional)>;
  bool present = optional.has_value();
  archive.field(present);
  if (!present) return;
  if constexpr (std::remove_reference_t<decltype(archive)>::reading) optional.emplace();
  if constexpr (std::is_same_v<typename Optional::value_type, Milliseconds>) {
    layout_duration(archive, *optional);
  } else {
    archive.field(*optional);
  }
}

void layout_tags(auto& archive, auto& tags) {
  auto count = static_cast<std::uint32_t>(tags.size());
  archive.field(count);
  if constexpr (std::remove_reference_t<decltype(archive)>::reading) {
    for (std::uint32_t i = 0; i < count && archive.ok(); ++i) {
      std::string key;
      std::string value;
      archive.text(key);
      archive.text(value);
      tags.emplace(std::move(key), std::move(value));
    }
  } else {
    for (auto& [key, value] : tags) {
      archive.text(key);
      archive.text(value);
    }
  }
}

void layout_windows(auto& archive, auto& windows) {
  layout_size(archive, windows, 1);
  for (auto& window : windows) {
    auto from = static_cast<std::int32_t>(window.from.count());
    auto to = static_cast<std::int32_t>(window.to.count());
    archive.text(window.zone);
    archive.field(from);
    archive.field(to);
    archive.field(window.days);
    if constexpr (std::remove_reference_t<decltype(archive)>::reading) {
      window.from = std::chrono::minutes(from);
      window.to = std::chrono::minutes(to);
    }
  }
}

/// One 32-bit half of a number that had only 32 bits in the first format.
void layout_half(auto& archive, auto& number, unsigned shift) {
  auto half = static_cast<std::uint32_t>(number >> shift);
  archive.field(half);
  if constexpr (std::remove_reference_t<decltype(archive)>::reading) {
    number = (number & ~(std::uint64_t{0xffff'ffff} << shift)) | (std::uint64_t{half} << shift);
  }
}

/// The original options. New ones are numbered, and need no line here.
void layout_options(auto& archive, auto& options) {
  archive.field(options.type);
  archive.field(options.durability);
  layout_duration(archive, options.sync_interval);
  archive.field(options.partitions);
  archive.field(options.max_message_size);
  layout_optional(archive, options.max_messages);
  layout_optional(archive, options.max_bytes);
  archive.field(options.overflow);
  layout_duration(archive, options.visibility_timeout);
  layout_duration(archive, options.max_lease_time);
  layout_duration(archive, options.delay);
  layout_optional(archive, options.time_to_live);
  layout_optional(archive, options.retention);
  archive.field(options.max_receives);
  archive.text(options.dead_letter_queue);
  archive.field(options.dead_letter_expired);
  layout_duration(archive, options.retry.base);
  layout_duration(archive, options.retry.cap);
  archive.field(options.retry.factor_thousandths);
  archive.field(options.retry.jitter_thousandths);
  archive.field(options.max_in_flight);
  archive.field(options.max_in_flight_per_group);
  archive.field(options.poison.value);
  constexpr bool is_writable = requires { options.poison.is_named = true; };
  if constexpr (is_writable) options.poison.is_named = true;
  archive.field(options.priority_mode);
  for (auto& weight : options.weights) archive.field(weight);
  layout_duration(archive, options.priority_aging);
  layout_half(archive, options.rate.per_second_thousandths, 0);
  archive.field(options.rate.burst);
  layout_half(archive, options.group_rate.per_second_thousandths, 0);
  archive.field(options.group_rate.burst);
  layout_duration(archive, options.deduplication_window);
  archive.field(options.content_based_deduplication);
  layout_tags(archive, options.tags);
}

void layout_numbered_options(auto& archive, auto& options) {
  if constexpr (std::remove_reference_t<decltype(archive)>::reading) {
    std::string list;
    archive.text(list);
    if (!peerq::detail::decode_numbered_options(list, options)) archive.refuse();
  } else {
    archive.text(peerq::detail::encode_numbered_options(options));
  }
}

/// The fields that later formats added. They must be last in their row.
void layout_later_fields(auto& archive, auto& config) {
  auto& options = config.options;
  const bool needs_numbered = peerq::detail::numbered_options_size(options) != 0 || config.topic.is_used();
  const bool needs_spreading = config.spreading.is_used() || config.role.is_used() || needs_numbered;
  const bool needs_shards = !config.shards.empty() || needs_spreading;
  layout_half(archive, options.rate.per_second_thousandths, 32);
  layout_half(archive, options.group_rate.per_second_thousandths, 32);
  layout_windows(archive, options.windows);
  if (archive.more(options.deduplication_scope != DeduplicationScope::queue || options.home != 0 ||
                   needs_shards))
    archive.field(options.deduplication_scope);
  if (archive.more(options.home != 0 || needs_shards)) archive.field(options.home);
  if (!archive.more(needs_shards)) return;
  archive.field(options.placement);
  archive.field(config.family);
  layout_list(archive, config.shards);
  if (!archive.more(needs_spreading)) return;
  Spreading::layout(archive, config.spreading);
  PartRole::layout(archive, config.role);
  if (archive.more(needs_numbered)) layout_numbered_options(archive, options);
  if (archive.more(config.topic.is_used())) TopicRole::layout(archive, config.topic);
}

void layout_config(auto& archive, auto& config) {
  archive.field(config.id);
  archive.field(config.version);
  archive.text(config.name);
  layout_options(archive, config.options);
  archive.field(config.dead_letter);
  archive.field(config.paused);
}

/// The optional trailing fields of a row that contains a configuration.
void layout_config_end(auto& archive, auto& config) {
  const auto& options = config.options;
  constexpr std::uint64_t half = 0xffff'ffff;
  const bool needed = options.rate.per_second_thousandths > half ||
                      options.group_rate.per_second_thousandths > half || !options.windows.empty() ||
                      options.deduplication_scope != DeduplicationScope::queue || options.home != 0 ||
                      !config.shards.empty() || config.role.is_used() || config.topic.is_used() ||
                      peerq::detail::numbered_options_size(options) != 0;
  if (archive.more(needed)) layout_later_fields(archive, config);
}

}  // namespace detail

/// A queue's configuration in its data shard.
struct ConfigRow {
  using Key = QueueKey;
  static constexpr TableId table = TableId::configs;

  QueueConfig config;

  friend bool operator==(const ConfigRow&, const ConfigRow&) = default;
  static void layout(auto& archive, auto& row) {
    detail::layout_config(archive, row.config);
    detail::layout_config_end(archive, row.config);
  }
};

/// The log position of a shard's checkpoint.
struct ShardRow {
  using Key = SingleKey;
  static constexpr TableId table = TableId::shard;

  LogIndex applied;
  Term applied_term;
  Stamps stamps;
  /// Index and bytes of the last configuration entry at or below `applied`.
  LogIndex configuration_index;
  std::string configuration;
  /// The digest of all changes up to `applied`. Replicas at the same index have the same digest.
  StateDigest digest;

  friend bool operator==(const ShardRow&, const ShardRow&) = default;
  static void layout(auto& archive, auto& row) {
    archive.field(row.applied);
    archive.field(row.applied_term);
    archive.field(row.stamps.lease);
    archive.field(row.stamps.wall);
    archive.field(row.configuration_index);
    archive.text(row.configuration);
    archive.field(row.digest.high);
    archive.field(row.digest.low);
  }
};

/// The catalog's record of a live queue, by name.
struct CatalogQueueRow {
  using Key = TextKey;
  static constexpr TableId table = TableId::catalog_queues;

  QueueConfig config;
  /// The version that the data shard has confirmed.
  std::uint64_t confirmed = 0;
  WallTime created;

  friend bool operator==(const CatalogQueueRow&, const CatalogQueueRow&) = default;
  static void layout(auto& archive, auto& row) {
    detail::layout_config(archive, row.config);
    archive.field(row.confirmed);
    archive.field(row.created);
    detail::layout_config_end(archive, row.config);
  }
};

/// Maps the id of a live queue to its name.
struct CatalogIdRow {
  using Key = QueueKey;
  static constexpr TableId table = TableId::catalog_ids;

  std::string name;

  friend bool operator==(const CatalogIdRow&, const CatalogIdRow&) = default;
  static void layout(auto& archive, auto& row) { archive.rest(row.name); }
};

/// `source` dead-letters into `target` (S11).
struct CatalogSourceRow : KeyOnlyRow {
  struct Key {
    QueueId target;
    QueueId source;
    friend constexpr auto operator<=>(const Key&, const Key&) = default;
    static void layout(auto& archive, auto& key) {
      archive.field(key.target);
      archive.field(key.source);
    }
  };
  static constexpr TableId table = TableId::catalog_sources;
};

/// A deleted queue whose data shard has not confirmed yet.
struct CatalogRemovedRow {
  using Key = QueueKey;
  static constexpr TableId table = TableId::catalog_removed;

  QueueConfig config;

  friend bool operator==(const CatalogRemovedRow&, const CatalogRemovedRow&) = default;
  static void layout(auto& archive, auto& row) {
    detail::layout_config(archive, row.config);
    detail::layout_config_end(archive, row.config);
  }
};

/// What the catalog has only once: its counters and the shard map.
struct CatalogCountersRow {
  using Key = SingleKey;
  static constexpr TableId table = TableId::catalog_counters;

  QueueId next_queue;
  std::uint64_t queue_count = 0;
  /// The last principal id assigned to a user.
  PrincipalId last_principal = {};
  std::uint64_t user_count = 0;
  /// The number of `UserRightRow`s.
  std::uint64_t pattern_count = 0;
  ShardMap shards = {};

  friend bool operator==(const CatalogCountersRow&, const CatalogCountersRow&) = default;
  static void layout(auto& archive, auto& row) {
    archive.field(row.next_queue);
    archive.field(row.queue_count);
    if (!archive.more(row.last_principal.value != 0 || row.shards.is_used())) return;
    archive.field(row.last_principal);
    archive.field(row.user_count);
    archive.field(row.pattern_count);
    if (archive.more(row.shards.is_used())) ShardMap::layout(archive, row.shards);
  }
};

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
