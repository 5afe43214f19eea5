#pragma once
// The options of a queue, as the user sets them and the catalog stores them. Each field has a row in
// queue_option_table.ipp.
#include "peerq/base/header_begin.ipp"

#include <array>
#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <type_traits>
#include <vector>

#include "peerq/base/limits.hpp"
#include "peerq/base/time.hpp"

namespace peerq {

enum class QueueType : std::uint8_t { standard, fifo };
/// When a change reaches stable storage: before it is acknowledged (`sync`), within `sync_interval`
/// (`interval`), or never (`memory`). See S82.
enum class Durability : std::uint8_t { sync, interval, memory };
/// What a send to a full queue does; see `QueueOptions::overflow`.
enum class Overflow : std::uint8_t { reject, drop_oldest, block };
/// What a FIFO group does when one of its messages is given up; see `QueueOptions::poison`.
enum class Poison : std::uint8_t { skip, park_group };
/// How priorities share deliveries; see `QueueOptions::priority_mode`.
enum class PriorityMode : std::uint8_t { strict, weighted };
/// Whether a deduplication id is compared within the whole queue or within the message's group.
enum class DeduplicationScope : std::uint8_t { queue, group };

/// What a send does that repeats a deduplication id. With `keep_first` and `keep_last`, a message *holds* its
/// id until it is first received or leaves the queue (S96).
enum class DeduplicationMode : std::uint8_t {
  window,      ///< It is not stored if the id was accepted within `deduplication_window` (S17).
  keep_first,  ///< It is not stored if a message holds the id.
  keep_last,   ///< It replaces the message that holds the id (S97).
};

/// Which shards store a `sync` queue (S84).
enum class QueuePlacement : std::uint8_t {
  unset,   ///< `shared`, unless `ShardOptions::spread_by_default` is set.
  shared,  ///< The shard that every peer stores. Any of its queues can be used in one transaction.
  spread,  ///< Shards that only some peers store, so that more peers and cores add speed and capacity.
};

/// The delay after a nack that gives none: min(cap, base * factor^(n-1)) * (1 - jitter * h), where n is the
/// receive count and h a hash in [0, 1) (S36).
struct RetryPolicy {
  /// The first delay: up to 12 h. The default of 0 stands for 1 s.
  Milliseconds base{0};
  /// The longest delay: up to 30 days. The default of 15 min rises to a longer `base`; 0 retries at once.
  Milliseconds cap{limits::retry_cap_default};
  /// Growth per attempt in thousandths, 1,000 to 10,000; 2,000 doubles the delay.
  std::uint32_t factor_thousandths = 2000;
  /// Largest random reduction in thousandths, 0 to 1,000; 200 shortens a delay by up to 20%.
  std::uint32_t jitter_thousandths = 200;

  friend bool operator==(const RetryPolicy&, const RetryPolicy&) = default;
};

namespace detail {
/// The first member of a rate. It takes no number, so `.rate = 20` cannot mean 20 thousandths.
struct NeedsUnit {
  NeedsUnit() = default;
  template <class Number>
    requires std::is_arithmetic_v<Number>
  NeedsUnit(Number) {  // NOLINT(google-explicit-constructor): it is there to be chosen
    static_assert(sizeof(Number) == 0, "a rate needs a unit: write peerq::RateLimit::per_second(20)");
  }
  friend bool operator==(NeedsUnit, NeedsUnit) = default;
};
}  // namespace detail

/// The type of `QueueOptions::poison`. It is written, read and compared like a `Poison`.
struct PoisonOption {
  constexpr PoisonOption() = default;
  // NOLINTBEGIN(google-explicit-constructor): it stands for the enumeration
  /// Names the policy.
  constexpr PoisonOption(Poison named) noexcept : value(named), is_named(true) {}
  /// Reads the policy.
  constexpr operator Poison() const noexcept { return value; }
  // NOLINTEND(google-explicit-constructor)

  /// The policy.
  Poison value = Poison::skip;
  /// If it is false, the library chooses the policy.
  bool is_named = false;
};

/// A token bucket (S30). Each delivery costs one token. Make one with `per_second` or `per_minute`.
struct RateLimit {
  /// Holds nothing. It keeps a number without a unit from compiling.
  detail::NeedsUnit needs_unit = {};
  /// Tokens added per second, times 1,000: up to 10^10, or 0 for no limit.
  std::uint64_t per_second_thousandths = 0;
  /// Size of the bucket, up to 10^7. 0 means one second's worth of whole tokens, and at least 1.
  std::uint32_t burst = 0;

