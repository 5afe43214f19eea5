#include "harness/sim/cluster_consensus.hpp"

#include <fmt/format.h>

#include <functional>
#include <string_view>

#include "testkit/machine_of.hpp"

namespace peerq::test {

void ClusterConsensus::hear(std::size_t from, const port::PeerEnvelope& word) {
  const auto* message = std::get_if<port::PeerMessage>(&word.what);
  if (message == nullptr) return;
  check_promise(from, word.shard, *message);
  const auto* append = std::get_if<port::AppendEntries>(&message->body);
  if (append == nullptr) return;
  check_leader(from, word.shard, message->term);
  check_entries(word.shard, *append);
}

/// Only leaders send entries. Each term has at most one, and the newest has every committed entry.
void ClusterConsensus::check_leader(std::size_t peer, ShardId shard, Term term) {
  Group& group = groups_.at(shard.value);
  const auto [leader, is_new] = group.leaders.emplace(term, peer);
  if (leader->second != peer)
    violation(shard, fmt::format("peers {} and {} lead in term {}", leader->second, peer, term.value));
  if (is_new && term == group.leaders.rbegin()->first && !keeps(peer, shard, group.decided))
    violation(shard, fmt::format("peer {} leads without entry {}", peer, group.decided.index.value));
}

/// Log matching: index and term determine an entry and its predecessor.
void ClusterConsensus::check_entries(ShardId shard, const port::AppendEntries& append) {
  auto& entries = groups_.at(shard.value).entries;
  Term before = append.previous_term;
  for (const port::LogRecord& record : append.records) {
    const std::pair sent(std::hash<std::string_view>()(as_text(record.body.bytes())), before);
    if (entries.try_emplace({record.term, record.index}, sent).first->second != sent)
      violation(shard,
                fmt::format("there are two entries {} of term {}", record.index.value, record.term.value));
    before = record.term;
  }
}

/// A vote or acknowledgement must be durable before it is sent, unless a later term already is.
void ClusterConsensus::check_promise(std::size_t peer, ShardId shard, const port::PeerMessage& message) {
  const auto* vote = std::get_if<port::VoteResult>(&message.body);
  const auto* result = std::get_if<port::AppendResult>(&message.body);
  const bool votes = vote != nullptr && vote->granted && !vote->is_trial;
  const bool acknowledges = result != nullptr && result->rejected == LogIndex(0);
  if (!votes && !acknowledges) return;
  const testkit::SimDisk& disk = world_.cluster().disk(peer);
  const port::HardState hard = disk.synced_hard_state(shard);
  if (hard.term > message.term) return;
  if (hard.term == message.term && (votes ? hard.vote == message.peer : disk.synced(shard) >= result->last))
    return;
  violation(shard, fmt::format("in term {} peer {} gives {} that its disk does not keep", message.term.value,
                               peer, votes ? "a vote" : "an acknowledgement"));
}

void ClusterConsensus::look() {
  for (std::size_t peer = 0; peer < applied_.size(); ++peer) {
    port::Store* const store = world_.cluster().store(peer);
    if (store == nullptr) continue;
    for (const ShardId shard : replicated_shards) {
      const port::StateMachine& machine = testkit::machine_of(*store, shard);
      LogIndex& before = applied_[peer][shard.value];
      if (machine.applied() == before || machine.damage().code != errc::ok) continue;
      if (machine.applied() < before)
        violation(shard, fmt::format("peer {} has taken back what it had applied", peer));
      before = machine.applied();
      check_decided(peer, shard, before);
    }
  }
}

/// An applied entry must be durable on this peer and on a majority.
void ClusterConsensus::check_decided(std::size_t peer, ShardId shard, LogIndex index) {
  const testkit::SimDisk& disk = world_.cluster().disk(peer);
  if (disk.synced(shard) < index)
    violation(shard, fmt::format("peer {} has applied entry {} before its disk had it", peer, index.value));
  Entry& decided = groups_[shard.value].decided;
  if (index <= decided.index) return;
  decided = {index, disk.synced_term(shard, index)};
  std::size_t disks = 0;
  for (std::size_t other = 0; other < applied_.size(); ++other) disks += keeps(other, shard, decided) ? 1 : 0;
  if (disks <= voters_min_ / 2)
    violation(shard, fmt::format("entry {} is applied, and {} disks have it", index.value, disks));
}

/// Compacted entries are in the peer's tables, which are compared by digest.
bool ClusterConsensus::keeps(std::size_t peer, ShardId shard, const Entry& entry) const {
  const testkit::SimDisk& disk = world_.cluster().disk(peer);
  const auto term = disk.synced_term(shard, entry.index);
  return term && entry.term ? term == entry.term : disk.synced(shard) >= entry.index;
}

/// Reports only the first violation, because the others follow from it.
void ClusterConsensus::violation(ShardId shard, const std::string& what) {
  if (!std::exchange(has_failed_, true))
    world_.violation(fmt::format("I13: shard {}: {}", shard.value, what));
}

}  // namespace peerq::test
