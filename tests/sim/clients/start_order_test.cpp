// The jobs that a default worker starts follow the queue's priorities (S26) and the turns of its groups
// (S29), whatever the worker leases ahead and returns. Random workloads, in virtual time.
//
// The checks know only what was sent and when each job started and ended. They allow for three things:
//
// - A job is chosen when it is leased. Up to `concurrency` jobs are leased for free handlers, and others wait
//   for at most 10 ms (S126). So a job need not yield to a message that became ready in that time.
// - A receive can show a worker that it must not receive ahead. The messages that it then returns have cost
//   their groups a turn, so a group of a standard queue may lead by two jobs, which is the n ± 1 of S29.
// - A FIFO group is not open until its job's delete arrives. By then, each other handler may have leased two
//   jobs: one before that job ended, and one while a client held the delete for a batch.

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <ranges>
#include <set>
#include <span>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "api/node_state.hpp"
#include "call/tasks.hpp"
#include "consumer/loop_worker.hpp"
#include "peerq/peerq.hpp"
#include "sim/scenario.hpp"
#include "support/environment.hpp"
#include "support/random.hpp"
#include "support/sanitized.hpp"

namespace peerq::test::start_order {
namespace {

using Time = std::chrono::system_clock::time_point;
using PerLevel = std::array<std::size_t, limits::priority_count>;

/// The longest time from a lease to the start of a job for which no handler was free: the wait that S126
/// allows, and the commit and the journey of the receive.
constexpr Milliseconds lease_age_max = 10ms + 2ms;

// Workloads

/// The messages of one group at one level. The ungrouped messages of a level have an empty name.
struct Group {
  std::uint8_t level = 0;
  std::string name;
  auto operator<=>(const Group&) const = default;
};

struct Job {
  Group group;
  std::chrono::microseconds length{};
  /// The position of its burst.
  std::size_t burst = 0;
};

/// Jobs that are sent in one atomic batch, `delay` after `after_starts` jobs have started. If that is 0, the
/// worker has yet to begin.
struct Burst {
  std::size_t after_starts = 0;
  Milliseconds delay{};
};

struct Workload {
  QueueOptions queue;
  std::uint32_t concurrency = 1;
  /// A simulated node runs one handler at a time, unless an executor starts them.
  bool has_executor = false;
  std::vector<Burst> bursts;
  /// In send order. A message's body is its position.
  std::vector<Job> jobs;