  /// Rounds `count` to thousandths, but never to 0, which means no limit. A queue refuses a negative one.
  static constexpr RateLimit per_second(double count, std::uint32_t burst_size = 0) noexcept {
    const double thousandths = count * 1'000 + 0.5;
    if (!(count >= 0 && thousandths < 1e18)) return {{}, ~std::uint64_t{0}, burst_size};
    return {{}, count > 0 && thousandths < 1 ? 1 : static_cast<std::uint64_t>(thousandths), burst_size};
  }
  static constexpr RateLimit per_minute(double count, std::uint32_t burst_size = 0) noexcept {
    return per_second(count / 60, burst_size);
  }

  /// Converts to the rate of a `QueueDeclaration`, and names both of its fields.
  template <class Declared>
    requires std::is_same_v<typename Declared::Option, RateLimit>
  operator Declared() const {  // NOLINT(google-explicit-constructor): a declaration reads like `QueueOptions`
    return {{}, per_second_thousandths, burst};
  }

  friend bool operator==(const RateLimit&, const RateLimit&) = default;
};

/// A period in which a queue delivers: on each of `days`, from `from` to `to`, in minutes after local
/// midnight. If `to` is not after `from`, the window ends on the next day.
struct DeliveryWindow {
  /// IANA time zone in any letter case, such as "Europe/Berlin"; up to 64 B.
  std::string zone = "UTC";
  /// When the window opens: 00:00 to 23:59.
  std::chrono::minutes from{0};
  /// When the window closes: 00:00 to 24:00.
  std::chrono::minutes to{0};
  /// The days on which the window opens, at least one: bit 0 is Monday, bit 6 is Sunday.
  std::uint8_t days = 0x7f;

  friend bool operator==(const DeliveryWindow&, const DeliveryWindow&) = default;
};

/// Why a group waits for an operator: it is `parked` by a poison message or `park_group`, or `paused` by
/// `pause_group`.
enum class GroupState : std::uint8_t { parked = 0, paused = 1 };

/// Which runs a schedule sends after missing some in an outage: one for all of them, none or all (S79).
enum class MissedRuns : std::uint8_t { one = 0, none = 1, all = 2 };

/// The options of a queue. S9 says when a change of each takes effect.
struct QueueOptions {
  /// `fifo` keeps order within each group. Fixed at creation.
  QueueType type = QueueType::standard;
  /// When a change reaches the disk. Fixed at creation.
  Durability durability = Durability::sync;
  /// For `interval` queues: the longest span of changes that a crash can lose, 1 ms to 10 s; 100 ms by
  /// default.
  Milliseconds sync_interval{limits::sync_interval_default};
  /// For `interval` and `memory` queues in a cluster: the id of the only peer that stores the queue (S82). 0
  /// means the peer that is asked to create it. Fixed at creation; it has no effect on a single node, and
  /// must be 0 for a `sync` queue.
  std::uint64_t home = 0;
  /// Number of partitions, 1 to 64. Only `spread_queue` changes it. A spread queue distributes them over
  /// several shards; in any other queue they add no speed. With more than one, order is guaranteed only
  /// within a group, and messages that are sent atomically must be in one partition or get `cross_shard`
  /// (S80). A message's partition follows from its group id, else its deduplication id, else the rest of its
  /// batch.
  std::uint32_t partitions = 1;

  /// Largest message in bytes, including attributes: 1 B to 16 MiB, and 256 KiB by default.
  std::uint64_t max_message_size = limits::max_message_size_default;
  /// Limit on the number of messages, counting every state: 0 to 2^40. Unlimited by default.
  std::optional<std::uint64_t> max_messages = {};
  /// Limit on the total bytes of messages: `max_message_size` to 2^50. Unlimited by default.
  std::optional<std::uint64_t> max_bytes = {};
  /// What a send to a full queue does (S15): `reject` fails with `queue_full`, `drop_oldest` drops the oldest
  /// ready messages of the lowest priority, and `block` waits in order until there is space or it times out.
  Overflow overflow = Overflow::reject;

