// What a leader sends to a follower behind a slow or faulty link, in virtual time
// (docs/contributing/replication.md, flow control).
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include <array>
#include <deque>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "adapters/replication/configuration.hpp"
#include "adapters/replication/raft_factory.hpp"
#include "harness/raft/journal_log.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

/// A leader, a follower that answers at once, and a third peer behind an ordered link of limited rate. Disks
/// take no time, and only the leader's timers run.
class SlowTrio {
 public:
  static constexpr std::size_t mib = std::size_t{1024} * 1024;
  static constexpr std::size_t leader = 0;
  static constexpr std::size_t slow = 2;

  explicit SlowTrio(port::ServerRole slow_role = port::ServerRole::voter,
                    const std::function<std::size_t()>& cache_share = nullptr) {
    port::LogWrite first;
    first.shard = shard;
    first.hard = port::HardState{Term(1), PeerId(0)};
    first.records.push_back({LogIndex(1), Term(1), port::EntryType::change,
                             replication::encode_configuration(
                                 {{PeerId(1), "a"}, {PeerId(2), "b"}, {PeerId(3), "c", slow_role}})});
    for (std::size_t i = 0; i < replicas_.size(); ++i) {
      REQUIRE(replicas_[i].log.commit({first}));
      step(i, [&](auto& update) {
        replicas_[i].raft =
            replication::open_raft(replicas_[i].log,
                                   {.shard = shard, .self = PeerId(i + 1), .cache_share = cache_share}, now_,
                                   update)
                .replica;
      });
    }
    REQUIRE(run_until([this] { return raft(leader).leading(); }, 2s));
    propose(1, 8);
    REQUIRE(run_until([this] { return has_caught_up(); }, 1s));
    bytes_sent = 0;
  }

  port::Consensus& raft(std::size_t replica) { return *replicas_[replica].raft; }
  bool has_caught_up() { return raft(leader).match(PeerId(slow + 1)) == raft(leader).last(); }

  void propose(std::size_t entries, std::size_t size) {
    const auto body = SharedBytes::copy(as_bytes(std::string(size, 'x')));
    for (std::size_t i = 0; i < entries; ++i)
      step(leader, [&](auto& update) {
        REQUIRE(raft(leader).propose(now_, port::EntryType::command, body, update));
      });
  }
  /// The leader's log forgets what is not cached.
  void trim() {
    step(leader,
         [&](auto& update) { raft(leader).trim(now_, raft(leader).describe(raft(leader).last()), update); });
  }
  void install_snapshot() {
    const auto snapshot = raft(leader).describe(raft(leader).last());
    step(slow, [&](auto& update) {
      raft(slow).install(now_, PeerId(leader + 1), raft(leader).term(), snapshot, update);
    });
  }

  bool run_until(const std::function<bool()>& reached, std::chrono::nanoseconds at_most) {
    for (const SteadyTime end = now_ + at_most; !reached(); tick()) {
      if (now_ >= end) return false;
    }
    return true;
  }
  void run_for(std::chrono::nanoseconds time) {
    run_until([] { return false; }, time);
  }

  // The link to the slow peer.
  std::uint64_t megabits = 1'000;
  std::chrono::milliseconds delay{0};
  bool is_broken = false;
  /// The slow peer takes every AppendEntries as a heartbeat, as a node does whose disk is behind.
  bool drops_entries = false;
  /// Of the entries that the leader has given to the link while it was not cut.
  std::size_t bytes_sent = 0;
  bool needs_snapshot = false;
  /// How often the leader has asked for entries that it had not cached.
  std::size_t log_reads = 0;

 private:
  static constexpr ShardId shard{1};
  struct Replica {
    testkit::SimJournal journal;
    support::JournalLog log{journal};
    std::unique_ptr<port::Consensus> raft;
  };
  struct Transit {
    SteadyTime arrives;
    std::size_t from = 0;
    port::PeerMessage message;
  };

  void step(std::size_t index, const std::function<void(port::ReplicatorUpdate&)>& event) {
    Replica& replica = replicas_[index];
    port::ReplicatorUpdate update;
    event(update);
    if (update.trim) REQUIRE(replica.log.commit({*update.trim}));
    for (auto& message : update.messages) send(index, std::move(message));
    log_reads += update.wanted.size();
    reads_.insert(reads_.end(), update.wanted.begin(), update.wanted.end());
    needs_snapshot = needs_snapshot || !update.behind.empty();
    for (const auto& write : update.writes) {
      REQUIRE(replica.log.commit({write}));
      step(index, [&](auto& after) { replica.raft->persisted(now_, after); });
    }
  }

  void send(std::size_t from, port::PeerMessage&& message) {
    const std::size_t to = message.peer.value - 1;
    if (to == slow && is_broken) return;
    std::size_t bytes = 0;
    if (const auto* append = std::get_if<port::AppendEntries>(&message.body);
        append != nullptr && to == slow) {
      for (const auto& record : append->records) bytes += record.body.size();
    }
    bytes_sent += bytes;
    auto& inbox = inboxes_[to];
    const SteadyTime earliest = to == slow ? now_ + delay : now_;
    const SteadyTime start = inbox.empty() ? earliest : std::max(earliest, inbox.back().arrives);
    inbox.push_back({start + std::chrono::microseconds(bytes * 8 / megabits), from, std::move(message)});
  }

  void read(const port::RecordsWanted& wanted) {
    std::vector<port::LogRecord> records;
    std::size_t bytes = 0;
    (void)replicas_[leader].log.read(shard, wanted.first, wanted.last, [&](const port::LogRecord& record) {
      if (bytes >= mib) return Result<void>(errc::cancelled);
      bytes += record.body.size();
      records.push_back(record);
      return Result<void>();
    });
    step(leader, [&](auto& update) { raft(leader).provide(now_, wanted, std::move(records), update); });
  }

