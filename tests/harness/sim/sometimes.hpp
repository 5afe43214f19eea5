#pragma once
// Situations that cluster simulations should reach, counted over all runs. One that is never reached is
// untested.

#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace peerq::test {

// clang-format off
#define PEERQ_SOMETIMES(X) \
  X(leader_killed_with_entries_under_way) X(old_entries_at_election) X(stale_tail_rejoined) \
  X(state_received) X(state_over_stale_tail) X(send_repeated) X(send_repeated_at_new_leader) \
  X(send_given_up) X(duplicate_known_to_new_leader) X(lease_ended_without_leader) \
  X(killed_after_dead_letter) X(disk_full_on_follower) X(delete_with_stale_receipt) \
  X(leader_replaced_while_paused) X(calendar_of_leader_set) X(calendars_of_all_set) \
  X(power_cut_after_answer) \
  X(peer_added) X(peer_promoted) X(peer_removed) X(peer_replaced) X(peer_upgraded) X(log_replayed) \
  X(shard_rebuilt) X(majority_alone_served) \
  X(coins_paid) X(coins_rejected) X(coins_redriven) X(coins_kicked) X(coins_released) X(queue_purged) \
  X(message_cancelled) X(queue_updated) X(queue_replaced) X(request_answered) X(schedule_run) \
  X(queue_paused) X(users_changed) X(leadership_handed_over) X(counters_added_up) X(stale_state_read) \
  X(redrive_stopped) X(message_taken_at_once) X(group_parked) X(window_closed) X(deliveries_limited) \
  X(sender_waited) X(bound_lease_ended) X(home_asked) X(peer_drained) \
  X(unanswered_send_stored) X(unanswered_send_dropped) X(slow_catch_up_by_snapshot) X(slow_catch_up_by_log) \
  X(clients_left_frozen_leader) X(clients_left_isolated_leader) X(follower_frozen) X(leader_cut_briefly) \
  X(replica_moved) X(replica_replaced) X(replica_rebuilt) X(shard_leader_with_stale_root) \
  X(shared_queue_spread) X(part_split) X(queue_spread_again) X(fault_while_creating) \
  X(fault_while_announcing) X(fault_while_sealing) X(fault_while_forwarding) X(fault_while_draining) \
  X(lease_held_across_seal) X(duplicate_found_across_seal) X(request_repeated_across_seal) \
  X(shard_holder_added) X(shard_holder_removed) X(shard_holder_replaced) X(shard_holder_drained) \
  X(batch_failed_in_part) X(dead_letter_crossed_shards) \
  X(retry_after_session_refused) X(send_to_deleted_queue_refused) X(healthy_shard_served_during_fault) \
  X(instance_joined) X(instance_replaced_itself) X(zone_lost_directories) X(instance_left) \
  X(two_left_at_once) X(leaver_lost_directory) X(voters_in_three_zones) X(all_listed_lost_directories) \
  X(started_without_volumes) X(all_closed_at_once) X(scaled_to_zero_with_disks) \
  X(publish_repeated) X(publish_during_change) X(publish_refused_by_subscriber) \
  X(unanswered_publish_stored) X(unanswered_publish_dropped) X(subscription_change_repeated) \
  X(holder_kept) X(holder_replaced) X(holder_listed) \
  X(instance_only_closed) X(machine_lost) X(returned_after_takeover) X(all_old_instances_left) \
  X(rolled_back) X(founders_joined_caller) X(second_cluster_yielded) \
  X(all_replaced_late) X(scaled_to_zero_and_one) X(last_voter_restarted) X(rejoined_after_leave) \
  X(two_voters_lost) X(lasting_peers_rebooted) \
  X(killed_while_others_leave) X(fault_while_joining)
// clang-format on

enum class Sometimes : std::uint8_t {
#define PEERQ_X(name) name,
  PEERQ_SOMETIMES(PEERQ_X)
#undef PEERQ_X
      count
};

/// The runs of `ClusterLife`, `SpreadLife`, `DeploymentLife`, `TopicLife` and `ServiceLife`.
enum class RunKind : std::uint8_t { shared, spread, deployment, topics, service };

/// The kind of run that must reach the situation.
constexpr RunKind run_kind_of(Sometimes situation) noexcept {
  if (situation >= Sometimes::instance_only_closed) return RunKind::service;
  if (situation >= Sometimes::publish_repeated) return RunKind::topics;
  if (situation >= Sometimes::instance_joined) return RunKind::deployment;
  return situation >= Sometimes::replica_moved ? RunKind::spread : RunKind::shared;
}

/// How often each was reached; plain data, so that it can be passed between processes.
using Met = std::array<std::uint64_t, static_cast<std::size_t>(Sometimes::count)>;

inline std::string_view name_of(Sometimes situation) noexcept {
  constexpr std::string_view names[] = {
#define PEERQ_X(name) #name,
      PEERQ_SOMETIMES(PEERQ_X)
#undef PEERQ_X
  };
  return names[static_cast<std::size_t>(situation)];
}

}  // namespace peerq::test
