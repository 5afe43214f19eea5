#pragma once
// The figures of queues and topics at one moment, and how they have changed since the sample before.
//
// A queue counts as full if it has reached `max_messages`, or if `max_bytes` leaves no room for a message of
// its average size. A spread queue is judged as a whole, so one part can be full earlier. Reading limits
// needs a quorum, and a queue without any is read at most every 30 s; only a queue's own page is always
// current.
//
// A queue that no other queue names still counts as a dead-letter queue while one of its first 10 messages is
// a dead letter. This search and that for limits share 0.25 s of each refresh, and their reads count as
// requests of the owner.
//
// Only the first 1,000 topics by name are checked for messages that match no subscriber. The mark stays until
// newer messages match.

#include <chrono>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/queue_figures.hpp"

namespace peerq::http::dashboard {

using Instant = std::chrono::steady_clock::time_point;

/// Numbers of messages that were added, received and deleted in some span of time.
struct Traffic {
  float added = 0;
  float received = 0;
  float deleted = 0;

  Traffic& operator+=(const Traffic& other) noexcept {
    added += other.added;
    received += other.received;
    deleted += other.deleted;
    return *this;
  }
};

struct SampledQueue {
  QueueFigures figures;
  /// Since the previous sample.
  Traffic traffic = {};
  /// Another queue names it as its dead-letter queue.
  bool has_source = false;
  /// It has a source, or still has dead letters of a former one.
  bool holds_dead_letters = false;
  /// Its messages may have changed since `find_dead_letters` last read them.
  bool has_changed = true;
  /// When `find_dead_letters` last tried to read them. Empty while the queue has a source.
  std::optional<Instant> inspected_at = {};
  /// The time of the last sample that found a delivery.
  std::optional<Instant> last_delivery = {};
  /// The result of `capacity_of` when `read_capacities` last read the queue.
  std::optional<std::uint64_t> capacity = {};
  /// When `read_capacities` should read it again. Empty if it has never tried.
  std::optional<Instant> capacity_due_at = {};

  std::uint64_t depth() const noexcept {
    return figures.ready + figures.delayed + figures.in_flight + figures.parked;
  }
  bool is_full() const noexcept { return capacity && depth() != 0 && depth() >= *capacity; }
};

struct SampledTopic {
  /// The sums of the parts that this peer stores.
  TopicStatistics statistics = {};
  /// In the last sample that found new messages, at least half of them matched no subscriber.
  bool matches_nobody = false;
};

using SampledTopics = std::map<std::string, SampledTopic, std::less<>>;

/// Sums up the parts of each topic, and compares the sums with those of the previous sample.
SampledTopics sample_topics(const std::vector<TopicFigures>& parts, const SampledTopics& previous);

struct Sample {
  /// `figures` is sorted by name. `previous` is null for the first sample.
  Sample(std::vector<QueueFigures> figures, const Sample* previous, Instant now);

  /// Returns null if there is no such queue.
  const SampledQueue* find(std::string_view name) const;

  /// Sorted by name.
  std::vector<SampledQueue> queues;
  SampledTopics topics;
  Instant at;
  /// The time of the first sample.
  Instant first_at;
  /// The seconds since the previous sample; 0 for the first.
  double seconds = 0;
};

/// A queue without dead letters is inspected at most this often.
inline constexpr std::chrono::minutes inspection_interval{1};

/// Returns the queues that only their messages can show to hold dead letters or not, and whose last
/// inspection is out of date. Those that have waited longest come first.
std::vector<SampledQueue*> queues_to_inspect(Sample& sample);

/// Sets `holds_dead_letters` of these queues from their first messages. It begins no further read after
/// `budget`; the queues that it has not read keep their value, and are due again in the next sample.
/// **Thread** any; it blocks.
void find_dead_letters(Sample& sample, const NodeAccess& node, Instant::duration budget);

/// How many messages the queue can hold if further ones have the average size of those that it holds.
/// Empty if no limit applies.
std::optional<std::uint64_t> capacity_of(const QueueOptions& options, const QueueStatistics& statistics);

/// One sample reads the limits of at most this many queues, however many there are.
inline constexpr std::size_t capacity_reads_max = 50;

/// Sets `capacity` of the queues with messages that have been due longest, the deepest first. It begins no
/// further read after `budget`, and none while the node is not ready. **Thread** any; it blocks.
void read_capacities(Sample& sample, const NodeAccess& node, Instant::duration budget);

}  // namespace peerq::http::dashboard
