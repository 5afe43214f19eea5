#include "growth.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <fstream>
#include <functional>
#include <list>
#include <optional>
#include <set>
#include <sstream>
#include <stdexcept>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "harness/storage/rebuilt.hpp"
#include "release/compatibility/program/numbers.hpp"
#include "support/net/local_peers.hpp"

namespace peerq::upgrade {

namespace {

using namespace std::chrono_literals;
namespace numbers = compatibility::numbers;

constexpr std::size_t grown_peers = 6;
constexpr std::size_t grown_voters = 3;
/// The stage `forwarding` lasts one window, which by default is five minutes.
constexpr auto short_deduplication_window = 20s;

std::string last_line_of(const std::string& path) {
  std::string last;
  std::ifstream file(path);
  for (std::string line; std::getline(file, line);) last = line;
  return last;
}

/// Whether `count` shards hold the queue, each of them is in use, and together they are on all peers.
bool is_busy_everywhere(const ClusterStatus& status, std::size_t count) {
  std::set<std::uint64_t> peers;
  std::size_t busy = 0;
  for (const ShardSummary& shard : status.shards) {
    if (shard.queues == 0 || shard.operations_per_second == 0) continue;
    ++busy;
    for (const ReplicaSummary& replica : shard.replicas) {
      if (replica.stage == ReplicaStage::member && replica.reachable == true) peers.insert(replica.peer);
    }
  }
  return busy == count && peers.size() == grown_peers;
}

/// `ends`: the first number that each producer has not sent. Producer 0 began with `backlog`.
void check_history(const std::string& path, std::uint64_t backlog, const std::vector<std::uint64_t>& ends,
                   Counts& counts) {
  const auto was_sent = [&](std::uint64_t number) {
    return number < backlog || number < ends.at((number - backlog) % numbers::producers);
  };
  std::vector<bool> is_delivered(std::ranges::max(ends));
  std::vector<std::uint64_t> greatest_in_group(numbers::groups);
  std::ifstream history(path);
  for (std::uint64_t number = 0; history >> number;) {
    if (!was_sent(number))
      throw std::runtime_error(fmt::format("message {} was delivered, but never sent", number));
    std::uint64_t& greatest = greatest_in_group[number % numbers::groups];
    if (is_delivered[number]) {
      ++counts.duplicates;
    } else if (number < greatest) {
      ++counts.reordered;
    }
    is_delivered[number] = true;
    greatest = std::max(greatest, number);
  }
  if (!history.eof()) throw std::runtime_error(path + " has a line that is not a number");
  for (std::uint64_t number = 0; number < is_delivered.size(); ++number) {
    if (was_sent(number) && !is_delivered[number]) ++counts.lost;
  }
}

/// The processes of the trial. The public members are its steps, in order.
class Growth {
 public:
  Growth(const Stage& stage, const GrowthTrial& trial, const crash::SoakProgram& program)
      : stage_(stage), trial_(trial), program_(program) {
    while (addresses_.size() < grown_peers) addresses_.push_back("tls://127.0.0.1:" + test::free_port());
  }

  void fill_single_node() const {
    Child server(stage_.directory(), "single", stage_.serve_command(trial_.released, name(0), addresses_[0]));
    stage_.add_admin(name(0));
    Child(stage_.directory(), "fill",
          {trial_.released.client, "fill", std::to_string(trial_.backlog), addresses_[0]})
        .finish();
    server.stop();
    say(fmt::format("{} has stored {} messages on a single node", trial_.released.name, trial_.backlog));
  }

  void take_over() {
    start_peer();
    await("the first peer serves", [this] {
      if (auto client = stage_.connect_as_admin(addresses_)) admin_ = std::move(client).value();
      return admin_ && admin_->describe_queue(numbers::queue_name).has_value();
    });
    const auto shorten = [](QueueOptions& options) {
      options.deduplication_window = short_deduplication_window;
    };
    admin_->edit_queue(numbers::queue_name, shorten).value();
    for (const Version* version : {&trial_.released, &trial_.current})
      start_client(producers_, *version, {"produce", std::to_string(trial_.backlog + producers_.size())});
  }

