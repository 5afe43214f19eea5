// How soon waiting consumers get a message from a queue of many parts, and how long a failure pauses shards.

#include <fmt/format.h>

#include <algorithm>
#include <condition_variable>
#include <future>
#include <mutex>
#include <optional>
#include <set>
#include <stop_token>
#include <thread>

#include "benchmarks/scale/cases.hpp"
#include "benchmarks/scale/peer_group.hpp"
#include "benchmarks/scale/workload.hpp"

namespace peerq::bench::scale {

namespace {

/// The number of shards that nine peers get.
constexpr std::size_t wide_parts = 18;

/// A thread for each handle, which waits for one message at a time.
class WaitingConsumers {
 public:
  WaitingConsumers(const std::vector<Queue>& handles, Ledger& ledger) : ledger_(ledger) {
    for (const Queue& queue : handles)
      threads_.push_back(std::async(std::launch::async, &WaitingConsumers::consume, this, queue));
  }
  ~WaitingConsumers() { stop_.request_stop(); }

  /// Returns when the next message was delivered; empty if none is within 10 s.
  std::optional<Clock::time_point> await_delivery() {
    std::unique_lock lock(mutex_);
    delivered_.wait_for(lock, std::chrono::seconds(10), [this] { return delivered_at_.has_value(); });
    return std::exchange(delivered_at_, std::nullopt);
  }
  void finish() {
    stop_.request_stop();
    for (auto& thread : threads_) thread.get();
  }

 private:
  void consume(const Queue& queue) {
    constexpr std::chrono::seconds wait(20);
    for (;;) {
      const auto begin = Clock::now();
      const auto got = queue.receive({.wait = wait, .stop = stop_.get_token()});
      const auto now = Clock::now();
      if (got.error() == errc::cancelled) return;
      if (got.value().empty()) {
        if (now - begin < wait - std::chrono::seconds(1))
          throw CannotMeasure("a receive was answered empty before its wait had ended");
        continue;
      }
      settle_batch(queue, *got, ledger_);
      const std::lock_guard lock(mutex_);
      delivered_at_ = now;
      delivered_.notify_one();
    }
  }

