// The processes of kill_peers.hpp.

#include <fmt/format.h>

#include <array>
#include <atomic>
#include <chrono>
#include <fstream>
#include <stdexcept>
#include <thread>
#include <vector>

#include "harness/crash/ending.hpp"
#include "harness/crash/kill_peers.hpp"
#include "harness/crash/order_queues.hpp"
#include "harness/crash/recorded_calls.hpp"
#include "harness/crash/repeated_calls.hpp"
#include "harness/history/recorder.hpp"
#include "support/net/local_peers.hpp"
#include "support/random.hpp"

namespace peerq::crash {

namespace {

using namespace std::chrono_literals;

constexpr Milliseconds peers_visibility = 500ms;

Node open_noting_interruptions(const std::string& directory, std::size_t peer) {
  NodeOptions options = test::LocalPeers(directory).options(peer);
  note_interruptions(options, directory + "/interruptions");
  return Node::open(options).value();
}

/// One incarnation of a peer's process.
class PeerLife {
 public:
  explicit PeerLife(const Task& task)
      : directory_(task.at("directory")),
        peer_(task.number("peer")),
        process_(static_cast<std::uint32_t>(task.number("process"))),
        seed_(task.number("seed")),
        node_(open_noting_interruptions(directory_, peer_)),
        recorder_(fmt::format("{}/history{}", directory_, peer_), process_) {}

  /// Runs the workload until the process is killed.
  void work() {
    // While other peers are dead too, there may be no leader.
    while (!create_queues()) std::this_thread::sleep_for(5ms);
    open_queues();
    while (!queues_.front().orders.send(tag(), history::body_size_min)) std::this_thread::sleep_for(5ms);
    note_recovery();
    constexpr std::array roles{&PeerLife::consume, &PeerLife::produce,         &PeerLife::consume,
                               &PeerLife::produce, &PeerLife::produce_in_line, &PeerLife::consume_in_line};
    std::vector<std::jthread> threads;
    for (const auto role : roles) {
      threads.emplace_back([this, role, part = threads.size() + 1] {
        test::Random random(seed_, part);
        (this->*role)(random);
      });
    }
  }
  /// Serves the other peers until killed, and records its own state as "<peer> <applied> <digest>".
  [[noreturn]] void serve() {
    for (std::uint64_t told = 0;; std::this_thread::sleep_for(100ms)) {
      const auto status = node_.cluster_status();
      if (!status || status->peers.empty() || status->applied == told) continue;
      told = status->applied;
      std::ofstream(directory_ + "/states", std::ios::app)
          << fmt::format("{} {} {}\n", peer_, told, status->digest);
    }
  }

  void heal() {
    open_queues();
    std::vector<RecordedCalls*> all;
    for (OrderCalls& one : queues_) all.insert(all.end(), {&one.orders, &one.dead});
    for (RecordedCalls& line : lines_) all.push_back(&line);
    wait_until_quiet(all);
    dump(all, 1);
    for (auto& [orders, dead] : queues_) {
      kick_parked(dead);
      drain(orders);
      drain(dead);
    }
    for (RecordedCalls& line : lines_) drain(line, 1);
    // The last dump must list every remaining message.
    if (!queues_.front().orders.send(tag(), history::body_size_min))
      throw std::runtime_error("the last send failed");
    dump(all, 2);
  }

 private:
  /// The queues are created in order, so a peer that has the last has all.
  bool create_queues() {
    const QueueOptions shared{
        .type = QueueType::fifo, .visibility_timeout = peers_visibility, .poison = Poison::skip};
    QueueOptions spread = shared;
    spread.partitions = 4;
    spread.deduplication_scope = DeduplicationScope::group;
    spread.placement = QueuePlacement::spread;
    return node_.open_queue(line_queues[1]) ||
           (create_order_queues(node_, peers_visibility) && node_.create_queue(line_queues[0], shared) &&
            node_.create_queue(line_queues[1], spread));
  }

  void open_queues() {
    queues_ = open_order_queues(node_, recorder_, peers_visibility);
    for (const char* name : line_queues)
      lines_.emplace_back(node_.open_queue(name).value(), recorder_, peers_visibility);
  }

  history::BodyTag tag() { return {process_, ++last_number_}; }

