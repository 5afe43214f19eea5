#include "http/dashboard/sample.hpp"

#include <algorithm>
#include <utility>

#include "peerq/queue.hpp"
#include "peerq/queue_figures.hpp"

namespace peerq::http::dashboard {
namespace {

constexpr std::size_t inspected_messages = 10;
constexpr Milliseconds inspection_timeout = std::chrono::seconds(1);
/// How often a queue without limits is checked for new ones.
constexpr std::chrono::seconds unlimited_queue_interval{30};

std::string_view name_of_sampled(const SampledQueue& queue) { return queue.figures.name; }

/// A counter falls if its queue was deleted and created again.
float counter_growth(std::uint64_t before, std::uint64_t now) {
  return static_cast<float>(now - std::min(before, now));
}

void compare_with(SampledQueue& queue, const SampledQueue& before, Instant now) {
  queue.last_delivery = before.last_delivery;
  queue.capacity = before.capacity;
  queue.capacity_due_at = before.capacity_due_at;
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

Result<void> read_capacity(UserHandle& owner, SampledQueue& sampled) {
  const auto opened = owner.open_queue(sampled.figures.name, {.stale_ok = true});
  if (!opened) return opened.error();
  const Queue queue = opened->within(inspection_timeout);
  const auto options = queue.options();
  if (!options) return options.error();
  if (!options->max_bytes) {
    sampled.capacity = options->max_messages;
    return {};
  }
  const auto statistics = queue.statistics();
  if (!statistics) return statistics.error();
  sampled.capacity = capacity_of(*options, *statistics);
  return {};
}

}  // namespace

SampledTopics sample_topics(const std::vector<TopicFigures>& parts, const SampledTopics& previous) {
  SampledTopics topics;
  for (const TopicFigures& part : parts) {
    TopicStatistics& sum = topics[part.name].statistics;
    sum.published += part.statistics.published;
    sum.unmatched += part.statistics.unmatched;
  }
  for (auto& [name, topic] : topics) {
    const TopicStatistics& now = topic.statistics;
    SampledTopic before;
    if (const auto found = previous.find(name); found != previous.end()) before = found->second;
    // The counters fall if the topic was created again, or if a part has moved to another peer.
    if (now.published < before.statistics.published || now.unmatched < before.statistics.unmatched)
      before = {};
    const std::uint64_t published = now.published - before.statistics.published;
    const std::uint64_t unmatched = now.unmatched - before.statistics.unmatched;
    topic.matches_nobody = published == 0 ? before.matches_nobody : 2 * unmatched >= published;
  }
  return topics;
}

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

std::optional<std::uint64_t> capacity_of(const QueueOptions& options, const QueueStatistics& statistics) {
  if (!options.max_bytes) return options.max_messages;
  const std::uint64_t depth =
      statistics.ready + statistics.delayed + statistics.in_flight + statistics.parked;
  const std::uint64_t average_size = std::max<std::uint64_t>(1, depth != 0 ? statistics.bytes / depth : 0);
  const std::uint64_t free_bytes = *options.max_bytes - std::min(*options.max_bytes, statistics.bytes);
  const std::uint64_t capacity = depth + free_bytes / average_size;
  return std::min(capacity, options.max_messages.value_or(capacity));
}

void read_capacities(Sample& sample, const NodeAccess& node, Instant::duration budget) {
  const Instant deadline = std::chrono::steady_clock::now() + budget;
  std::vector<SampledQueue*> due;
  for (SampledQueue& queue : sample.queues) {
    if (queue.depth() != 0 && !queue.figures.is_incomplete && queue.capacity_due_at <= sample.at)
      due.push_back(&queue);
  }
  if (due.empty() || !node.readiness().ready) return;
  const auto comes_first = [](const SampledQueue* a, const SampledQueue* b) {
    if (a->capacity_due_at != b->capacity_due_at) return a->capacity_due_at < b->capacity_due_at;
    return a->depth() > b->depth();
  };
  std::vector<SampledQueue*> chosen(std::min(due.size(), capacity_reads_max));
  std::partial_sort_copy(due.begin(), due.end(), chosen.begin(), chosen.end(), comes_first);
  UserHandle owner = node.as({});
  for (SampledQueue* const queue : chosen) {
    if (std::chrono::steady_clock::now() >= deadline) return;
    queue->capacity_due_at = sample.at;
    if (read_capacity(owner, *queue) && !queue->capacity)
      queue->capacity_due_at = sample.at + unlimited_queue_interval;
  }
}

}  // namespace peerq::http::dashboard
