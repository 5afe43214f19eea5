// A consumer on a libuv loop. Its jobs overlap, and only the loop's thread touches the program's data.
// Usage: example_libuv [DATA_DIRECTORY]

#include <fmt/format.h>
#include <uv.h>

#include <algorithm>
#include <csignal>
#include <functional>
#include <future>
#include <list>
#include <mutex>
#include <peerq/peerq.hpp>
#include <stdexcept>
#include <utility>
#include <vector>

namespace {

using namespace std::chrono_literals;

constexpr int job_count = 12;

void check(int status) {
  if (status < 0) throw std::runtime_error(uv_strerror(status));
}

/// Passes tasks from any thread to the loop, and keeps the loop running until `close`.
class Inbox {
 public:
  explicit Inbox(uv_loop_t* loop) {
    wake_up_.data = this;
    check(uv_async_init(loop, &wake_up_, [](uv_async_t* self) { static_cast<Inbox*>(self->data)->run(); }));
  }

  void post(peerq::Task task) {
    const std::lock_guard lock(mutex_);
    tasks_.push_back(std::move(task));
    uv_async_send(&wake_up_);
  }

  /// Call it on the loop, after the last `post`.
  void close() { uv_close(reinterpret_cast<uv_handle_t*>(&wake_up_), nullptr); }

 private:
  void run() {
    std::unique_lock lock(mutex_);
    auto tasks = std::exchange(tasks_, {});
    lock.unlock();
    for (peerq::Task& task : tasks) task();
  }

  uv_async_t wake_up_{};
  std::mutex mutex_;
  std::vector<peerq::Task> tasks_;
};

/// Calls a function on the loop for each SIGINT and SIGTERM, until `close`.
class Signals {
 public:
  Signals(uv_loop_t* loop, std::function<void()> on_signal) : on_signal_(std::move(on_signal)) {
    watch(loop, interrupt_, SIGINT);
    watch(loop, terminate_, SIGTERM);
  }

  void close() {
    uv_close(reinterpret_cast<uv_handle_t*>(&interrupt_), nullptr);
    uv_close(reinterpret_cast<uv_handle_t*>(&terminate_), nullptr);
  }

 private:
  void watch(uv_loop_t* loop, uv_signal_t& handle, int number) {
    handle.data = this;
    check(uv_signal_init(loop, &handle));
    const auto on_signal = [](uv_signal_t* self, int) { static_cast<Signals*>(self->data)->on_signal_(); };
    check(uv_signal_start(&handle, on_signal, number));
  }

  std::function<void()> on_signal_;
  uv_signal_t interrupt_{};
  uv_signal_t terminate_{};
};

/// Stands for asynchronous work, such as a request to a server. A timer ends each job.
class Work {
 public:
  explicit Work(uv_loop_t* loop) : loop_(loop) {}

  std::future<peerq::Outcome> start() {
    Job& job = jobs_.emplace_back();
    job.work = this;
    job.timer.data = &job;
    check(uv_timer_init(loop_, &job.timer));
    check(uv_timer_start(&job.timer, finish, 100, 0));
    most_at_once = std::max(most_at_once, ++running_);
    return job.result.get_future();
  }

  int started() const { return static_cast<int>(jobs_.size()); }
  int most_at_once = 0;

 private:
  struct Job {
    Work* work = nullptr;
    uv_timer_t timer{};
    std::promise<peerq::Outcome> result;
  };

  static void finish(uv_timer_t* timer) {
    Job& job = *static_cast<Job*>(timer->data);
    --job.work->running_;
    job.result.set_value(peerq::done);
    uv_close(reinterpret_cast<uv_handle_t*>(timer), nullptr);
  }

  uv_loop_t* loop_;
  std::list<Job> jobs_;
  int running_ = 0;
};

int run(const std::string& directory) {
  auto node = peerq::Node::open({.data_dir = directory}).value();
  auto jobs = node.declare_queue("jobs").value();
  const auto deleted_before = jobs.statistics().value().deleted;
  for (int i = 0; i < job_count; ++i) jobs.send("job").value();

  uv_loop_t* loop = uv_default_loop();
  Inbox inbox(loop);
  Work work(loop);
  std::function<void()> shut_down;
  Signals signals(loop, [&] { shut_down(); });
  bool is_stopping = false;

  const auto post = [&](peerq::Task task) { inbox.post(std::move(task)); };
  const peerq::ConsumerOptions on_loop{
      .concurrency = 4, .executor = post, .executor_kind = peerq::ExecutorKind::event_loop};
  peerq::Consumer worker(jobs, on_loop, [&](const peerq::Delivery&) {
    std::future<peerq::Outcome> result = work.start();  // the loop completes it later
    if (work.started() == job_count) shut_down();
    return result;
  });
  const auto close_handles = [&] {
    signals.close();
    inbox.close();
  };
  shut_down = [&] {
    if (std::exchange(is_stopping, true)) return;  // a second Ctrl-C must not close the handles again
    worker.stop_async(20s, [&](const peerq::Result<void>&) { post(close_handles); });
  };
  uv_run(loop, UV_RUN_DEFAULT);
  check(uv_loop_close(loop));

  const auto deleted = jobs.statistics().value().deleted - deleted_before;
  node.close().value();
  fmt::print("{} jobs done on the loop, up to {} at once\n", deleted, work.most_at_once);
  return 0;
}

}  // namespace

int main(int argc, char** argv) {
  try {
    return run(argc > 1 ? argv[1] : "libuv.peerq");
  } catch (const std::exception& error) {
    fmt::print(stderr, "{}\n", error.what());
    return 1;
  }
}