  void note_recovery() const {
    const auto took = std::chrono::steady_clock::now() - begin_;
    std::ofstream(directory_ + "/recoveries", std::ios::app)
        << fmt::format("{}\n", std::chrono::ceil<std::chrono::milliseconds>(took).count());
    std::ofstream(directory_ + "/at_work", std::ios::app) << fmt::format("{}\n", process_);
  }

  void produce(test::Random& random) {
    for (std::uint64_t i = 1;; ++i) {
      RecordedCalls& orders = one_of(queues_, random).orders;
      if (i % 32 == 0 && orders.is_full()) std::this_thread::sleep_for(100ms);
      if (random.chance(1, 8)) {
        std::vector<history::BodyTag> tags;
        for (std::uint64_t left = 2 + random.below(8); left > 0; --left) tags.push_back(tag());
        orders.send_batch(tags, 64 + random.below(600), random.chance(1, 2));
      } else {
        orders.send(tag(), 64 + random.below(random.chance(1, 40) ? 60'000 : 600));
      }
    }
  }

  static void settle(RecordedCalls& calls, const Delivery& delivery, test::Random& random) {
    const std::uint64_t dice = random.below(100);
    if (dice < 80) return calls.erase(delivery);
    if (dice < 86) return calls.nack(delivery, Milliseconds(random.below(200)));
    if (dice < 90) return calls.release(delivery);
    if (dice < 92) return calls.reject(delivery);
    if (dice < 96) {
      calls.extend(delivery, peers_visibility);
      return calls.erase(delivery);
    }
    // Its lease ends.
  }

  void consume(test::Random& random) {
    for (;;) {
      auto& [orders, dead] = one_of(queues_, random);
      if (random.chance(1, 2)) {
        // A kill loses the reply, and the receive counts of all its messages can then not be checked.
        orders.erase(orders.receive({.max_messages = 10, .wait = 20ms}));
        continue;
      }
      for (const auto& delivery : orders.receive({.max_messages = 8, .wait = 20ms}))
        settle(orders, delivery, random);
      if (random.chance(1, 8))
        dead.erase(dead.receive({.max_messages = 8, .visibility_timeout = peers_visibility}));
    }
  }

  /// Each incarnation sends sequentially to its own group. Failovers outlast its timeout, so the outcome of a
  /// send is often unknown.
  void produce_in_line(test::Random& random) {
    for (std::uint64_t i = 1;; ++i) {
      RecordedCalls& line = one_of(lines_, random);
      while (i % 8 == 0 && line.is_full()) std::this_thread::sleep_for(100ms);
      const history::BodyTag next = tag();
      line.send(next, 64 + random.below(600),
                {.group_id = fmt::format("life {}", process_),
                 .deduplication_id = fmt::format("{}-{}", next.producer, next.number),
                 .timeout = 300ms});
      std::this_thread::sleep_for(Milliseconds(random.below(50)));
    }
  }

  /// Receives one message at a time, as the ordering check requires.
  void consume_in_line(test::Random& random) {
    for (;;) {
      RecordedCalls& line = one_of(lines_, random);
      for (const auto& delivery : line.receive({.wait = 20ms})) {
        const std::uint64_t dice = random.below(100);
        if (dice < 90) line.erase(delivery);
        if (dice >= 90 && dice < 95) line.nack(delivery, Milliseconds(random.below(200)));
        if (dice >= 95 && dice < 98) line.release(delivery);
        // Else its lease ends.
      }
    }
  }

  const std::chrono::steady_clock::time_point begin_ = std::chrono::steady_clock::now();
  std::string directory_;
  std::size_t peer_;
  std::uint32_t process_;
  std::uint64_t seed_;
  Node node_;
  history::Recorder recorder_;
  /// Both are filled before the threads start.
  std::vector<OrderCalls> queues_;
  std::vector<RecordedCalls> lines_;
  std::atomic<std::uint64_t> last_number_{0};
};

}  // namespace

int run_kill_peer_task(const Task& task) {
  PeerLife life(task);
  if (task.number("works") == 0) life.serve();
  life.work();
  return 0;
}

int run_heal_peers_task(const Task& task) {
  PeerLife(task).heal();
  return 0;
}

}  // namespace peerq::crash
