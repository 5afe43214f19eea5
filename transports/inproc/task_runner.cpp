#include "task_runner.hpp"

#include <atomic>
#include <condition_variable>
#include <mutex>
#include <thread>
#include <utility>
#include <vector>

#include "os/threads.hpp"

namespace peerq::inproc {

namespace {

class ExecutorRunner final : public TaskRunner {
 public:
  explicit ExecutorRunner(std::shared_ptr<port::Executor> executor) : executor_(std::move(executor)) {}

  void post(Task task) override { executor_->post(port::Lane::core, std::move(task)); }

  void finish() override {
    const auto is_done = std::make_shared<std::atomic<std::uint32_t>>(0);
    // The task is destroyed after it has run, or without running if the executor was stopped.
    const auto report = [executor = executor_, is_done](void*) {
      is_done->store(1);
      executor->wake(*is_done);
    };
    post([guard = std::shared_ptr<void>(nullptr, report)] {});
    while (is_done->load() == 0) executor_->wait(*is_done, 0, SteadyTime::never());
  }

 private:
  std::shared_ptr<port::Executor> executor_;
};

class ThreadRunner final : public TaskRunner {
 public:
  ThreadRunner() : thread_(os::start_thread("peerq-inproc", [this] { run(); })) {}
  ~ThreadRunner() override { finish(); }

  void post(Task task) override {
    bool wakes = false;
    {
      const std::lock_guard lock(mutex_);
      if (finished_) return;  // the task is destroyed after the lock is released
      tasks_.push_back(std::move(task));
      wakes = std::exchange(sleeping_, false);
    }
    if (wakes) wake_.notify_one();
  }

  void finish() override {
    {
      const std::lock_guard lock(mutex_);
      finished_ = true;
    }
    wake_.notify_one();
    if (thread_.joinable()) thread_.join();
  }

 private:
  void run() {
    std::vector<Task> taken;
    while (take(taken)) {
      for (Task& task : taken) std::exchange(task, {})();
      taken.clear();
    }
  }

  /// Waits for tasks and moves them to `taken`. Returns false if none is left after `finish`.
  bool take(std::vector<Task>& taken) {
    std::unique_lock lock(mutex_);
    while (tasks_.empty() && !finished_) {
      sleeping_ = true;
      wake_.wait(lock);
    }
    sleeping_ = false;
    taken.swap(tasks_);
    return !taken.empty();
  }

  std::mutex mutex_;
  std::condition_variable wake_;
  std::vector<Task> tasks_;
  bool sleeping_ = false;
  bool finished_ = false;
  /// Declared last, because it uses the other fields as soon as it starts.
  std::thread thread_;
};

}  // namespace

std::unique_ptr<TaskRunner> make_task_runner(std::shared_ptr<port::Executor> executor) {
  if (executor == nullptr) return std::make_unique<ThreadRunner>();
  return std::make_unique<ExecutorRunner>(std::move(executor));
}

}  // namespace peerq::inproc
