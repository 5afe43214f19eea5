#include "cluster/shard_repair.hpp"

#include <algorithm>
#include <chrono>
#include <variant>

namespace peerq::node {
namespace {

constexpr auto rebuild_request_pause = std::chrono::milliseconds(500);
constexpr auto quarantine_retry = std::chrono::minutes(1);

}  // namespace

/// No peer can help with entries of a newer version, or with a group that has stopped. The files of a shard
/// that has lost entries are old, not corrupt, so they are not copied.
ShardRepair::Phase ShardRepair::phase_of(const Replica& replica) const {
  const Repair& repair = repairs_[replica.id.value];
  if (replica.stopped != errc::corrupt || repair.has_failed || replica.group->stopped() != errc::ok)
    return Phase::none;
  return repair.is_quarantined || replica.raft.lost_through ? Phase::requesting : Phase::quarantine;
}

bool ShardRepair::needs_quarantine() const {
  const auto waits = [this](const ShardRunner& shard) {
    return phase_of(shard.replica) == Phase::quarantine;
  };
  return services_.context.is_running() && std::ranges::any_of(shards_.replicated(), waits);
}

SteadyTime ShardRepair::next_deadline() const {
  return needs_quarantine() ? quarantine_at_ : SteadyTime::never();
}

void ShardRepair::poll_quarantine() {
  const Context& context = services_.context;
  if (context.now < next_deadline()) return;
  quarantine_at_ = SteadyTime::never();
  services_.strand.offload(
      port::Lane::helper,
      [&context] {
        return context.store->set_aside(
            [&context](auto, auto) { return context.is_closing() ? errc::closed : Result<void>(); });
      },
      [this](const Result<std::string>& directory) { quarantined(directory); });
}

void ShardRepair::quarantined(const Result<std::string>& directory) {
  Observer& observer = *services_.context.observer;
  quarantine_at_ = directory ? SteadyTime() : services_.context.now + quarantine_retry;
  if (!directory) {
    if (directory.error() == errc::closed) return;
    return observer.log(LogLevel::error,
                        "cannot copy the corrupt files before the rebuild; retrying in a minute: " +
                            directory.error().text());
  }
  if (!directory->empty())
    observer.log(LogLevel::warning, "the corrupt files were copied for inspection to " + *directory);
  for (const ShardRunner& shard : shards_.replicated()) {
    if (phase_of(shard.replica) != Phase::quarantine) continue;
    repairs_[shard.replica.id.value].is_quarantined = true;
    observer.log(LogLevel::info, shard.replica.name + " shard: requesting a snapshot from the other peers");
  }
}

/// This peer does not know the leader. It answers whoever sends a status report, which only a leader does
/// unasked.
void ShardRepair::on_message(Replica& replica, PeerId from, port::PeerWord& message) {
  Context& context = services_.context;
  if (phase_of(replica) != Phase::requesting) return;
  if (auto* chunk = std::get_if<port::StateChunk>(&message.what))
    return receiver_.on_chunk(replica, from, *chunk);
  if (const auto* offer = std::get_if<port::StateOffer>(&message.what))
    return receiver_.on_offer(replica, from, *offer);
  SteadyTime& request_at = repairs_[replica.id.value].request_at;
  if (!std::holds_alternative<port::Standing>(message.what) || context.now < request_at) return;
  request_at = context.now + rebuild_request_pause;
  context.send(from, {replica.id, port::StateWanted{port::new_stream, replica.promised_through().value}});
}

/// A closing peer leaves a rebuild to its next run, which finds the snapshot named in the log.
bool ShardRepair::poll(ShardRunner& shard) {
  Replica& replica = shard.replica;
  if (replica.is_stopped()) {
    const Phase phase = phase_of(replica);
    if (phase == Phase::none) receiver_.reset(replica);
    if (phase == Phase::quarantine) receiver_.poll(replica);  // drops a transfer that began before the stop
    if (phase != Phase::requesting || services_.context.is_closing()) return false;
  }
  receiver_.poll(replica);
  if (!replica.raft.installing || !replica.raft.is_install_logged || !services_.storage.tables.idle())
    return false;
  // A stopped shard's log is opened again, so no write may be on its way.
  if (replica.is_stopped() && (!services_.writer.idle() || services_.writer.has_work()))
    return services_.writer.hurry(), false;
  return install(shard);
}

bool ShardRepair::install(ShardRunner& shard) {
  Replica& replica = shard.replica;
  TableWrites& tables = services_.storage.tables;
  if (tables.checkpoint == replica.id) tables.stop_waiting();
  const port::SnapshotMeta snapshot = *replica.raft.installing;
  auto installed = services_.context.store->take_over(replica.id, snapshot);
  receiver_.reset(replica);
  if (installed.error() == errc::node_failed) return shards_.fail_node("state", installed.error()), false;
  if (installed) replica.attach_machine();
  if (installed && replica.is_stopped()) installed = restart(replica);
  if (!installed) return give_up(shard, installed.error()), false;
  replica.raft.horizon.snapshot_installed();
  replica.saved = snapshot;
  replica.unsaved.log_bytes = replica.log.bytes();
  replica.unsaved.has_changed = true;
  replica.effects.clear();
  shard.ticker.invalidate();
  return true;
}

Result<void> ShardRepair::restart(Replica& replica) {
  Context& context = services_.context;
  ShardParts parts;
  if (auto opened = reopen_(context, replica.id, parts); !opened) return opened;
  replica.adopt(std::move(parts));
  if (auto loaded = replica.load_log(); !loaded) return loaded;
  repairs_[replica.id.value] = {};
  replica.stopped = {};
  replica.raft.lost_through.reset();
  replica.raft.digest_check = {};
  replica.raft.read_barrier = {};
  replica.committed = replica.machine->applied();
  replica.durable = replica.group->last();
  replica.start_group();
  context.observer->log(LogLevel::info, replica.name + " shard: rebuilt; continuing from entry " +
                                            std::to_string(replica.committed.value));
  context.observer->event(NodeEvent::shard_rebuilt, replica.name, 1);
  return {};
}

void ShardRepair::give_up(ShardRunner& shard, const Error& error) {
  shard.stop(error);
  repairs_[shard.replica.id.value].has_failed = true;
  shard.replica.raft.lost_through.reset();
  services_.context.observer->log(LogLevel::error, shard.replica.name + " shard: the rebuild failed: " +
                                                       error.text() + "; replace this peer");
}

}  // namespace peerq::node
