// A default `Consumer` empties a backlog through `Client::open`, or from a server behind a slow link.

#include <fmt/format.h>

#include <future>
#include <optional>
#include <span>

#include "benchmarks/baselines/sqlite_queue.hpp"
#include "benchmarks/everyday/loads.hpp"
#include "benchmarks/first/cases.hpp"
#include "benchmarks/peers/delay_proxy.hpp"
#include "benchmarks/peers/server_process.hpp"
#include "benchmarks/support/child.hpp"
#include "benchmarks/support/scratch.hpp"
#include "benchmarks/workers/cases.hpp"
#include "peerq/client.hpp"
#include "peerq/consumer.hpp"
#include "peerq/server.hpp"

namespace peerq::bench::workers {

namespace {

using namespace std::chrono_literals;
using everyday::Sample;

enum class Program : std::uint8_t { plain, stage, fifo, rate, keep_first, retries, far, batches };
enum class JobFloor : std::uint8_t { sqlite, handler, one_at_a_time, rate, prefetch };

struct JobCase {
  const char* name;
  Program program;
  /// The jobs of a round.
  std::uint64_t jobs;
  JobFloor floor;
  /// 0: none.
  double target;
  /// If it is not 0, the case has a second row with this limit.
  double syncs_max = 0;
  std::chrono::microseconds time = 0us;
  std::uint64_t groups = 0;
};

constexpr JobCase job_cases[] = {
    {"stage/0us", Program::stage, 20'000, JobFloor::sqlite, 1, 0.02},
    {"stage/1ms", Program::stage, 500, JobFloor::handler, 0.9, 0, 1ms},
    {"fifo/groups-100/0us", Program::fifo, 15'000, JobFloor::one_at_a_time, 30, 0.02, 0us, 100},
    {"fifo/groups-10000/0us", Program::fifo, 20'000, JobFloor::one_at_a_time, 30, 0.02, 0us, 10'000},
    {"fifo/groups-100/1ms", Program::fifo, 500, JobFloor::handler, 0.9, 0, 1ms, 100},
    {"rate-5000", Program::rate, 5'000, JobFloor::rate, 0.98},
    {"keep-first", Program::keep_first, 20'000, JobFloor::sqlite, 0, 0.02},
    {"retries", Program::retries, 20'000, JobFloor::sqlite, 0, 0.02},
    {"plain/5ms", Program::plain, 120, JobFloor::handler, 0.95, 0, 5ms},
    {"fair/groups-100", Program::plain, 20'000, JobFloor::sqlite, 0, 0.05, 0us, 100},
    {"far/0us", Program::far, 6'000, JobFloor::prefetch, 0.5},
    {"far/5ms", Program::far, 120, JobFloor::prefetch, 0.5, 0, 5ms},
    {"batches", Program::batches, 60'000, JobFloor::sqlite, 2}};

constexpr std::uint32_t jobs_per_second = 5'000;
constexpr std::uint32_t rate_burst = 100;
/// With a sync for each, these take as long as the jobs of the other side.
constexpr std::uint64_t one_at_a_time_jobs = 400;

QueueOptions queue_options_of(Program program) {
  if (program == Program::fifo) return {.type = QueueType::fifo};
  if (program == Program::rate) return {.rate = RateLimit::per_second(jobs_per_second, rate_burst)};
  if (program == Program::keep_first) return {.deduplication_mode = DeduplicationMode::keep_first};
  return {};
}

/// A queue on a new directory, as the worker reaches it.
class JobQueues {
 public:
  JobQueues(const Settings& settings, const JobCase& row) {
    if (row.program == Program::far) {
      serve_behind_proxy(settings);
    } else {
      folder_.emplace(settings.data, "workers");
      client_ = Client::open({.data_dir = (*folder_ / "data").string(), .observer = counters_}).value();
    }
    jobs_ = client_->create_queue("jobs", queue_options_of(row.program)).value();
    next_ = client_->create_queue("next").value();
    const auto vary = [&row](std::uint64_t number, SendOptions& options) {
      if (row.groups != 0) options.group_id = std::to_string(number % row.groups);
      if (row.program == Program::keep_first) options.unique_key = std::to_string(number);
    };
    producer_.emplace(served_ ? served_->node.open_queue("jobs").value() : *jobs_, vary);
  }

  const Queue& jobs() const { return *jobs_; }
  const Queue& next() const { return *next_; }
  peers::PeerqContender& producer() { return *producer_; }
  const everyday::NodeCounters* counters() const { return counters_.get(); }

 private:
  void serve_behind_proxy(const Settings& settings) {
    counters_ = served_.emplace(settings, "workers").counters;
    const int server_port = peers::unused_port();
    const int proxy_port = peers::unused_port();
    const auto address = [](int port) { return fmt::format("tcp://127.0.0.1:{}", port); };
    server_ = Server::start(served_->node, {address(server_port)}, {.insecure = true}).value();
    proxy_.emplace(proxy_port, server_port).set_round_trip(20ms);
    client_ = Client::connect({address(proxy_port)}).value();
  }

  std::shared_ptr<everyday::NodeCounters> counters_ = std::make_shared<everyday::NodeCounters>();
  std::optional<ScratchFolder> folder_;
  std::optional<everyday::CountedNode> served_;
  std::optional<Server> server_;
  std::optional<peers::DelayProxy> proxy_;
  std::optional<Client> client_;
  std::optional<Queue> jobs_;
  std::optional<Queue> next_;
  std::optional<peers::PeerqContender> producer_;
};

/// The handler of a round. **Thread** one job at a time.
class JobRound {
 public:
  JobRound(Program program, Queue next, peers::Traffic& traffic)
      : program_(program), next_(std::move(next)), traffic_(traffic) {}

  Outcome run(const Delivery& job) {
    if (program_ == Program::retries && job.receive_count() == 1 && ++first_attempts_ % 10 == 0)
      return retry_in(0ms);
    traffic_.count_received(job.body());
    if (++done_ == traffic_.sent()) all_done_.set_value();
    // The bucket counts whole milliseconds.
    if (program_ == Program::rate && done_ > rate_burst + (seconds_since(begin_) + 0.001) * jobs_per_second)
      traffic_.fail("the jobs have exceeded the queue's rate");
    if (program_ == Program::stage) return done_and(Transaction().send(next_, job.body()));
    return done;
  }

  Consumer start(const Queue& queue, ConsumerOptions options) {
    if (program_ != Program::batches)
      return {queue, std::move(options), [this](const Delivery& job) { return run(job); }};
    options.batch_size = batch_jobs;
    return consume_batches(queue, std::move(options), [this](std::span<const Delivery> batch) {
      for (const Delivery& job : batch) run(job);
      return done;
    });
  }

  void wait() { all_done_.get_future().wait_for(2 * peers::stall_limit); }

 private:
  const Program program_;
  const Queue next_;
  peers::Traffic& traffic_;
  const Clock::time_point begin_ = Clock::now();
  std::uint64_t first_attempts_ = 0;
  std::uint32_t done_ = 0;
  std::promise<void> all_done_;
};

/// The time runs from the consumer's construction until `stop` returns.
Sample consume_jobs(JobQueues& queues, const JobCase& row, std::uint64_t jobs,
                    const ConsumerOptions& options) {
  peers::Traffic traffic(job_bytes, peers::stall_limit.count(), jobs);
  traffic.set_job(row.time);
  queues.producer().produce(traffic);
  traffic.finish_sending();
  everyday::pause_until_idle();
  JobRound round(row.program, queues.next(), traffic);
  const everyday::Stopwatch stopwatch(queues.counters());
  Consumer consumer = round.start(queues.jobs(), options);
  round.wait();
  consumer.stop();
  Sample sample = stopwatch.rate_of(row.program == Program::rate ? jobs - rate_burst : jobs);
  consumer.status().value();
  traffic.count_deleted(jobs);
  (void)traffic.lifecycle_rate();  // Checks that each job was done exactly once.
  peers::expect_depth(queues.producer(), 0);
  if (row.program == Program::stage && queues.next().purge().value() != jobs)
    throw CannotMeasure("the next queue did not get each job once");
  return sample;
}

/// One transaction deletes a batch and leases the next. Triggers do the rest of the program's work in it.
Sample consume_rows(const Settings& settings, const JobCase& row) {
  const ScratchFolder folder(settings.data, "sqlite");
  SqliteFile file{folder / "queue.sqlite"};
  SqliteQueue table(file);
  table.tune_as_contender();
  if (row.program == Program::stage) {
    table.run(
        "CREATE TABLE next(id INTEGER PRIMARY KEY, visible_at INTEGER, attempt INTEGER, body BLOB);"
        "CREATE INDEX next_by_time ON next(visible_at, id);"
        "CREATE TRIGGER pass_on AFTER DELETE ON messages BEGIN"
        "  INSERT INTO next(visible_at, attempt, body) VALUES(old.visible_at, 0, old.body); END");
  } else if (row.program == Program::retries) {
    table.run(
        "CREATE TRIGGER fail_once BEFORE DELETE ON messages WHEN old.attempt = 1 AND old.id % 10 = 0 BEGIN"
        "  UPDATE messages SET visible_at = 0 WHERE id = old.id; SELECT RAISE(IGNORE); END");
  }
  table.send(peers::random_body(job_bytes), row.jobs);
  const everyday::Stopwatch stopwatch(nullptr);
  for (auto batch = table.receive(batch_jobs); !batch.empty();)
    batch = table.erase_and_receive(batch, batch_jobs);
  Sample sample = stopwatch.rate_of(row.jobs);
  if (table.depth() != 0) throw CannotMeasure("SQLite has kept jobs");
  return sample;
}

void measure_job_case(Session& session, const JobCase& row) {
  JobQueues queues(session.settings(), row);
  const auto compare_with = [&](const char* name, const everyday::Side& floor,
                                decltype(Case::versions) versions = {}) {
    compare_briefly(
        session, {suite_name, row.name, "messages/s", name, row.target, std::move(versions)},
        [&](double) { return consume_jobs(queues, row, row.jobs, {}); }, floor);
  };
  switch (row.floor) {
    case JobFloor::sqlite:
      return compare_with("SQLite (WAL, FULL), 128 rows",
                          [&](double) { return consume_rows(session.settings(), row); },
                          {{"floor_version", sqlite3_libversion()}});
    case JobFloor::handler:
      return compare_with("the handler alone",
                          [&](double seconds) { return everyday::jobs_alone(row.time, seconds); });
    case JobFloor::one_at_a_time:
      return compare_with(first::one_at_a_time_floor, [&](double) {
        return consume_jobs(queues, row, one_at_a_time_jobs, {.prefetch = 0});
      });
    case JobFloor::rate: return compare_with("the rate", [](double) { return Sample{jobs_per_second}; });
    case JobFloor::prefetch:
      return compare_with("prefetch = 256",
                          [&](double) { return consume_jobs(queues, row, row.jobs, {.prefetch = 256}); });
  }
}

void measure_selected_cases(Session& session) {
  for (const JobCase& row : job_cases) {
    if (session.begins(row.name)) measure_job_case(session, row);
  }
}

}  // namespace

void run_job_cases(Session& session) {
  for (const JobCase& row : job_cases) {
    if (!session.begins(row.name)) continue;
    if (row.program == Program::batches) {
      measure_job_case(session, row);
      continue;
    }
    const Row measured = first::measure_in_delayed_child(session.settings(), "workers-case", row.name);
    session.report(measured);
    if (row.syncs_max == 0) continue;
    const Figures figures(measured.beside.begin(), measured.beside.end());
    session.report_against_limit(suite_name, fmt::format("{}/syncs", row.name), "syncs",
                                 need(figures, "commits_per_message"), row.syncs_max);
  }
}

int run_delayed_case(const std::vector<std::string>& arguments) {
  return first::run_delayed_child(arguments, measure_selected_cases);
}

}  // namespace peerq::bench::workers
