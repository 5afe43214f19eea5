// Eight processes share a data directory, while whichever of them is the host is killed again and again.
//
// Each worker sends numbered messages to a queue of its own, which is read only at the end: it must hold them
// once and in order, up to at least the last acknowledged one. Each also sends to a common queue and runs a
// consumer on it: every acknowledged message must be handled. No call of a living worker may fail.
//
// In two more trials, three processes drain a backlog of quick jobs, and a handler kills its process while
// the window is wide (S126). Every acknowledged job must be handled, and none may be delivered again after
// its consumer has stopped without an error, which acknowledges its deletes. In the first, the host and the
// other processes die in turn. In the second, the fatal job kills each process that gets it, and
// `max_receives` is 3: it must be the only job that is parked. If the C library is built, both trials run
// again with a C loop in place of each consumer.
//
// The first trial reports how many messages a kill left leased on average, and fails if they were few.

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <climits>
#include <functional>
#include <future>
#include <initializer_list>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "adapters/storage/directory_lock.hpp"
#include "api/node_state.hpp"
#include "call/batches.hpp"
#include "harness/crash/soak_program.hpp"
#include "integration/support/forked_process.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"
#include "support/temporary_directory.hpp"

#ifdef PEERQ_TEST_C_LOOPS
#include "peerq.h"
#endif

namespace peerq::soak_hosts {
namespace {

using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;

constexpr std::size_t worker_count = 8;
constexpr std::size_t kills_max = 2'000;
constexpr std::size_t jobs_max = std::size_t{1} << 22;
/// The sends of a round are in flight together. Those of every other round are coalesced (S120).
constexpr std::uint64_t sends_per_round = 4;

/// What one worker process has done. It outlives the process.
struct Record {
  std::atomic<std::uint64_t> started{0};
  std::atomic<std::uint64_t> acknowledged{0};
  /// When its last complete round began.
  std::atomic<Clock::time_point> round_began{};
};

struct Ledger {
  std::array<Record, worker_count + kills_max> records;
  std::atomic<std::uint64_t> next_job{0};
  std::array<std::atomic<bool>, jobs_max> is_job_sent;
  std::array<std::atomic<bool>, jobs_max> is_job_handled;
  std::atomic<std::uint64_t> failed_workers{0};
  std::atomic<bool> stops_sending{false};
  std::atomic<bool> closes{false};
};

std::string queue_of(std::size_t record) { return fmt::format("sent-{}", record); }

void send_round(const Queue& own, const Queue& jobs, Ledger& ledger, Record& record) {
  const Clock::time_point began = Clock::now();
  std::vector<std::future<Result<Sent>>> answers;
  std::optional<node::SubmitBatch> burst;
  if (record.started / sends_per_round % 2 == 1) burst.emplace();
  for (std::uint64_t i = 0; i < sends_per_round; ++i) {
    std::promise<Result<Sent>> answer;
    answers.push_back(answer.get_future());
    own.send_async(
        std::to_string(record.started++), {},
        [answer = std::move(answer)](Result<Sent> sent) mutable { answer.set_value(std::move(sent)); });
  }
  if (burst) burst->end();
  if (const std::uint64_t job = ledger.next_job++; job < jobs_max) {
    jobs.send(std::to_string(job)).value();
    ledger.is_job_sent[job] = true;
  }
  for (auto& answer : answers) {
    answer.get().value();
    ++record.acknowledged;
  }
  record.round_began = began;
}

void work(const std::string& directory, Ledger& ledger, std::size_t record) try {
  Client client = Client::open({.data_dir = directory}).value();
  const Queue own = client.declare_queue(queue_of(record)).value();
  const Queue jobs = client.declare_queue("jobs", {.visibility_timeout = 2s}).value();
  const Consumer consumer(jobs, [&](const Delivery& job) {
    ledger.is_job_handled.at(std::stoull(std::string(job.body()))) = true;
  });
  while (!ledger.closes) {
    if (!ledger.stops_sending) send_round(own, jobs, ledger, ledger.records[record]);
    consumer.status().value();
    std::this_thread::sleep_for(5ms);
  }
  client.close().value();
} catch (const std::exception&) {
  ++ledger.failed_workers;
  throw;
}

class Trial {
 public:
  Trial(std::string directory, std::uint64_t seed) : directory_(std::move(directory)), random_(seed) {}

