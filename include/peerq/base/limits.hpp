#pragma once
// Every limit of the library. docs/manual/reference/limits.md and options.md list those that affect users.
#include "peerq/base/header_begin.ipp"

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>

namespace peerq::limits {

using namespace std::chrono_literals;
using Years = std::chrono::duration<std::int64_t, std::ratio<365 * 24 * 3600>>;

inline constexpr std::size_t queue_name_size_max = 80;
inline constexpr std::uint32_t partitions_max = 64;
/// The shards of a queue that was created shared. A page's cursor has no room for more.
inline constexpr std::uint32_t spread_later_shards_max = 32;
inline constexpr std::size_t max_message_size_default = 256 * 1024;
inline constexpr std::size_t max_message_size_max = 16 * 1024 * 1024;
inline constexpr std::uint64_t max_messages_max = std::uint64_t{1} << 40;
inline constexpr std::uint64_t max_bytes_max = std::uint64_t{1} << 50;

inline constexpr std::chrono::milliseconds visibility_timeout_default = 30s;
inline constexpr std::chrono::milliseconds visibility_timeout_min = 1ms;
inline constexpr std::chrono::milliseconds visibility_timeout_max = 12h;
inline constexpr std::chrono::milliseconds max_lease_time_default = 12h;
inline constexpr std::chrono::milliseconds max_lease_time_max = 7 * 24h;
inline constexpr std::chrono::milliseconds delay_max = Years(10);
inline constexpr std::chrono::milliseconds time_to_live_min = 1ms;
inline constexpr std::chrono::milliseconds retention_min = 1s;
inline constexpr std::chrono::milliseconds expiry_max = Years(10);
inline constexpr std::chrono::milliseconds sync_interval_default = 100ms;
inline constexpr std::chrono::milliseconds sync_interval_min = 1ms;
inline constexpr std::chrono::milliseconds sync_interval_max = 10s;

inline constexpr std::uint32_t max_receives_max = 1'000'000;
inline constexpr std::uint32_t max_in_flight_max = 0x7fff'ffff;
inline constexpr std::uint64_t rate_thousandths_max = 10'000'000'000;
inline constexpr std::uint32_t burst_max = 10'000'000;
inline constexpr std::uint16_t weight_min = 1;
inline constexpr std::uint16_t weight_max = 1'000;
inline constexpr std::chrono::milliseconds priority_aging_min = 1s;
inline constexpr std::chrono::milliseconds priority_aging_max = 30 * 24h;
inline constexpr std::size_t windows_max = 32;
inline constexpr std::size_t zone_size_max = 64;
inline constexpr std::size_t schedule_specification_size_max = 256;
inline constexpr std::chrono::milliseconds schedule_interval_min = 1s;
inline constexpr std::chrono::milliseconds schedule_interval_max = Years(10);
/// Schedule runs that the calendar computes in one call.
inline constexpr std::size_t schedule_runs_max = 10'000;
inline constexpr std::size_t dead_letter_chain_max = 8;
/// The subscribers of a topic, the prefixes of a subscription, and the length of a subject or prefix.
inline constexpr std::size_t subscribers_max = 100;
inline constexpr std::size_t subjects_max = 32;
inline constexpr std::size_t subject_size_max = 128;
/// The bytes of all copies that one call publishes.
inline constexpr std::size_t publish_bytes_max = 32 * 1024 * 1024;
inline constexpr std::chrono::milliseconds retry_base_max = 12h;
inline constexpr std::chrono::milliseconds retry_cap_default = 15min;
inline constexpr std::chrono::milliseconds retry_cap_max = 30 * 24h;
inline constexpr std::size_t tags_max = 50;
inline constexpr std::size_t tag_key_size_max = 128;
inline constexpr std::size_t tag_value_size_max = 256;

inline constexpr std::uint8_t priority_default = 4;
/// The default weight of a priority is its level plus one.
inline constexpr std::array<std::uint16_t, 10> weights_default{1, 2, 3, 4, 5, 6, 7, 8, 9, 10};
inline constexpr std::chrono::milliseconds deduplication_window_default = 5min;
inline constexpr std::chrono::milliseconds deduplication_window_max = 7 * 24h;
inline constexpr std::uint8_t priority_max = 9;
inline constexpr std::uint8_t priority_count = 10;
/// One lane per priority, and one for all grouped messages.
inline constexpr std::uint8_t lane_count = 11;
inline constexpr std::uint8_t group_lane = 10;
inline constexpr std::size_t attributes_max = 64;
inline constexpr std::size_t attribute_key_size_max = 128;
inline constexpr std::size_t group_id_size_max = 128;
inline constexpr std::size_t deduplication_id_size_max = 128;
/// Expired deduplication ids that one entry removes from each queue that it touches. This is more than the
/// entry can add with single sends.
inline constexpr std::size_t deduplication_slice = 1'024;
/// The same, for all queues together.
inline constexpr std::size_t deduplication_budget = 4 * deduplication_slice;
/// How many results a session keeps, and how long after its last request it expires (S18).
inline constexpr std::uint32_t session_window = 1'024;
inline constexpr std::chrono::milliseconds session_idle_default = 10min;
inline constexpr std::chrono::milliseconds session_idle_min = 10s;
inline constexpr std::chrono::milliseconds session_idle_max = 24h;
inline constexpr std::uint64_t sessions_max = 65'536;
inline constexpr std::uint64_t session_request_max = 0x7fff'ffff'ffff'ffff;
/// Limits of `receive_from`.
inline constexpr std::size_t receive_queues_max = 64;
inline constexpr std::uint32_t receive_weight_max = 1'000;
/// Messages that one send may drop from a full queue (S15).
inline constexpr std::size_t drop_max = 16;
/// Messages in flight that the send may skip while looking for ones to drop.
inline constexpr std::size_t drop_skip_budget = 10'000;
/// Schedules: how many runs are computed ahead, the count at which more are computed, and how late a run must
/// be to count as missed.
inline constexpr std::size_t schedule_runs = 64;
inline constexpr std::size_t schedule_runs_low = 16;
inline constexpr std::chrono::milliseconds schedule_grace = 10s;
inline constexpr std::uint32_t missed_runs_max = 1'000;
/// Missed runs that the proposer counts and skips in one step.
inline constexpr std::size_t schedule_pass_max = 100'000;
inline constexpr std::uint64_t schedules_max = 10'000;
/// Longest wait for the outcome of a request.
inline constexpr std::chrono::milliseconds request_timeout_max = 7 * 24h;
inline constexpr std::size_t schedule_text_size_max = 256;
/// How many openings and closings of delivery windows are computed ahead, and the count at which more are.
inline constexpr std::size_t window_turns = 16;
inline constexpr std::size_t window_turns_low = 4;
/// A redrive to another shard pauses while this many of its messages are moving. It checks again after
/// `redrive_pause`, as it does when its target is full.
inline constexpr std::uint64_t moving_max = 1'000;
inline constexpr std::chrono::milliseconds redrive_pause = 100ms;
inline constexpr std::size_t correlation_id_size_max = 128;
inline constexpr std::size_t attempt_id_size_max = 128;
/// An attempt id including the prefix that identifies its user.
inline constexpr std::size_t owned_attempt_id_size_max = attempt_id_size_max + 21;

inline constexpr std::size_t send_entries_max = 1'000;
inline constexpr std::size_t send_bytes_max = 16 * 1024 * 1024;
inline constexpr std::uint32_t receive_messages_max = 1'000;
inline constexpr std::uint64_t receive_bytes_default = 4 * 1024 * 1024;
inline constexpr std::uint64_t receive_bytes_max = 64 * 1024 * 1024;
inline constexpr std::size_t batch_max = 1'000;
inline constexpr std::size_t page_default = 100;
inline constexpr std::size_t page_max = 1'000;
/// A page with bodies ends with the message that brings it to this size, because a reply to a client is one
/// frame and is held in memory.
inline constexpr std::size_t page_bytes_max = 4 * 1024 * 1024;
/// What a search of dead letters reads in one turn of a shard, and what a bulk action changes in one entry.
/// They are small because the shard's other queues wait meanwhile (S107, S108).
inline constexpr std::size_t scan_rows = 32;
inline constexpr std::size_t scan_bytes = 256 * 1024;
/// One step of such a search or action ends after about this many messages, or this time.
inline constexpr std::size_t scan_step_rows = 10'000;
inline constexpr std::chrono::milliseconds scan_step_time = 200ms;
inline constexpr std::size_t filter_text_size_max = 1'024;
inline constexpr std::size_t filter_description_size_max = 2'048;
inline constexpr std::size_t reason_groups_max = 100;
inline constexpr std::size_t reason_size_max = 1'024;
/// How many dead-letterings or parkings a message remembers, and how many bytes of each reason. Only the last
/// reason is kept in full.
inline constexpr std::size_t failures_kept = 8;
inline constexpr std::size_t kept_reason_size_max = 256;
inline constexpr std::size_t receipt_size_max = 128;
inline constexpr std::chrono::milliseconds timeout_default = 30s;
inline constexpr std::chrono::milliseconds timeout_min = 1ms;
/// How long the running jobs of a stopping consumer or worker may take by default. Kubernetes kills a process
/// 30 s after SIGTERM, and the messages must be released before that.
inline constexpr std::chrono::milliseconds stop_grace_default = 25s;
/// The longest wait of a handler of batches for more jobs.
inline constexpr std::chrono::milliseconds batch_wait_max = 1h;
/// How long a worker that is stopping waits for a settlement, before it leaves the message to its lease.
/// It is long enough for an election, and leaves the close a second of the 3 s that S93 allows.
inline constexpr std::chrono::milliseconds settlement_patience = 2s;
/// `ClientOptions::keep_alive`, and the most that a server grants. The default is below the idle timeout of
/// common load balancers.
inline constexpr std::chrono::milliseconds keep_alive_default = 45s;
inline constexpr std::chrono::milliseconds keep_alive_min = 1s;
inline constexpr std::chrono::milliseconds keep_alive_max = 12h;
inline constexpr std::chrono::milliseconds keep_alive_granted_max = 20min;
/// How long a cancelled Asio operation still waits for the result of its call (S115).
inline constexpr std::chrono::milliseconds cancellation_grace = 500ms;

inline constexpr std::size_t queues_max = 100'000;
inline constexpr std::size_t waiters_max = 65'536;

/// Users, keys per user, and grant patterns per user and in total.
inline constexpr std::uint64_t users_max = 10'000;
/// The calls of clients for metrics or `confirm_clock` that wait at one node.
inline constexpr std::size_t monitor_calls_waiting_max = 1'024;
inline constexpr std::size_t user_keys_max = 4;
inline constexpr std::uint32_t user_patterns_max = 1'000;
inline constexpr std::uint64_t patterns_max = 100'000;
inline constexpr std::size_t password_size_max = 1'024;
/// Access keys per user, and the lengths of a key's id and secret.
inline constexpr std::size_t user_access_keys_max = 4;
inline constexpr std::size_t access_key_id_size_max = 128;
inline constexpr std::size_t access_key_secret_size_max = 128;
/// Only for a new key. The engine accepts shorter secrets, which earlier releases have stored.
inline constexpr std::size_t access_key_secret_size_min = 16;
/// Limits on a stored password hash and on the cost of verifying it.
inline constexpr std::size_t password_hash_size_max = 127;
inline constexpr std::uint32_t password_memory_kib_max = 256 * 1024;
inline constexpr std::uint32_t password_passes_max = 16;
/// Password checks that run at once, and that may wait in addition (see "login" in
/// docs/contributing/protocol.md).
inline constexpr std::size_t password_checks_max = 2;
inline constexpr std::size_t password_checks_waiting_max = 64;

/// The bounds of `BridgeOptions`, and the bridges whose status one node keeps.
inline constexpr std::uint32_t bridge_batches_max = 64;
inline constexpr std::chrono::milliseconds bridge_timeout_min = 100ms;
inline constexpr std::chrono::milliseconds bridge_wait_max = 12h;
inline constexpr std::size_t bridges_max = 1'000;

/// Peers of a cluster, including those that are joining, and the length of a peer's address.
inline constexpr std::size_t peers_max = 64;
inline constexpr std::size_t peer_address_size_max = 255;
/// The length of the name of a peer's zone.
inline constexpr std::size_t peer_zone_size_max = 63;

/// Spread shards of a cluster, and the defaults of `ShardOptions`.
inline constexpr std::size_t shards_max = 64;
inline constexpr std::uint32_t replicas_default = 3;
inline constexpr std::uint32_t replicas_per_peer_default = 6;

/// Due items that one entry handles (S3).
inline constexpr std::size_t due_rows_per_entry = 1'000;
/// On a full disk, an expiry that would dead-letter a message is postponed by this time (S54).
inline constexpr std::chrono::milliseconds full_disk_respite = 10min;
/// Delays and times-to-live that end within this span have exact timers; later ones wait in buckets of this
/// width. This value is part of the disk format: never change it.
inline constexpr std::chrono::milliseconds far_due_span = 512s;
/// Messages of one queue that are in transfer to other shards at once (S41).
inline constexpr std::size_t moves_max = 64;
/// Bytes of such messages held in memory at once. A larger message is transferred alone.
inline constexpr std::size_t move_bytes_max = 4 * 1024 * 1024;
/// Later messages of FIFO groups that one entry returns or extends along with those of a batch. The rest of
/// the batch goes into the next entry (S44).
inline constexpr std::size_t followers_per_entry = 5'000;
/// The same with `engine::EntryRules::paces_settles`.
inline constexpr std::size_t followers_per_paced_entry = 250;
/// Turns that a group, or the ungrouped messages of a level, can hold after unseen returns (S110).
inline constexpr std::size_t returned_turns_max = 2'048;
/// Rows that one receive may examine without delivering them.
inline constexpr std::size_t receive_skip_budget = 256;
/// Purged rows that one entry reclaims, and groups to which it applies changed options.
inline constexpr std::size_t reclaim_rows_per_entry = 1'000;
/// Schedules of a deleted queue that one command erases, and sources of a deleted dead-letter queue that one
/// command updates (S118).
inline constexpr std::size_t deletion_slice = 64;
/// Sessions that a parent examines for one report of its handover (S86).
inline constexpr std::size_t sessions_per_report = 32;

/// Size at which the batcher closes an entry even though the writer is busy.
inline constexpr std::size_t entry_size_aim = 64 * 1024;
inline constexpr std::size_t entry_size_max = 17 * 1024 * 1024;
/// Bytes proposed but not yet applied, per shard and per node. Beyond this, senders wait.
inline constexpr std::size_t unapplied_shard_bytes_max = 16 * 1024 * 1024;
inline constexpr std::size_t unapplied_node_bytes_max = 64 * 1024 * 1024;

/// Rate at which a node sends snapshots to all peers together (docs/contributing/sharding.md). It is half of
/// a gigabit link, which leaves the rest to entries and clients; 5 GiB take 80 seconds.
inline constexpr std::uint64_t state_bytes_per_second = 64 * 1024 * 1024;
/// The size of a snapshot chunk, and how many chunks a peer requests beyond those it has stored. The 2 MiB
/// suffice for a round trip of 30 ms.
inline constexpr std::size_t state_chunk_size = 256 * 1024;
inline constexpr std::uint64_t state_chunks_ahead = 8;
/// Large bodies make large chunks. No more chunks are read for a peer while this many bytes are buffered for
/// it.
inline constexpr std::size_t state_kept_bytes_max = 4 * 1024 * 1024;
/// The log keeps the entries that a peer needs after its snapshot, up to this size or the snapshot's size if
/// that is larger. The peer can therefore catch up even if entries are written as fast as the snapshot is
/// sent. A node reads all these entries at startup.
inline constexpr std::uint64_t kept_log_bytes = 1024 * 1024 * 1024;

/// Bytes of sends waiting to be written or for space in a full queue; see `NodeOptions::max_waiting_bytes`.
inline constexpr std::uint64_t max_waiting_bytes_default = 256 * 1024 * 1024;
inline constexpr std::uint64_t max_waiting_bytes_min = 1024 * 1024;

/// The certificate in a cluster's credentials file; see `create_cluster_credentials`.
inline constexpr std::size_t certificate_hosts_max = 256;
inline constexpr std::chrono::milliseconds certificate_lifetime_min = 1s;
inline constexpr std::chrono::milliseconds certificate_lifetime_default = 730 * 24h;
inline constexpr std::chrono::milliseconds certificate_lifetime_max = 3'650 * 24h;
inline constexpr std::chrono::milliseconds certificate_backdating = 24h;
inline constexpr std::chrono::milliseconds authority_lifetime = std::chrono::years(30);
/// Enough for `certificate_hosts_max` names of the greatest length.
inline constexpr std::size_t credentials_file_size_max = 128 * 1024;

/// While a lease is live, a timestamp is logged at least this often (S2).
inline constexpr std::chrono::milliseconds stamp_interval = 10s;
/// How far the wall clock may get ahead of the monotonic clock before `clock_suspect` is raised (S64).
inline constexpr std::chrono::milliseconds clock_suspect_jump = 24h;
/// How far a leader's wall clock may be ahead of the voters' median before the median is used instead.
inline constexpr std::chrono::milliseconds clock_lead_max = 10s;

inline constexpr std::size_t memory_budget_default = 64 * 1024 * 1024;
inline constexpr std::size_t memory_budget_min = 4 * 1024 * 1024;

}  // namespace peerq::limits

#include "peerq/base/header_end.ipp"
