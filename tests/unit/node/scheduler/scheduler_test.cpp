// The scheduler and its strands, with steps that only run tasks: in virtual time, and on real threads.

#include "node/scheduler/scheduler.hpp"

#include <array>
#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <functional>
#include <future>
#include <memory>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

#include "adapters/runtime/system_clock.hpp"
#include "adapters/runtime/thread_executor.hpp"
#include "peerq/testkit/simulation.hpp"
#include "support/eventually.hpp"

namespace peerq::node {
namespace {

using namespace std::chrono_literals;

struct CountingLog final : port::Log {
  Result<port::ShardLogState> state(ShardId) override { return port::ShardLogState{}; }
  Result<void> commit(const std::vector<port::LogWrite>& writes) override {
    commits.push_back(writes.size());
    return {};
  }
  Result<void> read(ShardId, LogIndex, LogIndex, Visitor) override { return {}; }
  port::LogUsage usage() const override { return {}; }

  /// The number of writes in each.
  std::vector<std::size_t> commits;
};

/// A strand whose step runs its tasks, keeps its requests, and then calls `after_tasks`.
struct Probe final : Stepper {
  Probe(StrandGroup& group, std::optional<ShardId> shard) : strand(group, *this, shard) {}

  /// The flags are relaxed, so that they hide no data race from the thread sanitizer.
  void step(Round& round) override {
    if (is_stepping.exchange(true, std::memory_order_relaxed))
      has_overlapped.store(true, std::memory_order_relaxed);
    ++steps;
    strand.mailbox().drain([this](const RequestPointer& request) { requests.push_back(request); },
                           [](Task& task) { task(); });
    if (after_tasks) after_tasks(round);
    is_stepping.store(false, std::memory_order_relaxed);
  }
  void post(Task task) { strand.post(std::move(task)); }

  Strand strand;
  std::function<void(Round&)> after_tasks;
  Done requests;
  int steps = 0;
  std::atomic<bool> is_stepping{false};
  std::atomic<bool> has_overlapped{false};
};

/// A scheduler with two strands and a closing strand.
struct Strands {
  Strands(std::shared_ptr<port::Clock> clock, std::shared_ptr<port::Executor> executor)
      : resources(make_resources(std::move(clock), std::move(executor))) {
    group.set_owner(owner);
    closer.after_tasks = [this](Round& round) {
      if (group.holds_all()) group.step_all(round);
    };
  }
  explicit Strands(const testkit::Simulation& simulation)
      : Strands(simulation.clock(), simulation.executor()) {}
  /// On real threads.
  Strands() : Strands(runtime::make_system_clock(), runtime::make_thread_executor().value()) {}
  ~Strands() { resources.executor->stop(); }

  static NodeResources make_resources(std::shared_ptr<port::Clock> clock,
                                      std::shared_ptr<port::Executor> executor) {
    NodeResources out;
    out.clock = std::move(clock);
    out.executor = std::move(executor);
    out.observer = std::make_shared<Observer>();
    return out;
  }
  SteadyTime now() const { return resources.clock->steady(); }
  void enqueue(ShardId shard, SteadyTime due) {
    std::vector<port::LogWrite> writes(1);
    writes[0].shard = shard;
    writer.enqueue(std::move(writes), due);
  }

  const std::shared_ptr<int> owner = std::make_shared<int>();
  NodeResources resources;
  Lifecycle life;
  CountingLog log;
  LogWriter writer{resources, life, log, shard_count};
  TableLock tables{life, shard_count};
  StorageMonitor storage{resources, life, writer, tables};
  ForwardQueue forwards;
  Scheduler scheduler{resources};
  StrandGroup group{scheduler, resources, life, writer, storage, forwards};
  Probe first{group, data_shard};
  Probe second{group, interval_shard};
  Probe closer{group, std::nullopt};
};

const testkit::SimulationOptions callers_run{.executor = {.callers_may_run = true}};

/// Holds a strand in a step, on a thread of its own, until it is destroyed.
class HeldStep {
 public:
  explicit HeldStep(Probe& probe)
      : thread_([this, &probe] {
          probe.post([this] {
            entered_.set_value();
            is_released_.wait();
          });
        }) {
    has_entered_.wait();
  }
  ~HeldStep() {
    released_.set_value();
    thread_.join();
  }