  std::uint64_t kills() const noexcept { return kills_; }
  std::uint64_t messages() const noexcept { return messages_; }
  std::uint64_t jobs() const noexcept { return ledger_->next_job; }

  /// Kills the host, and sometimes the next one while it recovers. Returns how long it took from the last
  /// kill until every surviving worker had completed a new round.
  Milliseconds kill_host(bool may_kill_twice) {
    replace_workers();
    std::this_thread::sleep_for(Milliseconds(random_() % 50));
    if (!kill_lock_holder()) throw std::runtime_error("no worker holds the lock");
    if (may_kill_twice && random_() % 4 == 0) {
      std::this_thread::sleep_for(Milliseconds(random_() % 20));
      kill_lock_holder();
    }
    await_rounds_after(killed_at_);
    return std::chrono::duration_cast<Milliseconds>(Clock::now() - killed_at_);
  }

  /// Lets the workers close, and checks all queues.
  void finish() {
    ledger_->stops_sending = true;
    std::uint64_t job = 0;
    await("every acknowledged job is handled", [&] {
      const std::uint64_t end = std::min<std::uint64_t>(ledger_->next_job, jobs_max);
      while (job < end && (!ledger_->is_job_sent[job] || ledger_->is_job_handled[job])) ++job;
      return job == end;
    });
    ledger_->closes = true;
    for (Worker& worker : workers_) {
      if (worker.process && !worker.process->succeeds()) throw std::runtime_error("a worker did not close");
    }
    Node node = Node::open({.data_dir = directory_}).value();
    for (std::size_t record = 0; record < records_; ++record) check_queue(node, record);
    node.close().value();
  }

 private:
  struct Worker {
    std::optional<test::ForkedProcess> process;
    std::size_t record = 0;
  };

  template <class Condition>
  void await(const std::string& what, Condition condition) const {
    const auto check = [&] {
      if (condition()) return true;
      if (ledger_->failed_workers != 0) throw std::runtime_error("a call of a worker has failed");
      return false;
    };
    test::wait_until(what, check, 2min, 1ms);
  }

  void await_rounds_after(Clock::time_point time) const {
    await("every worker sends", [&] {
      return std::ranges::all_of(workers_, [&](const Worker& worker) {
        return !worker.process || ledger_->records[worker.record].round_began.load() > time;
      });
    });
  }

  void replace_workers() {
    for (Worker& worker : workers_) {
      if (worker.process) continue;
      worker.record = records_++;
      worker.process.emplace([&] { work(directory_, *ledger_, worker.record); });
    }
    await_rounds_after({});
  }

  bool kill_lock_holder() {
    const pid_t holder = storage::DirectoryLock::last_holder(directory_);
    const auto host = std::ranges::find_if(workers_, [holder](const Worker& worker) {
      return worker.process && worker.process->id() == holder;
    });
    if (host == workers_.end()) return false;
    killed_at_ = Clock::now();
    host->process.reset();
    ++kills_;
    return true;
  }