  void tick() {
    now_ = now_ + 5ms;
    step(leader, [&](auto& update) {
      raft(leader).wake(now_, update);
      if (now_.ns / 1'000'000 % 50 == 0) raft(leader).send_heartbeats(now_, update);
    });
    for (const auto& wanted : std::exchange(reads_, {})) read(wanted);
    for (std::size_t to = 0; to < inboxes_.size(); ++to) {
      while (!inboxes_[to].empty() && inboxes_[to].front().arrives <= now_) {
        Transit transit = std::move(inboxes_[to].front());
        inboxes_[to].pop_front();
        transit.message.peer = PeerId(transit.from + 1);
        auto* append = std::get_if<port::AppendEntries>(&transit.message.body);
        if (append != nullptr && to == slow && drops_entries) append->records.clear();
        step(to, [&](auto& update) { REQUIRE(raft(to).receive(now_, std::move(transit.message), update)); });
      }
    }
  }

  SteadyTime now_{1'000'000'000};
  std::array<Replica, 3> replicas_;
  std::array<std::deque<Transit>, 3> inboxes_;
  std::vector<port::RecordsWanted> reads_;
};

/// The slow peer misses 40 MiB.
void leave_behind(SlowTrio& trio, std::size_t entry_size) {
  trio.is_broken = true;
  trio.propose(40 * SlowTrio::mib / entry_size, entry_size);
  trio.run_for(1s);
  trio.is_broken = false;
}

}  // namespace

TEST_CASE("flow control: a follower or learner 40 MiB behind gets each entry once, at the rate of its link") {
  const std::uint64_t megabits = GENERATE(10U, 200U);
  const bool is_learner = GENERATE(false, true);
  const auto role = is_learner ? port::ServerRole::standby : port::ServerRole::voter;
  const std::size_t entry_size = is_learner == (megabits == 10) ? 10 * SlowTrio::mib : SlowTrio::mib / 16;
  CAPTURE(megabits, entry_size, is_learner);
  SlowTrio trio(role);
  leave_behind(trio, entry_size);
  trio.megabits = megabits;
  const auto on_the_wire = std::chrono::microseconds(40 * SlowTrio::mib * 8 / megabits);
  CHECK(trio.run_until([&] { return trio.has_caught_up(); }, on_the_wire + 200ms));
  CHECK(trio.bytes_sent == 40 * SlowTrio::mib);
}

TEST_CASE("flow control: new entries do not make the leader repeat those in flight") {
  SlowTrio trio;
  leave_behind(trio, SlowTrio::mib / 16);
  trio.megabits = 20;
  for (int i = 0; i < 160; ++i) {
    trio.propose(1, SlowTrio::mib / 16);
    trio.run_for(100ms);
  }
  CHECK(trio.run_until([&] { return trio.has_caught_up(); }, 6s));
  CHECK(trio.bytes_sent == 50 * SlowTrio::mib);
}

TEST_CASE("flow control: a follower that needs a snapshot gets no entries until it has installed one") {
  SlowTrio trio;
  leave_behind(trio, SlowTrio::mib / 16);
  trio.trim();
  for (int i = 0; i < 4; ++i) {
    trio.delay = i % 2 == 0 ? 200ms : 0ms;  // heartbeats queue behind the snapshot's chunks
    trio.run_for(500ms);
  }
  CHECK(trio.needs_snapshot);
  CHECK(trio.bytes_sent == 0);
  trio.install_snapshot();
  trio.run_for(100ms);
  trio.propose(1, 100);
  CHECK(trio.run_until([&] { return trio.has_caught_up(); }, 100ms));
  CHECK(trio.bytes_sent == 100);
}

TEST_CASE(
    "flow control: entries beyond a group's share of the cache stay in its log until they are dropped") {
  SlowTrio trio(port::ServerRole::voter, [] { return SlowTrio::mib; });
  const bool is_dropped = GENERATE(false, true);
  trio.is_broken = true;
  trio.propose(64, SlowTrio::mib / 16);
  trio.run_for(1s);
  if (is_dropped) trio.raft(SlowTrio::leader).drop_cache(LogIndex(10));
  trio.trim();
  trio.is_broken = false;
  trio.run_for(1s);
  CHECK(trio.needs_snapshot == is_dropped);
  CHECK((is_dropped || (trio.has_caught_up() && trio.log_reads > 0)));
}

TEST_CASE("flow control: no more than 8 MiB are in flight to a follower that does not answer") {
  SlowTrio trio;
  trio.megabits = 1;
  trio.propose(40, SlowTrio::mib);
  trio.run_for(5s);
  CHECK(trio.bytes_sent == 8 * SlowTrio::mib);
}

TEST_CASE("flow control: a lost entry is sent again after the next heartbeat") {
  SlowTrio trio;
  trio.is_broken = true;
  trio.propose(1, 100);
  trio.is_broken = false;
  CHECK(trio.run_until([&] { return trio.has_caught_up(); }, 100ms));
  CHECK(trio.bytes_sent == 100);
}

TEST_CASE("flow control: a follower that keeps dropping entries is tried twice a second") {
  SlowTrio trio;
  trio.drops_entries = true;
  trio.propose(12, SlowTrio::mib);
  trio.run_for(5s);
  trio.bytes_sent = 0;
  trio.run_for(5s);
  CHECK(trio.bytes_sent <= 10 * SlowTrio::mib);
  trio.drops_entries = false;
  CHECK(trio.run_until([&] { return trio.has_caught_up(); }, 1s));
}

}  // namespace peerq::test
