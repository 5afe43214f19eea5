#include "http/dashboard/sample.hpp"

#include <algorithm>
#include <utility>

#include "peerq/queue.hpp"

namespace peerq::http::dashboard {
namespace {

constexpr std::size_t inspected_messages = 10;
constexpr Milliseconds inspection_timeout = std::chrono::seconds(1);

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

void keep_inspection(SampledQueue& queue, const SampledQueue& before) {
  if (queue.has_source) return;
  const QueueFigures& figures = queue.figures;
  queue.holds_dead_letters = before.holds_dead_letters && (queue.depth() != 0 || figures.is_incomplete);
  queue.inspected_at = before.inspected_at;
  // A queue that was deleted and created again can have the same counts, but its messages are younger.
  queue.has_changed = before.has_changed || figures.added != before.figures.added ||
                      queue.depth() != before.depth() || figures.oldest_age < before.figures.oldest_age;
}

/// Reads this peer's copy if it has one, so that it needs no quorum.
Result<bool> begins_with_dead_letters(UserHandle& owner, const std::string& name) {
  const auto queue = owner.open_queue(name, {.stale_ok = true});
  if (!queue) return queue.error();
  const auto page = queue->within(inspection_timeout)
                        .list({.max_messages = inspected_messages, .with_body = false, .stale_ok = true});
  if (!page) return page.error();
  if (page->messages.empty() && page->next) return Error(errc::timeout);
  return std::ranges::any_of(page->messages, &MessageSummary::is_dead_letter);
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
    if (target == queues.end() || target->figures.name != name) continue;
    target->has_source = true;
    target->holds_dead_letters = true;
  }
  if (previous == nullptr) return;
  seconds = std::chrono::duration<double>(now - previous->at).count();
  const SampledQueue empty{.figures = {}};
  auto before = previous->queues.begin();
  for (SampledQueue& queue : queues) {
    while (before != previous->queues.end() && before->figures.name < queue.figures.name) ++before;
    const bool is_new = before == previous->queues.end() || before->figures.name != queue.figures.name;
    compare_with(queue, is_new ? empty : *before, now);
    if (!is_new) keep_inspection(queue, *before);
  }
}

const SampledQueue* Sample::find(std::string_view name) const {
  const auto found = std::ranges::lower_bound(queues, name, {}, name_of_sampled);
  return found != queues.end() && found->figures.name == name ? &*found : nullptr;
}

std::vector<SampledQueue*> queues_to_inspect(Sample& sample) {
  std::vector<SampledQueue*> due;
  for (SampledQueue& queue : sample.queues) {
    if (queue.has_source || !queue.has_changed || queue.depth() == 0 || queue.figures.is_incomplete) continue;
    const bool is_recent = queue.inspected_at && sample.at - *queue.inspected_at < inspection_interval;
    if (queue.holds_dead_letters || !is_recent) due.push_back(&queue);
  }
  std::ranges::stable_sort(due, {}, &SampledQueue::inspected_at);
  return due;
}

void find_dead_letters(Sample& sample, const NodeAccess& node, Instant::duration budget) {
  const std::vector<SampledQueue*> due = queues_to_inspect(sample);
  const Instant deadline = std::chrono::steady_clock::now() + budget;
  UserHandle owner = node.as({});
  for (SampledQueue* const queue : due) {
    if (std::chrono::steady_clock::now() >= deadline) return;
    queue->inspected_at = sample.at;
    const Result<bool> found = begins_with_dead_letters(owner, queue->figures.name);
    if (!found) continue;
    queue->holds_dead_letters = *found;
    queue->has_changed = false;
  }
}

}  // namespace peerq::http::dashboard
