#include "http/dashboard/sample.hpp"

#include <algorithm>
#include <utility>

namespace peerq::http::dashboard {
namespace {

std::string_view name_of_sampled(const SampledQueue& queue) { return queue.figures.name; }

/// A counter falls if its queue was deleted and created again.
float counter_growth(std::uint64_t before, std::uint64_t now) {
  return static_cast<float>(now - std::min(before, now));
}

void compare_with(SampledQueue& queue, const SampledQueue& before, Instant now) {
  queue.last_delivery = before.last_delivery;
  // The counters jump when a missing part returns.
  if (queue.figures.is_incomplete || before.figures.is_incomplete) return;
  queue.traffic = {.added = counter_growth(before.figures.added, queue.figures.added),
                   .received = counter_growth(before.figures.received, queue.figures.received),
                   .deleted = counter_growth(before.figures.deleted, queue.figures.deleted)};
  if (queue.traffic.received > 0) queue.last_delivery = now;
}

}  // namespace

Sample::Sample(std::vector<QueueFigures> figures, const Sample* previous, Instant now)
    : at(now), first_at(previous != nullptr ? previous->first_at : now) {
  queues.reserve(figures.size());
  for (QueueFigures& one : figures) queues.push_back({.figures = std::move(one)});
  for (const SampledQueue& source : queues) {
    const std::string& name = source.figures.dead_letter_queue;
    if (name.empty()) continue;
    const auto target = std::ranges::lower_bound(queues, std::string_view(name), {}, name_of_sampled);
    if (target != queues.end() && target->figures.name == name) target->holds_dead_letters = true;
  }
  if (previous == nullptr) return;
  seconds = std::chrono::duration<double>(now - previous->at).count();
  const SampledQueue empty{.figures = {}};
  auto before = previous->queues.begin();
  for (SampledQueue& queue : queues) {
    while (before != previous->queues.end() && before->figures.name < queue.figures.name) ++before;
    const bool is_new = before == previous->queues.end() || before->figures.name != queue.figures.name;
    compare_with(queue, is_new ? empty : *before, now);
  }
}

const SampledQueue* Sample::find(std::string_view name) const {
  const auto found = std::ranges::lower_bound(queues, name, {}, name_of_sampled);
  return found != queues.end() && found->figures.name == name ? &*found : nullptr;
}

}  // namespace peerq::http::dashboard
