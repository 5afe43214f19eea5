#include "benchmarks/suites/cluster_members.hpp"

#include <sys/prctl.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <csignal>
#include <future>
#include <thread>

#include "benchmarks/support/session.hpp"

namespace peerq::bench {

namespace {

/// For the peers to agree on a leader.
constexpr auto leading_time = std::chrono::seconds(60);
constexpr std::size_t gap_body_bytes = 1024;

}  // namespace

ClusterMembers::ClusterMembers(const std::filesystem::path& parent)
    : folder_(parent, "cluster"),
      peers_(test::LocalPeers::choose(folder_.path().string(), {.peers = 3, .over_shm = 0})) {
  start_all();
}

void ClusterMembers::stop_all() {
  kill(1);
  kill(2);
  queue_.reset();
  node_.reset();
}

void ClusterMembers::start_all() {
  start(1);
  start(2);
  NodeOptions options = peers_.options(0);
  options.observer = log_;
  node_ = Node::open(options).value();
  queue_ = node_->create_queue("bench").value();
}

void ClusterMembers::start(std::size_t peer) {
  others_.at(peer - 1) = std::make_unique<ProgramBeside>(
      self_with({"peer", "member", folder_.path().string(), std::to_string(peer)}));
}

/// A peer that was just killed must catch up first; until then the call is refused or times out.
void ClusterMembers::let_lead(std::size_t peer) {
  const auto until = Clock::now() + leading_time;
  for (; Clock::now() < until; std::this_thread::sleep_for(std::chrono::milliseconds(50))) {
    const auto status = node_->cluster_status();
    if (!status) continue;
    const auto wanted = std::ranges::find(status->peers, peers_.addresses().at(peer), &PeerStatus::address);
    if (wanted == status->peers.end()) continue;
    if (wanted->serves) return;
    (void)node_->transfer_leadership(wanted->id);
  }
  throw CannotMeasure("peer " + std::to_string(peer) + " does not come to lead");
}

double ClusterMembers::gap_after_kill_ms(std::size_t victim) {
  using namespace std::chrono_literals;
  let_lead(victim);
  std::atomic<bool> stopping{false};
  auto longest = std::async(std::launch::async, [&] {
    Clock::duration out{0};
    for (auto last = Clock::now(); !stopping;) {
      queue().send(std::string(gap_body_bytes, 'b')).value();
      const auto now = Clock::now();
      out = std::max(out, now - last);
      last = now;
    }
    return out;
  });
  std::this_thread::sleep_for(500ms);
  kill(victim);
  std::this_thread::sleep_for(2s);
  stopping = true;
  const std::chrono::duration<double, std::milli> gap = longest.get();
  start(victim);
  return gap.count();
}

int run_cluster_member(const std::vector<std::string>& arguments) {
  ::prctl(PR_SET_PDEATHSIG, SIGKILL);
  const Node node =
      Node::open(test::LocalPeers(arguments.at(0)).options(std::stoul(arguments.at(1)))).value();
  for (;;) std::this_thread::sleep_for(std::chrono::seconds(1));
}

}  // namespace peerq::bench
