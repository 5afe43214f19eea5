#include "node/cluster/snapshots/shard_repair.hpp"

#include <chrono>
#include <variant>

namespace peerq::node {
namespace {

constexpr auto rebuild_request_pause = std::chrono::milliseconds(500);

}  // namespace

/// A stopped shard does not know the leader. It therefore requests a snapshot from any peer that sends it a
/// status report, because only a leader sends reports unasked.
void ShardRepair::on_message(PeerId from, port::PeerEnvelope& message) {
  Context& context = services_.context;
  if (replica_.repair_phase() != RepairPhase::requesting) return;
  if (auto* chunk = std::get_if<port::SnapshotChunk>(&message.what)) return receiver_.on_chunk(from, *chunk);
  if (const auto* offer = std::get_if<port::SnapshotOffer>(&message.what))
    return receiver_.on_offer(from, *offer);
  if (!std::holds_alternative<port::StatusReport>(message.what) || context.now < request_at_) return;
  request_at_ = context.now + rebuild_request_pause;
  context.send(from,
               {replica_.id, port::SnapshotRequest{port::new_stream, replica_.promised_through().value}});
}

/// A closing peer does not finish a rebuild. If the log already has the record that names the new snapshot,
/// the peer uses that snapshot at its next start.
bool ShardRepair::poll() {
  if (replica_.is_stopped()) {
    const RepairPhase phase = replica_.repair_phase();
    if (phase == RepairPhase::none) receiver_.reset();
    if (phase == RepairPhase::quarantine) receiver_.poll();  // drops a transfer that began before the stop
    if (phase != RepairPhase::requesting || services_.context.life.is_closing()) return false;
  }
  receiver_.poll();
  if (!replica_.raft.installing || !replica_.raft.is_install_logged) return false;
  // The rebuild opens the stopped shard's log again, so it must wait until no write of the shard is in
  // flight.
  if (replica_.is_stopped() && services_.writer.has_writes_of(replica_.id)) {
    services_.writer.hurry();
    return false;
  }
  if (!services_.tables.try_lock(replica_.id)) return false;
  const bool is_installed = install();
  services_.tables.unlock(true);
  return is_installed;
}

bool ShardRepair::install() {
  const port::SnapshotMeta snapshot = *replica_.raft.installing;
  auto installed = services_.context.store->take_over(replica_.id, snapshot);
  receiver_.reset();
  if (installed.error() == errc::node_failed) {
    services_.context.fail_node(installed.error());
    return false;
  }
  if (installed) replica_.attach_machine();
  if (installed && replica_.is_stopped()) installed = restart();
  if (!installed) {
    give_up(installed.error());
    return false;
  }
  replica_.raft.horizon.snapshot_installed();
  replica_.saved = snapshot;
  replica_.unsaved.log_bytes = replica_.log.bytes().value();
  replica_.unsaved.has_changed = true;
  replica_.effects.clear();
  shard_.ticker.invalidate();
  return true;
}

Result<void> ShardRepair::restart() {
  Context& context = services_.context;
  ShardParts parts;
  if (auto opened = reopen_(context, replica_.id, parts); !opened) return opened;
  replica_.adopt(std::move(parts));
  if (auto recovered = replica_.recover_log(); !recovered) return recovered;
  request_at_ = {};
  replica_.stopped = {};
  replica_.raft.repair = {};
  replica_.raft.digest_check = {};
  replica_.raft.read_barrier = {};
  replica_.committed = replica_.machine->applied();
  replica_.durable = replica_.group->last();
  replica_.start_group();
  context.observer->log(LogLevel::info, replica_.name + " shard: rebuilt; continuing from entry " +
                                            std::to_string(replica_.committed.value));
  context.observer->event(NodeEvent::shard_rebuilt, replica_.name, 1);
  return {};
}

void ShardRepair::give_up(const Error& error) {
  shard_.stop(error);
  replica_.raft.repair.has_failed = true;
  replica_.raft.repair.lost_through.reset();
  const char* const advice = services_.context.is_spread() ? "" : "; replace this peer";
  services_.context.observer->log(LogLevel::error,
                                  replica_.name + " shard: the rebuild failed: " + error.text() + advice);
}

}  // namespace peerq::node
