#include "properties/pairs/trial.hpp"

#include <algorithm>
#include <exception>

#include "properties/pairs/producers.hpp"
#include "properties/pairs/workers.hpp"

namespace peerq::test::pairs {
namespace {

constexpr const char* number_attribute = "job";
/// Longer than the short leases and lifetimes among the samples.
constexpr Milliseconds first_job_time = 1200ms;
/// The failing job then succeeds, if it gets that far.
constexpr std::uint32_t failures_max = 2;
constexpr Milliseconds patience = 150s;

std::size_t number_of(const Attributes& job) { return std::stoul(job.at(number_attribute)); }

bool is_refusal(const Error& error) {
  return error.code == errc::invalid_argument || error.code == errc::not_supported ||
         error.code == errc::cross_shard;
}

Removal removal_of(FailureCause cause) {
  if (cause == FailureCause::time_to_live || cause == FailureCause::retention) return Removal::expired;
  return cause == FailureCause::overflow ? Removal::dropped : Removal::attempts;
}

void add_counters(const Queue& queue, QueueRecord& record) {
  const QueueStatistics counts = queue.statistics().value();
  record.discarded[Removal::duplicate] += queue.duplicates().value();
  record.discarded[Removal::cancelled] += counts.cancelled;
  record.discarded[Removal::expired] += counts.expired;
  record.discarded[Removal::dropped] += counts.dropped;
}

/// Two waves of jobs wait when the worker starts, a third arrives during its first job, and in the situation
/// `stop` a fourth before the next worker starts.
class Trial : public Application {
 public:
  Trial(Record& record, Environment& environment)
      : record_(record),
        environment_(environment),
        producer_(make_producer(record.setup, environment)),
        queue_(*producer_->queue) {}

  void run_all() {
    if (record_.situation == Situation::full_queue) limit_queue(4);
    send_wave(0, {0});
    send_wave(0, {1, 2, 3, 4});
    send_wave(1, {3, 4});
    work();
    if (is_stopping_) {
      record_.in_flight_after_stop = queue_.statistics().value().in_flight;
      send_wave(3, {2, 4});
      is_stopping_ = false;
      is_after_stop_ = true;
      work();
    }
    record_outcomes();
  }

  void see(const Attributes& attributes, std::uint32_t receive_count) override {
    Job& job = record_.jobs.at(number_of(attributes));
    job.sightings.push_back({environment_.now(), receive_count, job.failures, is_after_stop_});
    ++sightings_;
  }

  bool run(const Attributes& attributes) override {
    const std::size_t number = number_of(attributes);
    if (!first_job_) {
      first_job_ = number;
      during_first_job();
    }
    Job& job = record_.jobs.at(number);
    if (record_.situation == Situation::failing_job && number == first_job_ && job.failures < failures_max) {
      ++job.failures;
      return false;
    }
    record_.queue.completed.insert(number);
    return true;
  }

  bool is_stopping() const override { return is_stopping_; }

 private:
  void limit_queue(std::uint64_t limit) {
    const auto lower = [limit](QueueOptions& options) {
      options.max_messages = std::min(limit, options.max_messages.value_or(limit));
    };
    environment_.service().edit_queue(queue_.name(), lower).value();
  }

  void send_wave(int wave, const std::vector<int>& items) {
    const std::size_t first = record_.jobs.size();
    std::vector<Message> messages;
    for (const int item : items) {
      const JobPlan plan{wave, item, environment_.now()};
      SendOptions options = record_.setup.options_for(plan);
      options.attributes[number_attribute] = std::to_string(record_.jobs.size());
      const std::size_t padding = item == 4 ? 600 : 100;
      messages.push_back({plan.key() + std::string(padding, '.'), options});
      record_.jobs.push_back({record_.jobs.size(), plan, options});
    }
    const std::vector<Error> errors = producer_->send(messages);
    for (std::size_t i = 0; i < errors.size(); ++i) {
      if (is_refusal(errors[i])) throw BadResult(errors[i]);
      record_.jobs[first + i].send_error = errors[i];
    }
    producer_->flush();
  }

