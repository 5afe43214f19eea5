#include "harness/sim/topics/topic_clients.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace peerq::test {

// TopicPublisher

void TopicPublisher::begin() {
  testkit::SimScheduler& scheduler = world_.scheduler();
  topic_ = simulated_topics.at(scheduler.below(simulated_topics.size()));
  request_ = {};
  if (scheduler.once_in(2)) request_ = {session_, ++requests_};
  messages_.assign(scheduler.once_in(4) ? 3 : 1, {});
  for (Message& message : messages_) {
    const char* const subject = simulated_subjects.at(scheduler.below(simulated_subjects.size()));
    message.body = fmt::format("publish {} of {}", recorded_.publishes.size(), subject);
    message.options.subject = subject;
    if (scheduler.once_in(2)) message.options.group_id = std::to_string(scheduler.below(8));
    if (scheduler.once_in(10)) message.options.attributes["ballast"].resize(scheduler.below(8'000));
    recorded_.publishes[message.body] = {.span = {world_.now_us()}, .topic = topic_, .subject = subject};
  }
  retry();
}

void TopicPublisher::retry() {
  const auto target = queue(topic_);
  if (!target) return retry_soon();
  const Topic topic = detail::Access::topic(*target).in(request_);
  topic.publish_each_async(messages_, {}, [this](const Result<std::vector<Result<Published>>>& results) {
    answered(results ? *results : std::vector<Result<Published>>(messages_.size(), results.error()));
  });
}

void TopicPublisher::answered(const std::vector<Result<Published>>& results) {
  const auto is_interrupted = [](const Result<Published>& one) { return is_of_failover(one.error()); };
  if (request_ != RequestId() && std::ranges::any_of(results, is_interrupted)) {
    world_.meet(Sometimes::publish_repeated);
    return retry_soon();
  }
  for (std::size_t i = 0; i < messages_.size(); ++i) {
    const Result<Published>& result = results.at(i);
    if (result.error() == errc::queue_full) {
      world_.meet(Sometimes::publish_refused_by_subscriber);
    } else if (!result && !is_interrupted(result)) {
      world_.violation(doing() + ": " + result.error().text());
    }
    if (!result && result.error().happened() != Happened::no) continue;
    RecordedPublish& publish = recorded_.publishes.at(messages_[i].body);
    publish.span.end_us = world_.now_us();
    publish.outcome = result ? history::Outcome::ok : history::Outcome::fail;
    if (result) publish.queues = result->queues;
  }
  rest();
}

// UniqueSender

void UniqueSender::begin() {
  testkit::SimScheduler& scheduler = world_.scheduler();
  ++request_.number;
  start_us_ = world_.now_us();
  queue_ = scheduler.once_in(2) ? keep_first_queue : keep_last_queue;
  const std::string id = fmt::format("{}-{}", start_us_ / 4'000'000, scheduler.below(4));
  message_.body = fmt::format("send {} of sender {} with id {}", request_.number, number_, id);
  message_.options = {.correlation_id = id, .deduplication_id = id};
  if (scheduler.once_in(3)) message_.options.delay = Milliseconds(scheduler.below(3'000));
  retry();
}

void UniqueSender::retry() {
  const auto target = queue(queue_);
  if (!target) return retry_soon();
  target->in(request_).send_async(message_.body, message_.options,
                                  [this](const Result<Sent>& sent) { answered(sent); });
}

void UniqueSender::answered(const Result<Sent>& sent) {
  if (is_of_failover(sent.error())) return retry_soon();
  if (sent) {
    auto& sends = recorded_.unique_sends[queue_][message_.options.deduplication_id];
    sends.push_back({.span = {start_us_, world_.now_us()}, .body = message_.body, .answer = *sent});
  } else {
    world_.violation(doing() + ": " + sent.error().text());
  }
  rest();
}

// CopyReader

void CopyReader::begin() {
  queue_ = queues_[world_.scheduler().below(queues_.size())];
  const auto source = queue(queue_);
  if (!source) return retry_soon();
  source->receive_async({.max_messages = 20, .wait = Milliseconds(world_.scheduler().below(300))},
                        [this](const Result<std::vector<Delivery>>& deliveries) { received(deliveries); });
}

void CopyReader::received(const Result<std::vector<Delivery>>& deliveries) {
  if (!deliveries) {
    if (!is_of_failover(deliveries.error())) world_.violation(doing() + ": " + deliveries.error().text());
    return retry_soon();
  }
  recorded_.record(*deliveries, world_.now_us());
  const auto source = queue(queue_);
  if (!source || deliveries->empty() || world_.scheduler().once_in(8)) return rest();
  // A message whose delete fails is delivered again.
  source->erase_async(*deliveries, [this](const Result<std::vector<Result<Deleted>>>&) { rest(); });
}

}  // namespace peerq::test