  Ledger& ledger_;
  std::stop_source stop_;
  std::mutex mutex_;
  std::condition_variable delivered_;
  std::optional<Clock::time_point> delivered_at_;
  /// Last, because its destructor waits for the threads.
  std::vector<std::future<void>> threads_;
};

/// From the start of each send to its delivery, at ten messages a second.
Latencies delivery_latencies(const std::vector<Queue>& handles, std::size_t messages) {
  Ledger ledger(1, kibibyte);
  WaitingConsumers consumers(handles, ledger);
  std::this_thread::sleep_for(std::chrono::seconds(1));
  Latencies latencies(messages);
  while (latencies.count() < messages) {
    const std::vector<Message> one{ledger.next(0)};
    const auto begin = Clock::now();
    send_batch(handles.front(), one, ledger);
    const auto delivered_at = consumers.await_delivery();
    if (!delivered_at) throw CannotMeasure("no waiting consumer got the message within 10 s");
    latencies.add(*delivered_at - begin);
    std::this_thread::sleep_until(begin + std::chrono::milliseconds(100));
  }
  consumers.finish();
  ledger.check_complete();
  if (const std::uint64_t leases = handles.front().statistics().value().received; leases != messages)
    throw CannotMeasure(fmt::format("{} messages were leased {} times", messages, leases));
  return latencies;
}

/// Gives each part a few messages and one part 5,000. Returns how many receives it takes to serve them all.
std::size_t receives_to_serve_all_parts(const Queue& queue) {
  Ledger ledger(1, kibibyte);
  for (std::size_t batch = 0; batch <= 10; ++batch) {
    std::vector<Message> messages;
    for (std::size_t i = 0; i < 500; ++i) {
      messages.push_back(ledger.next(0));
      messages.back().options.deduplication_id = batch == 0 ? std::to_string(i) : "";
      messages.back().options.group_id = batch == 0 ? "" : "deep";
    }
    send_batch(queue, messages, ledger);
  }
  std::set<QueueId> served;
  std::size_t receives = 0;
  for (; served.size() < wide_parts; ++receives) {
    const auto got = queue.receive().value();
    if (got.empty()) throw CannotMeasure("a receive was empty before all parts had been served");
    served.insert(got.front().id().incarnation);  // each part has its own
    settle_batch(queue, got, ledger);
  }
  drain_queues(std::span(&queue, 1), ledger);
  return receives;
}

/// The longest cycles of send, receive and delete around a failure.
struct Pauses {
  /// On the shards that the killed peer led, and on the others.
  double led_ms = 0;
  double other_ms = 0;
};

/// Kills a peer that leads shards but not the root. The client is connected to the root's leader.
Pauses pauses_after_kill(const Session& session, bool is_idle) {
  PeerGroup group(session.settings().data, voters);
  const auto names = group.create_queues("q", 6, spread_queue());  // each creates the next shard
  // An idle shard has had seconds to move its leader to the preferred peer.
  wait_until("idle shards",
             [&] { return std::ranges::all_of(group.status().shards, &ShardSummary::is_idle); });
  const ClusterStatus status = group.status();
  const auto leader = std::ranges::find_if(status.peers, &PeerStatus::serves);
  const auto victim = std::ranges::find_if(status.peers, [&](const PeerStatus& peer) {
    return !peer.serves && std::ranges::contains(status.shards, peer.id, &ShardSummary::leader);
  });
  if (leader == status.peers.end() || victim == status.peers.end() || status.shards.size() != names.size())
    throw CannotMeasure("the shards are not distributed over the peers");
  std::vector<Queue> led;
  std::vector<Queue> other;
  const auto queues = group.open_at(group.number_of(*leader), names);
  for (std::size_t i = 0; i < queues.size(); ++i)
    (status.shards[i].leader == victim->id ? led : other).push_back(queues[i]);

  if (is_idle) group.kill(group.number_of(*victim));
  const WorkloadOptions options{.batch = 1, .period = std::chrono::milliseconds(5)};
  Workload on_led(led, options);
  Workload on_other(other, options);
  if (!is_idle) {
    std::this_thread::sleep_for(std::chrono::seconds(1));
    group.kill(group.number_of(*victim));
  }
  std::this_thread::sleep_for(std::chrono::milliseconds(1'500));
  return {on_led.finish().cycle_ms, on_other.finish().cycle_ms};
}

/// Six shards on three peers have a worker each. The kill comes while the workers run or, with `is_idle`,
/// just before they start on idle shards. Reports the median of three clusters (one in a quick run).
void run_failure(Session& session, bool is_idle, double limit_ms) {
  Rounds led(Kind::latency);
  Rounds other(Kind::latency);
  Pauses worst;
  while (led.count() < session.settings().scaled(1, 3)) {
    const Pauses pauses = pauses_after_kill(session, is_idle);
    led.add(pauses.led_ms, limit_ms);
    other.add(pauses.other_ms, 100);
    worst = {std::max(worst.led_ms, pauses.led_ms), std::max(worst.other_ms, pauses.other_ms)};
  }
  const std::string name = is_idle ? "failure/idle" : "failure/busy";
  session.report(scale_case(name + "/its-shards", "ms", "limit"), led, {{"worst_ms", worst.led_ms}});
  session.report(scale_case(name + "/other-shards", "ms", "limit"), other, {{"worst_ms", worst.other_ms}});
}

}  // namespace

/// 1,000 consumers on nine peers wait for a queue of `wide_parts` parts. An early empty answer or a second
/// lease fails the case. Then one peer is asked for single messages until it has served every part.
void run_receive(Session& session) {
  PeerGroup group(session.settings().data, 9);
  const auto handles = group.open_everywhere(group.create_queues("q", 1, spread_queue(64)), 1'000);
  Latencies latencies = delivery_latencies(handles, session.settings().scaled(50, 200));
  report_once(session, scale_case("receive/latency", "ms (p99)", "limit"), Kind::latency,
              latencies.percentile_us(99) / 1e3, 20, {{"p50_ms", latencies.percentile_us(50) / 1e3}});
  report_once(session, scale_case("receive/all-parts-served", "receives", "limit"), Kind::latency,
              static_cast<double>(receives_to_serve_all_parts(handles.back())), wide_parts);
}

void run_busy_failure(Session& session) { run_failure(session, false, 1'000); }
void run_idle_failure(Session& session) { run_failure(session, true, 2'000); }

}  // namespace peerq::bench::scale