  void grow() {
    while (peers_.size() < grown_peers) {
      const bool votes = peers_.size() < grown_voters;
      admin_->add_peer(addresses_[peers_.size()], {.votes = votes, .holds_shards = !votes}).value();
      start_peer();
      await(name(peers_.size() - 1) + " has caught up", [this] {
        const ClusterStatus status = admin_->cluster_status().value();
        return status.is_settled() && status.peers.size() == peers_.size() &&
               std::ranges::all_of(status.peers, [](const PeerStatus& peer) {
                 return peer.reachable == true && peer.problem == PeerProblem::none;
               });
      });
    }
    say(fmt::format("the cluster has {} peers", peers_.size()));
  }

  /// The consumers are slow at first, so that the backlog and some leases are there at the handover.
  void spread() {
    for (const Version* version : {&trial_.released, &trial_.current, &trial_.released, &trial_.current})
      start_client(consumers_, *version, {"consume"});
    QueueStatistics before;
    await("the consumers hold leases, and the backlog is still there", [&] {
      before = statistics();
      return before.in_flight != 0 && before.deleted >= 20 && before.ready >= trial_.backlog;
    });
    create_file(numbers::spreading_file);
    say(fmt::format("spreading the queue with {} waiting messages", before.ready));
    await("spread_queue succeeds", [this] {
      const auto result = admin_->spread_queue(numbers::queue_name, {.deduplicate_by_group = true});
      // The new shards may take longer to elect their leaders than the call waits.
      if (result.error() != errc::outcome_unknown) result.value();
      if (!result) say("spread_queue is repeated after " + result.error().text());
      return result.has_value();
    });
    await_stage(SpreadStage::forwarding, 2min);
    create_file(numbers::full_speed_file);
    await_stage(SpreadStage::draining, 2min);
    await_stage(SpreadStage::complete, 15min);
  }

  void check_flow() {
    // The load figures cover the last seconds, and should not count what came before the stage `complete`.
    std::this_thread::sleep_for(5s);
    const std::size_t shards = progress().shards;
    await(fmt::format("messages pass through {} shards on all peers", shards),
          [&] { return is_busy_everywhere(admin_->cluster_status().value(), shards); });
    say(fmt::format("messages pass through {} shards on {} peers", shards, grown_peers));
  }

  void stop_clients_and_check_history(Counts& counts) {
    create_file(numbers::stop_producers_file);
    std::vector<std::uint64_t> ends;
    for (; !producers_.empty(); producers_.pop_front()) ends.push_back(finish(producers_.front(), counts));
    await("the queue is empty", [this] {
      const QueueStatistics now = statistics();
      return now.ready + now.in_flight + now.delayed + now.parked + now.moving == 0;
    });
    create_file(numbers::stop_consumers_file);
    for (Child& consumer : consumers_) consumer.finish();
    check_history(path_of(numbers::history_file), trial_.backlog, ends, counts);
  }

  void stop_peers_and_check_files() {
    admin_->close().value();
    for (; !peers_.empty(); peers_.pop_back()) peers_.back().stop();
    for (std::size_t peer = 0; peer < grown_peers; ++peer) {
      const std::string directory = path_of(name(peer));
      if (test::has_rebuilt_a_shard(directory)) throw std::runtime_error(name(peer) + " had to be rebuilt");
      if (inspect(directory, {.check = true}).value().damage_count != 0)
        throw std::runtime_error(directory + " is corrupt");
    }
  }

 private:
  static std::string name(std::size_t peer) { return fmt::format("peer{}", peer + 1); }
  std::string path_of(const std::string& file) const { return stage_.directory() + "/" + file; }
  void create_file(const std::string& file) const { std::ofstream(path_of(file)).close(); }

  void say(const std::string& text) const {
    program_.say(fmt::format("growth: {} s: {}", (std::chrono::steady_clock::now() - began_) / 1s, text));
  }

