#pragma once
// The fields of the API's results. C's records, the reports that travel on the wire, and the dashboard's JSON
// are written from these lists. No header of the API includes this one, so it costs applications nothing. It
// is not part of the stable API, but the names that reach C's records are.
#include "peerq/base/header_begin.ipp"

#include <concepts>
#include <cstdint>
#include <functional>
#include <string_view>
#include <type_traits>

#include "peerq/backup.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/bridge_status.hpp"
#include "peerq/cluster_status.hpp"
#include "peerq/dead_letter.hpp"
#include "peerq/dead_letter_search.hpp"
#include "peerq/engine/commands/fields.hpp"
#include "peerq/metrics.hpp"
#include "peerq/queue.hpp"
#include "peerq/topic.hpp"

namespace peerq::detail {

/// What the type of a field does not say about it.
enum class FieldForm : std::uint8_t {
  plain,
  bytes,   ///< Its strings come from a user, and need not be text.
  secret,  ///< It gives a right to whoever reads it, so the dashboard leaves it out.
  merged,  ///< It is a struct whose fields are shown among those of its owner.
};

template <class T>
struct ResultField {
  /// In C, a time or a duration also gets its unit, as in `sent_at_ms`.
  std::string_view name;
  T& value;
  FieldForm form = FieldForm::plain;
  /// The items of a list in C are records. If they are not structs, this names their only field.
  std::string_view item_name = "value";
};
template <class T, class... Rest>
ResultField(std::string_view, T&, Rest...) -> ResultField<T>;

template <class Self, class Struct>
concept MaybeConst = std::same_as<const Self, const Struct>;

#define PEERQ_FIELD(member) (ResultField{#member, self.member})
#define PEERQ_BYTES(member) (ResultField{#member, self.member, FieldForm::bytes})
#define PEERQ_MERGED(member) (ResultField{#member, self.member, FieldForm::merged})

// Messages.

void list_fields(MaybeConst<PastFailure> auto& self, auto visit) {
  visit(PEERQ_FIELD(queue), PEERQ_FIELD(cause), PEERQ_BYTES(error), PEERQ_FIELD(attempts), PEERQ_FIELD(at));
}
void list_fields(MaybeConst<Failure> auto& self, auto visit) {
  visit(ResultField{"failure_cause", self.cause}, PEERQ_BYTES(last_error),
        ResultField{"source_queue", self.source}, ResultField{"origin_queue", self.origin},
        ResultField{"failure_attempts", self.attempts}, ResultField{"failures", self.history});
}
void list_fields(MaybeConst<MessageSummary> auto& self, auto visit) {
  visit(PEERQ_FIELD(id), PEERQ_FIELD(status), PEERQ_BYTES(body), PEERQ_FIELD(attributes), PEERQ_FIELD(size),
        PEERQ_FIELD(attempt), PEERQ_FIELD(receive_count), PEERQ_FIELD(priority), PEERQ_BYTES(group_id),
        PEERQ_BYTES(unique_key), PEERQ_FIELD(sent_at), PEERQ_FIELD(due_at), PEERQ_FIELD(expires_at),
        PEERQ_FIELD(lease_left), PEERQ_MERGED(failure), PEERQ_FIELD(applied), PEERQ_BYTES(reply_to),
        PEERQ_BYTES(correlation_id), PEERQ_FIELD(is_dead_letter));
}
void list_fields(MaybeConst<ListPage> auto& self, auto visit) {
  visit(PEERQ_FIELD(messages), PEERQ_FIELD(applied), PEERQ_FIELD(next), PEERQ_FIELD(missing_shards));
}
void list_fields(MaybeConst<Hold> auto& self, auto visit) {
  visit(PEERQ_FIELD(kind), PEERQ_FIELD(until), ResultField{"receipt", self.receipt, FieldForm::secret});
}
void list_fields(MaybeConst<Explanation> auto& self, auto visit) {
  visit(PEERQ_FIELD(status), PEERQ_BYTES(group_id), PEERQ_FIELD(holds));
}
void list_fields(MaybeConst<Deleted> auto& self, auto visit) {
  visit(PEERQ_FIELD(already_gone), PEERQ_FIELD(requester_gone), PEERQ_FIELD(group_parked));
}
void list_fields(MaybeConst<RequestOutcome> auto& self, auto visit) {
  visit(PEERQ_FIELD(id), PEERQ_FIELD(kind), PEERQ_BYTES(result), PEERQ_FIELD(attributes), PEERQ_FIELD(cause),
        PEERQ_BYTES(error));
}

// Queues and topics.

void list_fields(MaybeConst<QueueStatistics> auto& self, auto visit) {
  visit(PEERQ_FIELD(ready), PEERQ_FIELD(delayed), PEERQ_FIELD(in_flight), PEERQ_FIELD(parked),
        PEERQ_FIELD(held), PEERQ_FIELD(parked_groups), PEERQ_FIELD(paused_groups), PEERQ_FIELD(moving),
        PEERQ_FIELD(bytes), PEERQ_FIELD(sent), PEERQ_FIELD(arrived), PEERQ_FIELD(received),
        PEERQ_FIELD(redelivered), PEERQ_FIELD(deleted), PEERQ_FIELD(expired), PEERQ_FIELD(dead_lettered),
        PEERQ_FIELD(purged), PEERQ_FIELD(cancelled), PEERQ_FIELD(dropped), PEERQ_FIELD(redriven),
        PEERQ_FIELD(oldest_age), PEERQ_FIELD(paused), PEERQ_FIELD(at_in_flight_cap),
        PEERQ_FIELD(window_closed), PEERQ_FIELD(at_rate_limit), PEERQ_FIELD(missing_shards),
        PEERQ_FIELD(duplicates));
}
void list_fields(MaybeConst<Drained> auto& self, auto visit) { visit(PEERQ_FIELD(parked)); }
void list_fields(MaybeConst<GroupSummary> auto& self, auto visit) {
  visit(PEERQ_BYTES(group_id), PEERQ_FIELD(messages), PEERQ_FIELD(ready), PEERQ_FIELD(in_flight),
        PEERQ_FIELD(open), PEERQ_FIELD(paused), PEERQ_FIELD(parked), PEERQ_FIELD(held_until),
        PEERQ_FIELD(blocked_by), PEERQ_FIELD(parked_by_failure), PEERQ_BYTES(last_error));
}
void list_fields(MaybeConst<GroupPage> auto& self, auto visit) {
  visit(PEERQ_FIELD(groups), PEERQ_BYTES(next), PEERQ_FIELD(missing_shards));
}
void list_fields(MaybeConst<ScheduleSummary> auto& self, auto visit) {
  visit(PEERQ_FIELD(name), PEERQ_FIELD(specification), PEERQ_FIELD(zone), PEERQ_FIELD(missed),
        PEERQ_FIELD(next), PEERQ_FIELD(sent), PEERQ_FIELD(lost), PEERQ_FIELD(missed_runs));
}
void list_fields(MaybeConst<Subscription> auto& self, auto visit) {
  visit(PEERQ_FIELD(queue), ResultField{"subjects", self.subjects, FieldForm::bytes, "prefix"},
        PEERQ_FIELD(type), PEERQ_FIELD(max_message_size), PEERQ_FIELD(deduplication_mode),
        PEERQ_FIELD(deduplication_window), PEERQ_FIELD(deduplication_scope), PEERQ_FIELD(drops_oldest),
        PEERQ_FIELD(time_to_live));
}
void list_fields(MaybeConst<TopicDescription> auto& self, auto visit) {
  visit(PEERQ_FIELD(name), PEERQ_FIELD(type), PEERQ_FIELD(partitions), PEERQ_FIELD(placement),
        PEERQ_FIELD(family), ResultField{"created_at", self.created}, PEERQ_FIELD(subscriptions));
}
void list_fields(MaybeConst<TopicStatistics> auto& self, auto visit) {
  visit(PEERQ_FIELD(published), PEERQ_FIELD(unmatched));
}

// Dead letters.

void list_fields(MaybeConst<Retried> auto& self, auto visit) { visit(PEERQ_FIELD(queue), PEERQ_FIELD(id)); }
void list_fields(MaybeConst<RedriveStatus> auto& self, auto visit) {
  visit(PEERQ_FIELD(moved), PEERQ_FIELD(skipped), PEERQ_FIELD(failed), PEERQ_FIELD(last_error),
        PEERQ_FIELD(finished), ResultField{"started_at", self.started}, PEERQ_FIELD(target),
        PEERQ_FIELD(rate), PEERQ_FIELD(total), PEERQ_FIELD(stopped));
}
void list_fields(MaybeConst<DeadLetterProgress> auto& self, auto visit) {
  visit(PEERQ_FIELD(snapshot), PEERQ_FIELD(next), PEERQ_FIELD(examined), PEERQ_FIELD(total));
}
void list_fields(MaybeConst<DeadLetterPage> auto& self, auto visit) {
  visit(PEERQ_FIELD(messages), PEERQ_MERGED(progress));
}
void list_fields(MaybeConst<DeadLetterGroup> auto& self, auto visit) {
  visit(PEERQ_FIELD(cause), PEERQ_FIELD(reason), PEERQ_FIELD(count), PEERQ_BYTES(example),
        PEERQ_FIELD(newest));
}
void list_fields(MaybeConst<DeadLetterSource> auto& self, auto visit) {
  visit(PEERQ_FIELD(queue), PEERQ_FIELD(count));
}
void list_fields(MaybeConst<DeadLetterCounts> auto& self, auto visit) {
  visit(PEERQ_FIELD(groups), PEERQ_FIELD(matched), PEERQ_FIELD(other), PEERQ_MERGED(progress),
        PEERQ_FIELD(sources));
}
void list_fields(MaybeConst<DeadLetterChanges> auto& self, auto visit) {
  visit(PEERQ_FIELD(done), PEERQ_FIELD(failed), PEERQ_FIELD(last_error), PEERQ_MERGED(progress));
}

// Nodes and clusters.

void list_fields(MaybeConst<BackupSummary> auto& self, auto visit) {
  visit(PEERQ_FIELD(bytes), PEERQ_FIELD(omissions));
}
void list_fields(MaybeConst<PeerStatus> auto& self, auto visit) {
  visit(PEERQ_FIELD(id), PEERQ_FIELD(address), PEERQ_FIELD(stage), PEERQ_FIELD(votes), PEERQ_FIELD(is_this),
        PEERQ_FIELD(serves), PEERQ_FIELD(drained), PEERQ_FIELD(lag), PEERQ_FIELD(lag_bytes),
        PEERQ_FIELD(silent_for), PEERQ_FIELD(term), PEERQ_FIELD(applied), PEERQ_FIELD(digest),
        PEERQ_FIELD(reachable), PEERQ_FIELD(problem), PEERQ_FIELD(is_disk_slow), PEERQ_FIELD(is_disk_low),
        PEERQ_FIELD(cut_off_from), PEERQ_FIELD(zone));
}
void list_fields(MaybeConst<ReplicaSummary> auto& self, auto visit) {
  visit(PEERQ_FIELD(id), PEERQ_FIELD(peer), PEERQ_FIELD(stage), PEERQ_FIELD(is_lost), PEERQ_FIELD(lag_bytes),
        PEERQ_FIELD(reachable), PEERQ_FIELD(problem));
}
void list_fields(MaybeConst<ShardSummary> auto& self, auto visit) {
  visit(PEERQ_FIELD(id), PEERQ_FIELD(leader), PEERQ_FIELD(replicas), PEERQ_FIELD(queues), PEERQ_FIELD(bytes),
        PEERQ_FIELD(operations_per_second), PEERQ_FIELD(is_idle));
}

// Reports. These and `QueueStatistics` travel between releases in this order, so a new field goes last.

void list_fields(MaybeConst<Readiness> auto& self, auto visit) {
  visit(PEERQ_FIELD(alive), PEERQ_FIELD(ready), PEERQ_FIELD(reason), PEERQ_FIELD(without_quorum));
}
void list_fields(MaybeConst<BridgeStatus> auto& self, auto visit) {
  visit(PEERQ_FIELD(name), PEERQ_FIELD(source), PEERQ_FIELD(target), PEERQ_FIELD(state),
        PEERQ_FIELD(last_error), PEERQ_FIELD(last_error_at), PEERQ_FIELD(last_success_at),
        PEERQ_FIELD(backlog), PEERQ_FIELD(oldest_age), PEERQ_FIELD(forwarded), PEERQ_FIELD(rejected),
        PEERQ_FIELD(possible_repeats));
}
void list_fields(MaybeConst<MetricsOptions> auto& self, auto visit) {
  visit(PEERQ_FIELD(max_queues), PEERQ_FIELD(max_users));
}
void list_fields(MaybeConst<QueueMetrics> auto& self, auto visit) {
  visit(PEERQ_FIELD(name), PEERQ_FIELD(partition), PEERQ_FIELD(is_leader), PEERQ_MERGED(statistics));
}
void list_fields(MaybeConst<QueueTotals> auto& self, auto visit) {
  visit(PEERQ_FIELD(queues), PEERQ_FIELD(ready), PEERQ_FIELD(delayed), PEERQ_FIELD(in_flight),
        PEERQ_FIELD(parked), PEERQ_FIELD(bytes), PEERQ_FIELD(oldest_age));
}
void list_fields(MaybeConst<UsageMetrics> auto& self, auto visit) {
  visit(PEERQ_FIELD(requests), PEERQ_FIELD(bytes_in), PEERQ_FIELD(bytes_out));
}
void list_fields(MaybeConst<UserMetrics> auto& self, auto visit) {
  visit(PEERQ_FIELD(id), PEERQ_FIELD(name), PEERQ_FIELD(usage));
}
void list_fields(MaybeConst<LatencyHistogram> auto& self, auto visit) {
  visit(PEERQ_FIELD(buckets), PEERQ_FIELD(count), PEERQ_FIELD(sum));
}
void list_fields(MaybeConst<DiskMetrics> auto& self, auto visit) {
  visit(PEERQ_FIELD(used_bytes), PEERQ_FIELD(free_bytes), PEERQ_FIELD(limit_bytes),
        PEERQ_FIELD(send_room_bytes), PEERQ_FIELD(is_slow), PEERQ_FIELD(is_low), PEERQ_FIELD(refusals));
}
void list_fields(MaybeConst<MemoryMetrics> auto& self, auto visit) {
  visit(PEERQ_FIELD(resident_bytes), PEERQ_FIELD(budget_bytes), PEERQ_FIELD(unsaved_bytes),
        PEERQ_FIELD(waiting_bytes));
}
void list_fields(MaybeConst<ShardMetrics> auto& self, auto visit) {
  visit(PEERQ_FIELD(name), PEERQ_FIELD(leader), PEERQ_FIELD(is_leader), PEERQ_FIELD(is_stopped),
        PEERQ_FIELD(term), PEERQ_FIELD(elections), PEERQ_FIELD(applied), PEERQ_FIELD(lag),
        PEERQ_FIELD(follower_lag));
}
void list_fields(MaybeConst<LinkMetrics> auto& self, auto visit) {
  visit(PEERQ_FIELD(peer), PEERQ_FIELD(is_connected));
}
void list_fields(MaybeConst<Metrics> auto& self, auto visit) {
  visit(PEERQ_FIELD(queues), PEERQ_FIELD(queues_omitted), PEERQ_FIELD(totals), PEERQ_FIELD(users),
        PEERQ_FIELD(users_omitted), PEERQ_FIELD(usage), PEERQ_FIELD(send_latency), PEERQ_FIELD(failed_sends),
        PEERQ_FIELD(commit_latency), PEERQ_FIELD(disk), PEERQ_FIELD(memory), PEERQ_FIELD(shards),
        PEERQ_FIELD(spread_shards), PEERQ_FIELD(links), PEERQ_FIELD(checkpoint_latency),
        PEERQ_FIELD(tolerated_failures));
}

#undef PEERQ_FIELD
#undef PEERQ_BYTES
#undef PEERQ_MERGED

template <class T>
concept ListedResult = requires(T& result) { list_fields(result, nullptr); };

/// Calls `visit` with the `ResultField` of each field, in the order of their declarations.
template <ListedResult Struct, class Visit>
void for_each_result_field(Struct& result, Visit&& visit) {
  list_fields(result, [&visit]<class... T>(const ResultField<T>&... fields) {
    using Plain = std::remove_const_t<Struct>;
    static_assert(
        engine::detail::BeginsWithFields<Plain, T&...> && !engine::detail::HasFurtherField<Plain, T&...>,
        "`list_fields` must list every field of the struct, in the order of their declarations");
    // The types alone do not show that two fields of one type are swapped, or that one is listed twice.
    const void* previous = nullptr;
    for (const void* address : {static_cast<const void*>(&fields.value)...}) {
      PEERQ_ASSERT(previous == nullptr || std::less()(previous, address));
      previous = address;
    }
    (visit(fields), ...);
  });
}

}  // namespace peerq::detail

#include "peerq/base/header_end.ipp"
