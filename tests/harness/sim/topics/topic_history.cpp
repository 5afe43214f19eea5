#include "harness/sim/topics/topic_history.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace peerq::test {

namespace {

/// Returns whether the queue matches the publish, for each of its subscriptions that the publish can have
/// met.
std::set<bool> possible_matches(const std::vector<SubscriptionChange>& changes,
                                const RecordedPublish& publish) {
  std::set<bool> out{false};
  for (const SubscriptionChange& change : changes) {
    if (publish.span.precedes(change.span)) break;
    if (change.span.precedes(publish.span)) out.clear();
    out.insert(change.prefix && publish.subject.starts_with(*change.prefix));
  }
  return out;
}

class TopicChecker {
 public:
  TopicChecker(const TopicHistory& recorded, ClusterWorld& world) : recorded_(recorded), world_(world) {}

  void run() {
    for (const auto& [body, publish] : recorded_.publishes) check_publish(body, publish);
    for (const auto& [queue, ids] : recorded_.unique_sends) {
      for (const auto& [id, sends] : ids) {
        for (const UniqueSend& send : sends) check_unique_send(queue, send, sends);
      }
    }
    for (const auto& [body, queues] : recorded_.copies) {
      for (const auto& [queue, copy] : queues) {
        if (copy.ids.size() > 1) violation("I2", body, "is stored several times in " + queue);
        if (!explained_.contains(&copy)) violation("I2", body, "must not be in " + queue);
      }
    }
  }

 private:
  const DeliveredCopy* find(const std::string& body, const std::string& queue) const {
    const auto queues = recorded_.copies.find(body);
    if (queues == recorded_.copies.end() || !queues->second.contains(queue)) return nullptr;
    return &queues->second.at(queue);
  }

  void check_publish(const std::string& body, const RecordedPublish& publish) {
    if (publish.outcome == history::Outcome::fail) return;
    if (publish.outcome == history::Outcome::info) {
      const bool is_stored = recorded_.copies.contains(body);
      world_.meet(is_stored ? Sometimes::unanswered_publish_stored : Sometimes::unanswered_publish_dropped);
      if (!is_stored) return;
    }
    std::uint32_t copies = 0;
    for (const auto& [queue, changes] : recorded_.subscriptions.at(publish.topic)) {
      const std::set<bool> matches = possible_matches(changes, publish);
      if (matches.size() > 1) world_.meet(Sometimes::publish_during_change);
      if (const DeliveredCopy* const copy = find(body, queue)) {
        ++copies;
        if (matches.contains(true)) explained_.insert(copy);
      } else if (!matches.contains(false)) {
        violation("I23", body, "is missing in " + queue);
      }
    }
    if (publish.outcome == history::Outcome::ok && copies != publish.queues)
      violation("I23", body, fmt::format("is in {} queues, but {} were reported", copies, publish.queues));
  }

  /// `rivals` are all sends with the same deduplication id, including this one.
  void check_unique_send(const std::string& queue, const UniqueSend& send,
                         const std::vector<UniqueSend>& rivals) {
    if (queue == keep_first_queue && send.answer.deduplicated) return check_duplicate(send, rivals);
    const DeliveredCopy* const copy = find(send.body, queue);
    if (copy != nullptr) {
      if (copy->ids.contains(send.answer.id)) explained_.insert(copy);
      return;
    }
    if (queue == keep_first_queue) {
      if (!has_yielded(send, send, rivals)) violation("I1", send.body, "is lost");
      return;
    }
    world_.meet(Sometimes::holder_replaced);
    const auto is_delivered_instead = [&](const UniqueSend& rival) {
      return !rival.span.precedes(send.span) && find(rival.body, queue) != nullptr;
    };
    if (std::ranges::none_of(rivals, is_delivered_instead))
      violation("I25", send.body, "is not delivered, and neither is a later body with its id");
  }

  /// Whether an older message can have returned unseen and cancelled `holder` (S110). Its first delivery must
  /// then follow `send`, which is the holder's or that of a duplicate.
  bool has_yielded(const UniqueSend& holder, const UniqueSend& send,
                   const std::vector<UniqueSend>& rivals) const {
    return std::ranges::any_of(rivals, [&](const UniqueSend& rival) {
      const DeliveredCopy* const copy = find(rival.body, keep_first_queue);
      return copy != nullptr && !holder.span.precedes(rival.span) && copy->first_us >= send.span.start_us;
    });
  }

  void check_duplicate(const UniqueSend& send, const std::vector<UniqueSend>& rivals) {
    world_.meet(Sometimes::holder_kept);
    const auto is_holder = [&](const UniqueSend& rival) {
      const DeliveredCopy* const copy = find(rival.body, keep_first_queue);
      if (copy == nullptr)
        return !rival.answer.deduplicated && rival.answer.id == send.answer.id &&
               has_yielded(rival, send, rivals);
      return copy->ids.contains(send.answer.id) && copy->first_us >= send.span.start_us;
    };
    if (std::ranges::none_of(rivals, is_holder))
      violation("I24", send.body, "is deduplicated, but no message was waiting with its id");
  }

  /// Reports only the first few, because one fault usually affects many messages.
  void violation(const char* invariant, const std::string& body, const std::string& what) {
    if (world_.violations().size() < 5) world_.violation(fmt::format("{}: \"{}\" {}", invariant, body, what));
  }

  const TopicHistory& recorded_;
  ClusterWorld& world_;
  /// The copies that some call can have stored.
  std::set<const DeliveredCopy*> explained_;
};

}  // namespace

void TopicHistory::record(const std::vector<Delivery>& deliveries, std::int64_t now_us) {
  for (const Delivery& delivery : deliveries) {
    DeliveredCopy& copy = copies[std::string(delivery.body())][std::string(delivery.queue_name())];
    if (copy.ids.empty()) copy.first_us = now_us;
    copy.ids.insert(delivery.id());
  }
}

void check_topic_history(const TopicHistory& recorded, ClusterWorld& world) {
  TopicChecker(recorded, world).run();
}

}  // namespace peerq::test
