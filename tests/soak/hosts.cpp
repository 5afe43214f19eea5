// Eight processes share a data directory, while whichever of them is the host is killed again and again.
//
// Each worker sends numbered messages to a queue of its own, which is read only at the end: it must hold them
// once and in order, up to at least the last acknowledged one. Each also sends to a common queue and runs a
// consumer on it: every acknowledged message must be handled. No call of a living worker may fail.
//
// In another trial, three processes drain a backlog of quick jobs, and one of them, host or not, is killed
// whenever its window is wide (S126). Every acknowledged job must be handled, and none may be delivered again
// after its consumer has stopped without an error, which acknowledges its deletes.

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <future>
#include <optional>
#include <random>
#include <thread>
#include <vector>

#include "adapters/storage/directory_lock.hpp"
#include "api/node_state.hpp"
#include "harness/crash/soak_program.hpp"
#include "integration/support/forked_process.hpp"
#include "node/call/batches.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::hosts {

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
/// A window counts as wide when a handler has had this many jobs from one receive.
constexpr std::uint64_t wide_receive = 16;

struct WindowLedger {
  std::atomic<std::uint64_t> next_job{0};
  std::array<std::atomic<bool>, quick_jobs_max> is_sent;
  std::array<std::atomic<bool>, quick_jobs_max> is_handled;
  /// The attempt whose delete was acknowledged, or 0.
  std::array<std::atomic<std::uint32_t>, quick_jobs_max> deleted_attempt;
  std::atomic<std::uint64_t> acknowledged_deletes{0};
  std::atomic<std::uint64_t> delivered_after_delete{0};
  /// For each consumer, how many jobs it has had from its latest receive.
  std::array<std::atomic<std::uint64_t>, consumer_count> widths;
  std::atomic<std::uint64_t> failed_workers{0};
  std::atomic<bool> stops_sending{false};
};

void send_batch_of_jobs(const Queue& queue, WindowLedger& ledger) {
  const std::uint64_t first = ledger.next_job.fetch_add(jobs_per_batch);
  if (first + jobs_per_batch > quick_jobs_max) throw std::runtime_error("the ledger is full");
  std::vector<Message> batch;
  for (std::uint64_t job = first; job < first + jobs_per_batch; ++job) batch.push_back({std::to_string(job)});
  queue.send_all(batch).value();
  for (std::uint64_t job = first; job < first + jobs_per_batch; ++job) ledger.is_sent[job] = true;
}

/// Runs a consumer until it has handled a batch of jobs, or has found none for a while.
void consume_batch_of_jobs(const Queue& queue, WindowLedger& ledger, std::atomic<std::uint64_t>& width) {
  std::vector<std::pair<std::uint64_t, std::uint32_t>> handled;
  std::atomic<bool> has_errors = false;
  SteadyTime lease_end;
  Consumer consumer(queue, {.on_error = [&](const Error&) { has_errors = true; }}, [&](const Delivery& job) {
    const std::uint64_t number = std::stoull(std::string(job.body()));
    const std::uint32_t deleted = ledger.deleted_attempt.at(number);
    if (deleted != 0 && job.attempt() > deleted) ++ledger.delivered_after_delete;
    ledger.is_handled[number] = true;
    handled.emplace_back(number, job.attempt());
    const SteadyTime ends = detail::Access::state(job)->deadline();
    width = std::exchange(lease_end, ends) == ends ? width + 1 : 1;
  });
  for (std::uint64_t seen = 0; seen < jobs_per_batch;) {
    std::this_thread::sleep_for(50ms);
    if (std::exchange(seen, consumer.statistics().handled) == consumer.statistics().handled) break;
  }
  consumer.stop();
  width = 0;
  consumer.status().value();
  if (has_errors) return;
  for (const auto& [number, attempt] : handled) ledger.deleted_attempt[number] = attempt;
  ledger.acknowledged_deletes += handled.size();
}

void drain_backlogs(const std::string& directory, WindowLedger& ledger, std::size_t index) try {
  Client client = Client::open({.data_dir = directory}).value();
  const Queue queue = client.declare_queue("jobs", {.visibility_timeout = 2s}).value();
  for (;;) {
    const bool sends = !ledger.stops_sending;
    const QueueStatistics counts = queue.statistics().value();
    if (!sends && counts.ready + counts.in_flight == 0) break;
    if (sends && counts.ready < jobs_per_batch) send_batch_of_jobs(queue, ledger);
    consume_batch_of_jobs(queue, ledger, ledger.widths.at(index));
  }
  client.close().value();
} catch (const std::exception&) {
  ++ledger.failed_workers;
  throw;
}

