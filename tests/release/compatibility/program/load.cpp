#include "load.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <filesystem>
#include <future>
#include <set>
#include <thread>
#include <vector>

namespace compatibility {

namespace {

using namespace peerq;
using namespace std::chrono_literals;

constexpr std::size_t group_count = 3;
constexpr std::size_t burst_size = 100;

/// Numbered messages go through a FIFO queue. A transaction moves each to a second queue, where every seventh
/// is rejected once and comes back by a redrive. Each public member is run by one thread, over and over.
class Load {
 public:
  Load(QueueService& service, const std::string& prefix)
      : service_(service),
        prefix_(prefix),
        ordered_(create("ordered",
                        {.type = QueueType::fifo, .visibility_timeout = 1h, .deduplication_window = 1h})),
        work_(create("work", {.visibility_timeout = 1h, .dead_letter_queue = prefix + "dead"})),
        dead_(service.open_queue(prefix + "dead").value()),
        bursts_(create("bursts", {.visibility_timeout = 1h})) {
    change("add_user", [&] { return service.add_user(prefix + "user"); }, errc::user_exists);
  }

  void produce() {
    const std::size_t number = sent_++;
    send(number, false);
    if (number % 2 == 0) send(number / 2, true);
    std::this_thread::sleep_for(5ms);
  }

  void forward() {
    const auto batch = ordered_.receive({.max_messages = 10, .wait = 200ms});
    if (!check("receive", batch) || batch->empty()) return;
    Transaction transaction;
    for (const Delivery& one : *batch) {
      const std::size_t number = std::stoull(std::string(one.body()));
      std::size_t& next = next_in_group_[number % group_count];
      if (number / group_count != next) ++reordered_;
      next = number / group_count + 1;
      transaction.erase(one).send(work_, std::string(one.body()));
    }
    check("transact", service_.transact(transaction));
  }

  void consume() {
    const auto batch = work_.receive({.max_messages = 10, .wait = 200ms});
    if (!check("receive", batch)) return;
    for (const Delivery& one : *batch) {
      const std::size_t number = std::stoull(std::string(one.body()));
      if (number % 7 == 0 && one.failure().history.empty()) {
        check("reject", one.reject("first attempt"));
      } else if (check("erase", one.erase())) {
        times_done_.resize(std::max(times_done_.size(), number + 1));
        if (times_done_[number]++ == 0)
          ++done_;
        else
          ++duplicates_;
      }
    }
  }

  void redrive() {
    const auto status = dead_.redrive_status();
    if (check("redrive_status", status) && (!*status || (*status)->finished))
      check("redrive", dead_.redrive({.rate = 200}));
    std::this_thread::sleep_for(200ms);
  }

  void change_catalog() {
    const std::string name = prefix_ + "temporary";
    change("create_queue", [&] { return service_.create_queue(name); });
    change("update_queue", [&] { return service_.update_queue(name, QueueOptions{.max_receives = 5}); });
    check("grant", service_.grant(prefix_ + "user", name, Right::send));
    change(
        "revoke", [&] { return service_.revoke(prefix_ + "user", name, Right::send); },
        errc::invalid_argument);
    change("delete_queue", [&] { return service_.delete_queue(name); }, errc::queue_not_found);
    std::this_thread::sleep_for(50ms);
  }

  /// Sends, returns and deletes messages in bursts of single calls, which a client coalesces if it can.
  void pipeline() {
    call_at_once<Sent>("send_async", burst_size, [&](std::size_t i, auto answer) {
      bursts_.send_async(std::to_string(i), {}, std::move(answer));
    });
    const auto first = receive_burst(1);
    call_at_once<Returned>("nack_async", first.size(), [&](std::size_t i, auto answer) {
      bursts_.nack_async(first[i], {.delay = 0ms}, std::move(answer));
    });
    const auto second = receive_burst(2);
    call_at_once<Deleted>("erase_async", second.size(), [&](std::size_t i, auto answer) {
      bursts_.erase_async(second[i], std::move(answer));
    });
    std::this_thread::sleep_for(200ms);
  }

  bool is_drained() const { return done_ >= sent_; }

  void print_summary() const {
    fmt::print("calls {} repeated {} failed {} lost {} duplicates {} reordered {}\n", calls_.load(),
               repeated_, failed_.load(), sent_ - done_, duplicates_, reordered_);
  }

 private:
  /// A repeat comes long after the first send, so another version may have to recognise it. The ids
  /// have a prefix because the release takes the id "1" beside "10" for corruption.
  void send(std::size_t number, bool is_repeat) {
    const std::string text = std::to_string(number);
    auto sent = ordered_.send(
        text, {.group_id = std::to_string(number % group_count), .deduplication_id = "id" + text});
    if (sent && sent->deduplicated != is_repeat)
      sent = Error(errc::corrupt, "wrong deduplication of message " + text);
    check("send", sent);
  }

