#include "harness/raft/chaos.hpp"

#include <algorithm>
#include <initializer_list>
#include <numeric>

#include "harness/raft/cluster.hpp"

namespace peerq::support {

namespace {

using namespace std::chrono_literals;

class Chaos {
 public:
  explicit Chaos(std::uint64_t seed)
      : founders_(seed % 2 == 0 ? 3 : 5),
        cluster_({.seed = seed, .machines = founders_ + 2, .founders = founders_}),
        scheduler_(cluster_.scheduler()),
        wanted_(founders_) {
    std::iota(wanted_.begin(), wanted_.end(), 0);
    cluster_.want(wanted_);
  }

  std::vector<std::string> run() {
    for (int i = 0; i < storms && is_well(); ++i) {
      storm();
      calm();
      if (scheduler_.once_in(2)) see_majority_commit();
      if (scheduler_.once_in(2) || i == storms - 1) see_all_agree();
    }
    if (is_well()) see_nothing_wait();
    auto out = cluster_.violations();
    out.insert(out.end(), stalls_.begin(), stalls_.end());
    return out;
  }

 private:
  static constexpr int storms = 8;
  enum class Blow : std::uint8_t {
    crash,
    bounce,
    bounce_all,
    cut,
    split,
    transfer,
    trim,
    members,
    torn_change,
    disk,
    count
  };

  template <class Value>
  Value one_of(std::initializer_list<Value> values) {
    return values.begin()[scheduler_.below(values.size())];
  }
  std::size_t anybody() { return scheduler_.below(cluster_.size()); }

  /// Picks the leader half of the time, otherwise a random peer.
  std::size_t victim() {
    for (std::size_t i = 0; i < cluster_.size(); ++i) {
      if (cluster_.leads(i) && scheduler_.once_in(2)) return i;
    }
    return anybody();
  }

  /// With few fault kinds per round, faults of one kind often overlap. **Source** Groce et al., Swarm
  /// Testing.
  void storm() {
    cluster_.set_faults({.network = {50us, one_of({1ms, 1ms, 30ms})},
                         .lost = one_of<std::uint64_t>({0, 20, 4}),
                         .repeated = one_of<std::uint64_t>({0, 20, 2}),
                         .late = one_of<std::uint64_t>({0, 50, 3})});
    std::vector<Blow> blows(2 + scheduler_.below(4));
    for (Blow& blow : blows)
      blow = static_cast<Blow>(scheduler_.below(static_cast<std::uint64_t>(Blow::count)));
    const int load = one_of({0, 2, 30});
    for (std::uint64_t left = 1 + scheduler_.below(24); left > 0; --left) {
      cluster_.propose_every(one_of({3ms, 10ms}), load);
      if (scheduler_.once_in(4)) heal_faults();
      strike(blows[scheduler_.below(blows.size())], victim());
      await_tender_moment();
    }
  }

  /// Random timing rarely hits the few milliseconds after an election or a membership change.
  void await_tender_moment() {
    const auto news = [this] { return cluster_.changes() + cluster_.elections(); };
    cluster_.run_until([&, before = news()] { return news() != before; },
                       Milliseconds(scheduler_.below(800)));
    scheduler_.run_for(Microseconds(scheduler_.below(one_of<std::uint64_t>({1, 3'000, 60'000}))));
  }

