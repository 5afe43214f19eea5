#include "properties/pairs/workers.hpp"

#include <atomic>
#include <deque>
#include <future>
#include <mutex>
#include <optional>
#include <stdexcept>

#include "peerq/bridge.hpp"

namespace peerq::test::pairs {
namespace {

/// A loop of receives and settlements. It never extends a lease.
class LoopWorker : public Worker {
 public:
  LoopWorker(ConsumeWay way, Queue queue, QueueService& service, Application& application)
      : way_(way), queue_(std::move(queue)), service_(service), application_(application) {}

  Result<void> poll() override {
    const auto batch = receive();
    if (!batch) return batch.error();
    for (const Delivery& one : *batch) application_.see(one.attributes(), one.receive_count());
    bool goes_on = true;
    for (const Delivery& one : *batch) {
      if (!goes_on) {
        check(one.release());
        continue;
      }
      const bool succeeded = application_.run(one.attributes());
      settle(one, succeeded);
      goes_on = succeeded && !application_.is_stopping();
    }
    return {};
  }

  void stop() override {
    if (way_ == ConsumeWay::lost_answers) queue_.receive({.attempt_id = "never repeated"}).value();
  }

 private:
  Result<std::vector<Delivery>> receive() {
    switch (way_) {
      case ConsumeWay::batch: return queue_.receive({.max_messages = 3});
      case ConsumeWay::receive_and_delete: return queue_.receive_and_delete();
      case ConsumeWay::receive_from: {
        const std::vector<WeightedQueue> queues = {{service_.declare_queue("idle").value()}, {queue_}};
        return service_.receive_from(queues);
      }
      case ConsumeWay::lost_answers: {
        const ReceiveOptions options{.attempt_id = std::to_string(++receives_)};
        if (auto lost = queue_.receive(options); !lost) return lost;
        return queue_.receive(options);
      }
      default: return queue_.receive();
    }
  }

  void settle(const Delivery& delivery, bool succeeded) {
    if (way_ == ConsumeWay::receive_and_delete) return;
    if (!succeeded) return check(delivery.nack({.reason = "failed"}));
    if (way_ == ConsumeWay::transaction) return check(service_.transact(Transaction().erase(delivery)));
    check(delivery.erase());
  }

  /// Accepts only the errors of a lease that has ended.
  template <class T>
  static void check(const Result<T>& result) {
    if (result) return;
    const errc code = result.error().code;
    if (code != errc::lease_expired && code != errc::stale_receipt && code != errc::message_not_found)
      throw std::runtime_error("a settlement failed: " + result.error().text());
  }

  ConsumeWay way_;
  Queue queue_;
  QueueService& service_;
  Application& application_;
  int receives_ = 0;
};

/// Passes tasks from peerq's threads to that of the trial.
class TaskInbox {
 public:
  void post(Task task) {
    const std::lock_guard lock(mutex_);
    tasks_.push_back(std::move(task));
  }

  void run_one() {
    std::unique_lock lock(mutex_);
    if (tasks_.empty()) return;
    Task task = std::move(tasks_.front());
    tasks_.pop_front();
    lock.unlock();
    task();
  }

 private:
  std::mutex mutex_;
  std::deque<Task> tasks_;
};

class ConsumerWorker : public Worker {
 public:
  ConsumerWorker(std::optional<std::uint32_t> prefetch, const Queue& queue, Environment& environment,
                 Application& application)
      : environment_(environment),
        application_(application),
        consumer_(queue,
                  {.prefetch = prefetch, .executor = [this](Task task) { inbox_.post(std::move(task)); }},
                  [this](const Delivery& delivery) { return handle(delivery); }) {}

  Result<void> poll() override {
    inbox_.run_one();
    return consumer_.status();
  }

  void stop() override {
    request_stop();
    while (!has_stopped_) {
      inbox_.run_one();
      environment_.wait(10ms);
    }
  }

 private:
  Outcome handle(const Delivery& delivery) {
    application_.see(delivery.attributes(), delivery.receive_count());
    const bool succeeded = application_.run(delivery.attributes());
    if (application_.is_stopping()) request_stop();
    return succeeded ? done : retry("failed");
  }

  void request_stop() {
    if (std::exchange(is_stopping_, true)) return;
    consumer_.stop_async(30s, [this](const Result<void>&) { has_stopped_ = true; });
  }

  Environment& environment_;
  Application& application_;
  TaskInbox inbox_;
  bool is_stopping_ = false;
  std::atomic<bool> has_stopped_ = false;
  Consumer consumer_;
};

/// A bridge to a function.
class BridgeWorker : public Worker {
 public:
  BridgeWorker(const Queue& queue, Application& application)
      : application_(application),
        bridge_(queue, {.send = [this](BridgeFunction::Batch batch) { return hand_over(batch); },
                        .batch_size = 3,
                        .max_backoff = 100ms}) {}

  Result<void> poll() override {
    inbox_.run_one();
    const BridgeStatus status = bridge_.status();
    const bool has_ended = status.state == BridgeState::failed || status.state == BridgeState::stopped;
    if (has_ended && !application_.is_stopping()) return Error(errc::closed, status.last_error.text());
    return {};
  }

  void stop() override {
    auto stopped = std::async(std::launch::async, [this] { return bridge_.stop(60s); });
    while (stopped.wait_for(10ms) != std::future_status::ready) inbox_.run_one();
    stopped.get().value();
  }

 private:
  BridgeFunction::Verdicts hand_over(BridgeFunction::Batch batch) {
    std::packaged_task<BridgeFunction::Verdicts()> task([this, &batch] { return handle(batch); });
    auto verdicts = task.get_future();
    inbox_.post(std::move(task));
    return verdicts.get();
  }

  /// The messages without a verdict are offered again.
  BridgeFunction::Verdicts handle(BridgeFunction::Batch batch) {
    for (const BridgeMessage& message : batch) application_.see(message.attributes, 0);
    BridgeFunction::Verdicts verdicts;
    for (const BridgeMessage& message : batch) {
      if (application_.is_stopping() || !application_.run(message.attributes)) break;
      verdicts.push_back(BridgeVerdict::stored());
    }
    if (application_.is_stopping()) bridge_.request_stop();
    return verdicts;
  }

  Application& application_;
  TaskInbox inbox_;
  Bridge bridge_;
};

}  // namespace

std::unique_ptr<Worker> make_worker(ConsumeWay way, const Queue& queue, Environment& environment,
                                    Application& application) {
  switch (way) {
    case ConsumeWay::consumer:
      return std::make_unique<ConsumerWorker>(std::nullopt, queue, environment, application);
    case ConsumeWay::prefetch: return std::make_unique<ConsumerWorker>(8, queue, environment, application);
    case ConsumeWay::bridge: return std::make_unique<BridgeWorker>(queue, application);
    default: return std::make_unique<LoopWorker>(way, queue, environment.service(), application);
  }
}

}  // namespace peerq::test::pairs
