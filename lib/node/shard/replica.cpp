#include "node/shard/replica.hpp"

#include <utility>

#include "call/reply_queues.hpp"

namespace peerq::node {
namespace {

/// `load_recovered` stops once the entries that it has loaded take this much memory.
constexpr std::size_t loaded_bytes_aim = 512 * 1024;

}  // namespace

Replica::Replica(ShardId shard, ShardParts&& parts, const ShardServices& services)
    : id(shard),
      persistence(parts.persistence),
      name(parts.name),
      services_(services),
      decoder_(services.context.codec->make_decoder()) {
  adopt(std::move(parts));
  attach_machine();
  services.storage.unapplied_bytes.watch(id, log.bytes());
  if (persistence != Persistence::memory) services.tables.enroll(id);
}

void Replica::attach_machine() {
  port::Store& store = *services_.context.store;
  queues = id == catalog_shard ? nullptr : &store.queues(id);
  machine = queues != nullptr ? static_cast<port::StateMachine*>(queues) : &store.catalog();
}

void Replica::adopt(ShardParts&& parts) {
  replicator = std::move(parts.replicator);
  group = parts.group;
  first_update_ = std::move(parts.first_update);
  log_damage_ = std::move(parts.damage);
}

Result<void> Replica::recover_log() {
  if (log_damage_ != errc::ok) return log_damage_;
  if (machine->damage() != errc::ok) return machine->damage();
  port::Log& stored = services_.context.store->log();
  const auto state = stored.state(id);
  if (!state) return state.error();
  const LogIndex first = next(machine->applied());
  if (first > state->last) return {};
  // The replicator has read every record, but has not checked that the log continues where the checkpoint
  // ends. Reading the first unapplied record checks this.
  auto continues = stored.read(id, first, first, [](const port::LogRecord&) { return Result<void>(); });
  if (continues) log.recover(first, state->last);
  return continues;
}

Result<void> Replica::load_recovered() {
  std::size_t bytes = 0;
  const auto load = [&](const port::LogRecord& record) -> Result<void> {
    log.load(record);
    unsaved.log_bytes += record.body.size();
    bytes += sizeof(record) + record.body.size();
    if (bytes >= loaded_bytes_aim) return errc::cancelled;
    return {};
  };
  auto read = services_.context.store->log().read(id, log.first(), log.last_recovered(), load);
  if (read.error() == errc::cancelled) return {};
  return read;
}

void Replica::start_group() {
  saved.index = machine->applied();  // no entry beyond the checkpoint is applied yet
  raft.led_at = services_.context.now;
  carry_out(first_update_);
}

[[gnu::flatten]] void Replica::propose(InFlightEntry&& entry) {
  const auto index = replicator->propose(services_.context.now, entry.type, entry.bytes, update_);
  PEERQ_ASSERT(index.has_value());
  entry.index = *index;
  entry.term = replicator->term();
  log.push(std::move(entry));
  carry_out(update_);
}

void Replica::persisted(const port::LogWrite& write) {
  if (!write.records.empty()) durable = std::max(durable, write.records.back().index);
  if (write.snapshot) {
    raft.is_install_logged = true;
    durable = std::max(durable, write.snapshot->index);
  }
  // A stopped shard must not acknowledge anything.
  if (is_stopped()) return;
  replicator->persisted(services_.context.now, update_);
  carry_out(update_);
}

bool Replica::transfer_leadership(PeerId target) {
  if (!takes_part() || !group->takes_entries()) return false;
  raft.has_news = true;
  return drive([&](auto& update) { return group->transfer(services_.context.now, target, update); })
      .has_value();
}

void Replica::trim_log(LogIndex index) {
  if (is_stopped()) return;
  port::SnapshotMeta up_to = saved;
  up_to.index = index;
  drive([&](auto& update) { replicator->trim(services_.context.now, up_to, update); });
}

void Replica::carry_out(port::ReplicatorUpdate& update) {
  if (!update.writes.empty()) enqueue_writes(update.writes);
  if (update.trim) {
    services_.writer.trim(std::move(*update.trim));
    update.trim.reset();
  }
  committed = std::max(committed, std::exchange(update.committed, {}));
  update.install = false;
  if (group != nullptr) pass_to_peers(update);
}

[[gnu::noinline]] void Replica::enqueue_writes(std::vector<port::LogWrite>& writes) {
  const Context& context = services_.context;
  bool has_news = false;
  for (const port::LogWrite& write : writes) {
    if (write.cut_from) log.truncate(*write.cut_from);
    if (write.cut_from && !write.snapshot) raft.horizon.truncate(*write.cut_from);
    for (const port::LogRecord& record : write.records) {
      log.append(record);
      unsaved.log_bytes += record.body.size();
      raft.has_news = raft.has_news || record.type == port::EntryType::change;
    }
    has_news = has_news || !write.records.empty() || write.hard;
  }
  const SteadyTime due =
      persistence == Persistence::durable ? LogWriter::at_once : context.now + sync_intervals.shortest();
  services_.writer.enqueue(std::move(writes), has_news ? due : SteadyTime::never());
  writes.clear();
}

[[gnu::noinline]] void Replica::pass_to_peers(port::ReplicatorUpdate& update) {
  Context& context = services_.context;
  if (!is_stopped()) {
    if (group->leader() != PeerId(0)) raft.led_at = context.now;
    for (auto& message : update.messages) {
      const PeerId peer = message.peer;
      context.send(peer, {id, std::move(message)});
    }
    raft.records_wanted.insert(raft.records_wanted.end(), update.wanted.begin(), update.wanted.end());
    raft.behind.insert(update.behind.begin(), update.behind.end());
  }
  update.messages.clear();
  update.wanted.clear();
  update.behind.clear();
}

/// Unapplied entries have one size limit for each shard and one for the whole node. Shards without a majority
/// cannot apply their entries, and may use up the node's limit for a long time. So that they do not block the
/// other shards, each shard may always use a small share, even when the node is over its limit.
bool Replica::has_too_much_unapplied() const {
  const std::uint64_t own = log.bytes().value();
  if (own > limits::unapplied_shard_bytes_max) return true;
  return own > limits::unapplied_node_bytes_max / limits::shards_max &&
         services_.storage.unapplied_bytes.value() > limits::unapplied_node_bytes_max;
}

Result<engine::EntryView> Replica::decode(const SharedBytes& bytes) { return decoder_->decode(bytes); }

Result<void> Replica::apply_to_machine(const InFlightEntry& entry, const engine::EntryView* view) {
  const bool is_configuration = entry.type == port::EntryType::change;
  if (view == nullptr) effects.clear();  // `machine->apply` would clear the effects, but `pass` does not
  unsaved.has_changed = true;
  auto applied = view != nullptr
                     ? machine->apply(entry.index, entry.term, *view, effects)
                     : machine->pass(entry.index, entry.term, is_configuration, entry.bytes.bytes());
  if (!applied) effects.clear();
  if (applied && view != nullptr) unsaved.reclaims = effects.reclaims;
  return applied;
}

Result<void> Replica::apply_replicated(const InFlightEntry& entry, const engine::EntryView* view) {
  const bool is_configuration = entry.type == port::EntryType::change;
  if (view != nullptr) {
    const std::uint16_t version = view->header.version;
    Error error = engine::check_entry_version(version, services_.context.entry_versions.newest);
    if (error != errc::ok) return error;
    raise_entry_version(version);  // the version is in the log now, so every peer has to read it
  }
  if (auto applied = apply_to_machine(entry, view); !applied) return applied;
  raft.digest_check.observe(*machine);
  raft.has_news = raft.has_news || is_configuration;
  const bool moves_peers = is_configuration && id == catalog_shard && entry.index > LogIndex(1);
  if (moves_peers || effects.members || !effects.users.empty()) unsaved.changes_access = true;
  // Request a checkpoint when a queue is created or changed. A peer that restarts after a crash and finds no
  // leader knows only the queues in its checkpoint, and can answer `declare_queue` only for those (S48).
  const auto changes_queue = [](const engine::Reply& reply) {
    return reply.config && !is_reply_queue(reply.config->name);
  };
  if (id == catalog_shard && std::ranges::any_of(effects.replies, changes_queue))
    unsaved.changes_access = true;
  return {};
}

void Replica::raise_entry_version(std::uint16_t version) noexcept {
  if (version <= entry_version_) return;
  entry_version_ = version;
  if (!services_.context.is_spread()) services_.context.peer_record->raise_cluster_version(version);
}

std::uint16_t Replica::reach_entry_version(std::uint16_t wanted) {
  if (group == nullptr || wanted <= entry_version()) return wanted;
  const Context& context = services_.context;
  const auto reads_it = [&](const port::Server& member) {
    const PeerReport* const report = raft.peers.report_of(member.id);
    return member.id == context.self || (report != nullptr && report->status.entry_version >= wanted);
  };
  if (wanted <= context.entry_versions.newest && std::ranges::all_of(group->members(), reads_it))
    raise_entry_version(wanted);
  return entry_version();
}

bool Replica::takes_part() const noexcept {
  return group != nullptr && !is_stopped() && !services_.context.life.abandoned &&
         !services_.context.life.has_left;
}

bool Replica::may_read_for(const Request& request) const noexcept {
  return request.stale_ok || request.stage == Stage::proposed || machine->applied() >= raft.read_barrier;
}

/// A snapshot repairs only corruption. It does not help if the shard has stopped at an entry of a newer
/// version, or if the Raft group itself has stopped. Corrupt files are first copied to quarantine. A shard
/// that has only lost entries skips that phase, because its files are outdated but intact.
RepairPhase Replica::repair_phase() const noexcept {
  const RepairState& repair = raft.repair;
  if (stopped != errc::corrupt || repair.has_failed || group->stopped() != errc::ok) return RepairPhase::none;
  return repair.is_quarantined || repair.lost_through ? RepairPhase::requesting : RepairPhase::quarantine;
}

Error Replica::check_room(std::size_t bytes) const {
  if (persistence == Persistence::memory) return {};
  if (Error error = services_.storage.check_room(bytes); error != errc::ok) return error;
  if (!lacks_majority_with_space()) return {};
  return {errc::storage_full, "the disks of too many other peers are full"};
}

Error Replica::check_budget(Growth growth, std::uint64_t amount) const {
  return persistence == Persistence::memory ? Error() : services_.storage.check(growth, amount);
}

/// Returns whether the voters with free disk space are too few to form a majority. New data must then be
/// refused, because it would use up the disk reserves of the full followers. Those followers could then store
/// no more entries, and the leader would lack a majority even for deletes.
bool Replica::lacks_majority_with_space() const {
  const auto is_full = [](const auto& report) {
    return report.second.status.problem == port::PeerProblem::disk_full;
  };
  const auto& reports = raft.peers.reports;
  if (group == nullptr || !serves || std::ranges::none_of(reports, is_full)) return false;
  std::size_t voters = 0;
  std::size_t with_space = 0;
  for (const port::Server& member : group->members()) {
    if (member.role != port::ServerRole::voter) continue;
    const auto report = reports.find(member.id);
    ++voters;
    if (member.id == services_.context.self || report == reports.end() || !is_full(*report)) ++with_space;
  }
  return with_space <= voters / 2;
}

}  // namespace peerq::node