  void strike(Blow blow, std::size_t one) {
    switch (blow) {
      case Blow::crash: return cluster_.crash(one);
      case Blow::bounce: return bounce(one);
      case Blow::bounce_all: return for_all([this](std::size_t i) { bounce(i); });
      case Blow::cut: return cluster_.cut(one, anybody());
      case Blow::split: return split(one, anybody());
      case Blow::transfer: return cluster_.transfer();
      case Blow::trim: return for_all([this](std::size_t i) { cluster_.trim(i); });
      case Blow::members: return change_members();
      case Blow::torn_change: return tear_change();
      default: return cluster_.set_disk(one, {100us, one_of({20ms, 300ms, 1'000ms})});
    }
  }

  void for_all(const std::function<void(std::size_t)>& act) {
    for (std::size_t i = 0; i < cluster_.size(); ++i) act(i);
  }

  void bounce(std::size_t one) {
    cluster_.crash(one);
    cluster_.restart(one);
  }

  /// Partitions these two peers from the rest.
  void split(std::size_t one, std::size_t other) {
    cluster_.heal();
    for_all([&](std::size_t i) {
      if (i == one || i == other) return;
      for (const std::size_t apart : {one, other}) {
        cluster_.cut(apart, i);
        cluster_.cut(i, apart);
      }
    });
  }

  /// Adds or removes up to two members, even while the previous change is in progress.
  void change_members() {
    for (const std::size_t one : {anybody(), anybody()}) {
      if (std::ranges::find(wanted_, one) == wanted_.end()) {
        wanted_.push_back(one);
      } else if (wanted_.size() > 3) {
        std::erase(wanted_, one);
      }
    }
    cluster_.want(wanted_);
  }

  /// One step of a change reaches all peers and the next only a minority, so the majority may overwrite it.
  void tear_change() {
    heal_faults();
    change_members();
    cluster_.run_until([this, before = cluster_.changes()] { return cluster_.changes() != before; }, 1s);
    scheduler_.run_for(20ms);
    split(victim(), anybody());
    scheduler_.run_for(1s);
    cluster_.propose();
    if (scheduler_.once_in(2)) return;
    heal_faults();
    scheduler_.run_for(Milliseconds(scheduler_.below(100)));
    cluster_.crash(victim());
  }

  void heal_faults() {
    cluster_.heal();
    for_all([this](std::size_t i) { cluster_.restart(i); });
  }

  /// Ends all faults; delayed messages may still be in flight.
  void calm() {
    heal_faults();
    cluster_.set_faults({});
    for_all([this](std::size_t i) { cluster_.set_disk(i, RaftFaults().disk); });
  }

  bool commits() {
    const std::uint64_t before = cluster_.acknowledged();
    for (int i = 0; i < 100; ++i) {
      cluster_.propose();
      if (cluster_.run_until([&] { return cluster_.acknowledged() > before; }, 200ms)) return true;
    }
    return false;
  }

  /// A pending membership change may depend on a peer that has just crashed; then there is no majority.
  void see_majority_commit() {
    const std::size_t first = victim();
    for_all([&](std::size_t i) {
      const std::size_t one = (first + i) % cluster_.size();
      if (cluster_.can_spare(one)) cluster_.crash(one);
    });
    if (!commits() && cluster_.can_spare(cluster_.size())) stalled("a majority commits nothing");
    heal_faults();
  }

  void see_all_agree() {
    if (!commits() || !cluster_.run_until([&] { return cluster_.has_wanted() && cluster_.agrees(); }, 20s))
      stalled("peers do not agree");
  }

  /// Without faults, disks and network take a few milliseconds; heartbeats are 50 ms apart.
  void see_nothing_wait() {
    scheduler_.run_for(4s);  // late messages have come by then
    see_all_agree();
    cluster_.forget_slowest();
    cluster_.propose_every(217ms, 5);
    scheduler_.run_for(1s);
    if (cluster_.slowest() >= 20ms) stalled("a lone entry waits for more than disks and network");
  }

  bool is_well() const { return stalls_.empty() && cluster_.violations().empty(); }
  void stalled(const std::string& what) {
    stalls_.push_back("in peace, " + what + " (seed " + std::to_string(scheduler_.seed()) + ")" +
                      cluster_.describe());
  }

  std::size_t founders_;
  RaftCluster cluster_;
  testkit::SimScheduler& scheduler_;
  std::vector<std::size_t> wanted_;
  std::vector<std::string> stalls_;
};

}  // namespace

std::vector<std::string> live_through_chaos(std::uint64_t seed) { return Chaos(seed).run(); }

}  // namespace peerq::support
