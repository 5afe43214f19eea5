#include "properties/pairs/producers.hpp"

#include <algorithm>

#include "peerq/bridge.hpp"

namespace peerq::test::pairs {
namespace {

template <class T>
Error error_of(const Result<T>& result) {
  return result ? Error() : result.error();
}

template <class Send>
std::vector<Error> send_singly(const std::vector<Message>& messages, Send send) {
  std::vector<Error> errors;
  errors.reserve(messages.size());
  for (const Message& message : messages) errors.push_back(error_of(send(message)));
  return errors;
}

std::vector<Error> send_directly(const Queue& queue, const std::vector<Message>& messages) {
  return send_singly(messages, [&](const Message& one) { return queue.send(one.body, one.options); });
}

/// The options of a queue that passes messages on to one with the `target` options, and removes none.
QueueOptions upstream_of(const QueueOptions& target) {
  return {.type = target.type, .max_message_size = target.max_message_size, .deduplication_window = 0ms};
}

/// Sends with one call for each message, or one for all.
class CallProducer : public Producer {
 public:
  CallProducer(const Setup& setup, QueueService& service) : service_(service), way_(setup.send_way) {
    queue = service.create_queue("jobs", setup.queue).value();
    target_ = setup.queue.overflow == Overflow::block ? queue->within(200ms) : *queue;
  }

  std::vector<Error> send(const std::vector<Message>& messages) override {
    if (way_ == SendWay::direct) return send_directly(*target_, messages);
    if (way_ == SendWay::transaction) {
      Transaction transaction;
      for (const Message& message : messages) transaction.send(*queue, message.body, message.options);
      return {messages.size(), error_of(service_.transact(transaction))};
    }
    const auto batch = target_->send_each(messages, {.atomic = way_ == SendWay::atomic_batch});
    std::vector<Error> errors(messages.size(), error_of(batch));
    if (batch) std::transform(batch->begin(), batch->end(), errors.begin(), error_of<Sent>);
    return errors;
  }

 private:
  QueueService& service_;
  SendWay way_;
  /// The queue, with a short timeout if sends wait for room.
  std::optional<Queue> target_;
};

class TopicProducer : public Producer {
 public:
  TopicProducer(const QueueOptions& options, QueueService& service) {
    queue = service.create_queue("jobs", options).value();
    TopicOptions topic{.type = options.type, .partitions = options.partitions};
    if (options.placement == QueuePlacement::spread) topic.beside = "jobs";
    topic_ = service.declare_topic("events", topic).value();
    topic_->subscribe("jobs").value();
    bystander = topic_->subscribe("bystander").value();
  }

  std::vector<Error> send(const std::vector<Message>& messages) override {
    return send_singly(messages, [&](const Message& one) { return topic_->publish(one.body, one.options); });
  }

 private:
  std::optional<Topic> topic_;
};

/// Gives each message a schedule, and removes it after its first run.
class ScheduleProducer : public Producer {
 public:
  ScheduleProducer(const QueueOptions& options, Environment& environment) : environment_(environment) {
    queue = environment.service().create_queue("jobs", options).value();
  }

  std::vector<Error> send(const std::vector<Message>& messages) override {
    return send_singly(messages, [this](const Message& one) { return run_once(one); });
  }

 private:
  Result<void> run_once(const Message& message) {
    const ScheduleOptions options{.specification = "1s", .body = message.body, .message = message.options};
    if (auto put = queue->put_schedule("once", options); !put) return put;
    ScheduleSummary runs;
    for (int waits = 0; runs.sent + runs.lost + runs.missed_runs == 0 && waits < 200; ++waits) {
      environment_.wait(260ms);
      runs = queue->schedules().value().at(0);
    }
    queue->remove_schedule("once").value();
    if (runs.lost != 0) return Error(errc::queue_full, "the run was lost");
    if (runs.missed_runs != 0) return Error(errc::cancelled, "the run was skipped");
    return {};
  }

  Environment& environment_;
};

/// Sends to another queue, rejects the messages there, and redrives them.
class RedriveProducer : public Producer {
 public:
  RedriveProducer(const QueueOptions& options, QueueService& service) {
    queue = service.create_queue("jobs", options).value();
    QueueOptions upstream = upstream_of(options);
    if (options.placement == QueuePlacement::spread) {
      upstream.beside = "jobs";
      upstream.partitions = options.partitions;
      upstream.deduplication_scope = options.deduplication_scope;
    }
    rejected_ = service.create_queue("rejected", upstream).value();
    upstream.dead_letter_queue = "rejected";
    first_ = service.create_queue("first", upstream).value();
  }

  std::vector<Error> send(const std::vector<Message>& messages) override {
    std::vector<Message> keyless = messages;  // `first_` has no unique mode, so it would refuse a key
    for (Message& message : keyless) message.options.unique_key.clear();
    return send_directly(*first_, keyless);
  }

  bool flush() override {
    const auto deliveries = first_->receive({.max_messages = 10}).value();
    for (const Delivery& delivery : deliveries) delivery.reject("try again").value();
    if (pending_messages(*first_) + pending_messages(*rejected_) == 0) return true;
    const auto status = rejected_->redrive_status().value();
    if (status && status->failed != 0)
      throw BadResult(Error(status->last_error, "in the status of the redrive"));
    if (!status || status->finished) rejected_->redrive({.target = "jobs"}).value();
    return false;
  }

 private:
  std::optional<Queue> first_;
  std::optional<Queue> rejected_;
};

class BridgeProducer : public Producer {
 public:
  BridgeProducer(const QueueOptions& options, Environment& environment) {
    queue = environment.service().create_queue("jobs", options).value();
    outbox = environment.service().create_queue("outbox", upstream_of(options)).value();
    bridge_.emplace(
        *outbox, BridgeOptions{.addresses = {environment.address()}, .queue = "jobs", .max_backoff = 100ms});
  }

  std::vector<Error> send(const std::vector<Message>& messages) override {
    return send_directly(*outbox, messages);
  }

  bool flush() override {
    const BridgeStatus status = bridge_->status();
    if (status.state == BridgeState::refused) throw BadResult(status.last_error);
    return pending_messages(*outbox) == 0;
  }

 private:
  std::optional<Bridge> bridge_;
};

}  // namespace

std::unique_ptr<Producer> make_producer(const Setup& setup, Environment& environment) {
  QueueService& service = environment.service();
  const QueueOptions& options = setup.queue;
  if (!options.beside.empty())
    service.create_queue(options.beside, {.partitions = options.partitions, .placement = options.placement})
        .value();
  switch (setup.send_way) {
    case SendWay::topic: return std::make_unique<TopicProducer>(options, service);
    case SendWay::schedule: return std::make_unique<ScheduleProducer>(options, environment);
    case SendWay::redrive: return std::make_unique<RedriveProducer>(options, service);
    case SendWay::bridge: return std::make_unique<BridgeProducer>(options, environment);
    default: return std::make_unique<CallProducer>(setup, service);
  }
}

std::uint64_t pending_messages(const Queue& queue) {
  const QueueStatistics counts = queue.statistics().value();
  return counts.ready + counts.delayed + counts.in_flight + counts.moving;
}

}  // namespace peerq::test::pairs
