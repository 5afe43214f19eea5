#include "http/dashboard/history.hpp"

#include <algorithm>
#include <utility>

#include "peerq/base/assert.hpp"

namespace peerq::http::dashboard {
namespace {

/// Halves a weight in about five minutes.
constexpr float weight_kept_per_slot = 0.966F;

HistoryPoint point_of(const SampledQueue& queue) {
  if (queue.holds_dead_letters)
    return {.dead_letters = static_cast<float>(queue.depth()), .traffic = queue.traffic};
  return {.ready = static_cast<float>(queue.figures.ready),
          .in_flight = static_cast<float>(queue.figures.in_flight),
          .delayed = static_cast<float>(queue.figures.delayed),
          .parked = static_cast<float>(queue.figures.parked),
          .traffic = queue.traffic};
}

float weight_of(const SampledQueue& queue) {
  const Traffic& traffic = queue.traffic;
  return static_cast<float>(queue.depth()) + traffic.added + traffic.received + traffic.deleted;
}

}  // namespace

HistoryPoint& HistoryPoint::operator+=(const HistoryPoint& other) noexcept {
  ready += other.ready;
  in_flight += other.in_flight;
  delayed += other.delayed;
  parked += other.parked;
  dead_letters += other.dead_letters;
  traffic += other.traffic;
  return *this;
}

void History::record(const Sample& sample) {
  const std::int64_t number = sample.at.time_since_epoch() / slot_length;
  PEERQ_ASSERT(number >= current_);
  if (number != current_) begin_slot(number);
  const std::size_t position = position_of(current_);
  Slot& slot = slots_[position];
  slot.at = sample.at;
  slot.seconds += sample.seconds;
  // A later sample of the same slot replaces the counts, and adds to the traffic.
  slot.total = {.traffic = slot.total.traffic};
  for (auto& [name, series] : series_) series.points[position] = {.traffic = series.points[position].traffic};

  std::vector<const SampledQueue*> candidates;
  for (const SampledQueue& queue : sample.queues) {
    if (weight_of(queue) == 0) continue;
    slot.total += point_of(queue);
    const auto kept = series_.find(queue.figures.name);
    if (kept != series_.end()) {
      add_to(kept->second, queue);
    } else {
      candidates.push_back(&queue);
    }
  }
  admit(std::move(candidates));
  PEERQ_ASSERT(series_.size() <= queues_max);
}

void History::begin_slot(std::int64_t number) {
  current_ = number;
  slots_[position_of(number)] = {.number = number};
  std::erase_if(series_, [number](const auto& entry) {
    return number - entry.second.last >= static_cast<std::int64_t>(slot_count);
  });
  for (auto& [name, series] : series_) {
    series.points[position_of(number)] = {};
    series.weight *= weight_kept_per_slot;
  }
}

void History::add_to(Series& series, const SampledQueue& queue) const {
  series.points[position_of(current_)] += point_of(queue);
  series.last = current_;
  series.weight = std::max(series.weight, weight_of(queue));
}

/// A queue replaces another only with twice its weight, so that similar queues do not take turns.
void History::admit(std::vector<const SampledQueue*> candidates) {
  const std::size_t considered = std::min(candidates.size(), queues_max);
  std::ranges::partial_sort(candidates, candidates.begin() + static_cast<std::ptrdiff_t>(considered),
                            std::greater(), [](const SampledQueue* queue) { return weight_of(*queue); });
  std::size_t admitted = 0;
  for (; admitted < considered; ++admitted) {
    const SampledQueue& queue = *candidates[admitted];
    if (series_.size() == queues_max) {
      const auto lightest =
          std::ranges::min_element(series_, {}, [](const auto& entry) { return entry.second.weight; });
      if (weight_of(queue) <= 2 * lightest->second.weight) break;
      for (Slot& slot : slots_) {
        if (slot.number >= lightest->second.first && slot.number <= lightest->second.last)
          slot.has_omissions = true;
      }
      series_.erase(lightest);
    }
    Series& series = series_[queue.figures.name];
    series.first = current_;
    add_to(series, queue);
  }
  if (admitted < candidates.size()) slots_[position_of(current_)].has_omissions = true;
}

std::vector<const History::Slot*> History::recent_slots() const {
  std::vector<const Slot*> out;
  const std::int64_t oldest = current_ - static_cast<std::int64_t>(slot_count) + 1;
  for (std::int64_t number = std::max<std::int64_t>(oldest, 0); number <= current_; ++number) {
    if (const Slot& slot = slots_[position_of(number)]; slot.number == number) out.push_back(&slot);
  }
  return out;
}

Timeline History::totals() const {
  Timeline out;
  for (const Slot* slot : recent_slots()) out.entries.push_back({slot->at, slot->seconds, slot->total});
  return out;
}

Timeline History::sum_of(const std::function<bool(std::string_view)>& is_wanted) const {
  std::vector<const Series*> wanted;
  for (const auto& [name, series] : series_) {
    if (is_wanted(name)) wanted.push_back(&series);
  }
  Timeline out;
  for (const Slot* slot : recent_slots()) {
    HistoryPoint sum;
    for (const Series* series : wanted) sum += series->points[position_of(slot->number)];
    out.entries.push_back({slot->at, slot->seconds, sum});
    out.is_partial = out.is_partial || slot->has_omissions;
  }
  return out;
}

Timeline History::of_queue(std::string_view name) const {
  const auto kept = series_.find(name);
  Timeline out;
  for (const Slot* slot : recent_slots()) {
    const bool has_point = kept != series_.end() && slot->number >= kept->second.first;
    if (!has_point && slot->has_omissions) {
      out.is_partial = true;
      continue;
    }
    const HistoryPoint point = has_point ? kept->second.points[position_of(slot->number)] : HistoryPoint();
    out.entries.push_back({slot->at, slot->seconds, point});
  }
  return out;
}

}  // namespace peerq::http::dashboard
