#pragma once
// The log writes that a replica has requested and that are not durable yet, and the messages that wait for
// them (R1, R4, R5). Each write is applied to the `RaftLog` as soon as it is requested.
//
// A message waits for the term and vote, because a restarted peer could otherwise vote twice in a term.

#include <algorithm>
#include <cstdint>
#include <deque>
#include <optional>
#include <span>
#include <utility>

#include "adapters/replication/libraft.hpp"
#include "adapters/replication/raft_log.hpp"
#include "peerq/base/plant.hpp"

namespace peerq::replication {

class PendingWrites {
 public:
  PendingWrites(const RaftOptions& options, const Libraft& raft, RaftLog& log)
      : options_(options), raft_(raft), log_(log) {}

  /// The log has been read from disk, so all of it is durable.
  void on_loaded() noexcept { durable_ = log_.last(); }

  /// Requests the term, vote, truncation and entries of a step as one write. `offered` holds the records that
  /// the step's event passed to libraft.
  void store(const RaftEngineUpdate& step, std::span<const port::LogRecord> offered, RaftUpdate& update) {
    if (!step.hard_changed && step.entry_count == 0) return;
    auto& write = update.writes.emplace_back();
    write.shard = options_.shard;
    if (step.hard_changed) write.hard = {raft_.term(), raft_.voted_for()};
    const LogIndex first(step.entries_index);
    if (step.entry_count > 0 && first <= log_.last()) {
      write.cut_from = first;
      log_.truncate(first);
    }
    for (LogIndex index = first; index.value < first.value + step.entry_count; index = next(index)) {
      if (step.own_entry) {
        write.records.push_back({index, raft_.term(), port::EntryType::barrier, {}});
      } else {
        write.records.push_back(offered[index.value - offered.front().index.value]);
      }
      log_.append(write.records.back());
      while (log_.cache_bytes() > cache_limit() && log_.first_cached() <= stable()) log_.evict_oldest();
    }
    writes_.push_back({write.cut_from, write.records.empty() ? std::nullopt : std::optional(log_.last())});
    if (step.hard_changed) hard_state_write_ = completed_ + writes_.size();
  }

  /// Requests a write that replaces the whole log with a snapshot, and does not track it.
  port::LogWrite& request_snapshot(const port::SnapshotMeta& snapshot, RaftUpdate& update) const {
    auto& write = update.writes.emplace_back();
    write.shard = options_.shard;
    write.cut_from = log_.first();
    write.snapshot = snapshot;
    update.install = true;
    return write;
  }

  /// Requests and tracks that write.
  void install(const port::SnapshotMeta& snapshot, RaftUpdate& update) {
    writes_.push_back({request_snapshot(snapshot, update).cut_from, snapshot.index, true});
    log_.install(snapshot);
  }

  /// The oldest pending write is durable. Returns whether it installed a snapshot.
  bool complete_oldest() {
    PEERQ_ASSERT(!writes_.empty());
    const Write done = writes_.front();
    writes_.pop_front();
    ++completed_;
    if (done.cut_from) durable_ = std::min(durable_, LogIndex(done.cut_from->value - 1));
    if (done.last) durable_ = *done.last;
    return done.installs;
  }

  LogIndex durable() const noexcept { return durable_; }

  /// The last entry that is durable and that no pending write will truncate.
  LogIndex stable() const noexcept {
    if (PEERQ_PLANTED(ack_before_sync)) return log_.last();
    LogIndex out = durable_;
    for (const auto& write : writes_) {
      if (write.cut_from && *write.cut_from <= out) out = LogIndex(write.cut_from->value - 1);
    }
    return out;
  }

  /// Whether the current term and vote are durable.
  bool is_hard_state_durable() const noexcept { return hard_state_write_ <= completed_; }

  /// Sends a message as soon as the current term and vote are durable. Messages keep their order.
  void send_when_durable(port::PeerMessage&& message, RaftUpdate& update) {
    held_.push_back({PEERQ_PLANTED(raft_vote_before_durable) ? 0 : hard_state_write_, std::move(message)});
    release_messages(update);
  }

  void release_messages(RaftUpdate& update) {
    for (; !held_.empty() && held_.front().write <= completed_; held_.pop_front())
      update.messages.push_back(std::move(held_.front().message));
  }

 private:
  struct Write {
    /// The first entry that it truncates, if any.
    std::optional<LogIndex> cut_from;
    /// The end of the log after it, if it adds entries or a snapshot.
    std::optional<LogIndex> last;
    bool installs = false;
  };
  /// A message that waits until the write with this number is durable.
  struct HeldMessage {
    std::uint64_t write = 0;
    port::PeerMessage message;
  };

  std::size_t cache_limit() const {
    return options_.cache_share ? std::min(options_.cache_share(), options_.cache_bytes_max)
                                : options_.cache_bytes_max;
  }

  const RaftOptions& options_;
  const Libraft& raft_;
  RaftLog& log_;
  /// Oldest first. Writes are numbered from 1, so the first has the number `completed_ + 1`.
  std::deque<Write> writes_;
  std::uint64_t completed_ = 0;
  /// The number of the newest write that changed the term or vote; 0 if there was none.
  std::uint64_t hard_state_write_ = 0;
  /// The last entry on disk, which a pending write may still truncate.
  LogIndex durable_;
  std::deque<HeldMessage> held_;
};

}  // namespace peerq::replication