  bool is_fifo() const { return queue.type == QueueType::fifo; }
};

enum class Priorities : std::uint8_t { strict, aging, weighted };

/// A FIFO group has one level, and the groups of a standard queue have several. One group may have only slow
/// jobs, and any other job may be slow.
void add_jobs(Workload& workload, std::span<const std::uint8_t> levels, bool has_groups, Random& random) {
  const int groups = has_groups ? random.pick({2, 3, 5, 12, 30}) : 1;
  const int slow_group = has_groups ? random.between(0, groups) : -1;
  const auto slow_per_thousand = random.pick({0U, 5U, 30U});
  const int mean_size = random.between(60, 240) / groups / static_cast<int>(levels.size()) + 1;
  for (const std::uint8_t level : levels) {
    for (int number = 0; number < groups; ++number) {
      const bool has_name = workload.is_fifo() || number > 0;
      const std::string prefix = workload.is_fifo() ? std::to_string(level) + "-" : "";
      const Group group{level, has_name ? prefix + std::to_string(number) : ""};
      for (int left = random.between(mean_size / 2 + 1, mean_size * 3 / 2); left > 0; --left) {
        const bool is_slow = number == slow_group || random.chance(slow_per_thousand, 1'000);
        const std::chrono::microseconds length =
            is_slow ? random.pick({4ms, 11ms, 15ms, 15ms, 150ms}) : random.pick({0us, 0us, 20us, 100us});
        workload.jobs.push_back({group, length, workload.bursts.size() - 1});
      }
    }
  }
}

Workload random_workload(QueueType type, Priorities priorities, Random& random) {
  Workload workload;
  workload.queue.type = type;
  if (priorities == Priorities::aging) workload.queue.priority_aging = 1s;
  if (priorities == Priorities::weighted) {
    workload.queue.priority_mode = PriorityMode::weighted;
    for (auto& weight : workload.queue.weights) weight = static_cast<std::uint16_t>(random.between(1, 6));
  }
  workload.concurrency = random.pick({1U, 1U, 2U, 4U, 8U});
  workload.has_executor = workload.concurrency > 1 && random.chance(75);
  std::vector<std::uint8_t> levels(random.below(3) + (priorities == Priorities::strict ? 1 : 2));
  int level = random.between(0, 3);
  for (auto& one : levels)
    one = static_cast<std::uint8_t>(std::exchange(level, level + random.between(1, 2)));

  // The first bursts often have no groups, so that these appear while the worker is far ahead.
  const int bursts = random.between(2, 4);
  const int early_bursts = random.between(1, bursts - 1);
  const int first_with_groups = workload.is_fifo() ? 0 : random.pick({0, 0, early_bursts, bursts});
  for (int burst = 0; burst < bursts; ++burst) {
    if (burst < early_bursts) {
      workload.bursts.push_back({.delay = Milliseconds(random.between(0, 2'000))});
    } else {
      const std::size_t sent = workload.jobs.size();
      workload.bursts.push_back({.after_starts = random.chance(20) ? sent : 1 + random.below(sent),
                                 .delay = Milliseconds(random.between(0, 3))});
    }
    const std::span<const std::uint8_t> all = levels;
    const bool has_one_level = burst > 0 && random.chance(50);
    add_jobs(workload, has_one_level ? all.subspan(random.below(all.size()), 1) : all,
             burst >= first_with_groups, random);
  }
  return workload;
}

// Workers

enum class WorkerKind : std::uint8_t { consumer_on_node, consumer_on_client, loops_on_client };

/// The loops of a worker in C or Python.
class WorkerLoops : public std::enable_shared_from_this<WorkerLoops> {
 public:
  WorkerLoops(SimRig& rig, const Queue& queue, std::function<void(const Delivery&)> handler)
      : rig_(rig),
        worker_(
            std::make_shared<detail::LoopWorker>(detail::with_consumer_role(queue), detail::WorkerOptions())),
        handler_(std::move(handler)) {}
  ~WorkerLoops() { worker_->stop(); }

  void ask(const detail::LoopPtr& loop) {
    worker_->next(loop, {}, [weak = weak_from_this(), loop](const Result<detail::LoopJob>& job) {
      if (const auto self = weak.lock(); self && job) self->run_later(loop, job->held);
    });
  }

 private:
  void run_later(const detail::LoopPtr& loop, const detail::HeldPtr& job) {
    rig_.after(0ns, node::while_alive(*this, [loop, job](WorkerLoops& self) { self.run(loop, job); }));
  }
  void run(const detail::LoopPtr& loop, const detail::HeldPtr& job) {
    if (job == nullptr) return ask(loop);
    handler_(job->delivery);
    if (worker_->erase_later(loop, job->delivery)) return ask(loop);
    worker_->erase(loop, job->delivery, [weak = weak_from_this(), loop](const Error&) {
      if (const auto self = weak.lock()) self->run_later(loop, nullptr);
    });
  }

  SimRig& rig_;
  const std::shared_ptr<detail::LoopWorker> worker_;
  const std::function<void(const Delivery&)> handler_;
};

/// Starts a worker of the queue "jobs", with the default window. It stops when the result is destroyed.
std::shared_ptr<void> start_worker(WorkerKind kind, SimRig& rig, const Workload& workload,
                                   std::function<void(const Delivery&)> handler) {
  if (kind == WorkerKind::loops_on_client) {
    auto loops = std::make_shared<WorkerLoops>(rig, rig.client_queue("jobs"), std::move(handler));
    for (std::uint32_t i = 0; i < workload.concurrency; ++i)
      loops->ask(std::make_shared<detail::JobLoop>(detail::LoopOptions{.wait = 20s, .is_worker = true}));
    return loops;
  }
  ConsumerOptions options{.concurrency = workload.concurrency};
  if (workload.has_executor) options.executor = [&rig](Task task) { rig.after(0ns, std::move(task)); };
  const Queue queue = kind == WorkerKind::consumer_on_node ? rig.queue("jobs") : rig.client_queue("jobs");
  return std::make_shared<Consumer>(queue, std::move(options), std::move(handler));
}

// Runs

struct Start {
  std::size_t job = 0;
  Time at;
  /// How many jobs had started when this one ended.
  std::size_t starts_at_end = 0;
};

struct SentBurst {
  /// How many bursts were sent before it.
  std::size_t order = 0;
  /// How many jobs had started when the send began.
  std::size_t starts_before = 0;
  /// The arrival, from which its messages age.
  Time sent_at;
  Time acknowledged_at;
};

struct History {
  std::vector<Start> starts;
  std::vector<SentBurst> bursts;
};

/// Runs a workload until all its jobs have ended.
class Run {
 public:
  Run(const Workload& workload, std::uint64_t seed)
      : workload_(workload),
        rig_({.seed = seed,
              .peers = 1,
              .links = {.delay = {20us, 80us}},
              .disk = {.log_sync = {100us, 300us}},
              .executor = {.delays = {.core = {0us, 0us}, .writer = {0us, 0us}, .callback = {0us, 0us}}},
              .full_stack = true}),
        queue_(rig_.create("jobs", workload.queue)) {
    history_.bursts.resize(workload.bursts.size());
  }

  History with(WorkerKind kind) {
    for (std::size_t burst = 0; workload_.bursts.at(burst).after_starts == 0; ++burst) {
      send(burst);
      rig_.run_for(workload_.bursts[burst].delay + lease_age_max + 5ms);
    }
    const auto worker = start_worker(kind, rig_, workload_, [this](const Delivery& job) { handle(job); });
    REQUIRE(rig_.run_until([this] { return ended_ >= workload_.jobs.size(); }, 10 * SimRig::patience));
    rig_.run_for(lease_age_max);
    REQUIRE(acknowledged_ == workload_.bursts.size());
    return history_;
  }

 private:
  Time now() { return detail::to_time_point(rig_.scheduler().shared_clock()->wall()); }

  void send(std::size_t burst) {
    std::vector<Message> messages;
    for (const auto& [number, job] : std::views::enumerate(workload_.jobs)) {
      if (job.burst != burst) continue;
      messages.push_back({std::to_string(number), {.priority = job.group.level, .group_id = job.group.name}});
    }
    history_.bursts[burst].order = sent_++;
    history_.bursts[burst].starts_before = history_.starts.size();
    const auto note = [this, burst](const Result<std::vector<Result<Sent>>>& sent) {
      history_.bursts[burst].acknowledged_at = now();
      if (all_succeeded(sent)) ++acknowledged_;
    };
    queue_.send_each_async(messages, {.atomic = true}, note, RunOn::any_thread);
  }

  void handle(const Delivery& delivery) {
    const std::size_t number = std::stoul(std::string(delivery.body()));
    const Job& job = workload_.jobs.at(number);
    const std::size_t position = history_.starts.size();
    history_.starts.push_back({.job = number, .at = now()});
    history_.bursts[job.burst].sent_at = delivery.sent_at();
    for (std::size_t burst = 0; burst < workload_.bursts.size(); ++burst) {
      if (workload_.bursts[burst].after_starts != position + 1) continue;
      rig_.after(workload_.bursts[burst].delay, [this, burst] { send(burst); });
    }
    if (job.length > 0us) rig_.run_for(job.length);
    history_.starts[position].starts_at_end = history_.starts.size();
    ++ended_;
  }

  const Workload& workload_;
  History history_;
  std::size_t ended_ = 0;
  std::size_t sent_ = 0;
  std::size_t acknowledged_ = 0;
  SimRig rig_;
  Queue queue_;
};

// Checks

/// The first waiting job of a group, and what was certain when another job was leased.
struct Head {
  std::size_t job = 0;
  bool was_ready = false;
  bool was_open = false;
};

/// Follows a history from start to start, and knows which messages were waiting at each.
class Backlog {
 public:
  Backlog(const Workload& workload, const History& history) : workload_(workload), history_(history) {
    for (std::size_t burst = 0; burst < workload.bursts.size(); ++burst)
      seen_from_.push_back(first_start_that_saw(burst));
    // Bursts can be stored in another order than that of their positions.
    std::vector<std::size_t> jobs(std::from_range, std::views::iota(0UZ, workload.jobs.size()));
    std::ranges::stable_sort(jobs, {}, [&](std::size_t job) { return burst_of(job).order; });
    for (const std::size_t job : jobs) groups_[workload.jobs[job].group].jobs.push_back(job);
  }

  bool is_at_end() const { return position_ == history_.starts.size(); }
  std::size_t position() const { return position_; }
  /// The job that starts now.
  std::size_t job() const { return history_.starts[position_].job; }
  const Group& group() const { return workload_.jobs[job()].group; }
  Time sent_at(std::size_t job) const { return burst_of(job).sent_at; }

  /// The job was leased between these times.
  std::pair<Time, Time> lease_times() const {
    const auto& starts = history_.starts;
    const Time earlier = starts[position_ - std::min<std::size_t>(position_, workload_.concurrency)].at;
    return {std::min(starts[position_].at - lease_age_max, earlier), starts[position_].at};
  }

  /// The groups that may have had a ready message when the job was leased.
  std::map<Group, Head> heads() const {
    std::map<Group, Head> all;
    for (const auto& [group, waiting] : groups_) {
      if (waiting.jobs.empty() || position_ < burst_of(waiting.jobs.front()).starts_before) continue;
      const std::size_t first = waiting.jobs.front();
      const bool was_ready = position_ >= seen_from_[workload_.jobs[first].burst];
      all.emplace_hint(all.end(), group, Head{first, was_ready, was_ready && position_ >= waiting.open_from});
    }
    return all;
  }

  std::size_t first_of_its_group() const { return groups_.at(group()).jobs.front(); }

  void advance() {
    Waiting& waiting = groups_.at(group());
    if (std::erase(waiting.jobs, job()) != 1) FAIL("job " << job() << " started twice");
    if (workload_.is_fifo())
      waiting.open_from = history_.starts[position_].starts_at_end + 2UZ * (workload_.concurrency - 1);
    ++position_;
  }

 private:
  struct Waiting {
    std::deque<std::size_t> jobs;
    std::size_t open_from = 0;
  };

  const SentBurst& burst_of(std::size_t job) const { return history_.bursts[workload_.jobs[job].burst]; }

  /// The position of the first job that was certainly leased after the burst had arrived.
  std::size_t first_start_that_saw(std::size_t burst) const {
    if (workload_.bursts[burst].after_starts == 0) return 0;
    std::size_t late_starts = 0;
    const auto found = std::ranges::find_if(history_.starts, [&](const Start& start) {
      if (start.at > history_.bursts[burst].acknowledged_at + lease_age_max) ++late_starts;
      return workload_.jobs[start.job].burst == burst || late_starts > workload_.concurrency;
    });
    return static_cast<std::size_t>(found - history_.starts.begin());
  }

  const Workload& workload_;
  const History& history_;
  std::vector<std::size_t> seen_from_;
  std::map<Group, Waiting> groups_;
  std::size_t position_ = 0;
};

/// S26: "then by send order".
void check_send_order(const Workload& workload, const History& history) {
  for (Backlog backlog(workload, history); !backlog.is_at_end(); backlog.advance()) {
    if (backlog.job() == backlog.first_of_its_group()) continue;
    FAIL_CHECK("S26: at start " << backlog.position() << ", job " << backlog.job() << " overtakes job "
                                << backlog.first_of_its_group() << " of its group");
    return;
  }
}

/// S29: "each level serves its open groups in turn".
void check_turns(const Workload& workload, const History& history) {
  const int lead_max = workload.is_fifo() ? 1 : 2;
  // For an open group, the most jobs that each other one has started more than it, since any earlier moment.
  std::map<Group, std::map<Group, int>> leads_over;
  for (Backlog backlog(workload, history); !backlog.is_at_end(); backlog.advance()) {
    auto open = backlog.heads();
    std::erase_if(open, [](const auto& entry) { return !entry.second.was_open; });
    std::erase_if(leads_over, [&](const auto& entry) { return !open.contains(entry.first); });
    for (int& lead : leads_over[backlog.group()] | std::views::values) lead = std::max(lead - 1, 0);
    for (const Group& other : open | std::views::keys) {
      if (other.level != backlog.group().level || other == backlog.group()) continue;
      if (++leads_over[other][backlog.group()] <= lead_max) continue;
      FAIL_CHECK("S29: at start " << backlog.position() << ", group '" << backlog.group().name << "' leads '"
                                  << other.name << "' by more than " << lead_max);
      return;
    }
  }
}

/// Whether the job that starts could have had the best rank at this time. The checks do not know whose turn
/// it is at another level, so that level counts with the lowest rank among its groups.
bool ranks_first(const Backlog& backlog, Milliseconds aging, Time at) {
  const auto rank = [&](std::uint8_t level, std::size_t job) {
    const Time::duration waited = aging == 0ms ? Time::duration() : at - backlog.sent_at(job);
    return std::tuple(level + (aging == 0ms ? 0 : waited / aging), waited, level);
  };
  const auto own = rank(backlog.group().level, backlog.job());
  std::set<std::uint8_t> can_deliver;
  std::set<std::uint8_t> may_yield{backlog.group().level};
  for (const auto& [group, head] : backlog.heads()) {
    if (head.was_open) can_deliver.insert(group.level);
    if (rank(group.level, head.job) < own) may_yield.insert(group.level);
  }
  return std::ranges::includes(may_yield, can_deliver);
}

/// S26: "a level waits while a higher one can deliver", with or without aging.
void check_ranks(const Workload& workload, const History& history) {
  for (Backlog backlog(workload, history); !backlog.is_at_end(); backlog.advance()) {
    auto [earliest, at] = backlog.lease_times();
    while (at >= earliest && !ranks_first(backlog, workload.queue.priority_aging, at)) at -= 1ms;
    if (at >= earliest) continue;
    FAIL_CHECK("S26: at start " << backlog.position() << ", job " << backlog.job() << " of level "
                                << int{backlog.group().level} << " overtakes a level of a higher rank");
    return;
  }
}

/// For each level, 1 if it could deliver when the job was leased, or nothing if that is uncertain for any.
/// The other handlers may have held one FIFO group each.
std::optional<PerLevel> backlogged_levels(const Workload& workload, const Backlog& backlog) {
  PerLevel certain{};
  PerLevel possible{};
  for (const auto& [group, head] : backlog.heads()) {
    if (head.was_ready) ++certain[group.level];
    possible[group.level] = 1;
  }
  const std::size_t groups_min = workload.is_fifo() ? workload.concurrency : 1;
  for (std::size_t& groups : certain) groups = groups >= groups_min ? 1 : 0;
  return certain == possible ? std::optional(certain) : std::nullopt;
}

/// Consecutive starts, during which the same levels had a backlog.
struct Stretch {
  std::size_t first = 0;
  /// The weights of those levels, and 0 for the others.
  PerLevel round{};
  std::vector<std::uint8_t> levels = {};
};

/// The first round begins with the first job. Later stretches may begin with the rest of a round.
bool consists_of_rounds(const Stretch& stretch) {
  const std::size_t length = std::ranges::fold_left(stretch.round, 0UZ, std::plus());
  const auto fits = [&](const auto& part) {
    PerLevel counts{};
    return std::ranges::all_of(part, [&](auto level) { return ++counts[level] <= stretch.round[level]; });
  };
  return std::ranges::any_of(std::views::iota(0UZ, stretch.first == 0 ? 1 : length), [&](std::size_t rest) {
    return fits(stretch.levels | std::views::take(rest)) &&
           std::ranges::all_of(stretch.levels | std::views::drop(rest) | std::views::chunk(length), fits);
  });
}

/// S26: "each round matches the weights exactly".
void check_rounds(const Workload& workload, const History& history) {
  std::vector<Stretch> stretches;
  std::optional<PerLevel> previous;
  for (Backlog backlog(workload, history); !backlog.is_at_end(); backlog.advance()) {
    const std::optional<PerLevel> levels = backlogged_levels(workload, backlog);
    if (levels && levels != previous) {
      stretches.push_back({.first = backlog.position()});
      std::ranges::transform(*levels, workload.queue.weights, stretches.back().round.begin(),
                             std::multiplies());
    }
    if (levels) stretches.back().levels.push_back(backlog.group().level);
    previous = levels;
  }
  const auto wrong = std::ranges::find_if_not(stretches, consists_of_rounds);
  if (wrong == stretches.end()) return;
  std::string levels;
  for (const std::uint8_t level : wrong->levels) levels += std::to_string(level);
  CAPTURE(wrong->round, levels);
  FAIL_CHECK("S26: the levels from start " << wrong->first << " on do not form rounds");
}

void check_random_workloads(QueueType type, Priorities priorities) {
  const WorkerKind kind =
      GENERATE(WorkerKind::consumer_on_node, WorkerKind::consumer_on_client, WorkerKind::loops_on_client);
  const std::uint64_t runs = (type == QueueType::fifo ? 4 : 12) / (is_sanitized ? 4 : 1);
  const std::uint64_t first_seed = number_from_environment("PEERQ_SEED", 1);
  for (std::uint64_t seed = first_seed; seed != first_seed + runs; ++seed) {
    INFO("replay with PEERQ_SEED=" << seed);
    Random random(seed, static_cast<std::uint64_t>(kind));
    const Workload workload = random_workload(type, priorities, random);
    CAPTURE(kind, workload.concurrency, workload.has_executor);
    const History history = Run(workload, seed).with(kind);
    REQUIRE(history.starts.size() == workload.jobs.size());
    check_send_order(workload, history);
    check_turns(workload, history);
    if (priorities == Priorities::weighted) {
      check_rounds(workload, history);
    } else {
      check_ranks(workload, history);
    }
  }
}

TEST_CASE("start order: S26 S29 fair groups with strict priorities") {
  check_random_workloads(QueueType::standard, Priorities::strict);
}

TEST_CASE("start order: S26 S29 fair groups with aging priorities") {
  check_random_workloads(QueueType::standard, Priorities::aging);
}

TEST_CASE("start order: S26 S29 fair groups with weighted priorities") {
  check_random_workloads(QueueType::standard, Priorities::weighted);
}

TEST_CASE("start order: S26 S29 FIFO groups with strict priorities") {
  check_random_workloads(QueueType::fifo, Priorities::strict);
}

TEST_CASE("start order: S26 S29 FIFO groups with aging priorities") {
  check_random_workloads(QueueType::fifo, Priorities::aging);
}

TEST_CASE("start order: S26 S29 FIFO groups with weighted priorities") {
  check_random_workloads(QueueType::fifo, Priorities::weighted);
}

}  // namespace
}  // namespace peerq::test::start_order
