#include "harness/crash/kill_peers.hpp"

#include <fmt/format.h>
#include <signal.h>

#include <algorithm>
#include <map>
#include <sstream>
#include <thread>
#include <utility>
#include <vector>

#include "harness/crash/kill_run.hpp"
#include "harness/crash/order_queues.hpp"
#include "harness/crash/repeated_calls.hpp"
#include "harness/history/checkers.hpp"
#include "harness/history/history.hpp"
#include "harness/history/linearizable.hpp"
#include "harness/storage/rebuilt.hpp"
#include "harness/storage/whole_file.hpp"
#include "support/eventually.hpp"
#include "support/net/local_peers.hpp"
#include "support/random.hpp"

namespace peerq::crash {

namespace {

using namespace std::chrono_literals;
using history::History;

class KillPeersRun : AnyKillRun {
 public:
  KillPeersRun(const KillOptions& options, std::size_t peers)
      : AnyKillRun(options), random_(options.seed), processes_(peers), process_numbers_(peers) {
    test::LocalPeers::choose(directory_.path(), {.peers = peers});
  }
  ~KillPeersRun() { kill_all(); }
  KillPeersRun(const KillPeersRun&) = delete;
  KillPeersRun& operator=(const KillPeersRun&) = delete;

  KillResult run() {
    for (std::size_t peer = 0; peer < processes_.size(); ++peer) start_peer(peer, true);
    // Kills during bootstrap are tested elsewhere.
    if (await_all_at_work()) {
      while (result_.cycles < options_->cycles && live_and_die()) count_cycle();
      if (result_.violations == 0) await_all_at_work();
      kill_all();
      heal();
    }
    return finish();
  }

 private:
  pid_t start_task(const char* name, std::size_t peer, bool works) {
    return start({name,
                  {{"directory", directory_.path()},
                   {"peer", std::to_string(peer)},
                   {"process", std::to_string(++last_process_)},
                   {"seed", std::to_string(random_.next())},
                   {"works", works ? "1" : "0"}}},
                 {.output = inside("log")});
  }
  void start_peer(std::size_t peer, bool works) {
    processes_[peer] = start_task("kill_peer", peer, works);
    process_numbers_[peer] = last_process_;
  }

  void kill_peer(std::size_t peer) {
    const pid_t process = std::exchange(processes_[peer], 0);
    if (process == 0) return;
    kill_hard(process);
    wait_for(process);
  }
  void kill_all() {
    for (std::size_t peer = 0; peer < processes_.size(); ++peer) kill_peer(peer);
  }

  /// Waits until the current process of each peer has had a send acknowledged. Returns false after a
  /// violation.
  bool await_all_at_work() {
    const auto all_work = [this] {
      const std::vector<std::uint64_t> at_work = numbers_in(inside("at_work"));
      return std::ranges::all_of(process_numbers_,
                                 [&](auto one) { return std::ranges::contains(at_work, one); });
    };
    if (!test::eventually([&] { return all_work() || !all_run(); }, 2min, 20ms))
      violation("not every peer can send: " + last_words());
    return result_.violations == 0;
  }

  bool all_run() {
    for (std::size_t peer = 0; peer < processes_.size(); ++peer) {
      const auto ended = wait_for(processes_[peer], 0ms);
      if (!ended) continue;
      processes_[peer] = 0;
      violation(fmt::format("peer {} ended by itself with {}: {}", peer, ended->text(), last_words()));
      return false;
    }
    return true;
  }

  /// Kills one peer, or all in one cycle of ten. In one cycle of four, another peer is paused for so long
  /// that the others must consider it dead too. A run of three cycles covers both cases.
  bool live_and_die() {
    const auto most = static_cast<std::uint64_t>(options_->life_max.count());
    std::this_thread::sleep_for(std::chrono::milliseconds(random_.below(2 * most)));
    if (!all_run()) return false;
    const std::size_t dies = random_.below(processes_.size());
    if (result_.cycles % 10 == 2) {
      ++result_.restarts_of_all;
      kill_all();
      for (std::size_t peer = 0; peer < processes_.size(); ++peer) start_peer(peer, true);
      return true;
    }
    kill_peer(dies);
    start_peer(dies, true);
    if (result_.cycles % 4 == 1) {
      ++result_.pauses;
      const pid_t paused = processes_[(dies + 1) % processes_.size()];
      ::kill(paused, SIGSTOP);
      std::this_thread::sleep_for(std::chrono::milliseconds(random_.below(2 * most)));
      ::kill(paused, SIGCONT);
    }
    return true;
  }

