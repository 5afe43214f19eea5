#include "node/cluster/snapshots/snapshot_receiver.hpp"

#include <chrono>
#include <string>
#include <utility>

#include "node/cluster/snapshots/snapshot_protocol.hpp"

namespace peerq::node {
namespace {

/// The pause after a failed transfer. It is short, because the cluster may have no majority without this peer
/// (I16).
constexpr auto receive_retry = std::chrono::seconds(1);
/// How long the shard reports a lack of space after a transfer has failed on a full disk. This is longer than
/// the pause between two attempts, so the report does not flicker.
constexpr auto no_space_memory = std::chrono::seconds(3);

/// Whether the shard should accept the offer. A running shard accepts offers only from the current leader. A
/// stopped shard does not know the leader, but can accept any peer's offer, because a snapshot contains only
/// committed entries.
bool is_useful(const Replica& replica, PeerId from, const port::SnapshotOffer& offer) {
  if (replica.is_stopped()) return offer.meta.index > replica.promised_through();
  return offer.term == replica.group->term() && from == replica.group->leader() &&
         offer.meta.index > replica.committed;
}

/// Stores the chunks in the staging tables, and blocks on the disk. Returns the snapshot's description if
/// these were its last chunks.
Result<std::optional<port::SnapshotMeta>> store_chunks(port::StateReceiver& tables,
                                                       const std::vector<SharedBytes>& chunks,
                                                       bool are_last) {
  for (const auto& chunk : chunks) {
    if (auto stored = tables.put(chunk.bytes()); !stored) return std::move(stored).error();
  }
  if (!are_last) return std::optional<port::SnapshotMeta>();
  auto whole = tables.finish();  // durable: the staging tables are on disk before the log names the snapshot
  if (!whole) return std::move(whole).error();
  return std::optional(std::move(*whole));
}

}  // namespace

bool SnapshotReceiver::is_receiving() const noexcept {
  return incoming_ && incoming_->is_rebuild == replica_.is_stopped();
}

std::optional<SnapshotReceiver::Incoming>& SnapshotReceiver::current() {
  if (!is_receiving()) incoming_.reset();
  return incoming_;
}

void SnapshotReceiver::reset() {
  incoming_.reset();
  retry_at_ = {};
  replica_.raft.installing.reset();
}

/// An offer of a different transfer replaces the transfer in progress. If the leader repeats the offer of the
/// current transfer, it has received no request for a chunk lately, so the follower requests the missing
/// chunks again.
void SnapshotReceiver::on_offer(PeerId from, const port::SnapshotOffer& offer) {
  Context& context = services_.context;
  if (!is_useful(replica_, from, offer) || replica_.raft.installing || context.life.is_closing()) return;
  auto& incoming = current();
  if (incoming && incoming->from == from && incoming->stream == offer.stream) {
    incoming->requested = incoming->arrived;
    return request_chunks(*incoming);
  }
  incoming.reset();
  if (context.now < retry_at_) return;
  auto tables = context.store->receive(replica_.id);
  if (!tables) return failed(tables.error());
  // The `TableCollector` must first remove the obsolete tables of an earlier transfer. Wake the collector and
  // ignore this offer, which the leader will repeat.
  if (*tables == nullptr) return context.life.wake_all();
  incoming =
      Incoming{from, offer.term, offer.stream, replica_.is_stopped(), std::move(*tables), offer.meta.index};
  context.observer->log(LogLevel::info, replica_.name + " shard: receiving a snapshot up to entry " +
                                            std::to_string(offer.meta.index.value) + " from " +
                                            context.name_of_member(from));
  request_chunks(*incoming);
}

void SnapshotReceiver::request_chunks(Incoming& incoming) const {
  for (; !incoming.has_all && incoming.requested < incoming.stored + limits::state_chunks_ahead;
       ++incoming.requested)
    services_.context.send(incoming.from,
                           {replica_.id, port::SnapshotRequest{incoming.stream, incoming.requested}});
}

/// If a chunk was lost, the later chunks are dropped. The follower requests all of them again when the leader
/// repeats its offer.
void SnapshotReceiver::on_chunk(PeerId from, port::SnapshotChunk& chunk) {
  auto& incoming = current();
  if (!incoming || incoming->from != from || incoming->stream != chunk.stream || incoming->has_all) return;
  if (chunk.chunk == snapshot_abandoned) return incoming.reset();
  if (chunk.chunk != incoming->arrived) return;
  incoming->has_all = chunk.bytes.empty();
  if (incoming->has_all) return;
  incoming->chunks.push_back(std::move(chunk.bytes));
  ++incoming->arrived;
}

void SnapshotReceiver::poll() {
  auto& incoming = current();
  if (!incoming || replica_.raft.installing) return;
  // Drop the transfer if the sender's term has ended, or if this peer has caught up from the log. In both
  // cases the sender sends no more chunks.
  const bool is_current = replica_.is_stopped() ||
                          (incoming->term == replica_.group->term() && incoming->index > replica_.committed);
  if (!is_current || services_.context.life.is_closing()) return incoming.reset();
  const bool has_work = !incoming->chunks.empty() || incoming->has_all;
  if (has_work && !incoming->is_storing && services_.tables.try_lock(replica_.id)) store(*incoming);
}

void SnapshotReceiver::store(Incoming& incoming) {
  PEERQ_ASSERT(!incoming.is_storing && incoming.stored + incoming.chunks.size() == incoming.arrived);
  incoming.is_storing = true;
  const std::size_t count = incoming.chunks.size();
  services_.strand.offload(
      port::Lane::checkpoint,
      [tables = incoming.tables, chunks = std::exchange(incoming.chunks, {}), are_last = incoming.has_all] {
        return store_chunks(*tables, chunks, are_last);
      },
      [this, count, tables = incoming.tables](const Result<std::optional<port::SnapshotMeta>>& stored) {
        services_.tables.unlock(true);
        auto& transfer = current();
        if (!transfer || transfer->tables != tables) return;  // the transfer was dropped meanwhile
        if (!stored) return failed(stored.error());
        transfer->is_storing = false;
        transfer->stored += count;
        if (*stored) {
          log_install(**stored);
        } else {
          request_chunks(*transfer);
        }
      });
}

void SnapshotReceiver::failed(const Error& error) {
  Context& context = services_.context;
  incoming_.reset();
  retry_at_ = context.now + receive_retry;
  if (error == errc::node_failed) return context.fail_node(error);
  if (error == errc::storage_full) replica_.raft.repair.lacks_space_until = context.now + no_space_memory;
  context.observer->log(LogLevel::warning,
                        replica_.name + " shard: cannot install a snapshot: " + error.text());
}

/// Writes a log record that names the snapshot. The log then restarts after the snapshot's last entry.
void SnapshotReceiver::log_install(const port::SnapshotMeta& snapshot) {
  Context& context = services_.context;
  auto& incoming = current();
  PEERQ_ASSERT(incoming && incoming->has_all);
  const bool is_taken = replica_.drive([&](port::ReplicatorUpdate& update) {
    if (replica_.is_stopped()) {
      replica_.group->rebuild_from(snapshot, update);
    } else {
      replica_.group->install(context.now, incoming->from, incoming->term, snapshot, update);
    }
    return update.install;
  });
  if (!is_taken) return incoming.reset();  // the log has caught up, or the leader has changed
  replica_.raft.installing = snapshot;
  replica_.raft.is_install_logged = false;
  services_.writer.hurry();
  // This peer may have proposed entries in an earlier term as the leader. It cannot tell whether its own
  // entries up to the snapshot's index were committed, so the outcome of their requests is unknown.
  replica_.log.drop_truncated(
      [&](const InFlightEntry& entry) { return entry.index <= snapshot.index; },
      [&](const RequestPointer& request) { context.results.finish(request, errc::outcome_unknown); });
}

}  // namespace peerq::node
