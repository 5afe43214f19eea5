// The idle suite: what waiting consumers cost three peers, without messages and with few.

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "benchmarks/scale/cases.hpp"
#include "benchmarks/scale/peer_group.hpp"
#include "benchmarks/scale/workload.hpp"

namespace peerq::bench {
namespace {

using scale::PeerGroup;
using scale::PeerUsage;

constexpr auto idle_poll_time = std::chrono::seconds(20);
/// With the default options, three peers have this many spread shards.
constexpr std::uint32_t idle_partitions = 6;

/// Keeps a long poll on each handle, and deletes what arrives. It needs no thread for each.
class WaitingConsumers {
 public:
  explicit WaitingConsumers(const std::vector<Queue>& handles) {
    for (const Queue& queue : handles) poll(queue, counts_);
  }
  ~WaitingConsumers() { counts_->is_stopped = true; }

  /// **Errors** throws CannotMeasure if a call has failed, or the messages do not arrive.
  void await_deleted(std::size_t messages) const {
    scale::wait_until("the consumers", [&] { return counts_->deleted == messages || counts_->failed != 0; });
    if (counts_->failed != 0) throw CannotMeasure("a call of a consumer has failed");
  }

 private:
  struct Counts {
    std::atomic<std::size_t> deleted{0};
    std::atomic<std::size_t> failed{0};
    std::atomic<bool> is_stopped{false};
  };

  static void poll(const Queue& queue, const std::shared_ptr<Counts>& counts) {
    queue.receive_async({.wait = idle_poll_time}, [queue, counts](const Result<std::vector<Delivery>>& got) {
      if (!got) ++counts->failed;
      if (!got || counts->is_stopped) return;
      for (const Delivery& delivery : *got) {
        queue.erase_async(delivery, [counts](const Result<Deleted>& deleted) {
          std::atomic<std::size_t>& count = deleted ? counts->deleted : counts->failed;
          ++count;
        });
      }
      poll(queue, counts);
    });
  }

  std::shared_ptr<Counts> counts_ = std::make_shared<Counts>();
};

/// The bytes that all peers write to any file while one consumer waits on 64 shards.
void run_idle_writes(Session& session) {
  constexpr std::uint32_t shards = 64;
  PeerGroup group(session.settings().data, scale::voters);
  group.connect(0).configure_shards({.replicas_per_peer = shards}).value();
  const auto names = group.create_queues("q", 1, scale::spread_queue(shards));
  const auto written = [&group] {
    double bytes = 0;
    for (std::size_t peer = 0; peer < group.size(); ++peer) bytes += group.process(peer).written_bytes();
    return bytes;
  };
  // Creating the shards leaves work for later, such as shrinking their journals.
  double before = 0;
  scale::wait_until("the peers to stop writing", [&] {
    before = written();
    std::this_thread::sleep_for(std::chrono::seconds(12));
    return written() == before;
  });
  const WaitingConsumers consumer(group.open_at(0, names));
  std::this_thread::sleep_for(scale::scaled_seconds(session, 23, 300));
  consumer.await_deleted(0);
  const double bytes = written() - before;
  // A ratio to 0 is undefined, so both sides count one byte more.
  scale::report_once(session, {"idle", "writes/64-shards", "bytes + 1", "no write", 1}, Kind::latency,
                     bytes + 1, 1);
}

double largest_anonymous_growth_mib(const PeerGroup& group, const std::vector<double>& before_kib) {
  double most = 0;
  for (std::size_t peer = 0; peer < group.size(); ++peer)
    most = std::max(most, group.process(peer).status("RssAnon") - before_kib.at(peer));
  return most / 1024;
}

/// The most memory that a peer adds while one client has a long poll on each of 3,000 spread queues. It
/// includes the moment at which they all end and start again.
void run_idle_memory(Session& session) {
  constexpr std::size_t queues = 3'000;
  PeerGroup group(session.settings().data, scale::voters);
  const auto names = group.create_queues("q", queues, scale::spread_queue(idle_partitions));
  const auto handles = group.open_at(0, names);
  std::this_thread::sleep_for(std::chrono::seconds(14));  // for the work that creating them has left
  std::vector<double> before_kib(group.size());
  for (std::size_t peer = 0; peer < group.size(); ++peer)
    before_kib[peer] = group.process(peer).status("RssAnon");
  const auto before = group.usage();
  const auto begin = Clock::now();
  const WaitingConsumers consumers(handles);
  double most = 0;
  while (Clock::now() < begin + scale::scaled_seconds(session, 25, 85)) {
    std::this_thread::sleep_for(std::chrono::milliseconds(250));
    most = std::max(most, largest_anonymous_growth_mib(group, before_kib));
  }
  consumers.await_deleted(0);
  const auto used = scale::usage_rates(before, group.usage(), seconds_since(begin));
  scale::report_once(session, {"idle", "memory/3000-queues", "MiB", "at most", 1}, Kind::latency, most, 100,
                     {{"busiest_peer_cores", scale::busiest(used, &PeerUsage::cpu_seconds)}});
}

/// The processor time of all peers for each of 300 messages a second to 300 consumers, in microseconds. Each
/// peer has a third of the consumers and of the sends.
double low_rate_cost(const Session& session, const QueueOptions& options) {
  constexpr std::size_t rate = 300;
  PeerGroup group(session.settings().data, scale::voters);
  const auto handles = group.open_everywhere(group.create_queues("q", 1, options), rate);
  const WaitingConsumers consumers(handles);
  const std::string body(100, 'x');
  std::size_t sent = 0;
  const auto send = [&](std::size_t messages) {
    auto at = Clock::now();
    for (const std::size_t end = sent + messages; sent < end; ++sent) {
      at += std::chrono::microseconds(1'000'000 / rate);
      std::this_thread::sleep_until(at);
      handles[sent % group.size() * rate / group.size()].send_async(body, [](const Result<Sent>&) {});
    }
    consumers.await_deleted(sent);
  };
  send(rate / 2);
  const std::size_t messages = rate * session.settings().scaled(2, 10);
  const double before = scale::total(group.usage(), &PeerUsage::cpu_seconds);
  send(messages);
  const double seconds = scale::total(group.usage(), &PeerUsage::cpu_seconds) - before;
  return 1e6 * seconds / static_cast<double>(messages);
}

void run_idle_low_rate(Session& session) {
  Rounds one_part(Kind::latency);
  Rounds six_parts(Kind::latency);
  while (one_part.count() < session.settings().scaled(3, 5)) {
    const double limit = 1.3 * low_rate_cost(session, {});
    one_part.add(low_rate_cost(session, scale::spread_queue()), limit);
    six_parts.add(low_rate_cost(session, scale::spread_queue(idle_partitions)), limit);
  }
  const std::string floor = "at most 1.3 times a shared queue";
  session.report({"idle", "low-rate/1-part", "us/message", floor, 1}, one_part);
  session.report({"idle", "low-rate/6-parts", "us/message", floor, 1}, six_parts);
}

}  // namespace

void run_idle_suite(Session& session) {
  if (session.begins("low-rate")) run_idle_low_rate(session);
  if (session.begins("writes/64-shards")) run_idle_writes(session);
  if (session.begins("memory/3000-queues")) run_idle_memory(session);
  session.finish_suite();
}

}  // namespace peerq::bench