  void heal() {
    for (std::size_t peer = 1; peer < processes_.size(); ++peer) start_peer(peer, false);
    processes_[0] = start_task("heal_peers", 0, false);
    const auto ended = wait_for(processes_[0], std::chrono::minutes(5));
    if (ended) processes_[0] = 0;
    if (!has_healed(ended)) return kill_all();
    start_peer(0, false);
    check_states();
    kill_all();
    check_history();
    check_recoveries();
  }

  /// I12. Without client requests, all peers reach the same applied index.
  void check_states() {
    for (std::size_t peer = 0; peer < processes_.size(); ++peer) {
      // A peer that diverged earlier was rebuilt from the others, which hides the divergence.
      if (test::has_rebuilt_a_shard(fmt::format("{}/peer{}", directory_.path(), peer)))
        violation(fmt::format("I12: peer {} was damaged: {}", peer, last_words()));
    }
    if (!test::eventually([this] { return !all_run() || have_equal_states(); }, 2min, 100ms))
      violation("the peers do not get equally far: " + last_words());
  }

  /// Whether all peers have the same applied index. Reports a violation and returns true if states diverge.
  bool have_equal_states() {
    std::string told = test::read_file(inside("states"));
    told.resize(told.rfind('\n') + 1);  // the last line may be half written
    std::istringstream lines(told);
    std::map<std::size_t, std::uint64_t> last;
    std::map<std::uint64_t, std::string> digests;
    std::size_t peer = 0;
    std::uint64_t applied = 0;
    for (std::string digest; lines >> peer >> applied >> digest;) {
      last[peer] = applied;
      if (digests.emplace(applied, digest).first->second == digest) continue;
      violation(fmt::format("I12: peer {} has a state of its own at entry {}", peer, applied));
      return true;
    }
    return last.size() == processes_.size() &&
           std::ranges::all_of(last, [&](const auto& one) { return one.second == applied; });
  }

  void check_history() {
    std::vector<std::string> files;
    for (std::size_t peer = 0; peer < processes_.size(); ++peer)
      files.push_back(fmt::format("{}/history{}", directory_.path(), peer));
    History history = history::read_files(files);
    add_first_attempts(history, numbers_in(inside("interruptions")));
    const history::Rules rules = order_rules();
    count_records(history);
    result_.duplicates = history::count_duplicates(history);
    for (const auto check :
         {history::check_no_loss, history::check_bodies, history::check_exclusive_leases,
          history::check_deleted_stays_deleted, history::check_stale_receipts, history::check_one_place,
          history::check_counts, history::check_linearizable_across_leaders}) {
      const history::Findings findings = check(history, rules);
      take(findings);
      // Each kill leaves some calls without a reply; a short run on a slow machine has little else.
      if (findings.undecided > std::max(findings.checked / 20, 10 * options_->cycles))
        violation(fmt::format("{} of {} could not be decided", findings.undecided, findings.checked));
    }
    for (const char* line : line_queues) {
      const history::Findings groups = history::check_groups(history, line);
      take(groups);
      take(history::check_one_of_group(history, line));
      if (groups.checked == 0) violation(fmt::format("queue {} delivered nothing", line));
    }
    if (result_.records < options_->cycles)
      violation(fmt::format("only {} sends were acknowledged", result_.records));
  }

  /// Covers the recoveries that finished before the next kill. The initial starts do not count.
  void check_recoveries() {
    std::vector<std::uint64_t> all = numbers_in(inside("recoveries"));
    all.erase(all.begin(), all.begin() + std::ssize(processes_));
    take_recoveries(std::move(all));
  }

  test::Random random_;
  /// 0 = not running.
  std::vector<pid_t> processes_;
  /// The number by which histories know each peer's latest process.
  std::vector<std::uint64_t> process_numbers_;
  std::uint32_t last_process_ = 0;
};

}  // namespace

KillResult run_kill_peers(const KillOptions& options, std::size_t peers) {
  return KillPeersRun(options, peers).run();
}

}  // namespace peerq::crash