  /// The first peer converts the single node by naming only itself; the others join it.
  void start_peer() {
    const std::size_t peer = peers_.size();
    peers_.emplace_back(stage_.directory(), name(peer),
                        stage_.tls_peer_command(trial_.current, name(peer), addresses_[peer], addresses_[0]));
  }

  void start_client(std::list<Child>& clients, const Version& version, std::vector<std::string> command) {
    const std::string log = fmt::format("{}{}_{}", command.front(), clients.size() + 1, version.name);
    command.insert(command.begin(), version.client);
    command.insert(command.end(), addresses_.begin(), addresses_.end());
    clients.emplace_back(stage_.directory(), log, std::move(command));
  }

  /// Like `wait_until`, but fails at once if a process has ended.
  void await(const std::string& what, const std::function<bool()>& condition,
             std::chrono::minutes limit = 2min) {
    const auto check = [&] {
      for (std::list<Child>* children : {&peers_, &producers_, &consumers_}) {
        for (Child& child : *children) {
          if (!child.ended()) continue;
          throw std::runtime_error(fmt::format("a process ended during the wait until {}; {} ends with: {}",
                                               what, child.log(), last_line_of(child.log())));
        }
      }
      return condition();
    };
    wait_until(what, check, limit, costly_pause);
  }

  QueueStatistics statistics() {
    return admin_->open_queue(numbers::queue_name).value().statistics().value();
  }

  SpreadStatus progress() {
    const QueueDescription queue = admin_->describe_queue(numbers::queue_name).value();
    if (!queue.spreading) throw std::runtime_error("describe_queue does not show that the queue is spread");
    return *queue.spreading;
  }

  void await_stage(SpreadStage stage, std::chrono::minutes limit) {
    auto said_at = std::chrono::steady_clock::now();
    const auto is_reached = [&] {
      const SpreadStatus now = progress();
      if (now.stage >= stage || std::chrono::steady_clock::now() - said_at >= 20s) {
        said_at = std::chrono::steady_clock::now();
        say(fmt::format("{}: {} messages and {} groups left", name_of(now.stage), now.messages_left,
                        now.groups_left));
      }
      return now.stage >= stage;
    };
    await(fmt::format("the spreading reaches the stage {}", name_of(stage)), is_reached, limit);
  }

  /// Returns the first number that the producer has not sent.
  std::uint64_t finish(Child& producer, Counts& counts) const {
    producer.finish();
    std::istringstream line(last_line_of(producer.log()));
    std::string word;
    std::uint64_t end = 0;
    std::uint64_t calls = 0;
    std::uint64_t before_ms = 0;
    std::uint64_t longest_ms = 0;
    if (!(line >> word >> end >> word >> calls >> word >> before_ms >> word >> longest_ms))
      throw std::runtime_error("a producer printed no summary; see " + producer.log());
    say(fmt::format("the longest of {} sends of {}: {} ms while peers were added, {} ms since the spreading",
                    calls, producer.log().substr(stage_.directory().size() + 1), before_ms, longest_ms));
    counts.calls += calls;
    counts.longest_send_ms = std::max(counts.longest_send_ms, longest_ms);
    return end;
  }

  const Stage& stage_;
  const GrowthTrial& trial_;
  const crash::SoakProgram& program_;
  const std::chrono::steady_clock::time_point began_ = std::chrono::steady_clock::now();
  std::vector<std::string> addresses_;
  std::list<Child> peers_;
  std::list<Child> producers_;
  std::list<Child> consumers_;
  std::optional<Client> admin_;
};

}  // namespace

void run_growth_trial(const Stage& stage, const GrowthTrial& trial, const crash::SoakProgram& program,
                      Counts& counts) {
  Growth growth(stage, trial, program);
  growth.fill_single_node();
  growth.take_over();
  growth.grow();
  growth.spread();
  growth.check_flow();
  growth.stop_clients_and_check_history(counts);
  growth.stop_peers_and_check_files();
}

}  // namespace peerq::upgrade