  void during_first_job() try {
    environment_.pause_leader();
    environment_.wait(first_job_time);
    if (record_.situation == Situation::full_queue) limit_queue(1);
    send_wave(2, {0, 1, 3});
    is_stopping_ = record_.situation == Situation::stop;
  } catch (...) {
    exception_ = std::current_exception();  // a consumer would take it for a failure of the job
  }

  /// Runs a worker until it is stopped or no job is left.
  void work() {
    const auto worker = make_worker(record_.setup.consume_way, queue_, environment_, *this);
    try {
      poll_to_the_end(*worker);
    } catch (...) {
      exception_ = std::current_exception();
    }
    worker->stop();
    if (exception_) std::rethrow_exception(exception_);
  }

  void poll_to_the_end(Worker& worker) {
    const Time deadline = environment_.now() + patience;
    Milliseconds pause = 5ms;
    while (!is_stopping_ && !exception_ && environment_.now() < deadline) {
      const std::size_t before = sightings_;
      if (const auto polled = worker.poll(); !polled) {
        record_.worker_error = polled.error();
        return;
      }
      if (sightings_ != before) {
        pause = 5ms;
        continue;
      }
      const bool is_flushed = producer_->flush();
      if (is_flushed && pending_messages(queue_) == 0) return;
      if (!is_flushed) make_room_beside_parked();
      resume_parked_groups();
      if (record_.setup.retries_early) queue_.retry_all_now().value();
      environment_.wait(pause);
      pause = std::min<Milliseconds>(2 * pause, 300ms);
    }
  }

  /// A queue that is full of parked messages takes none from a redrive or bridge until an operator acts.
  void make_room_beside_parked() {
    const std::uint64_t parked = queue_.statistics().value().parked;
    if (parked == 0 || parked < queue_.options().value().max_messages.value_or(parked + 1)) return;
    environment_.service().update_queue(queue_.name(), {.max_messages = parked + 1}).value();
  }

  /// The operator for whom `park_group` waits, which a FIFO queue may have by default.
  void resume_parked_groups() {
    if (record_.setup.queue.type != QueueType::fifo) return;
    const GroupPage page = queue_.list_groups({.state = GroupState::parked}).value();
    for (const GroupSummary& group : page.groups) queue_.resume_parked_group(group.group_id).value();
  }

  static std::vector<MessageSummary> messages_of(const Queue& queue) { return queue.list().value().messages; }

  /// Messages can still expire meanwhile, so each place is read before those that they would move to.
  void record_outcomes() {
    QueueRecord& outcome = record_.queue;
    outcome.options = queue_.options().value();
    record_.stuck = pending_messages(queue_);
    for (const MessageSummary& parked : messages_of(queue_))
      outcome.dead[number_of(parked.attributes)] = Removal::attempts;
    environment_.wait(300ms);  // a listing hides an expired message before the sweep has counted it
    if (const std::string& name = outcome.options.dead_letter_queue; !name.empty()) {
      for (const MessageSummary& letter : messages_of(environment_.service().open_queue(name).value()))
        outcome.dead[number_of(letter.attributes)] = removal_of(letter.failure.cause);
    }
    add_counters(queue_, outcome);
    if (producer_->outbox) add_counters(*producer_->outbox, outcome);
    if (const auto& bystander = producer_->bystander) {
      record_.bystander = QueueRecord{.options = bystander->options().value()};
      for (const MessageSummary& copy : messages_of(*bystander))
        record_.bystander->completed.insert(number_of(copy.attributes));
      add_counters(*bystander, *record_.bystander);
    }
    record_.end = environment_.now();
  }

  Record& record_;
  Environment& environment_;
  std::unique_ptr<Producer> producer_;
  Queue queue_;
  std::optional<std::size_t> first_job_;
  std::size_t sightings_ = 0;
  bool is_stopping_ = false;
  bool is_after_stop_ = false;
  std::exception_ptr exception_;
};

}  // namespace

Record run_trial(const Setup& setup, Situation situation, std::uint64_t seed) {
  Record record{setup, situation};
  const auto environment = make_environment(setup, seed);
  try {
    Trial(record, *environment).run_all();
  } catch (const BadResult& failure) {
    if (!is_refusal(failure.error())) throw;
    record.refusal = failure.error();
  }
  return record;
}

}  // namespace peerq::test::pairs