  /// Starts `count` asynchronous calls, and then checks their results.
  template <class T, class Start>
  void call_at_once(const char* call, std::size_t count, Start start) {
    std::vector<std::future<Result<T>>> results;
    results.reserve(count);
    for (std::size_t i = 0; i < count; ++i) {
      std::promise<Result<T>> promise;
      results.push_back(promise.get_future());
      start(i, [promise = std::move(promise)](Result<T> result) mutable {
        promise.set_value(std::move(result));
      });
    }
    for (auto& result : results) check(call, result.get());
  }

  /// Each message of the burst must arrive once. One that was stored twice shows up in the next burst.
  std::vector<Delivery> receive_burst(std::uint32_t receive_count) {
    std::vector<Delivery> burst;
    std::set<std::string> bodies;
    const auto deadline = std::chrono::steady_clock::now() + 1min;
    while (burst.size() < burst_size && std::chrono::steady_clock::now() < deadline) {
      const auto batch = bursts_.receive({.max_messages = burst_size, .wait = 200ms});
      if (!check("receive", batch)) break;
      for (const Delivery& one : *batch) {
        burst.push_back(one);
        if (one.receive_count() == receive_count) bodies.emplace(one.body());
      }
    }
    if (burst.size() != burst_size || bodies.size() != burst_size) {
      const auto text = fmt::format("{} messages, of which {} are as expected", burst.size(), bodies.size());
      check("burst", Result<void>(Error(errc::corrupt, text)));
    }
    return burst;
  }

  template <class T>
  bool check(const char* call, const Result<T>& result) {
    ++calls_;
    if (result) return true;
    ++failed_;
    fmt::print("{} failed: {}\n", call, result.error().text());
    std::fflush(stdout);
    return false;
  }

  /// The load starts while a new cluster of a release may still be changing its leader.
  Queue create(const std::string& name, const QueueOptions& options) const {
    const auto first = service_.create_queue(prefix_ + name, options);
    if (first || first.error() != errc::outcome_unknown) return first.value();
    return service_.create_queue(prefix_ + name, options).value();
  }

  /// The release answers `outcome_unknown` when its leader hands over between the two entries of a queue
  /// change, and when the answer to a revoke is lost. Such a call is repeated, up to three times, because
  /// the repeat can lose its answer too. `if_done` then means that an earlier one worked.
  template <class Call>
  void change(const char* name, Call call, errc if_done = errc::ok) {
    auto result = call();
    for (int repeats = 0; repeats < 3 && !result && result.error() == errc::outcome_unknown; ++repeats) {
      ++repeated_;
      result = call();
      if (!result && result.error() == if_done) return;
    }
    check(name, result);
  }

  QueueService& service_;
  const std::string prefix_;
  const Queue ordered_;
  const Queue work_;
  const Queue dead_;
  const Queue bursts_;
  std::atomic<std::uint64_t> calls_ = 0;
  std::atomic<std::uint64_t> failed_ = 0;
  std::atomic<std::size_t> sent_ = 0;
  std::atomic<std::size_t> done_ = 0;
  std::vector<std::size_t> next_in_group_ = std::vector<std::size_t>(group_count);
  std::size_t repeated_ = 0;
  std::size_t reordered_ = 0;
  std::vector<int> times_done_;
  std::size_t duplicates_ = 0;
};

std::jthread repeat(Load& load, void (Load::*step)()) {
  return std::jthread([&load, step](const std::stop_token& stop) {
    while (!stop.stop_requested()) (load.*step)();
  });
}

}  // namespace

void run_load(QueueService& service, const std::string& prefix, const std::string& stop_file) {
  Load load(service, prefix);
  {
    const std::jthread consumers[] = {repeat(load, &Load::forward), repeat(load, &Load::consume),
                                      repeat(load, &Load::redrive)};
    {
      const std::jthread producers[] = {repeat(load, &Load::produce), repeat(load, &Load::pipeline),
                                        repeat(load, &Load::change_catalog)};
      while (!std::filesystem::exists(stop_file)) std::this_thread::sleep_for(50ms);
    }
    // What has not arrived by then is counted as lost.
    const auto deadline = std::chrono::steady_clock::now() + 2min;
    while (!load.is_drained() && std::chrono::steady_clock::now() < deadline)
      std::this_thread::sleep_for(50ms);
  }
  load.print_summary();
}

}  // namespace compatibility
