#pragma once
// Planted bugs: deliberate faults that check whether the tests find them. They are compiled in only with the
// CMake option PEERQ_PLANTS; otherwise `PEERQ_PLANTED(name)` is the constant false.
#include "peerq/base/header_begin.ipp"

#include <cstdlib>
#include <string_view>

/// X(name, the fault that it causes)
#define PEERQ_PLANT_LIST(X)                                                                        \
  X(ack_before_sync, "a send is acknowledged before its log record is durable")                    \
  X(ack_before_quorum, "a leader acknowledges what is on its own disk alone")                      \
  X(lease_from_wall_clock, "lease deadlines follow the wall clock")                                \
  X(stale_receipt_accepted, "a delete with an older attempt deletes the message")                  \
  X(dead_letter_in_two_steps, "a message leaves its queue before it is in the dead-letter queue")  \
  X(checksum_skipped, "checksums of log records and rows are not compared")                        \
  X(checkpoint_ahead_of_log, "a checkpoint records an applied index that it does not hold")        \
  X(trim_before_checkpoint, "the log is trimmed before the checkpoint is durable")                 \
  X(journal_not_synced, "a commit is acknowledged before the journal is synced")                   \
  X(journal_recycled_early, "frames are overwritten before their move is durable")                 \
  X(journal_stale_frame_accepted, "recovery takes an older frame for the next one")                \
  X(journal_gap_ignored, "a bad frame before a good one is taken for a torn tail")                 \
  X(growth_not_budgeted, "only sends are charged to the disk budget")                              \
  X(lease_time_stands_still, "lease time does not count the time that a node was closed")          \
  X(exception_keeps_strand, "an exception leaves its strand or the log writer locked")             \
  X(lost_tombstone, "an erase of a row that exists below the delta is forgotten")                  \
  X(merge_drops_tombstones, "a merge of sorted runs drops tombstones that an older run needs")     \
  X(erased_mark_lost, "a new mark for an erased row is not stored beside older ones")              \
  X(release_counts, "a release counts as a receive")                                               \
  X(purge_spares_parked, "purge leaves parked messages")                                           \
  X(delete_after_expiry_lost, "a delete that came in time loses against a later expiry")           \
  X(double_delivery, "a returned message is handed out twice")                                     \
  X(delay_ignored_on_restart, "recovery makes delayed messages ready at once")                     \
  X(counter_drift, "a dead-lettered message is counted twice")                                     \
  X(attempt_reused, "a new lease does not raise the attempt")                                      \
  X(fifo_group_not_closed_by_lease, "a FIFO group with a message in flight gives out more")        \
  X(retry_delay_not_holding_the_group, "a FIFO group goes on while its retry delay lasts")         \
  X(weighted_credit_not_taken, "a weighted delivery takes no credit of its level")                 \
  X(session_replay_applied_twice, "a repeated request of a session is applied again")              \
  X(transaction_half_applied, "a transaction deletes although its sends find a full queue")        \
  X(publish_skips_subscriber, "the last of several matching subscribers gets no copy")             \
  X(redrive_keeps_count, "a redriven message keeps its receive count")                             \
  X(schedule_run_twice, "a run of a schedule is sent twice")                                       \
  X(id_has_two_holders, "a send overlooks the holder of its deduplication id")                     \
  X(replacement_keeps_old_body, "a replacement is acknowledged, but the holder stays")             \
  X(rights_unchecked, "a user may do everything to every queue")                                   \
  X(removed_right_still_waits, "a waiting receiver gets messages without the right")               \
  X(foreign_session_accepted, "a request may name a session of another user")                      \
  X(receipt_unsealed, "a client's receipt is taken for true")                                      \
  X(delete_overtakes_send, "a delete is kept behind the sends of its own thread only")             \
  X(user_send_overtakes, "a user's send is forwarded ahead of older ones at a former leader")      \
  X(log_tail_resent, "a follower that needs a snapshot gets the log's tail with each heartbeat")   \
  X(parts_share_shard, "two parts of a queue are placed on one shard")                             \
  X(replica_id_ignored, "a replica takes the messages for an earlier one on its peer")             \
  X(lost_replica_recreated, "a replica whose files are missing starts again empty")                \
  X(session_reopened, "a spread shard opens a session without asking the root")                    \
  X(split_send_disowned, "a split send fails as a whole although a part of it was stored")         \
  X(seal_overtaken, "a send is stored in a part behind its seal")                                  \
  X(retry_relayed, "a sealed part relays a send that it has stored")                               \
  X(old_ids_ignored, "a sealed part does not look up its deduplication ids")                       \
  X(group_does_not_wait, "a new part delivers a group that its parent still has")                  \
  X(raft_stale_tail_acknowledged, "a follower acknowledges entries that its next write removes")   \
  X(raft_vote_before_durable, "a vote leaves before it is durable")                                \
  X(raft_old_leader_answered_by_engine, "a leader of an old term gets the engine's own answer")    \
  X(raft_trimmed_entries_accepted, "a late copy of trimmed entries is taken for new ones")         \
  X(raft_change_among_others, "a configuration is fed to the engine behind other entries")         \
  X(raft_change_left_open, "a second configuration comes before the first is confirmed")           \
  X(raft_late_rejection_accepted, "a late rejection makes the leader resend acknowledged entries") \
  X(raft_denied_trial_in_old_term, "a rejected pre-vote omits the voter's term")                   \
  X(raft_old_term_committed, "entries of an earlier term are committed by counting replicas")      \
  X(raft_commit_falls, "what is committed falls when a leader begins again further back")          \
  X(raft_commit_ahead_of_disk, "a peer applies what is committed before it is durable there")      \
  X(raft_write_waits_for_beat, "a lone write waits for the next heartbeat")                        \
  X(raft_newcomer_is_spare, "a joining peer is added as a spare, without the log")                 \
  X(raft_members_change_unsettled, "members change before the term has committed anything")        \
  X(raft_listener_denies_vote, "a learner unaware of its promotion refuses to vote")

namespace peerq {

/// Returns whether this version has a planted bug of this name.
constexpr bool plant_known(std::string_view name) noexcept {
#define PEERQ_X(plant, text) \
  if (name == #plant) return true;
  PEERQ_PLANT_LIST(PEERQ_X)
#undef PEERQ_X
  return false;
}

namespace detail {

inline bool planted(std::string_view name) noexcept {
  static const char* const chosen = std::getenv("PEERQ_PLANT");  // NOLINT(concurrency-mt-unsafe)
  return chosen != nullptr && name == chosen;
}

}  // namespace detail
}  // namespace peerq

#ifdef PEERQ_PLANTS
#define PEERQ_PLANTED(plant) (::peerq::detail::planted(#plant))
#else
#define PEERQ_PLANTED(plant) (false)
#endif

#include "peerq/base/header_end.ipp"
