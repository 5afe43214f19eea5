#include "harness/raft/cluster.hpp"

#include <algorithm>

#include "adapters/replication/configuration.hpp"
#include "harness/raft/journal_log.hpp"

namespace peerq::support {

namespace {

constexpr ShardId shard{1};
constexpr auto beat_every = std::chrono::milliseconds(50);

port::Server server_of(std::size_t machine) {
  return {PeerId(machine + 1), "peer " + std::to_string(machine + 1), port::ServerRole::voter};
}

std::string text_of(const port::LogRecord& record) {
  return std::to_string(static_cast<int>(record.type)).append(as_text(record.body.bytes()));
}

/// The machine numbers of the voters.
std::set<std::size_t> voters_among(const std::vector<port::Server>& servers) {
  std::set<std::size_t> out;
  for (const port::Server& server : servers) {
    if (server.role == port::ServerRole::voter) out.insert(server.id.value - 1);
  }
  return out;
}

bool holds_for_most(const std::vector<port::Server>& servers, const std::function<bool(std::size_t)>& holds) {
  const auto voters = voters_among(servers);
  return static_cast<std::size_t>(std::ranges::count_if(voters, holds)) > voters.size() / 2;
}

}  // namespace

struct RaftCluster::Machine {
  std::size_t number = 0;
  PeerId id;
  testkit::SimJournal journal;
  JournalLog log{journal};
  std::unique_ptr<replication::RaftReplicator> replicator;
  /// Incremented on each start, so that events for an earlier incarnation are dropped.
  std::uint64_t life = 0;
  std::deque<port::LogWrite> writes;
  std::size_t writing = 0;
  /// Log reads in flight; messages wait behind them.
  std::size_t reading = 0;
  testkit::Duration disk;
  SteadyTime wake_at = SteadyTime::never();
  LogIndex applied;
  /// The log as the replicator sees it, durable or not.
  std::map<LogIndex, Term> terms;
};

RaftCluster::RaftCluster(const RaftClusterOptions& options) : options_(options), scheduler_(options.seed) {
  std::vector<port::Server> servers;
  for (std::size_t i = 0; i < options.founders; ++i) servers.push_back(server_of(i));
  port::LogWrite first;
  first.shard = shard;
  first.records.push_back(
      {LogIndex(1), Term(1), port::EntryType::change, replication::encode_configuration(servers)});
  first.hard = port::HardState{Term(1), PeerId(0)};
  configurations_[{LogIndex(1), Term(1)}] = servers;
  for (std::size_t i = 0; i < options.machines; ++i) {
    auto& machine = *machines_.emplace_back(std::make_unique<Machine>());
    machine.number = i;
    machine.id = PeerId(i + 1);
    machine.disk = options.faults.disk;
    if (i < options.founders) (void)machine.log.commit({first});
    wanted_.push_back(i);
    restart(i);
  }
}

RaftCluster::~RaftCluster() = default;

void RaftCluster::set_disk(std::size_t machine, testkit::Duration disk) { machines_[machine]->disk = disk; }

bool RaftCluster::runs(std::size_t machine) const { return machines_[machine]->replicator != nullptr; }

/// Configurations older than the newest committed one are ignored.
bool RaftCluster::can_spare(std::size_t machine) const {
  for (auto one = configurations_.rbegin(); one != configurations_.rend(); ++one) {
    if (!holds_for_most(one->second, [&](std::size_t voter) { return voter != machine && runs(voter); }))
      return false;
    const auto committed = committed_.find(one->first.first);
    if (committed != committed_.end() && committed->second == one->first.second) break;
  }
  return true;
}

void RaftCluster::want(std::vector<std::size_t> voters) {
  wanted_ = std::move(voters);
  has_wanted_ = false;
}

void RaftCluster::crash(std::size_t number) {
  Machine& machine = *machines_[number];
  if (machine.replicator == nullptr) return;
  const std::size_t kept = scheduler_.below(machine.writing + 1);
  for (std::size_t i = 0; i < kept; ++i) (void)machine.log.commit({machine.writes[i]});
  machine.replicator.reset();
  machine.writes.clear();
  machine.writing = machine.reading = 0;
  ++machine.life;
}

void RaftCluster::restart(std::size_t number) {
  Machine& machine = *machines_[number];
  if (machine.replicator != nullptr) return;
  ++machine.life;
  machine.wake_at = SteadyTime::never();
  machine.terms.clear();
  (void)machine.log.read(shard, LogIndex(1), LogIndex(~std::uint64_t{0}), [&](const port::LogRecord& record) {
    machine.terms[record.index] = record.term;
    return Result<void>();
  });
  replication::RaftUpdate update;
  auto opened =
      replication::RaftReplicator::open(machine.log,
                                        {.shard = shard,
                                         .self = machine.id,
                                         .seed = static_cast<std::uint32_t>(scheduler_.below(1U << 31)),
                                         .message_bytes_max = 256,
                                         .cache_bytes_max = options_.cache_bytes_max,
                                         .announces_commits = options_.seed % 5 == 0},
                                        scheduler_.now(), update);
  if (!opened) return violated("peer does not start: " + opened.error().text());
  machine.replicator = std::move(*opened);
  machine.applied = machine.log.state(shard).value().snapshot.index;
  carry_out(machine, std::move(update));
  scheduler_.after(beat_every, [this, &machine, life = machine.life] {
    if (life == machine.life) send_heartbeats(machine);
  });
}

/// A change sent before the heartbeat is the first message to announce that the previous change is committed.
void RaftCluster::send_heartbeats(Machine& machine) {
  reconcile_members(machine);
  replication::RaftUpdate update;
  machine.replicator->send_heartbeats(scheduler_.now(), update);
  carry_out(machine, std::move(update));
  scheduler_.after(beat_every, [this, &machine, life = machine.life] {
    if (life == machine.life) send_heartbeats(machine);
  });
}

void RaftCluster::reconcile_members(Machine& machine) {
  if (!machine.replicator->leading()) return;
  std::vector<port::Server> wanted;
  for (const std::size_t one : wanted_) wanted.push_back(server_of(one));
  replication::RaftUpdate update;
  const auto step = machine.replicator->reconcile_members(scheduler_.now(), wanted, update);
  has_wanted_ = step && *step == replication::MemberStep::done;
  carry_out(machine, std::move(update));
}

void RaftCluster::trim(std::size_t number) {
  Machine& machine = *machines_[number];
  if (machine.replicator == nullptr || machine.applied <= LogIndex(1)) return;
  replication::RaftUpdate update;
  machine.replicator->trim(scheduler_.now(), LogIndex(1 + scheduler_.below(machine.applied.value)), update);
  carry_out(machine, std::move(update));
}

/// The snapshot is small here, and sent in one piece.
void RaftCluster::send_state(Machine& from, PeerId peer) {
  Machine& to = *machines_[peer.value - 1];
  if (cuts_.contains({from.number, to.number})) return;
  const auto state = from.replicator->describe(from.applied);
  const Term term = from.replicator->term();
  scheduler_.after(
      scheduler_.draw(options_.faults.network) + std::chrono::milliseconds(scheduler_.below(100)),
      [this, &to, life = to.life, leader = from.id, term, state] {
        if (life != to.life || to.replicator == nullptr) return;
        replication::RaftUpdate update;
        to.replicator->install(scheduler_.now(), leader, term, state, update);
        carry_out(to, std::move(update));
      });
}

bool RaftCluster::propose() {
  for (auto& machine : machines_) {
    if (machine->replicator == nullptr || !machine->replicator->leading()) continue;
    replication::RaftUpdate update;
    const std::string text = std::to_string(++proposals_) + std::string(scheduler_.below(100), '.');
    auto index = machine->replicator->propose(scheduler_.now(), port::EntryType::command,
                                              SharedBytes::copy(as_bytes(text)), update);
    if (index) proposed_[*index] = {machine->replicator->term(), scheduler_.now()};
    carry_out(*machine, std::move(update));
    if (index) return true;
  }
  return false;
}

void RaftCluster::propose_every(std::chrono::nanoseconds gap, int times) {
  for (int i = 0; i < times; ++i) scheduler_.after(gap * i, [this] { propose(); });
}

void RaftCluster::transfer() {
  for (auto& machine : machines_) {
    if (machine->replicator == nullptr || !machine->replicator->leading()) continue;
    replication::RaftUpdate update;
    (void)machine->replicator->transfer(scheduler_.now(), PeerId(0), update);
    return carry_out(*machine, std::move(update));
  }
}

bool RaftCluster::leads(std::size_t machine) const {
  return runs(machine) && machines_[machine]->replicator->leading();
}

std::size_t RaftCluster::leaders() const {
  std::size_t out = 0;
  for (std::size_t i = 0; i < size(); ++i) out += leads(i) ? 1 : 0;
  return out;
}

std::size_t RaftCluster::voters() const { return voters_among(members_).size(); }

/// A follower may keep an entry that was never committed until the next one takes its place.
bool RaftCluster::agrees() const {
  if (leaders() != 1) return false;
  return std::all_of(machines_.begin(), machines_.end(), [&](const auto& machine) {
    if (machine->replicator == nullptr || !is_wanted(machine->number)) return true;
    const bool is_open = machine->replicator->leading() && machine->applied < machine->replicator->last();
    return !is_open && machine->applied == committed_.rbegin()->first;
  });
}

std::string RaftCluster::describe() const {
  std::string out;
  for (const auto& machine : machines_) {
    out += "\n  peer " + std::to_string(machine->id.value);
    if (machine->replicator == nullptr) {
      out += " is down";
      continue;
    }
    const auto& replicator = *machine->replicator;
    out += replicator.leading() ? " leads" : " follows " + std::to_string(replicator.leader().value);
    out += ", term " + std::to_string(replicator.term().value) + ", applied " +
           std::to_string(machine->applied.value) + " of " + std::to_string(replicator.last().value) +
           ", members";
    for (const auto& server : replicator.members())
      out += ' ' + std::to_string(server.id.value) + (server.role == port::ServerRole::voter ? "" : "?");
  }
  return out;
}

bool RaftCluster::is_wanted(std::size_t machine) const {
  return std::find(wanted_.begin(), wanted_.end(), machine) != wanted_.end();
}

void RaftCluster::carry_out(Machine& machine, replication::RaftUpdate&& update) {
  if (update.trim) (void)machine.log.commit({std::move(*update.trim)});
  for (auto& one : update.writes) {
    if (one.cut_from) machine.terms.erase(machine.terms.lower_bound(*one.cut_from), machine.terms.end());
    for (const auto& record : one.records) {
      machine.terms[record.index] = record.term;
      note(machine, record);
    }
    machine.writes.push_back(std::move(one));
  }
  for (const PeerId peer : update.behind) send_state(machine, peer);
  for (auto& message : update.messages) send(machine, std::move(message));
  for (const auto& wanted : update.wanted) read(machine, wanted);
  if (machine.writing == 0) write(machine);
  look_at_commits(machine, update.committed);
  look_at(machine);
  plan_wake(machine);
}

/// Commits all pending writes together, as the node's log writer does.
void RaftCluster::write(Machine& machine) {
  machine.writing = machine.writes.size();
  if (machine.writing == 0) return;
  scheduler_.after(scheduler_.draw(machine.disk), [this, &machine, life = machine.life] {
    if (life != machine.life) return;
    const std::size_t count = std::exchange(machine.writing, 0);
    for (std::size_t i = 0; i < count; ++i) {
      (void)machine.log.commit({machine.writes.front()});
      machine.writes.pop_front();
    }
    replication::RaftUpdate update;
    for (std::size_t i = 0; i < count; ++i) machine.replicator->persisted(scheduler_.now(), update);
    carry_out(machine, std::move(update));
  });
}

void RaftCluster::send(Machine& from, port::PeerMessage&& message) {
  Machine& to = *machines_[message.peer.value - 1];
  look_at_vote(from, message);
  look_at_acknowledgement(from, message);
  const auto& faults = options_.faults;
  if (cuts_.contains({from.number, to.number}) || scheduler_.once_in(faults.lost)) return;
  message.peer = from.id;
  const int copies = scheduler_.once_in(faults.repeated) ? 2 : 1;
  for (int i = 0; i < copies; ++i) {
    // Messages arrive in order, as on a connection, except for the delayed ones.
    SteadyTime& newest = arrivals_[{from.number, to.number}];
    SteadyTime arrival = newest = std::max(newest, scheduler_.now() + scheduler_.draw(faults.network));
    if (scheduler_.once_in(faults.late))
      arrival = arrival + std::chrono::milliseconds(scheduler_.below(3'000));
    scheduler_.at(arrival, [this, &to, life = to.life, message] {
      if (life != to.life || to.replicator == nullptr) return;
      replication::RaftUpdate update;
      auto taken = to.replicator->receive(scheduler_.now(), port::PeerMessage(message), update);
      if (!taken) violated("a message was refused: " + taken.error().text());
      carry_out(to, std::move(update));
    });
  }
}

void RaftCluster::read(Machine& machine, const replication::RecordsWanted& wanted) {
  ++machine.reading;
  scheduler_.after(scheduler_.draw(machine.disk), [this, &machine, life = machine.life, wanted] {
    if (life != machine.life) return;
    --machine.reading;
    std::vector<port::LogRecord> records;
    (void)machine.log.read(shard, wanted.first, wanted.last, [&](const port::LogRecord& record) {
      if (records.size() < 3) records.push_back(record);
      return Result<void>();
    });
    replication::RaftUpdate update;
    machine.replicator->provide(scheduler_.now(), wanted, std::move(records), update);
    carry_out(machine, std::move(update));
  });
}

void RaftCluster::plan_wake(Machine& machine) {
  const SteadyTime due = machine.replicator->wake_at();
  if (due == machine.wake_at || due == SteadyTime::never()) return;
  machine.wake_at = due;
  scheduler_.at(due, [this, &machine, life = machine.life, due] {
    if (life != machine.life || machine.wake_at != due) return;
    machine.wake_at = SteadyTime::never();
    replication::RaftUpdate update;
    machine.replicator->wake(scheduler_.now(), update);
    look_at_campaign(machine, update.messages);
    carry_out(machine, std::move(update));
  });
}

void RaftCluster::note(const Machine& machine, const port::LogRecord& record) {
  const auto [found, is_new] = contents_.try_emplace({record.index, record.term}, text_of(record));
  if (!is_new && found->second != text_of(record))
    violated("two entries " + std::to_string(record.index.value) + " of one term");
  if (!is_new || record.type != port::EntryType::change || record.index == LogIndex(1)) return;
  configurations_[found->first] = replication::decode_configuration(record.body.bytes()).value();
  // Otherwise two leaders can make changes with disjoint majorities (Ongaro, raft-dev, July 2015).
  const auto before = machine.terms.find(LogIndex(record.index.value - 1));
  if (before == machine.terms.end() || before->second != record.term)
    violated("a term begins with a change of members: " + std::to_string(record.index.value));
}

void RaftCluster::look_at_vote(const Machine& from, const port::PeerMessage& message) {
  const auto* vote = std::get_if<port::VoteResult>(&message.body);
  if (vote == nullptr || !vote->granted || vote->is_trial) return;
  const port::HardState hard = from.journal.durable(shard).hard;
  if (hard.term < message.term || (hard.term == message.term && hard.vote != message.peer))
    violated("a vote is given that a restart would forget");
}

/// An acknowledgement must go to the leader of its term, and that leader's entry or a later term must be
/// durable.
void RaftCluster::look_at_acknowledgement(const Machine& from, const port::PeerMessage& message) {
  const auto* result = std::get_if<port::AppendResult>(&message.body);
  if (result == nullptr || result->rejected > LogIndex(0)) return;
  // A snapshot holds only committed entries, so it is acknowledged even to a sender that is no longer leader.
  if (result->last == from.journal.durable(shard).snapshot.index) return;
  const auto leader = led_.find(message.term);
  if (leader == led_.end() || leader->second != message.peer)
    return violated("an acknowledgement goes to one that never led its term");
  const Machine& to = *machines_[message.peer.value - 1];
  if (!leads(to.number) || to.replicator->term() != message.term) return;
  const auto entry = to.terms.find(result->last);
  if (entry == to.terms.end() || from.journal.durable(shard).hard.term > message.term) return;
  if (!is_held(from, entry->first, entry->second))
    violated("acknowledged, and not durable there: " + std::to_string(result->last.value));
}

/// The Raft engine keeps its own configuration. Its vote requests show whether that matches the log's.
void RaftCluster::look_at_campaign(const Machine& from, const std::vector<port::PeerMessage>& messages) {
  std::set<std::size_t> asked{from.number};
  for (const port::PeerMessage& message : messages) {
    if (std::holds_alternative<port::RequestVote>(message.body)) asked.insert(message.peer.value - 1);
  }
  if (asked.size() > 1 && from.reading == 0 && asked != voters_among(from.replicator->members()))
    violated("peer " + std::to_string(from.id.value) + " asks others for votes than its log names");
}

void RaftCluster::look_at(Machine& machine) {
  const auto& replicator = *machine.replicator;
  if (replicator.stopped().code != errc::ok)
    return violated("a peer stopped: " + replicator.stopped().text());
  if (!replicator.leading()) return;
  if (auto members = replicator.members(); members != members_) {
    members_before_ = std::exchange(members_, std::move(members));
  }
  const auto [leader, is_new] = led_.try_emplace(replicator.term(), machine.id);
  if (leader->second != machine.id)
    violated("two leaders of term " + std::to_string(replicator.term().value));
  // Late votes can elect a leader for an outdated term; it commits nothing.
  if (!is_new || replicator.term() < led_.rbegin()->first) return;
  const LogIndex covered = machine.log.state(shard).value().snapshot.index;
  for (const auto& [index, term] : committed_) {
    const auto own = machine.terms.find(index);
    if (index > covered && (own == machine.terms.end() || own->second != term))
      return violated("a leader lacks the committed entry " + std::to_string(index.value));
  }
}

/// Whether the entry is durable on the machine, in its log or its snapshot.
bool RaftCluster::is_held(const Machine& machine, LogIndex index, Term term) const {
  const auto found = machine.journal.current().find(shard);
  if (found == machine.journal.current().end()) return false;
  if (index <= found->second.snapshot.index) return true;
  const auto record = found->second.records.find(index);
  return record != found->second.records.end() && record->second.term == term;
}

void RaftCluster::look_at_commits(Machine& machine, LogIndex committed) {
  if (committed == LogIndex(0)) return;  // the update has no commit index
  if (committed < machine.applied) return violated("what is committed fell");
  const auto& log = machine.journal.current().at(shard);
  for (LogIndex index = std::max(next(machine.applied), next(log.snapshot.index)); index <= committed;
       index = next(index)) {
    const auto record = log.records.find(index);
    if (record == log.records.end()) {
      violated("committed, and not durable here: " + std::to_string(index.value));
      continue;
    }
    const Term term = record->second.term;
    const auto [first, is_new] = committed_.try_emplace(index, term);
    if (first->second != term) violated("another entry is committed as " + std::to_string(index.value));
    if (is_new) look_at_commit(index, term);
  }
  machine.applied = std::max(machine.applied, committed);
}

/// Checks an entry when the first peer commits it.
void RaftCluster::look_at_commit(LogIndex index, Term term) {
  const auto has_majority = [&](const std::vector<port::Server>& servers) {
    return holds_for_most(servers,
                          [&](std::size_t voter) { return is_held(*machines_[voter], index, term); });
  };
  if (index > LogIndex(1) && !has_majority(members_) && !has_majority(members_before_))
    violated("committed without a majority: " + std::to_string(index.value));
  const auto proposal = proposed_.find(index);
  if (proposal == proposed_.end() || proposal->second.first != term) return;
  ++acknowledged_;
  slowest_ = std::max(slowest_, scheduler_.now() - proposal->second.second);
}

void RaftCluster::violated(std::string what) {
  what += " (seed " + std::to_string(options_.seed) + ", at " +
          std::to_string(scheduler_.now().ns / 1'000'000) + " ms)";
  if (violations_.size() < 10) violations_.push_back(std::move(what));
}

}  // namespace peerq::support
