#pragma once
// The last hour of the totals, and of a bounded number of queues, in slots of 15 seconds.

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "http/dashboard/sample.hpp"

namespace peerq::http::dashboard {

/// The messages at the end of a slot, and the traffic during it. All messages of a dead-letter queue count
/// only as `dead_letters`.
struct HistoryPoint {
  float ready = 0;
  float in_flight = 0;
  float delayed = 0;
  float parked = 0;
  float dead_letters = 0;
  Traffic traffic = {};

  HistoryPoint& operator+=(const HistoryPoint& other) noexcept;
};

struct Timeline {
  struct Entry {
    Instant at;
    /// The time that `point.traffic` covers; 0 if unknown.
    double seconds = 0;
    HistoryPoint point;
  };

  /// Oldest first.
  std::vector<Entry> entries = {};
  /// Some of the wanted figures were not kept.
  bool is_partial = false;
};

/// **Thread** one at a time.
class History {
 public:
  static constexpr std::chrono::seconds slot_length{15};
  static constexpr std::size_t slot_count = 240;
  /// Queues without messages or traffic take no memory. Of the others, the busiest are kept.
  static constexpr std::size_t queues_max = 500;

  /// Samples come in the order of their times.
  void record(const Sample& sample);

  Timeline totals() const;
  /// Sums the queues whose names `is_wanted` accepts.
  Timeline sum_of(const std::function<bool(std::string_view)>& is_wanted) const;
  /// Leaves out the slots in which the queue may have been busy without being kept.
  Timeline of_queue(std::string_view name) const;

  std::size_t kept_queues() const noexcept { return series_.size(); }

 private:
  struct Slot {
    /// Counts slots since the clock's epoch; -1 if it is unused.
    std::int64_t number = -1;
    Instant at = {};
    double seconds = 0;
    HistoryPoint total = {};
    /// Some busy queue has no series for this slot.
    bool has_omissions = false;
  };
  struct Series {
    /// By the position in `slots_`.
    std::array<HistoryPoint, slot_count> points = {};
    /// The slots in which it was first kept, and last busy.
    std::int64_t first = 0;
    std::int64_t last = 0;
    /// The peak of its messages and traffic, which decays with every slot.
    float weight = 0;
  };

  static std::size_t position_of(std::int64_t slot) noexcept {
    return static_cast<std::size_t>(slot) % slot_count;
  }
  void begin_slot(std::int64_t number);
  void add_to(Series& series, const SampledQueue& queue) const;
  void admit(std::vector<const SampledQueue*> candidates);
  /// The used slots of the last hour, oldest first.
  std::vector<const Slot*> recent_slots() const;

  std::array<Slot, slot_count> slots_ = {};
  std::map<std::string, Series, std::less<>> series_;
  std::int64_t current_ = -1;
};

}  // namespace peerq::http::dashboard
