#include "harness/sim/spread/shard_watch.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <variant>

#include "peerq/engine/commands/partition.hpp"

namespace peerq::test {

const node::LocalNode* local_node_of(SimRig& cluster, std::size_t peer) {
  if (cluster.store(peer) == nullptr) return nullptr;
  return &cluster.local_node(peer);
}

void ShardWatch::begin() {
  world_.cluster().overhear([this](std::size_t from, const port::PeerEnvelope& word) { hear(from, word); });
  look_again();
}

void ShardWatch::look_again() {
  world_.scheduler().after(50ms, [this] {
    look();
    look_again();
  });
}

// Messages.

void ShardWatch::hear(std::size_t from, const port::PeerEnvelope& word) {
  const auto* message = std::get_if<port::PeerMessage>(&word.what);
  if (message == nullptr) return;
  const auto* append = std::get_if<port::AppendEntries>(&message->body);
  if (append != nullptr && word.shard != catalog_shard) read_records(word.shard, append->records);
  if (word.receiver == ReplicaId()) return;
  if (std::holds_alternative<port::AppendResult>(message->body) ||
      std::holds_alternative<port::VoteResult>(message->body))
    return check_answer(from, word, *message);
  asked_.emplace(word.sender, word.receiver);
  if (append == nullptr) return;
  Leadership& term =
      terms_.try_emplace({word.shard, message->term}, Leadership{word.sender, {}}).first->second;
  term.committed = std::max(term.committed, append->committed);
  if (term.leader != word.sender)
    violation(word.shard, fmt::format("I13: replicas {} and {} lead in term {}", term.leader.value,
                                      word.sender.value, message->term.value));
}

/// A replica answers only for itself, and its disk keeps what it has acknowledged.
void ShardWatch::check_answer(std::size_t from, const port::PeerEnvelope& word,
                              const port::PeerMessage& message) {
  if (!asked_.contains({word.receiver, word.sender}))
    violation(word.shard, fmt::format("I19: replica {} answers replica {}, which has never addressed it",
                                      word.sender.value, word.receiver.value));
  const testkit::SimDisk* const disk = world_.cluster().replica_disk(from, {word.shard, word.sender});
  if (disk == nullptr)
    return violation(word.shard, fmt::format("I20: replica {} has no disk", word.sender.value));
  LogIndex& promised = promised_[word.sender];
  const auto* result = std::get_if<port::AppendResult>(&message.body);
  const auto term = terms_.find({word.shard, message.term});
  if (result != nullptr && result->rejected == LogIndex(0) && term != terms_.end())
    promised = std::max(promised, std::min(result->last, term->second.committed));
  if (disk->synced(data_shard) < promised)
    violation(word.shard, fmt::format("I20: replica {} has acknowledged entry {}, but its log ends at {}",
                                      word.sender.value, promised.value, disk->synced(data_shard).value));
}

/// A leader sends the records of its own term in order.
void ShardWatch::read_records(ShardId shard, const std::vector<port::LogRecord>& records) {
  for (const port::LogRecord& record : records) {
    if (record.type != port::EntryType::command || !records_.emplace(shard, record.index, record.term).second)
      continue;
    const auto decoder = codec_->make_decoder();
    const auto entry = decoder->decode(record.body).value();
    for (const auto& command : entry.commands) {
      if (const auto* receive = std::get_if<engine::Receive>(&command.body))
        world_.unseen_receives().note_logged(shard, record.index, *receive);
      if (const auto* send = std::get_if<engine::Send>(&command.body)) check_send(shard, record, *send);
      const auto* configure = std::get_if<engine::Configure>(&command.body);
      if (configure != nullptr && !configure->config.role.successors.empty())
        seals_[{configure->config.id, record.term}] = configure->config.role;
    }
  }
}

void ShardWatch::check_send(ShardId shard, const port::LogRecord& record, const engine::Send& send) {
  const auto seal = seals_.find({send.queue, record.term});
  if (seal == seals_.end()) return;
  const engine::PartRole& role = seal->second;
  const bool keeps_nothing = !std::ranges::contains(role.successors, QueueId());
  const auto is_handed_over = [&role](const engine::SendItem& item) {
    const Bytes key = engine::key_of({}, item);
    return !key.empty() && role.successor_of(engine::partition_hash(key)) != QueueId();
  };
  if (keeps_nothing || std::ranges::any_of(send.items, is_handed_over))
    violation(shard,
              fmt::format("S86: entry {} stores a message behind the seal of its part", record.index.value));
}

// States.

void ShardWatch::look() {
  follow_catalogs();
  for (std::size_t peer = 0; peer < world_.cluster().size(); ++peer) {
    const node::LocalNode* const local = local_node_of(world_.cluster(), peer);
    if (local == nullptr) continue;
    const auto catalog = local->catalog();
    for (const node::RunningReplica& replica : local->replicas()) {
      compare_state(replica);
      if (replica.runner->serves_queues() && *catalog->shards != *map_)
        world_.meet(Sometimes::shard_leader_with_stale_root);
    }
  }
  check_deletions();
}

void ShardWatch::follow_catalogs() {
  for (std::size_t peer = 0; peer < world_.cluster().size(); ++peer) {
    port::Store* const store = world_.cluster().store(peer);
    if (store == nullptr || store->catalog().applied() <= map_index_) continue;
    map_index_ = store->catalog().applied();
    map_ = local_node_of(world_.cluster(), peer)->catalog()->shards;
    for (const engine::QueueConfig& one : store->catalog().list("", "", limits::page_max)) {
      check_placement(one);
      queues_[one.name] = one;
    }
  }
}

std::size_t ShardWatch::seals_of(const std::string& name) const {
  const engine::Spreading& spreading = queue(name).spreading;
  return spreading.generation() - (spreading.progress.stage < SpreadStage::forwarding ? 1 : 0);
}

/// A queue gets further shards only with a new generation, and never loses one.
void ShardWatch::check_placement(const engine::QueueConfig& queue) {
  const std::vector<ShardId>& shards = queue.shards;
  if (std::set(shards.begin(), shards.end()).size() != shards.size())
    violation(shards.front(), fmt::format("I18: two parts of queue {} are on one shard", queue.name));
  const auto known = queues_.find(queue.name);
  if (known == queues_.end() || known->second.id != queue.id) return;
  const std::vector<ShardId>& before = known->second.shards;
  const bool has_grown = queue.spreading.generation() > known->second.spreading.generation();
  if (has_grown ? std::ranges::mismatch(before, shards).in1 != before.end() : before != shards)
    violation(before.empty() ? data_shard : before.front(),
              fmt::format("I18: the shards of queue {} have changed", queue.name));
}

void ShardWatch::compare_state(const node::RunningReplica& replica) {
  const port::QueueMachine& machine = replica.runner->store().queues(data_shard);
  if (machine.damage() != errc::ok) return;
  const StateDigest digest = machine.digest();
  if (digests_.try_emplace({replica.name.shard, machine.applied()}, digest).first->second != digest)
    violation(replica.name.shard, fmt::format("I12: replica {} has a different state at entry {}",
                                              replica.name.replica.value, machine.applied().value));
}

/// A peer deletes a replica only after the catalog has dropped it.
void ShardWatch::check_deletions() {
  SimRig& cluster = world_.cluster();
  for (std::size_t peer = 0; peer < cluster.size(); ++peer) {
    for (const port::ReplicaName name : cluster.replicas(peer)) {
      if (stored_.try_emplace(name, peer).first->second != peer)
        violation(name.shard, fmt::format("I19: two peers have replica {}", name.replica.value));
    }
  }
  std::erase_if(stored_, [&](const auto& stored) {
    const auto& [name, peer] = stored;
    // The peer's catalog is known to `map_` only while the peer runs.
    if (cluster.replica_disk(peer, name) != nullptr || cluster.store(peer) == nullptr ||
        cluster.store(peer)->catalog().applied() < map_index_)
      return false;
    const engine::ShardPlace* const place = map_->find(name.shard);
    if (place != nullptr && place->find(name.replica) != nullptr)
      violation(name.shard,
                fmt::format("I20: replica {} is deleted and still in the map", name.replica.value));
    if (place != nullptr) world_.meet(Sometimes::replica_moved);
    return true;
  });
}

std::optional<std::size_t> ShardWatch::leader_of(ShardId shard) const {
  for (std::size_t peer = 0; peer < world_.cluster().size(); ++peer) {
    const node::LocalNode* const local = local_node_of(world_.cluster(), peer);
    const auto replica = local != nullptr ? local->find(shard).runner : nullptr;
    if (replica != nullptr && replica->serves_queues()) return peer;
  }
  return std::nullopt;
}

bool ShardWatch::is_whole(const std::vector<std::size_t>& peers, std::size_t factor) const {
  SimRig& cluster = world_.cluster();
  std::size_t disks = 0;
  for (const std::size_t peer : peers) disks += cluster.replicas(peer).size();
  const auto is_whole_shard = [&](const engine::ShardPlace& shard) {
    std::set<LogIndex> applied;
    for (const engine::ReplicaPlace& place : shard.replicas) {
      const node::LocalNode* const local = local_node_of(cluster, place.peer.value - 1);
      const auto replica = local != nullptr ? local->find(shard.id) : node::RunningReplica();
      if (replica.name.replica != place.id) return false;
      applied.insert(replica.runner->store().queues(data_shard).applied());
    }
    return shard.replicas.size() == factor && !shard.is_moving() && applied.size() == 1 &&
           leader_of(shard.id);
  };
  return disks == factor * map_->shards.size() && std::ranges::all_of(map_->shards, is_whole_shard);
}

std::string ShardWatch::describe() const {
  std::string out;
  for (const engine::ShardPlace& shard : map_->shards) {
    out += fmt::format("; shard {}:", shard.id.value);
    for (const engine::ReplicaPlace& place : shard.replicas) {
      const std::size_t peer = place.peer.value - 1;
      const testkit::SimDisk* const disk = world_.cluster().replica_disk(peer, {shard.id, place.id});
      out += fmt::format(" [{} on peer {}{}{}{}, log to {}]", place.id.value, place.peer.value,
                         place.stage == engine::ReplicaStage::joining ? ", joining"
                         : place.stays()                              ? ""
                                                                      : ", leaving",
                         place.is_lost ? ", lost" : "", leader_of(shard.id) == peer ? ", leads" : "",
                         disk != nullptr ? disk->synced(data_shard).value : 0);
    }
  }
  return out;
}

/// Reports only the first, because the others usually follow from it.
void ShardWatch::violation(ShardId shard, const std::string& what) {
  if (!std::exchange(has_failed_, true)) world_.violation(fmt::format("{} (shard {})", what, shard.value));
}

}  // namespace peerq::test