class WindowTrial {
 public:
  WindowTrial(std::string directory, std::uint64_t seed) : directory_(std::move(directory)), random_(seed) {}

  std::uint64_t kills() const noexcept { return kills_; }
  std::uint64_t acknowledged_deletes() const noexcept { return ledger_->acknowledged_deletes; }

  void kill_consumer() {
    replace_workers();
    const std::size_t victim = random_() % consumer_count;
    const auto is_wide = [&] {
      if (ledger_->failed_workers != 0) throw std::runtime_error("a call of a consumer's process has failed");
      return ledger_->widths.at(victim) >= wide_receive;
    };
    std::this_thread::sleep_for(Milliseconds(random_() % 100));
    test::wait_until("a consumer's window is wide", is_wide, 2min, 1ms);
    workers_.at(victim).reset();
    ledger_->widths.at(victim) = 0;
    ++kills_;
  }

  /// Lets the workers empty the queue, and checks all jobs.
  void finish() {
    ledger_->stops_sending = true;
    for (auto& worker : workers_) {
      if (worker && !worker->succeeds()) throw std::runtime_error("a consumer's process did not finish");
    }
    for (std::uint64_t job = 0; job < ledger_->next_job; ++job) {
      if (ledger_->is_sent.at(job) && !ledger_->is_handled[job])
        throw std::runtime_error(fmt::format("job {} was acknowledged, but never handled", job));
    }
    if (const std::uint64_t late = ledger_->delivered_after_delete; late != 0)
      throw std::runtime_error(fmt::format("{} jobs were delivered after an acknowledged delete", late));
  }

 private:
  void replace_workers() {
    for (std::size_t index = 0; index < consumer_count; ++index) {
      if (!workers_[index]) workers_[index].emplace([&] { drain_backlogs(directory_, *ledger_, index); });
    }
  }

  const std::string directory_;
  std::mt19937_64 random_;
  const test::SharedWithForks<WindowLedger> ledger_;
  std::array<std::optional<test::ForkedProcess>, consumer_count> workers_;
  std::uint64_t kills_ = 0;
};

int run(int count, char** arguments) {
  crash::SoakProgram program("hosts",
                             "Kills the host of a shared data directory, and consumers with wide windows.");
  std::uint64_t cycles = 200;
  program.options()
      .add_option("--cycles", cycles, "how many kills of the host")
      ->check(CLI::Range(std::size_t{1}, kills_max));
  std::optional<std::uint64_t> consumer_cycles;
  program.options()
      .add_option("--consumer-cycles", consumer_cycles, "how many kills of consumers; by default as many")
      ->check(CLI::Range(std::size_t{0}, kills_max));
  if (const int status = program.parse(count, arguments); status != crash::go_on) return status;

  test::TemporaryDirectory scratch("hosts", test::TemporaryDirectory::Where::disk);
  Trial trial(scratch.path() + "/data", program.seed());
  WindowTrial windows(scratch.path() + "/windows", program.seed());
  const std::uint64_t consumer_kills = consumer_cycles.value_or(cycles);
  std::vector<Milliseconds> resumes;
  std::uint64_t violations = 0;
  try {
    // This trial comes first, because the other ends with a node in this process, which must not fork then.
    while (windows.kills() < consumer_kills) {
      windows.kill_consumer();
      program.progress(fmt::format("{} kills of consumers", windows.kills()));
    }
    windows.finish();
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
  return program.finish(
      fmt::format("kills {} messages {} jobs {} resume_median_ms {} resume_max_ms {} "
                  "consumer_kills {} acknowledged_deletes {}",
                  trial.kills(), trial.messages(), trial.jobs(), resumes[resumes.size() / 2].count(),
                  resumes.back().count(), windows.kills(), windows.acknowledged_deletes()),
      violations, trial.kills() == cycles && trial.messages() > 0);
}

}  // namespace

}  // namespace peerq::hosts

int main(int count, char** arguments) {
  return peerq::crash::run_soak("hosts", peerq::hosts::run, count, arguments);
}
