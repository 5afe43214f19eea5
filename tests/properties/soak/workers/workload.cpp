#include "workload.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <map>
#include <optional>
#include <ranges>
#include <semaphore>
#include <span>
#include <stdexcept>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "harness/history/job_starts.hpp"
#include "harness/history/recorder.hpp"
#include "harness/storage/whole_file.hpp"
#include "peerq/consumer.hpp"
#include "support/eventually.hpp"

namespace peerq::workers {

namespace {

using namespace std::chrono_literals;

constexpr std::uint32_t group_count = 100;
constexpr std::uint32_t jobs_per_batch = 32;
constexpr std::uint64_t block_queue_size = 128;
/// The first queue is refilled to this, so that it still has a backlog when its worker dies.
constexpr std::uint64_t backlog = fuse_max + 2 * group_count;
/// One job in so many fails its first attempt in each stage.
constexpr std::uint32_t failure_period = 211;

/// A kill cannot tear a write that lies within one page.
static_assert(4'096 % sizeof(history::JobStart) == 0);

/// After the lane's stages comes its last queue.
std::string queue_name(const Lane& lane, std::uint32_t stage) {
  return fmt::format("{}_{}", lane.name(), stage);
}

QueueOptions options_of_stage(const Lane& lane, std::uint32_t stage) {
  QueueOptions options{.visibility_timeout = lease, .retry = {.base = 5ms, .cap = 20ms}};
  if (lane.is_fifo() && stage == 0) options.type = QueueType::fifo;
  if (stage == held_back_stage + 1) {
    options.max_messages = block_queue_size;
    options.overflow = Overflow::block;
  }
  return options;
}

std::vector<Queue> open_queues(const Lane& lane, Client& client) {
  std::vector<Queue> queues;
  for (std::uint32_t stage = 0; stage <= lane.stages(); ++stage) {
    const std::string name = queue_name(lane, stage);
    const bool exists = lane.state().sent > 0;
    queues.push_back(
        (exists ? client.open_queue(name) : client.create_queue(name, options_of_stage(lane, stage)))
            .value());
  }
  return queues;
}

std::uint32_t number_in(std::string_view body) {
  return static_cast<std::uint32_t>(std::stoul(std::string(body)));
}

std::uint64_t size_of(const QueueStatistics& queue) { return queue.ready + queue.delayed + queue.in_flight; }

/// The handler of every stage. A single job counts as a batch of one.
class PassingHandler {
 public:
  PassingHandler(const Lane& lane, std::uint32_t stage, Queue next, std::uint32_t fuse)
      : lane_(lane),
        stage_(stage),
        next_(std::move(next)),
        fuse_(fuse),
        log_(::open(lane.file(".starts").c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600)) {}

  Outcome handle(std::span<const Delivery> jobs) {
    const bool fails = std::ranges::any_of(jobs, [this](const Delivery& job) {
      return job.receive_count() == 1 && number_in(job.body()) % failure_period == stage_;
    });
    Transaction sends;
    for (const Delivery& job : jobs) {
      log_start(job, fails);
      if (job.receive_count() == 1) count_new_job();
      sends.send(next_, std::string(job.body()));
    }
    if (fails) return retry("this job fails once");
    return done_and(std::move(sends));
  }

  bool awaits_fuse(Milliseconds time) { return fuse_end_.try_acquire_for(time); }

 private:
  void log_start(const Delivery& job, bool fails) const {
    const history::JobStart start{.job = number_in(job.body()),
                                  .stage = stage_,
                                  .process = lane_.state().rounds,
                                  .fails = fails,
                                  .at_us = history::monotonic_us(),
                                  .lease_left_us = Microseconds(job.lease_left()).count()};
    // An exception would only fail the job.
    if (::write(log_, &start, sizeof start) != sizeof start) std::abort();
    lane_.state().active_at_us.at(stage_) = start.at_us;
  }

  void count_new_job() {
    if (++new_jobs_ == 1 && lane_.is_fifo()) pause();
    if (new_jobs_ == fuse_ / 2) {
      if (const pid_t leader = lane_.ledger->doomed_leader.exchange(0); leader != 0) ::kill(leader, SIGKILL);
    }
    if (new_jobs_ == fuse_) fuse_end_.release();
  }

  void pause() const {
    const auto is_over = [this] { return history::monotonic_us() >= lane_.ledger->pause_until_us; };
    if (is_over()) return;
    ++lane_.ledger->phase.paused;
    while (!is_over()) std::this_thread::sleep_for(10ms);
  }

  const Lane& lane_;
  const std::uint32_t stage_;
  const Queue next_;
  const std::uint32_t fuse_;
  const int log_;
  std::uint32_t new_jobs_ = 0;
  std::binary_semaphore fuse_end_{0};
};

Consumer start_consumer(const Queue& queue, bool takes_batches, PassingHandler& handler) {
  if (!takes_batches) return {queue, [&handler](const Delivery& job) { return handler.handle({&job, 1}); }};
  return consume_batches(queue, {.batch_size = jobs_per_batch},
                         [&handler](std::span<const Delivery> jobs) { return handler.handle(jobs); });
}

void refill(const Lane& lane, const Queue& queue, std::uint64_t size) {
  std::vector<Message> jobs;
  for (; size < backlog; ++size) {
    const std::uint32_t number = lane.state().sent++;
    Message& job = jobs.emplace_back(std::to_string(number));
    if (!lane.is_fifo()) continue;
    job.options.group_id = std::to_string(number % group_count);
    job.options.deduplication_id = job.body;
  }
  if (jobs.empty()) return;
  for (const Result<Sent>& sent : queue.send_each(jobs).value()) (void)sent.value();
}

std::vector<history::JobStart> logged_starts(const Lane& lane) {
  const std::string bytes = test::read_file(lane.file(".starts"));
  std::vector<history::JobStart> starts(bytes.size() / sizeof(history::JobStart));
  if (starts.empty()) throw std::runtime_error("no job has started");
  std::memcpy(starts.data(), bytes.data(), starts.size() * sizeof(history::JobStart));
  return starts;
}

std::vector<MessageSummary> content_of(const Queue& queue) {
  std::vector<MessageSummary> messages;
  for (std::optional<std::uint64_t> after = 0; after;) {
    const ListPage page = queue.list({.after = *after, .max_messages = limits::page_max}).value();
    messages.append_range(page.messages);
    after = page.next;
  }
  return messages;
}

/// The messages of a commit have the same time. Commits within one millisecond count as one.
void count_commits(std::span<const MessageSummary> messages, Audit& counts) {
  std::map<std::chrono::system_clock::time_point, std::uint64_t> commits;
  for (const MessageSummary& message : messages) ++commits[message.sent_at];
  counts.committed += messages.size();
  for (const std::uint64_t size : commits | std::views::values) counts.commit_sizes += size * size;
}

}  // namespace

void work(const Lane& lane, std::uint32_t stage, Fuse fuse) {
  Client client = lane.open_service(lane.name());
  const std::vector<Queue> queues = open_queues(lane, client);
  PassingHandler handler(lane, stage, queues.at(stage + 1), fuse.jobs);
  const Consumer consumer = start_consumer(queues.at(stage), !lane.is_fifo() && stage == 0, handler);
  lane.state().active_at_us.at(stage) = history::monotonic_us();
  while (!handler.awaits_fuse(100ms)) consumer.status().value();
  std::this_thread::sleep_for(fuse.delay);
  ::kill(::getpid(), SIGKILL);
  std::abort();
}

void survey(const Lane& lane, std::uint32_t stage) {
  Client client = lane.open_service(lane.name());
  const auto statistics_of = [&](std::uint32_t which) {
    return client.open_queue(queue_name(lane, which)).value().statistics().value();
  };
  lane.state().leases.at(stage) = statistics_of(stage).in_flight;
  if (stage == held_back_stage) lane.state().room = block_queue_size - size_of(statistics_of(stage + 1));
  lane.state().finished = size_of(statistics_of(lane.stages()));
  client.close().value();
}

void tend(const Lane& lane) {
  Client client = lane.open_service(lane.name());
  const std::vector<Queue> queues = open_queues(lane, client);
  refill(lane, queues.front(), size_of(queues.front().statistics().value()));
  const auto has_no_lease = [](const Queue& queue) { return queue.statistics().value().in_flight == 0; };
  test::wait_until(
      "the leases of the killed workers have ended",
      [&] { return std::ranges::all_of(queues, has_no_lease); }, test::wait_limit, 40ms);
  client.close().value();
}

void audit(const Lane& lane) {
  Client client = lane.open_service(lane.name());
  const std::vector<Queue> queues = open_queues(lane, client);
  for (const Queue& queue : queues | std::views::take(lane.stages())) {
    if (queue.wait_until_empty({.timeout = test::wait_limit}).value().parked != 0)
      throw std::runtime_error("a job is parked");
  }
  const std::vector<MessageSummary> finished = content_of(queues.back());
  history::JobHistory jobs{.sent = lane.state().sent,
                           .stages = lane.stages(),
                           .groups = lane.is_fifo() ? group_count : 0,
                           .starts = logged_starts(lane)};
  for (const MessageSummary& message : finished) jobs.finished.push_back(number_in(message.body));
  const history::JobFindings findings = history::check_jobs(jobs);
  for (const history::JobViolation& violation : findings.violations | std::views::take(10))
    fmt::print("workers: {}: {}\n", lane.name(), violation.what);

  Ledger& ledger = *lane.ledger;
  ledger.violations += findings.violations.size();
  ledger.lost += static_cast<std::uint64_t>(
      std::ranges::count(findings.violations, history::JobFault::lost, &history::JobViolation::fault));
  Audit& counts = lane.is_fifo() ? ledger.fifo : ledger.pipeline;
  counts.jobs += jobs.sent;
  counts.repeats += findings.repeats;
  counts.failures +=
      static_cast<std::uint64_t>(std::ranges::count_if(jobs.starts, &history::JobStart::fails));
  count_commits(std::span(finished).first(std::min<std::size_t>(lane.state().finished, finished.size())),
                counts);
  client.close().value();
}

}  // namespace peerq::workers
