#pragma once
// The figures of all queues at one moment, and how they have changed since the sample before.

#include <chrono>
#include <optional>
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
  bool holds_dead_letters = false;
  /// The time of the last sample that found a delivery.
  std::optional<Instant> last_delivery = {};

  std::uint64_t depth() const noexcept {
    return figures.ready + figures.delayed + figures.in_flight + figures.parked;
  }
};

struct Sample {
  /// `figures` is sorted by name. `previous` is null for the first sample.
  Sample(std::vector<QueueFigures> figures, const Sample* previous, Instant now);

  /// Returns null if there is no such queue.
  const SampledQueue* find(std::string_view name) const;

  /// Sorted by name.
  std::vector<SampledQueue> queues;
  Instant at;
  /// The time of the first sample.
  Instant first_at;
  /// The seconds since the previous sample; 0 for the first.
  double seconds = 0;
};

}  // namespace peerq::http::dashboard
