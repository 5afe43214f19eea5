// The C++ worker of jobs.py, which describes its arguments and the steps of a job.

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <csignal>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <format>
#include <map>
#include <memory>
#include <mutex>
#include <span>
#include <sstream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <thread>
#include <utility>

#include "peerq/client.hpp"
#include "peerq/consumer.hpp"
#include "peerq/node.hpp"

namespace {

using Clock = std::chrono::steady_clock;

/// One thread for all short tasks, and a new one for each that may block. It lasts until the process ends.
class EventLoop final : public peerq::HostExecutor {
 public:
  EventLoop() { std::thread(&EventLoop::run, this).detach(); }

  void post(peerq::Task task) override { post_after({}, std::move(task)); }
  void post_blocking(peerq::Task task) override { std::thread(std::move(task)).detach(); }
  void post_after(std::chrono::nanoseconds delay, peerq::Task task) override {
    const std::lock_guard lock(mutex_);
    tasks_.emplace(Clock::now() + delay, std::move(task));
    changed_.notify_one();
  }

 private:
  peerq::Task await_task() {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [this] { return !tasks_.empty(); });
    while (Clock::now() < tasks_.begin()->first) changed_.wait_until(lock, auto(tasks_.begin()->first));
    return std::move(tasks_.extract(tasks_.begin()).mapped());
  }

  [[noreturn]] void run() {
    for (;;) await_task()();
  }

  std::mutex mutex_;
  std::condition_variable changed_;
  std::multimap<Clock::time_point, peerq::Task> tasks_;
};

struct Handler {
  /// A single job counts as a batch of one.
  peerq::Outcome run(std::span<const peerq::Delivery> batch) const {
    peerq::Transaction sends;
    for (const peerq::Delivery& job : batch) {
      if (!run_steps(job, sends)) return peerq::retry("own words");
    }
    return sends.size() == 0 ? peerq::done : peerq::done_and(std::move(sends));
  }

  /// Returns whether the job has succeeded.
  bool run_steps(const peerq::Delivery& job, peerq::Transaction& sends) const {
    std::istringstream words{std::string(job.body())};
    std::string name;
    words >> name;
    report("start", name, job);
    std::string ending;
    for (std::string step; ending.empty() && words >> step;) {
      if (!run_step(job, name, step, sends)) ending = step;
    }
    report("end", name, job);
    if (ending == "throw") throw std::runtime_error("own words");
    return ending != "fail";
  }

  static void print(const std::string& line) {
    if (::write(STDOUT_FILENO, line.data(), line.size()) < 0) std::abort();
  }

  static void report(std::string_view event, std::string_view name, const peerq::Delivery& job) {
    print(std::format("{} {} {} {}\n", event, ::getpid(), name, job.receive_count()));
  }

  /// Returns whether the job goes on.
  bool run_step(const peerq::Delivery& job, const std::string& name, const std::string& step,
                peerq::Transaction& sends) const {
    const std::string verb = step.substr(0, step.find('='));
    const std::string value = step.substr(step.find('=') + 1);
    if (verb == "sleep") std::this_thread::sleep_for(std::chrono::milliseconds(std::stoi(value)));
    while (verb == "wait" && !std::filesystem::exists(value))
      std::this_thread::sleep_for(std::chrono::milliseconds(20));
    if (verb == "crash") (void)std::raise(SIGKILL);
    if (verb == "erase") job.erase().value();
    if (verb == "post") next.send_async(name + std::string(std::stoul(value), ' '), [](const auto&) {});
    for (int left = verb == "pass" ? std::stoi(value) : 0; left > 0; --left) sends.send(next, name);
    if (verb == "move") {
      peerq::Transaction transaction;
      transaction.erase(job);
      for (int left = std::stoi(value); left > 0; --left) transaction.send(next, name);
      return !service.transact(transaction);
    }
    return verb != "throw" && verb != "fail";
  }

  peerq::QueueService& service;
  peerq::Queue jobs = service.open_queue("jobs").value();
  peerq::Queue next = service.open_queue("next").value();
};

[[noreturn]] void work(peerq::QueueService&& service, const peerq::ConsumerOptions& options,
                       const sigset_t& stop_signals) {
  const Handler handler{service};
  const auto run_job = [&handler](const peerq::Delivery& job) { return handler.run({&job, 1}); };
  const auto run_batch = [&handler](std::span<const peerq::Delivery> batch) {
    Handler::print(std::format("batch of {}\n", batch.size()));
    return handler.run(batch);
  };
  peerq::Consumer consumer = options.batch_size ? peerq::consume_batches(handler.jobs, options, run_batch)
                                                : peerq::Consumer(handler.jobs, options, run_job);
  consumer.status().value();
  int number = 0;
  sigwait(&stop_signals, &number);
  consumer.stop();
  std::_Exit(0);
}

}  // namespace

int main(int count, char** arguments) try {
  if (count < 2) return 2;
  const auto has_flag = [&](std::string_view flag) {
    return std::ranges::contains(std::span(arguments + 2, arguments + count), flag);
  };
  sigset_t stop_signals;
  sigemptyset(&stop_signals);
  sigaddset(&stop_signals, SIGTERM);
  pthread_sigmask(SIG_BLOCK, &stop_signals, nullptr);

  peerq::NodeOptions opening{.data_dir = "data"};
  peerq::ConsumerOptions consuming{.concurrency = static_cast<std::uint32_t>(std::stoul(arguments[1])),
                                   .isolate_last_attempts = !has_flag("--no-isolate-last-attempts")};
  if (has_flag("--prefetch=50")) consuming.prefetch = 50;
  if (has_flag("--batches")) consuming.batch_size = 10;
  if (has_flag("--event-loop")) {
    opening.executor = std::make_shared<EventLoop>();
    consuming.executor = [loop = opening.executor](peerq::Task task) { loop->post(std::move(task)); };
  }
  if (!has_flag("--host")) work(peerq::Client::open(opening).value(), consuming, stop_signals);
  opening.shared = true;
  work(peerq::Node::open(opening).value(), consuming, stop_signals);
} catch (const peerq::BadResult& failure) {
  std::puts(failure.what());
  return 1;
}
