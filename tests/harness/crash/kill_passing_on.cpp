#include "harness/crash/kill_passing_on.hpp"

#include <dlfcn.h>
#include <fmt/format.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <csignal>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

#include "harness/crash/kill_run.hpp"
#include "peerq/consumer.hpp"
#include "peerq/node.hpp"
#include "support/random.hpp"

namespace peerq::crash {

namespace {

/// With these sizes, and syncs this slow, the node holds sends back while it takes other calls.
constexpr std::size_t jobs_to_pass_on = 1'000;
constexpr std::size_t passed_on_bytes = 30'000;
constexpr int passing_on_sync_us = 3'000;

/// Everything has default options.
struct PassingOnQueues {
  explicit PassingOnQueues(const std::string& directory)
      : node(Node::open({.data_dir = directory}).value()) {}

  bool seem_to_lack_jobs() const {
    const QueueStatistics left = source.statistics().value();  // first, so that no job moves past both reads
    return left.ready + left.in_flight + target.statistics().value().ready < jobs_to_pass_on;
  }

  Node node;
  Queue source = node.declare_queue("source").value();
  Queue target = node.declare_queue("target").value();
  Queue light = node.declare_queue("light").value();
};

class KillPassingOnRun : AnyKillRun {
 public:
  explicit KillPassingOnRun(const KillOptions& options) : AnyKillRun(options) {}

  KillResult run() {
    test::Random random(options_->seed);
    fill_first();
    while (result_.cycles < options_->cycles && result_.violations == 0) {
      const std::string last_send = std::to_string(jobs_to_pass_on - random.below(jobs_to_pass_on / 2));
      const Task task{"kill_passing_on", {{"directory", inside("data")}, {"last_send", last_send}}};
      const Ended ended = wait_for(start(task, {.preload = "sync_control", .output = inside("log")}));
      if (ended.signal == SIGKILL) {
        check_and_refill();
      } else {
        violation(fmt::format("a process that passes jobs on ended with {}: {}", ended.text(), last_words()));
      }
      count_cycle();
    }
    return finish();
  }

 private:
  static std::string name_of_job(std::size_t number) { return fmt::format("job {}", number); }

  void refill(PassingOnQueues& queues) {
    for (const Queue& queue : {queues.source, queues.target, queues.light}) (void)queue.purge().value();
    std::vector<Message> jobs;
    jobs.reserve(jobs_to_pass_on);
    for (std::size_t i = 0; i < jobs_to_pass_on; ++i) jobs.push_back({name_of_job(result_.records++)});
    for (const Result<Sent>& sent : queues.source.send_each(jobs).value()) (void)sent.value();
    queues.node.close().value();
  }

  void fill_first() {
    PassingOnQueues queues(inside("data"));
    refill(queues);
  }

  /// A listing also shows the jobs that the killed process had leased.
  static void add_jobs_of(const Queue& queue, std::set<std::string>& found) {
    for (std::optional<std::uint64_t> after = 0; after;) {
      const ListPage page = queue.list({.after = *after}).value();
      for (const MessageSummary& job : page.messages) found.insert(job.body.substr(0, job.body.find('.')));
      after = page.next;
    }
  }

  void check_and_refill() {
    PassingOnQueues queues(inside("data"));
    std::set<std::string> found;
    add_jobs_of(queues.source, found);
    add_jobs_of(queues.target, found);
    for (std::size_t job = result_.records - jobs_to_pass_on; job < result_.records; ++job) {
      if (!found.contains(name_of_job(job))) ++result_.lost;
    }
    if (result_.lost == 0) return refill(queues);
    violation(fmt::format("{} of {} jobs are in neither queue", result_.lost, jobs_to_pass_on));
  }
};

}  // namespace

KillResult run_kill_passing_on(const KillOptions& options) { return KillPassingOnRun(options).run(); }

int run_kill_passing_on_task(const Task& task) {
  auto* const delay_syncs = reinterpret_cast<void (*)(int)>(dlsym(RTLD_DEFAULT, "delay_syncs"));
  if (delay_syncs == nullptr) throw std::runtime_error("the library sync_control is not preloaded");
  std::atomic<std::uint64_t> sends_left = task.number("last_send");
  const PassingOnQueues queues(task.at("directory"));
  delay_syncs(passing_on_sync_us);
  const auto count_down = [&sends_left](const Result<Sent>& sent) {
    (void)sent.value();
    if (--sends_left == 0) ::kill(::getpid(), SIGKILL);
  };
  const Consumer consumer(queues.source, {.concurrency = 4}, [&](const Delivery& job) {
    queues.target.send_async(std::string(job.body()).append(passed_on_bytes, '.'), count_down);
  });
  const auto give_up_at = std::chrono::steady_clock::now() + std::chrono::minutes(2);
  while (std::chrono::steady_clock::now() < give_up_at) {
    // A random moment would rarely be one at which a delete is ahead of its send.
    if (queues.seem_to_lack_jobs()) ::kill(::getpid(), SIGKILL);
    (void)queues.light.send("light").value();
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
  throw std::runtime_error("the jobs were not passed on within two minutes");
}

}  // namespace peerq::crash
