#include "node/shard/replacement_delays.hpp"

#include <algorithm>
#include <optional>
#include <utility>
#include <variant>

namespace peerq::node {
namespace {

bool may_hold_id(const engine::SendItem& item) noexcept {
  return !item.unique_key.empty() || !item.deduplication_id.empty() || !item.content_id.empty();
}

/// See `SendItem::due`.
Milliseconds asked_delay(const QueueOptions& queue, const engine::SendItem& item, WallTime now) {
  if (item.due.ms == 0) return queue.delay;
  return item.due.ms < 0 ? Milliseconds(-item.due.ms) : std::max(item.due, now) - now;
}

}  // namespace

void ReplacementDelays::convert(std::span<engine::Command> commands, WallTime now) {
  now_ = now;
  sends_.clear();
  parts_.clear();
  const auto& in_flight = replica_.log.entries();
  while (!unapplied_.empty() &&
         (in_flight.empty() || unapplied_.front().at < in_flight.front().header.stamps.wall))
    unapplied_.pop_front();
  for (engine::Command& command : commands) {
    if (auto* send = std::get_if<engine::Send>(&command.body)) {
      if (std::ranges::any_of(send->items, may_hold_id)) send->items = converted(send->queue, send->items);
    } else if (auto* transact = std::get_if<engine::Transact>(&command.body)) {
      const auto has_id = [](const auto& part) { return std::ranges::any_of(part.sends, may_hold_id); };
      if (std::ranges::none_of(transact->parts, has_id)) continue;
      auto& parts = parts_.emplace_back(transact->parts.begin(), transact->parts.end());
      for (engine::Transact::Part& part : parts) part.sends = converted(part.queue, part.sends);
      transact->parts = parts;
    }
  }
}

std::span<const engine::SendItem> ReplacementDelays::converted(QueueId queue,
                                                               std::span<const engine::SendItem> items) {
  std::span<engine::SendItem> copies;
  for (std::size_t i = 0; i < items.size(); ++i) {
    // The engine refuses a delay beyond the limit.
    if (!may_hold_id(items[i]) || items[i].due.ms < -limits::delay_max.count()) continue;
    engine::SendItem item = items[i];
    if (!restart_window(queue, item)) continue;
    if (copies.empty()) copies = sends_.emplace_back(items.begin(), items.end());
    copies[i] = item;
  }
  if (copies.empty()) return items;
  return copies;
}

/// Changes the item if it must start the window again, and returns whether it has. `target` is a queue or a
/// topic.
bool ReplacementDelays::restart_window(QueueId target, engine::SendItem& item) {
  const engine::QueueConfig* const config = replica_.queues->config(target);
  if (config == nullptr) return false;
  if (!config->topic.is_topic) {
    const Milliseconds delay = asked_delay(config->options, item, now_);
    if (!note_send(target, item)) return false;
    item.due = now_ + delay;
    return true;
  }
  // Copy the ids, because a read that finds corruption makes the shard drop its queue configurations.
  std::vector<QueueId> subscribers;
  for (const engine::Subscriber& subscriber : config->topic.subscribers) {
    if (subscriber.filter.matches(as_text(item.subject))) subscribers.push_back(subscriber.queue);
  }
  std::optional<Milliseconds> common;
  bool is_longer = false;
  bool differs = false;  // one due time cannot stand for the different delays of the subscribers
  for (const QueueId subscriber : subscribers) {
    const engine::QueueConfig* const queue = replica_.queues->config(subscriber);
    if (queue == nullptr) continue;
    const Milliseconds delay = asked_delay(queue->options, item, now_);
    differs = differs || common.value_or(delay) != delay;
    common = delay;
    is_longer = note_send(subscriber, item) || is_longer;
  }
  if (!is_longer || !common) return false;
  if (differs) {
    item.restarts_window = true;
  } else {
    item.due = now_ + *common;
  }
  return true;
}

/// Records the send, and returns whether its delay is longer than that of a message that it may replace. An
/// unapplied send may yet be refused, so the shortest of these delays counts.
bool ReplacementDelays::note_send(QueueId queue, engine::SendItem item) {
  const QueueOptions& options = replica_.queues->config(queue)->options;
  if (options.deduplication_mode != DeduplicationMode::keep_last) return false;
  if (item.deduplication_id.empty() && options.content_based_deduplication)
    item.deduplication_id = item.content_id;
  if (engine::compared_id(options, item).empty()) return false;
  const bool by_group = options.deduplication_scope == DeduplicationScope::group;
  Key key{queue, as_text(by_group ? item.group_id : Bytes()), as_text(engine::compared_id(options, item))};
  const Milliseconds delay = asked_delay(options, item, now_);
  const Milliseconds window = options.deduplication_window;

  const auto holder = replica_.queues->replaced(queue, item, now_);  // may invalidate `options`
  bool is_longer = holder && delay > delay_of(key, *holder, window);
  bool may_be_capped = holder && now_ + delay >= holder->latest_due;
  for (const Proposal& proposal : unapplied_) {
    const auto earlier = proposal.delays.find(key);
    if (earlier == proposal.delays.end()) continue;
    is_longer = is_longer || delay > earlier->second;
    may_be_capped = true;
  }

  if (is_longer || item.due > now_) {
    capped_.erase(key);
  } else if (may_be_capped) {
    if (capped_.size() >= capped_max) capped_.clear();
    capped_.insert_or_assign(key, AskedDelay{now_, delay});
  }
  if (unapplied_.empty() || unapplied_.back().at != now_) unapplied_.push_back({now_});
  Milliseconds& shortest = unapplied_.back().delays.try_emplace(std::move(key), delay).first->second;
  shortest = std::min(shortest, delay);
  return is_longer && item.due.ms <= 0;
}

/// If this leader does not know what a capped holder has asked for, it assumes that the cap took a window
/// off. A steady stream of longer delays then starts the window once more.
Milliseconds ReplacementDelays::delay_of(const Key& key, const engine::ReplacedMessage& holder,
                                         Milliseconds window) const {
  const Milliseconds stored = holder.due - holder.sent;
  if (holder.due < holder.latest_due) return stored;
  const auto asked = capped_.find(key);
  if (asked != capped_.end() && asked->second.at >= holder.sent) return asked->second.delay;
  return stored + window;
}

}  // namespace peerq::node