 private:
  std::promise<void> entered_;
  std::promise<void> released_;
  std::future<void> has_entered_ = entered_.get_future();
  std::future<void> is_released_ = released_.get_future();
  std::thread thread_;
};

TEST_CASE("a network thread runs the steps of spread shards only while they take little of its time") {
  testkit::Simulation simulation(callers_run);
  Strands test(simulation);
  test.first.after_tasks = [&](Round&) { simulation.run_for(1ms); };
  const auto own_steps_of_50 = [&](Milliseconds pause) {
    int own = 0;
    for (int i = 0; i < 50; ++i) {
      const int before = test.first.steps;
      test.scheduler.poke_if_light(test.first.strand);
      own += test.first.steps - before;
      simulation.run_for(pause);
    }
    return own;
  };
  CHECK(own_steps_of_50(3ms) == 50);
  CHECK(own_steps_of_50(1ms) == 10);
  CHECK(test.first.steps > 60);
  simulation.run_for(1s);
  CHECK(own_steps_of_50(3ms) == 50);
}

TEST_CASE("tasks that a strand sends run after its step, in order, on the thread that ran the step") {
  const testkit::Simulation simulation(callers_run);
  Strands test(simulation);
  std::vector<int> seen;
  test.first.post([&] {
    for (const int number : {1, 2, 3})
      test.first.strand.send(test.second.strand, [&seen, number] { seen.push_back(number); });
    test.first.strand.send(test.first.strand, [&seen] { seen.push_back(4); });
    seen.push_back(0);
  });
  CHECK(seen == std::vector{0, 1, 2, 3, 4});
  CHECK(test.first.steps == 2);
  CHECK(test.second.steps == 1);
  CHECK(simulation.executor()->waiting() == 0);
}

TEST_CASE("tasks posted before their group joins the scheduler wait for the first step") {
  const testkit::Simulation simulation(callers_run);
  Strands test(simulation);
  std::vector<int> seen;
  test.group.hold_all();
  test.second.post([&seen] { seen.push_back(1); });
  test.first.strand.send(test.second.strand, [&seen] { seen.push_back(2); });
  CHECK(test.second.steps == 0);
  test.scheduler.join(test.group);
  CHECK(seen == std::vector{1, 2});
  CHECK(test.first.steps == 1);
  CHECK(test.second.steps == 1);
}

TEST_CASE("if callers may not run steps, one step on the core lane takes all that they have posted") {
  testkit::Simulation simulation;
  Strands test(simulation);
  std::vector<int> seen;
  for (const int number : {1, 2, 3}) test.first.post([&seen, number] { seen.push_back(number); });
  CHECK(seen.empty());
  simulation.run_for(1ms);
  CHECK(seen == std::vector{1, 2, 3});
  CHECK(test.first.steps == 1);
}

TEST_CASE("a caller runs one step per strand and four more, and leaves the rest to the core lane") {
  testkit::Simulation simulation(callers_run);
  Strands test(simulation);
  test.first.after_tasks = [&test](Round&) {
    if (test.first.steps < 20) test.first.strand.run_again();
  };
  test.scheduler.poke(test.first.strand);
  CHECK(test.first.steps == 3 + 4);
  simulation.run_for(1ms);
  CHECK(test.first.steps == 20);
  CHECK(test.second.steps == 0);
}

TEST_CASE("a step that wakes all strands causes one more step of each") {
  const testkit::Simulation simulation(callers_run);
  Strands test(simulation);
  test.first.post([&test] { test.life.wake_all(); });
  CHECK(test.first.steps == 2);
  CHECK(test.second.steps == 1);
  CHECK_FALSE(test.life.wants_steps);
}

TEST_CASE("one executor timer gives each strand a step at the earliest time that it has asked for") {
  testkit::Simulation simulation(callers_run);
  Strands test(simulation);
  const SteadyTime start = test.now();
  test.first.post([&] {
    for (const auto delay : {40ms, 30ms, 50ms}) test.first.strand.arm(start + delay);
  });
  test.second.post([&] { test.second.strand.arm(start + 10ms); });
  using Times = std::vector<std::chrono::nanoseconds>;
  Times first;
  Times second;
  test.first.after_tasks = [&](Round&) { first.push_back(test.now() - start); };
  test.second.after_tasks = [&](Round&) {
    second.push_back(test.now() - start);
    if (second.size() < 4) test.second.strand.arm(test.now() + 10ms);
  };
  CHECK(simulation.scheduler().run_until_idle(start + 1s));
  CHECK(first == Times{30ms});
  CHECK(second == Times{10ms, 20ms, 30ms, 40ms});
  CHECK(test.closer.steps == 0);
}

TEST_CASE("the writes of one round share a commit, which starts when it is due and wakes only their shards") {
  testkit::Simulation simulation(callers_run);
  Strands test(simulation);
  test.second.post([&test] { test.enqueue(interval_shard, test.now() + 10ms); });
  simulation.run_for(9ms);
  CHECK(test.log.commits.empty());
  simulation.run_for(2ms);
  CHECK(test.log.commits == std::vector<std::size_t>{1});
  CHECK(test.first.steps == 0);
  CHECK(test.second.steps == 2);

  test.first.post([&test] {
    test.enqueue(data_shard, LogWriter::at_once);
    test.first.strand.send(test.second.strand, [&test] { test.enqueue(interval_shard, LogWriter::at_once); });
  });
  CHECK(test.log.commits.size() == 1);  // a thread that only submits never waits for the disk
  simulation.run_for(1ms);
  CHECK(test.log.commits == std::vector<std::size_t>{1, 2});
  CHECK(test.first.steps == 2);
  CHECK(test.second.steps == 4);
}

TEST_CASE("during a commit, small sends share steps unless a deadline could be missed") {
  testkit::Simulation simulation(callers_run);
  Strands test(simulation);
  const auto submit = [&test](std::size_t bytes, std::chrono::seconds timeout) {
    auto send = std::make_shared<SendRequest>();
    send->shard = data_shard;
    send->payload_bytes = bytes;
    send->deadline = test.now() + timeout;
    test.scheduler.submit(test.first.strand, std::move(send));
    return test.first.requests.size();
  };
  test.first.post([&test] { test.first.strand.arm(test.now() + 5s); });
  CHECK(submit(100, 10s) == 1);

  test.first.post([&test] { test.enqueue(interval_shard, LogWriter::at_once); });
  CHECK(submit(100, 10s) == 2);  // this commit is not known to wake this shard
  REQUIRE_FALSE(test.writer.takes_entry(data_shard));
  for (int i = 0; i < 15; ++i) CHECK(submit(100, 10s) == 2);
  CHECK(submit(100, 10s) == 18);
  CHECK(submit(100'000, 10s) == 19);
  CHECK(submit(100, 1s) == 20);

  CHECK(submit(100, 10s) == 20);
  simulation.run_for(1ms);
  CHECK(test.log.commits.size() == 1);
  CHECK(test.first.requests.size() == 21);
}

TEST_CASE("a shard that waits for a commit joins it if the writer has not reached the disk yet") {
  testkit::Simulation simulation(callers_run);
  Strands test(simulation);
  int entries = 0;
  test.first.after_tasks = [&](Round&) {
    if (entries == 0 || !test.writer.takes_entry(data_shard)) return;
    --entries;
    test.enqueue(data_shard, LogWriter::at_once);
  };
  test.first.post([&] { ++entries; });
  test.first.post([&] { ++entries; });
  REQUIRE(entries == 1);
  simulation.run_for(1ms);
  CHECK(test.log.commits == std::vector<std::size_t>{2});
}

TEST_CASE("a blocked caller runs its own commit, without any task of the executor") {
  testkit::Simulation simulation(callers_run);
  Strands test(simulation);
  test.first.after_tasks = [&test](Round& round) {
    if (!test.writer.has_written(data_shard)) return test.enqueue(data_shard, LogWriter::at_once);
    round.done = std::exchange(test.first.requests, {});
  };
  const RequestPointer request = make_command(engine::Tick{});
  test.scheduler.begin_call(test.first.strand, request);
  test.scheduler.await(*request);
  CHECK(request->finished());
  CHECK(test.log.commits == std::vector<std::size_t>{1});
  CHECK(simulation.scheduler().steps() == 0);
}

TEST_CASE("rounds reuse the list of finished requests, but a round inside a handler has its own") {
  const testkit::Simulation simulation(callers_run);
  Strands test(simulation);
  std::vector<bool> has_capacity;
  test.first.after_tasks = [&](Round& round) {
    has_capacity.push_back(round.done.capacity() > 0);
    for (const RequestPointer& one : std::exchange(test.first.requests, {})) round.done.push_back(one);
  };
  for (int i = 0; i < 2; ++i) {
    const RequestPointer request = make_command(engine::Tick{});
    request->inline_done = true;
    request->on_done = [&test](Request&) { test.scheduler.poke(test.first.strand); };
    test.first.strand.post(request);
  }
  CHECK(has_capacity == std::vector<bool>{false, false, true, false});
}

TEST_CASE("a request is completed after its step, and its handler may use the strand again") {
  const testkit::Simulation simulation(callers_run);
  Strands test(simulation);
  test.first.after_tasks = [&test](Round& round) { round.done = std::exchange(test.first.requests, {}); };
  int steps_in_handler = 0;
  const RequestPointer request = make_command(engine::Tick{});
  request->inline_done = true;
  request->on_done = [&](Request&) {
    test.scheduler.poke(test.first.strand);
    steps_in_handler = test.first.steps;
  };
  test.first.strand.post(request);
  CHECK(steps_in_handler == 2);
  CHECK_FALSE(test.first.has_overlapped);
}

TEST_CASE("offloaded work runs outside the strand, and its result comes back in a step") {
  testkit::Simulation simulation(callers_run);
  Strands test(simulation);
  std::vector<bool> was_in_step;
  int result = 0;
  test.first.post([&] {
    test.first.strand.offload(
        port::Lane::helper,
        [&] {
          was_in_step.push_back(test.first.is_stepping);
          return 7;
        },
        [&](int value) {
          was_in_step.push_back(test.first.is_stepping);
          result = value;
        });
  });
  CHECK(test.first.strand.has_offloaded());
  simulation.run_for(1ms);
  CHECK_FALSE(test.first.strand.has_offloaded());
  CHECK(result == 7);
  CHECK(was_in_step == std::vector{false, true});
}

TEST_CASE("once the node closes, all steps run inside those of the closing strand") {
  testkit::Simulation simulation(callers_run);
  Strands test(simulation);
  std::vector<bool> was_in_closer;
  const auto note = [&] { was_in_closer.push_back(test.closer.is_stepping); };
  test.first.post(note);
  CHECK_FALSE(test.group.holds_all());
  test.scheduler.begin_closing(test.group);
  CHECK(test.group.holds_all());
  test.first.post([&] {
    note();
    test.first.strand.send(test.second.strand, note);
  });
  CHECK(was_in_closer == std::vector{false, true, true});

  const SteadyTime start = test.now();
  test.second.post([&] { test.second.strand.arm(start + 20ms); });
  test.second.after_tasks = [&](Round&) {
    if (test.now() < start + 20ms || test.life.closed.exchange(true)) return;
    test.scheduler.note_progress(test.group);
  };
  CHECK_FALSE(test.scheduler.await_closed(test.group, start + 10ms));
  CHECK(test.scheduler.await_closed(test.group, start + 1s));
  CHECK(test.now() == start + 20ms);
}

TEST_CASE("the scheduler steps the groups that have joined it and not left, each on its own lanes") {
  testkit::Simulation simulation;
  Strands test(simulation);
  NodeResources resources = test.resources;
  const auto lanes = std::make_shared<testkit::SimExecutor>(simulation.scheduler());
  resources.own_lanes = lanes;
  StrandGroup other(test.scheduler, resources, test.life, test.writer, test.storage, test.forwards);
  Probe replica(other, std::nullopt);
  other.set_owner(test.owner);
  const auto steps_after_poke = [&](const StrandGroup* except) {
    test.first.steps = replica.steps = 0;
    test.scheduler.poke_groups(except);
    simulation.run_for(1ms);
    return std::pair(test.first.steps, replica.steps);
  };
  for (StrandGroup* group : {&test.group, &other}) {
    CHECK(steps_after_poke(nullptr).second == 0);
    group->hold_all();
    test.scheduler.join(*group);
  }
  CHECK(steps_after_poke(nullptr) == std::pair(1, 1));
  CHECK(steps_after_poke(&test.group) == std::pair(0, 1));
  lanes->set_paused(true);
  CHECK(steps_after_poke(nullptr) == std::pair(1, 0));
  lanes->set_paused(false);
  simulation.run_for(1ms);
  test.scheduler.leave(other);
  CHECK(steps_after_poke(nullptr) == std::pair(1, 0));
}

TEST_CASE("a strand is current only on the thread that is in its step") {
  const testkit::Simulation simulation(callers_run);
  Strands test(simulation);
  test.group.hold_all();
  test.scheduler.join(test.group);
  std::pair<bool, bool> in_step;
  test.first.post([&] { in_step = {test.first.strand.is_current(), test.second.strand.is_current()}; });
  CHECK(in_step == std::pair(true, false));
  CHECK_FALSE(test.first.strand.is_current());
}

/// Runs `interruption` once when the scheduler asks whether a caller may run, which is just before a step.
struct InterruptingExecutor final : port::Executor {
  void post(port::Lane, Task) override {}
  void set_timer(const void*, SteadyTime, Task) override {}
  void wait(std::atomic<std::uint32_t>&, std::uint32_t, SteadyTime) override {}
  void wake(std::atomic<std::uint32_t>&) override {}
  void stop() override {}
  bool callers_may_run() const noexcept override {
    if (interruption) std::exchange(interruption, {})();
    return true;
  }

  mutable std::function<void()> interruption;
};

TEST_CASE("a strand is surrendered if the node begins to close just before its step") {
  const auto executor = std::make_shared<InterruptingExecutor>();
  Strands test(std::make_shared<testkit::SimClock>(), executor);
  executor->interruption = [&test] { test.scheduler.begin_closing(test.group); };
  test.scheduler.poke(test.first.strand);
  CHECK(test.life.is_closing());
  CHECK(test.group.holds_all());
}

TEST_CASE("a step that a stopped executor drops closes the node, and the closing strand runs it") {
  const testkit::Simulation simulation;
  Strands test(simulation);
  std::vector<bool> was_in_closer;
  test.first.post([&] { was_in_closer.push_back(test.closer.is_stepping); });
  simulation.executor()->stop();
  CHECK(test.life.executor_stopped);
  CHECK(test.life.is_closing());
  CHECK(was_in_closer == std::vector{true});
}

TEST_CASE("a strand that is blocked in a step blocks neither its callers nor another strand") {
  std::promise<void> timer_fired;
  const std::future<void> has_timer_fired = timer_fired.get_future();
  std::vector<int> seen;
  Strands test;
  test.second.after_tasks = [&](Round&) {
    if (test.second.steps == 2) timer_fired.set_value();
  };
  {
    const HeldStep held(test.first);
    test.first.post([&seen] { seen.push_back(1); });
    test.second.post([&] {
      test.second.strand.send(test.first.strand, [&seen] { seen.push_back(2); });
      test.second.strand.arm(test.now() + 1ms);
    });
    CHECK(has_timer_fired.wait_for(peerq::test::wait_limit) == std::future_status::ready);
    CHECK(seen.empty());
  }
  test.resources.executor->stop();
  CHECK(seen == std::vector{1, 2});
  CHECK_FALSE(test.first.has_overlapped);
}

TEST_CASE("a strand that is in a step when the node closes is surrendered after that step") {
  Strands test;
  {
    const HeldStep held(test.first);
    test.scheduler.begin_closing(test.group);
    CHECK_FALSE(test.group.holds_all());
    CHECK(test.second.steps == 0);
  }
  CHECK(test.group.holds_all());
  CHECK(test.first.steps == 2);
  CHECK(test.second.steps == 1);
}

TEST_CASE("under load no strand runs on two threads, and every task runs once and in its sender's order") {
  constexpr std::size_t threads = 4;
  constexpr int tasks = 5'000;
  /// By thread: how many of its tasks have run in order. Only one strand uses each.
  using Counts = std::array<int, threads>;
  std::array<Counts, 2> posted{};
  std::array<Counts, 2> sent{};
  std::atomic<std::size_t> unfinished{2 * threads};
  std::promise<void> finished;
  const std::future<void> has_finished = finished.get_future();
  Strands test;
  const std::array probes{&test.first, &test.second};
  const auto post = [&](std::size_t thread, std::size_t from, int number) {
    probes[from]->post([&, thread, from, number] {
      if (posted[from][thread] == number) ++posted[from][thread];
      probes[from]->strand.send(probes[1 - from]->strand, [&, thread, from, number] {
        if (sent[from][thread] == number) ++sent[from][thread];
        if (number == tasks - 1 && --unfinished == 0) finished.set_value();
      });
    });
  };
  std::vector<std::thread> posters;
  for (std::size_t thread = 0; thread < threads; ++thread) {
    posters.emplace_back([&post, thread] {
      for (int number = 0; number < tasks; ++number) {
        post(thread, 0, number);
        post(thread, 1, number);
      }
    });
  }
  for (std::thread& poster : posters) poster.join();
  CHECK(has_finished.wait_for(peerq::test::wait_limit) == std::future_status::ready);
  test.resources.executor->stop();
  for (const std::size_t strand : {0U, 1U}) {
    CHECK(posted[strand] == Counts{tasks, tasks, tasks, tasks});
    CHECK(sent[strand] == Counts{tasks, tasks, tasks, tasks});
    CHECK_FALSE(probes[strand]->has_overlapped);
  }
}

}  // namespace
}  // namespace peerq::node
