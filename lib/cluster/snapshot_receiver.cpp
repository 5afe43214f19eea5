#include "cluster/snapshot_receiver.hpp"

#include <chrono>
#include <string>
#include <utility>

#include "cluster/snapshot_protocol.hpp"

namespace peerq::node {
namespace {

/// After a failed transfer. It is short, because the cluster may have no majority without this peer (I16).
constexpr auto receive_retry = std::chrono::seconds(1);
/// Spans the pause between two attempts.
constexpr auto no_space_memory = std::chrono::seconds(3);

/// Only the current leader's offers count. A stopped shard does not know the leader, but any snapshot is
/// committed.
bool is_useful(const Replica& replica, PeerId from, const port::StateOffer& offer) {
  if (replica.is_stopped()) return offer.meta.index > replica.promised_through();
  return offer.term == replica.group->term() && from == replica.group->leader() &&
         offer.meta.index > replica.committed;
}

/// Returns the snapshot's description if these were its last chunks. Blocks on the disk.
Result<std::optional<port::SnapshotMeta>> store_chunks(port::StateReceiver& tables,
                                                       const std::vector<SharedBytes>& chunks,
                                                       bool are_last) {
  for (const auto& chunk : chunks) {
    if (auto stored = tables.put(chunk.bytes()); !stored) return std::move(stored).error();
  }
  if (!are_last) return std::optional<port::SnapshotMeta>();
  auto whole = tables.finish();  // durable:
  if (!whole) return std::move(whole).error();
  return std::optional(std::move(*whole));
}

}  // namespace

bool SnapshotReceiver::is_receiving(const Replica& replica) const noexcept {
  const auto& incoming = slots_[replica.id.value].incoming;
  return incoming && incoming->is_rebuild == replica.is_stopped();
}

std::optional<SnapshotReceiver::Incoming>& SnapshotReceiver::incoming_of(const Replica& replica) {
  auto& incoming = slots_[replica.id.value].incoming;
  if (!is_receiving(replica)) incoming.reset();
  return incoming;
}

void SnapshotReceiver::reset(Replica& replica) {
  slots_[replica.id.value] = {};
  replica.raft.installing.reset();
}

/// The newest offer wins. A repeated one means that the leader has heard nothing.
void SnapshotReceiver::on_offer(Replica& replica, PeerId from, const port::StateOffer& offer) {
  Context& context = services_.context;
  if (!is_useful(replica, from, offer) || replica.raft.installing || context.is_closing()) return;
  auto& incoming = incoming_of(replica);
  if (incoming && incoming->from == from && incoming->stream == offer.stream) {
    if (context.now - incoming->progress_at < snapshot_silence_max / 2) return;
    incoming->progress_at = context.now;
    incoming->requested = incoming->arrived;
    return request_chunks(replica.id, *incoming);
  }
  incoming.reset();
  if (context.now < slots_[replica.id.value].retry_at) return;
  auto tables = context.store->receive(replica.id);
  if (!tables) return failed(replica, tables.error());
  if (*tables == nullptr) return;  // earlier staging tables are being removed; the offer comes again
  incoming = Incoming{from, offer.term, offer.stream, replica.is_stopped(), std::move(*tables), context.now};
  context.observer->log(LogLevel::info, replica.name + " shard: receiving a snapshot up to entry " +
                                            std::to_string(offer.meta.index.value) + " from peer " +
                                            std::to_string(from.value));
  request_chunks(replica.id, *incoming);
}

void SnapshotReceiver::request_chunks(ShardId shard, Incoming& incoming) const {
  for (; !incoming.has_all && incoming.requested < incoming.stored + limits::state_chunks_ahead;
       ++incoming.requested)
    services_.context.send(incoming.from, {shard, port::StateWanted{incoming.stream, incoming.requested}});
}

/// A chunk that follows a lost one is dropped, and both are requested again.
void SnapshotReceiver::on_chunk(const Replica& replica, PeerId from, port::StateChunk& chunk) {
  auto& incoming = incoming_of(replica);
  if (!incoming || incoming->from != from || incoming->stream != chunk.stream || incoming->has_all) return;
  incoming->progress_at = services_.context.now;
  if (chunk.chunk == snapshot_abandoned) return incoming.reset();
  if (chunk.chunk != incoming->arrived) return;
  incoming->has_all = chunk.bytes.empty();
  if (incoming->has_all) return;
  incoming->chunks.push_back(std::move(chunk.bytes));
  ++incoming->arrived;
}

void SnapshotReceiver::poll(Replica& replica) {
  auto& incoming = incoming_of(replica);
  if (!incoming || replica.raft.installing) return;
  // The leader of an earlier term sends nothing more.
  const bool is_current = replica.is_stopped() || incoming->term == replica.group->term();
  if (!is_current || services_.context.is_closing()) return incoming.reset();
  // A running checkpoint ends with a read snapshot of the tables, so this waits for the gap before the next
  // one.
  const bool has_work = !incoming->chunks.empty() || incoming->has_all;
  if (has_work && !incoming->is_storing && !services_.storage.tables.writes_checkpoint())
    store(replica, *incoming);
}

void SnapshotReceiver::store(Replica& replica, Incoming& incoming) {
  incoming.is_storing = true;
  ++services_.storage.tables.others;
  const std::size_t count = incoming.chunks.size();
  services_.strand.offload(
      port::Lane::checkpoint,
      [tables = incoming.tables, chunks = std::exchange(incoming.chunks, {}), are_last = incoming.has_all] {
        return store_chunks(*tables, chunks, are_last);
      },
      [this, &replica, count,
       tables = incoming.tables](const Result<std::optional<port::SnapshotMeta>>& stored) {
        --services_.storage.tables.others;
        auto& current = incoming_of(replica);
        if (!current || current->tables != tables) return;  // dropped meanwhile
        if (!stored) return failed(replica, stored.error());
        current->is_storing = false;
        current->stored += count;
        *stored ? log_install(replica, **stored) : request_chunks(replica.id, *current);
      });
}

void SnapshotReceiver::failed(const Replica& replica, const Error& error) {
  Context& context = services_.context;
  slots_[replica.id.value] = {std::nullopt, context.now + receive_retry};
  if (error == errc::node_failed) return shards_.fail_node("state", error);
  if (error == errc::storage_full) lacks_space_until_ = context.now + no_space_memory;
  context.observer->log(LogLevel::warning,
                        replica.name + " shard: cannot install a snapshot: " + error.text());
}

/// Restarts the log after the snapshot, with a record that names it.
void SnapshotReceiver::log_install(Replica& replica, const port::SnapshotMeta& snapshot) {
  Context& context = services_.context;
  auto& incoming = incoming_of(replica);
  const bool is_taken = replica.drive([&](port::ReplicatorUpdate& update) {
    replica.is_stopped()
        ? replica.group->begin_anew(snapshot, update)
        : replica.group->install(context.now, incoming->from, incoming->term, snapshot, update);
    return update.install;
  });
  if (!is_taken) return incoming.reset();  // the log has caught up, or the leader has changed
  replica.raft.installing = snapshot;
  replica.raft.is_install_logged = false;
  services_.writer.hurry();
  // Nobody can tell whether the snapshot includes what this peer had proposed up to its index.
  replica.log.drop_truncated(
      [&](const InFlightEntry& entry) { return entry.index <= snapshot.index; },
      [&](const RequestPointer& request) { context.results.finish(request, errc::outcome_unknown); });
}

}  // namespace peerq::node
