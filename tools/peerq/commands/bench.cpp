// peerq bench: measures a server's latency and throughput from this machine.

#include <fmt/format.h>
#include <unistd.h>

#include <chrono>
#include <condition_variable>
#include <mutex>

#include "peerq/detail/declaration_support.hpp"
#include "tools/peerq/tool.hpp"

namespace peerq::tool {

namespace {

struct Bench {
  std::uint64_t messages = 100'000;
  std::uint64_t bytes = 1'024;
  std::uint32_t batch = 64;
  std::uint32_t outstanding = 8;
};

using BenchClock = std::chrono::steady_clock;

double rate(std::uint64_t count, BenchClock::time_point since) {
  return static_cast<double>(count) / std::chrono::duration<double>(BenchClock::now() - since).count();
}

/// Limits the batches in flight, and keeps the first error.
class Window {
 public:
  explicit Window(std::uint32_t size) : left_(size), size_(size) {}
  Window(const Window&) = delete;
  Window& operator=(const Window&) = delete;
  ~Window() { drain(); }

  void begin() {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [this] { return left_ > 0; });
    if (error_.code != errc::ok) throw Failure{error_};
    --left_;
  }
  void end(Error error) {
    const std::lock_guard lock(mutex_);
    if (error_.code == errc::ok) error_ = std::move(error);
    ++left_;
    changed_.notify_one();
  }
  void finish() {
    drain();
    if (error_.code != errc::ok) throw Failure{error_};
  }

 private:
  void drain() {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [this] { return left_ == size_; });
  }

  std::mutex mutex_;
  std::condition_variable changed_;
  std::uint32_t left_;
  const std::uint32_t size_;
  Error error_;
};

double sends(const Queue& queue, const Bench& wanted) {
  const std::vector<Message> batch(wanted.batch, Message{std::string(wanted.bytes, 'x')});
  Window window(wanted.outstanding);
  const auto began = BenchClock::now();
  std::uint64_t count = 0;
  for (; count < wanted.messages; count += wanted.batch) {
    show_progress(fmt::format("sent {} of {}", count, wanted.messages));
    window.begin();
    queue.send_each_async(batch, {}, [&window](const auto& sent) { window.end(sent.error()); });
  }
  window.finish();
  return rate(count, began);
}

double receives(const Queue& queue, const Bench& wanted) {
  Window window(wanted.outstanding);
  const auto began = BenchClock::now();
  std::uint64_t count = 0;
  for (;;) {
    const auto got = need(queue.receive({.max_messages = wanted.batch}));
    if (got.empty()) break;
    count += got.size();
    show_progress(fmt::format("received {} of {}", count, wanted.messages));
    window.begin();
    queue.erase_async(got, [&window](const auto& erased) { window.end(erased.error()); });
  }
  window.finish();
  return rate(count, began);
}

Json measure_queue(const Queue& queue, const Bench& wanted) {
  constexpr int single_sends = 200;
  const auto began = BenchClock::now();
  for (int i = 0; i < single_sends; ++i) {
    show_progress(fmt::format("sent {} of {} one at a time", i, single_sends));
    need(queue.send(std::string(wanted.bytes, 'x')));
  }
  const double one_us = 1e6 / rate(single_sends, began);
  const double sent = sends(queue, wanted);
  const double received = receives(queue, wanted);
  end_progress();
  return {{"send_one_us", static_cast<std::uint64_t>(one_us)},
          {"sends_per_second", static_cast<std::uint64_t>(sent)},
          {"receives_and_deletes_per_second", static_cast<std::uint64_t>(received)}};
}

void run_bench(const Common& common, const Bench& wanted) {
  if (wanted.bytes > limits::max_message_size_max)
    refuse_usage("--bytes must be at most " + size_text(limits::max_message_size_max));
  Reached service = reach(common);
  const std::string name = fmt::format("bench.{}", ::getpid());
  const Queue queue =
      need(service.create_queue(name, {.durability = detail::default_durability(service),
                                       .max_message_size = std::max<std::uint64_t>(wanted.bytes, 1)}));
  Json result;
  try {
    result = measure_queue(queue, wanted);
  } catch (const Failure&) {
    (void)service.delete_queue(name);
    throw;
  }
  need(service.delete_queue(name));
  print(common, result);
}

}  // namespace

void add_bench(CLI::App& app, const Common& common) {
  auto* command =
      app.add_subcommand("bench", "Measure latency and throughput. Uses a temporary queue named bench.PID");
  auto wanted = std::make_shared<Bench>();
  command->add_option("-n,--messages", wanted->messages, "The number of messages");
  take_size(command->add_option("--bytes", wanted->bytes, "The size of each message"));
  take_number(command->add_option("--batch", wanted->batch, "Messages per request"), 1, 1'000);
  take_number(command->add_option("--outstanding", wanted->outstanding, "Requests in flight at once"), 1,
              1'000);
  examples(command, {"peerq bench", "peerq bench -n 10000 --bytes 64KB --batch 10"});
  command->callback([wanted, &common] { run_bench(common, *wanted); });
}

}  // namespace peerq::tool