  /// How long a received message is hidden from other receivers: 1 ms to 12 h, and 30 s by default.
  Milliseconds visibility_timeout{limits::visibility_timeout_default};
  /// Longest lease including all extensions: `visibility_timeout` to 7 days, and 12 h by default.
  Milliseconds max_lease_time{limits::max_lease_time_default};
  /// Default delay of a send: 0 to 10 years.
  Milliseconds delay{0};
  /// Default time-to-live of a send: 1 ms to 10 years.
  std::optional<Milliseconds> time_to_live = {};
  /// How long a message is kept: 1 s to 10 years. Unlimited by default.
  std::optional<Milliseconds> retention = {};

  /// Number of attempts after which a message is dead-lettered, or parked if there is no dead-letter queue:
  /// up to 1,000,000, or 0 for no limit.
  std::uint32_t max_receives = 0;
  /// Name of the dead-letter queue, or empty for none. It is created with defaults if missing.
  std::string dead_letter_queue = {};
  /// Whether expired messages are dead-lettered too.
  bool dead_letter_expired = true;
  /// How long a message waits after a nack.
  RetryPolicy retry = {};

  /// Limit on the messages in flight at once: up to 2^31 - 1, or 0 for no limit.
  std::uint32_t max_in_flight = 0;

  /// Limit on the messages of one group in flight at once: up to 2^31 - 1, or 0 for no limit.
  std::uint32_t max_in_flight_per_group = 0;
  /// What a FIFO group does when a message is rejected or has used up its attempts (S45): `skip` dead-letters
  /// or parks that message and continues, and `park_group` waits for an operator. Unless it is named, a new
  /// FIFO queue in the mode `window` has `park_group` for as long as it has no dead-letter queue. It has no
  /// effect in a standard queue, whose groups never wait for a message.
  PoisonOption poison = {};
  /// `strict` delivers higher priorities first; `weighted` shares deliveries by `weights` (S26).
  PriorityMode priority_mode = PriorityMode::strict;
  /// For `weighted` mode only: the shares of priorities 0 to 9, each 1 to 1,000. The default is 1 to 10.
  std::array<std::uint16_t, limits::priority_count> weights = limits::weights_default;
  /// For `strict` mode only: a message gains one priority level for each such interval that it waits. 1 s to
  /// 30 days, or 0 for off. In `weighted` mode no level can starve.
  Milliseconds priority_aging{0};
  /// Limit on the rate of deliveries from the whole queue.
  RateLimit rate = {};
  /// Limit on the rate of deliveries from each group.
  RateLimit group_rate = {};

  /// How long a deduplication id is remembered after the first accepted send (S17). Up to 7 days, and 5
  /// min by default; 0 turns deduplication off. With `keep_last` it is instead how long replacements can
  /// postpone a delivery, and with `keep_first` it has no effect.
  Milliseconds deduplication_window{limits::deduplication_window_default};
  /// Where deduplication ids are compared. Only `spread_queue` changes it.
  DeduplicationScope deduplication_scope = DeduplicationScope::queue;
  /// Gives a send without a deduplication id a BLAKE2b-256 hash of its group, subject and body as its id.
  /// In the mode `window`, it needs a `deduplication_window` above 0.
  bool content_based_deduplication = false;

  /// When the queue delivers (S78): up to 32 windows, or none for always.
  std::vector<DeliveryWindow> windows = {};
  /// Your own labels: up to 50, with keys up to 128 B and values up to 256 B.
  std::map<std::string, std::string> tags = {};

  /// Which shards store the queue; `spread` needs the durability `sync`. Used only when the queue is created.
  /// An existing queue reports `spread`, or else `unset`.
  QueuePlacement placement = QueuePlacement::unset;
  /// The name of an existing `sync` queue on whose shards this one is created, so that one transaction can
  /// use both. If that queue is spread, their `partitions` must be equal. Used only when the queue is
  /// created, and not reported afterwards.
  std::string beside = {};
  /// `keep_first` and `keep_last` keep at most one new message waiting for each deduplication id, for unique
  /// and debounced jobs (S96). Fixed at creation.
  DeduplicationMode deduplication_mode = DeduplicationMode::window;
  /// Set only by the library: the numbers and encoded values of options that a newer server has reported, and
  /// that this version does not know. The queue can be used, but changing or exporting its options fails with
  /// `not_supported`, so that these are not lost.
  std::map<std::uint32_t, std::string> unknown_options = {};

  friend bool operator==(const QueueOptions&, const QueueOptions&) = default;
};

}  // namespace peerq

#include "peerq/base/header_end.ipp"