  void check_queue(Node& node, std::size_t record) {
    const Queue queue = node.open_queue(queue_of(record)).value();
    std::uint64_t next = 0;
    for (bool has_more = true; has_more;) {
      const auto batch = queue.receive_and_delete({.max_messages = 1'000}).value();
      has_more = !batch.empty();
      for (const Delivery& delivery : batch) {
        if (delivery.body() != std::to_string(next))
          throw std::runtime_error(
              fmt::format("{} has {} in place of {}", queue.name(), delivery.body(), next));
        ++next;
      }
    }
    const Record& done = ledger_->records[record];
    if (next < done.acknowledged || next > done.started) {
      throw std::runtime_error(fmt::format("{} has {} messages, but {} were acknowledged and {} started",
                                           queue.name(), next, done.acknowledged.load(),
                                           done.started.load()));
    }
    messages_ += next;
  }

  const std::string directory_;
  std::mt19937_64 random_;
  const test::SharedWithForks<Ledger> ledger_;
  std::array<Worker, worker_count> workers_;
  /// How many workers have been started.
  std::size_t records_ = 0;
  Clock::time_point killed_at_;
  std::uint64_t kills_ = 0;
  std::uint64_t messages_ = 0;
};

constexpr std::size_t consumer_count = 3;
constexpr std::size_t quick_jobs_max = std::size_t{1} << 24;
constexpr std::uint64_t jobs_per_batch = 1'000;
/// A window counts as wide when a handler has had this many jobs from one receive, or a C loop this many in a
/// row without a wait.
constexpr std::uint64_t wide_receive = 32;
/// Without a window, a kill leaves one or two messages leased.
constexpr std::uint64_t leased_per_kill_min = 16;
constexpr std::uint32_t poison_attempts = 3;
/// A poisonous job takes two leases to be parked, so there is only one for this many runs.
constexpr std::uint64_t runs_per_poison = 20;

struct QuickJob {
  std::atomic<bool> is_sent{false};
  std::atomic<bool> is_handled{false};
  std::atomic<bool> is_poison{false};
  /// The attempt whose delete was acknowledged, or 0.
  std::atomic<std::uint16_t> deleted_attempt{0};
};

struct Fate {
  /// If not 0, the process dies after this many more jobs with a wide window.
  std::atomic<std::uint64_t> fuse{0};
  std::atomic<bool> has_died{false};
};

struct WindowLedger {
  /// Set before the first fork. If it is not 0, a job during which a process dies becomes poisonous.
  std::uint32_t max_receives = 0;
  std::atomic<std::uint64_t> next_job{0};
  std::array<QuickJob, quick_jobs_max> jobs;
  std::array<Fate, consumer_count> fates;
  std::atomic<std::uint64_t> acknowledged_deletes{0};
  std::atomic<std::uint64_t> delivered_after_delete{0};
  std::atomic<std::uint64_t> redelivered{0};
  /// When the queue was empty at the end.
  std::atomic<std::uint64_t> parked{0};
  std::atomic<std::uint64_t> failed_workers{0};
  std::atomic<bool> stops_sending{false};
};

void send_batch_of_jobs(WindowLedger& ledger, const std::function<void(const std::vector<Message>&)>& send) {
  const std::uint64_t first = ledger.next_job.fetch_add(jobs_per_batch);
  if (first + jobs_per_batch > quick_jobs_max) throw std::runtime_error("the ledger is full");
  std::vector<Message> batch;
  batch.reserve(jobs_per_batch);
  for (std::uint64_t job = first; job < first + jobs_per_batch; ++job) batch.push_back({std::to_string(job)});
  send(batch);
  for (std::uint64_t job = first; job < first + jobs_per_batch; ++job) ledger.jobs[job].is_sent = true;
}

/// May kill the process. `width` is what `wide_receive` is compared with.
void run_quick_job(QuickJob& job, std::uint64_t width, const WindowLedger& ledger, Fate& fate) {
  if (job.is_poison || (width >= wide_receive && fate.fuse != 0 && --fate.fuse == 0)) {
    job.is_poison = ledger.max_receives != 0;
    fate.has_died = true;
    crash::kill_hard(::getpid());
  }
  job.is_handled = true;
}

/// Runs a consumer until it has handled a batch of jobs, or has found none for a while.
void consume_batch_of_jobs(const Queue& queue, WindowLedger& ledger, Fate& fate) {
  std::vector<std::pair<QuickJob*, std::uint32_t>> handled;
  std::atomic<bool> has_errors = false;
  SteadyTime lease_end;
  std::uint64_t width = 0;
  const auto handle = [&](const Delivery& delivery) {
    QuickJob& job = ledger.jobs.at(std::stoull(std::string(delivery.body())));
    const std::uint32_t deleted = job.deleted_attempt;
    if (deleted != 0 && delivery.attempt() > deleted) ++ledger.delivered_after_delete;
    if (delivery.receive_count() > 1) ++ledger.redelivered;
    // The leases of one receive end at the same nanosecond.
    const SteadyTime ends = detail::Access::state(delivery)->deadline();
    width = std::exchange(lease_end, ends) == ends ? width + 1 : 1;
    run_quick_job(job, width, ledger, fate);
    handled.emplace_back(&job, delivery.attempt());
  };
  Consumer consumer(queue, {.on_error = [&](const Error&) { has_errors = true; }}, handle);
  for (std::uint64_t seen = 0; seen < jobs_per_batch;) {
    std::this_thread::sleep_for(50ms);
    const std::uint64_t now = consumer.statistics().handled;
    if (std::exchange(seen, now) == now) break;
  }
  consumer.stop();
  consumer.status().value();
  if (has_errors) return;
  for (const auto& [job, attempt] : handled) job->deleted_attempt = static_cast<std::uint16_t>(attempt);
  ledger.acknowledged_deletes += handled.size();
}

void drain_backlogs(const std::string& directory, WindowLedger& ledger, Fate& fate) try {
  Client client = Client::open({.data_dir = directory}).value();
  const Queue queue =
      client.declare_queue("jobs", {.visibility_timeout = 2s, .max_receives = ledger.max_receives}).value();
  for (;;) {
    const bool sends = !ledger.stops_sending;
    const QueueStatistics counts = queue.statistics().value();
    if (!sends && counts.ready + counts.in_flight == 0) break;
    if (sends && counts.ready < jobs_per_batch)
      send_batch_of_jobs(ledger, [&](const std::vector<Message>& batch) { queue.send_all(batch).value(); });
    consume_batch_of_jobs(queue, ledger, fate);
  }
  ledger.parked = queue.statistics().value().parked;
  client.close().value();
} catch (const std::exception&) {
  ++ledger.failed_workers;
  throw;
}

#ifdef PEERQ_TEST_C_LOOPS
/// `drain_backlogs` through the C interface. It acknowledges no deletes, because a C loop only logs their
/// errors.
class CLoop {
 public:
  static void drain_backlogs(const std::string& directory, WindowLedger& ledger, Fate& fate) try {
    CLoop(ledger, fate).drain(directory);
  } catch (const std::exception&) {
    ++ledger.failed_workers;
    throw;
  }

 private:
  template <class T>
  using Owned = std::unique_ptr<T, void (*)(T*)>;

  CLoop(WindowLedger& ledger, Fate& fate) : ledger_(ledger), fate_(fate) {}

  void need(int code) const {
    if (code != PEERQ_OK) throw std::runtime_error(peerq_error_text(error_));
  }

  Owned<peerq_options> options(std::initializer_list<std::pair<const char*, std::string>> values) {
    Owned<peerq_options> made(nullptr, peerq_options_free);
    need(peerq_options_new(std::out_ptr(made), &error_));
    for (const auto& [name, value] : values)
      need(peerq_options_set(made.get(), name, value.c_str(), &error_));
    return made;
  }

  void drain(const std::string& directory) {
    need(peerq_open(directory.c_str(), nullptr, std::out_ptr(service_), &error_));
    const std::string max_receives =
        ledger_.max_receives == 0 ? "none" : std::to_string(ledger_.max_receives);
    const auto declared = options({{"visibility_timeout", "2s"}, {"max_receives", max_receives}});
    need(peerq_declare_queue(service_.get(), "jobs", declared.get(), std::out_ptr(queue_), &error_));
    for (;;) {
      const bool sends = !ledger_.stops_sending;
      const QueueStatistics counts = statistics();
      if (!sends && counts.ready + counts.in_flight == 0) break;
      if (sends && counts.ready < jobs_per_batch) send_batch();
      consume_batch();
    }
    ledger_.parked = statistics().parked;
    need(peerq_close(service_.get(), &error_));
  }

  QueueStatistics statistics() {
    Owned<peerq_record> record(nullptr, peerq_record_free);
    need(peerq_queue_statistics(queue_.get(), std::out_ptr(record), &error_));
    const auto count = [&](const char* name) {
      return std::stoull(peerq_record_get(record.get(), name, nullptr));
    };
    QueueStatistics counts;
    counts.ready = count("ready");
    counts.in_flight = count("in_flight");
    counts.parked = count("parked");
    return counts;
  }

  void send_batch() {
    send_batch_of_jobs(ledger_, [this](const std::vector<Message>& batch) {
      std::vector<const void*> bodies;
      std::vector<std::size_t> sizes;
      for (const Message& message : batch) {
        bodies.push_back(message.body.data());
        sizes.push_back(message.body.size());
      }
      need(peerq_send_batch(queue_.get(), bodies.data(), sizes.data(), nullptr, batch.size(), nullptr,
                            nullptr, &error_));
    });
  }

  void consume_batch() {
    Owned<peerq_consumer> consumer(nullptr, peerq_consumer_free);
    const auto consuming = options({{"worker", "true"}, {"wait", "50ms"}});
    need(peerq_consumer_new(queue_.get(), consuming.get(), std::out_ptr(consumer), &error_));
    peerq_call* unfinished = nullptr;
    for (std::uint64_t count = 0; count < jobs_per_batch; ++count) {
      const Owned<peerq_message> message = next(*consumer);
      if (!message) break;
      if (peerq_message_receive_count(message.get()) > 1) ++ledger_.redelivered;
      std::size_t size = 0;
      const auto* const body = static_cast<const char*>(peerq_message_body(message.get(), &size));
      run_quick_job(ledger_.jobs.at(std::stoull(std::string(body, size))), width_, ledger_, fate_);
      need(peerq_consumer_ack_later(consumer.get(), message.get(), INT_MAX, &unfinished, &error_));
    }
    need(peerq_consumer_flush(consumer.get(), INT_MAX, &unfinished, &error_));
  }

  /// Null if there is no job for a while.
  Owned<peerq_message> next(peerq_consumer& consumer) {
    Owned<peerq_message> message(nullptr, peerq_message_free);
    Owned<peerq_call> call(nullptr, peerq_call_free);
    need(peerq_consumer_next(&consumer, std::out_ptr(message), nullptr, nullptr, /*wait_ms=*/0,
                             std::out_ptr(call), &error_));
    width_ = call ? 0 : width_ + 1;
    if (!call) return message;
    Owned<peerq_results> results(nullptr, peerq_results_free);
    need(peerq_call_finish(call.get(), std::out_ptr(results), &error_));
    if (peerq_results_count(results.get()) > 0) message.reset(peerq_results_take_message(results.get(), 0));
    return message;
  }

  WindowLedger& ledger_;
  Fate& fate_;
  peerq_error* error_ = nullptr;
  Owned<peerq_service> service_{nullptr, peerq_service_free};
  Owned<peerq_queue> queue_{nullptr, peerq_queue_free};
  std::uint64_t width_ = 0;
};
#endif

struct WorkerKind {
  /// It begins the kind's words in the last line.
  std::string_view prefix;
  void (*drain_backlogs)(const std::string& directory, WindowLedger& ledger, Fate& fate);
  bool acknowledges_deletes;
};

constexpr std::array worker_kinds{
    WorkerKind{.prefix = "", .drain_backlogs = drain_backlogs, .acknowledges_deletes = true},
#ifdef PEERQ_TEST_C_LOOPS
    WorkerKind{.prefix = "c_", .drain_backlogs = CLoop::drain_backlogs, .acknowledges_deletes = false},
#endif
};

class WindowTrial {
 public:
  WindowTrial(const WorkerKind& kind, std::string directory, std::uint64_t seed, std::uint32_t max_receives)
      : kind_(kind), directory_(std::move(directory)), random_(seed) {
    ledger_->max_receives = max_receives;
  }

  const WindowLedger& ledger() const noexcept { return *ledger_; }

  /// Kills the host, or another process, while its window is wide.
  void kill(bool is_host) {
    replace_workers();
    std::size_t victim = await_host();
    if (!is_host) victim = (victim + 1 + random_() % (consumer_count - 1)) % consumer_count;
    ledger_->fates.at(victim).fuse = 1 + random_() % 200;
    await_death();
  }

  /// Makes a job in a wide window poisonous, and returns when it has used up its attempts.
  void poison() {
    kill(/*is_host=*/poisons_++ % 2 == 0);
    for (std::uint32_t attempt = 1; attempt < poison_attempts; ++attempt) {
      replace_workers();
      await_death();
    }
  }

  /// Lets the workers empty the queue, and checks all jobs.
  void finish() {
    ledger_->stops_sending = true;
    for (auto& worker : workers_) {
      if (worker && !worker->succeeds()) throw std::runtime_error("a consumer's process did not finish");
    }
    for (std::uint64_t number = 0; number < ledger_->next_job; ++number) {
      const QuickJob& job = ledger_->jobs.at(number);
      if (job.is_sent && !job.is_handled && !job.is_poison)
        throw std::runtime_error(fmt::format("job {} was acknowledged, but never handled", number));
    }
    if (const std::uint64_t late = ledger_->delivered_after_delete; late != 0)
      throw std::runtime_error(fmt::format("{} jobs were delivered after an acknowledged delete", late));
    if (const std::uint64_t parked = ledger_->parked; parked != poisons_)
      throw std::runtime_error(fmt::format("{} jobs are parked, but {} were poisonous", parked, poisons_));
  }

 private:
  void replace_workers() {
    for (std::size_t index = 0; index < consumer_count; ++index) {
      if (workers_[index]) continue;
      workers_[index].emplace([&] { kind_.drain_backlogs(directory_, *ledger_, ledger_->fates[index]); });
    }
  }

  /// Returns the index of the first worker for which `condition` comes true.
  template <class Condition>
  std::size_t await_worker(const std::string& what, Condition condition) const {
    std::size_t index = 0;
    const auto check = [&] {
      if (ledger_->failed_workers != 0) throw std::runtime_error("a call of a consumer's process has failed");
      index = 0;
      while (index < consumer_count && !condition(index)) ++index;
      return index < consumer_count;
    };
    test::wait_until(what, check, 2min, 1ms);
    return index;
  }

  std::size_t await_host() const {
    return await_worker("a consumer's process is the host", [&](std::size_t index) {
      return workers_[index]->id() == storage::DirectoryLock::last_holder(directory_);
    });
  }

  void await_death() {
    const auto has_died = [&](std::size_t index) { return ledger_->fates[index].has_died.exchange(false); };
    workers_.at(await_worker("a job in a wide window, or a poisonous one, has killed its process", has_died))
        .reset();
  }

  const WorkerKind kind_;
  const std::string directory_;
  std::mt19937_64 random_;
  const test::SharedWithForks<WindowLedger> ledger_;
  std::array<std::optional<test::ForkedProcess>, consumer_count> workers_;
  std::uint64_t poisons_ = 0;
};

/// Returns the trials' part of the last line.
std::string run_window_trials(crash::SoakProgram& program, const WorkerKind& kind, const std::string& folder,
                              std::uint64_t runs) {
  WindowTrial kills(kind, fmt::format("{}/{}windows", folder, kind.prefix), program.seed(), 0);
  for (std::uint64_t run = 1; run <= runs; ++run) {
    kills.kill(/*is_host=*/false);
    kills.kill(/*is_host=*/true);
    program.progress(fmt::format("{} kills each of consumers and hosts with wide windows", run));
  }
  kills.finish();
  if (kind.acknowledges_deletes && kills.ledger().acknowledged_deletes == 0)
    throw std::runtime_error("no delete was acknowledged");
  // What a dead process had leased is delivered again.
  const std::uint64_t leased_per_kill = kills.ledger().redelivered / (2 * runs);
  if (leased_per_kill < leased_per_kill_min)
    throw std::runtime_error(fmt::format("the windows were narrow: a kill left {} leases", leased_per_kill));
  std::uint64_t parked = 0;
  if (runs >= runs_per_poison) {
    WindowTrial poisons(kind, fmt::format("{}/{}poisons", folder, kind.prefix), program.seed(),
                        poison_attempts);
    for (std::uint64_t poison = 1; poison <= runs / runs_per_poison; ++poison) {
      poisons.poison();
      program.progress(fmt::format("{} poisonous jobs", poison));
    }
    poisons.finish();
    parked = poisons.ledger().parked;
  }
  std::string words = fmt::format(" {0}window_kills {1} {0}leased_per_kill {2} {0}parked_poisons {3}",
                                  kind.prefix, 2 * runs, leased_per_kill, parked);
  if (kind.acknowledges_deletes)
    words += fmt::format(" acknowledged_deletes {}", kills.ledger().acknowledged_deletes.load());
  return words;
}

}  // namespace

int run(int count, char** arguments) {
  crash::SoakProgram program("hosts",
                             "Kills the host of a shared data directory, and consumers with wide windows.");
  std::uint64_t cycles = 200;
  program.options()
      .add_option("--cycles", cycles, "how many kills of the host")
      ->check(CLI::Range(std::size_t{1}, kills_max));
  std::uint64_t window_runs = 200;
  program.options()
      .add_option("--runs", window_runs, "how many kills each of a consumer and a host with a wide window")
      ->check(CLI::Range(std::size_t{0}, kills_max));
  if (const int status = program.parse(count, arguments); status != crash::go_on) return status;

  test::TemporaryDirectory scratch("hosts", test::TemporaryDirectory::Where::disk);
  Trial trial(scratch.path() + "/data", program.seed());
  std::vector<Milliseconds> resumes;
  std::string windows;
  std::uint64_t violations = 0;
  try {
    // These come first, because the other trial ends with a node in this process, which must not fork then.
    for (const WorkerKind& kind : worker_kinds) {
      if (window_runs > 0) windows += run_window_trials(program, kind, scratch.path(), window_runs);
    }
    while (trial.kills() < cycles) {
      resumes.push_back(trial.kill_host(trial.kills() + 2 <= cycles));
      program.progress(fmt::format("{} kills", trial.kills()));
    }
    trial.finish();
  } catch (const std::exception& error) {
    program.say(fmt::format("hosts: {}", error.what()));
    if (scratch.keep()) program.say("hosts: the data is kept in " + scratch.path());
    ++violations;
  }
  if (resumes.empty()) resumes.emplace_back();
  std::ranges::sort(resumes);
  return program.finish(fmt::format("kills {} messages {} jobs {} resume_median_ms {} resume_max_ms {}{}",
                                    trial.kills(), trial.messages(), trial.jobs(),
                                    resumes[resumes.size() / 2].count(), resumes.back().count(), windows),
                        violations, trial.kills() == cycles && trial.messages() > 0);
}

}  // namespace peerq::soak_hosts
