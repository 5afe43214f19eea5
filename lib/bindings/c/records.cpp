#include "bindings/c/records.hpp"

#include "api/consumer/crashing_jobs.hpp"
#include "peerq/base/queue_counters.hpp"
#include "peerq/detail/enum_words.hpp"

namespace peerq::c {

namespace {

std::string_view cause_field(FailureCause cause) {
  return cause == FailureCause::none ? std::string_view("") : detail::enum_word(cause);
}

void describe_attributes(const RecordWriter& out, const Attributes& attributes) {
  const RecordWriter keyed = out.part("attribute");
  for (const auto& [key, value] : attributes) keyed.put(key, value);
}

void describe_failure(const RecordWriter& out, const Failure& failure) {
  out.put("failure_cause", cause_field(failure.cause));
  out.put("last_error", failure.last_error);
  out.put("source_queue", failure.source);
  out.put("origin_queue", failure.origin);
  out.put("failure_attempts", failure.attempts);
  for (const PastFailure& past : failure.history) {
    const RecordWriter item = out.add_item("failures");
    item.put("queue", past.queue);
    item.put("cause", cause_field(past.cause));
    item.put("error", past.error);
    item.put("attempts", past.attempts);
    item.put("at_ms", past.at);
  }
}

void describe_totals(const RecordWriter& out, const QueueTotals& totals) {
  out.put("queues", totals.queues);
  out.put("ready", totals.ready);
  out.put("delayed", totals.delayed);
  out.put("in_flight", totals.in_flight);
  out.put("parked", totals.parked);
  out.put("bytes", totals.bytes);
  out.put("oldest_age_ms", totals.oldest_age);
}

void describe_usage(const RecordWriter& out, const UsageMetrics& usage) {
  out.put("requests", usage.requests);
  out.put("bytes_in", usage.bytes_in);
  out.put("bytes_out", usage.bytes_out);
}

void describe_latency(const RecordWriter& out, const LatencyHistogram& latency) {
  out.put("count", latency.count);
  out.put("sum_us", latency.sum.count());
  for (std::size_t i = 0; i < latency.buckets.size(); ++i) {
    const RecordWriter item = out.add_item("buckets");
    if (i < LatencyHistogram::bounds_us.size()) item.put("bound_us", LatencyHistogram::bounds_us[i]);
    item.put("count", latency.buckets[i]);
  }
}

void describe_disk(const RecordWriter& out, const DiskMetrics& disk) {
  out.put("used_bytes", disk.used_bytes);
  out.put("free_bytes", disk.free_bytes);
  out.put("limit_bytes", disk.limit_bytes);
  out.put("send_room_bytes", disk.send_room_bytes);
  out.put("is_slow", disk.is_slow);
  out.put("is_low", disk.is_low);
  out.put("refusals", disk.refusals);
}

void describe_memory(const RecordWriter& out, const MemoryMetrics& memory) {
  out.put("resident_bytes", memory.resident_bytes);
  out.put("budget_bytes", memory.budget_bytes);
  out.put("unsaved_bytes", memory.unsaved_bytes);
  out.put("waiting_bytes", memory.waiting_bytes);
}

void describe_shard(const RecordWriter& out, const ShardMetrics& shard) {
  out.put("name", shard.name);
  out.put("leader", shard.leader);
  out.put("is_leader", shard.is_leader);
  out.put("is_stopped", shard.is_stopped);
  out.put("term", shard.term);
  out.put("elections", shard.elections);
  out.put("applied", shard.applied);
  out.put("lag", shard.lag);
  out.put("follower_lag", shard.follower_lag);
}

}  // namespace

void RecordWriter::put(std::string_view name, std::string_view text) const {
  record_.pairs.emplace_back(prefix_ + std::string(name), text);
}

void RecordWriter::put(std::string_view name, Milliseconds duration) const { put(name, duration.count()); }

void RecordWriter::put(std::string_view name, std::chrono::system_clock::time_point time) const {
  put(name, std::chrono::duration_cast<Milliseconds>(time.time_since_epoch()));
}

RecordWriter RecordWriter::part(std::string_view name) const {
  return RecordWriter(record_, prefix_ + std::string(name) + '.');
}

RecordWriter RecordWriter::add_item(std::string_view list) const {
  auto& items = record_.lists[prefix_ + std::string(list)];
  RecordHandle& item = *items.emplace_back(std::make_unique<RecordHandle>());
  item.is_borrowed = true;
  return RecordWriter(item);
}

void describe(const RecordWriter& out, const Delivery& message) {
  out.put("id", to_string(message.id()));
  out.put("receipt", message.receipt());
  out.put("queue", message.queue_name());
  out.put("attempt", message.attempt());
  out.put("receive_count", message.receive_count());
  out.put("priority", message.priority());
  out.put("sent_at_ms", message.sent_at());
  out.put("group_id", message.group_id());
  out.put("reply_to", message.reply_to());
  out.put("correlation_id", message.correlation_id());
  describe_failure(out, message.failure());
  out.put("subject", message.subject());
  out.put("is_crash_suspect", detail::is_crash_suspect(message));
}

void describe(const RecordWriter& out, const MessageSummary& message) {
  out.put("id", to_string(message.id));
  out.put("status", detail::enum_word(message.status));
  out.put("body", message.body);
  out.put("size", message.size);
  out.put("attempt", message.attempt);
  out.put("receive_count", message.receive_count);
  out.put("priority", message.priority);
  out.put("group_id", message.group_id);
  out.put("reply_to", message.reply_to);
  out.put("correlation_id", message.correlation_id);
  const auto subject = message.attributes.find(subject_attribute);
  out.put("subject", subject == message.attributes.end() ? std::string() : subject->second);
  out.put("sent_at_ms", message.sent_at);
  out.put("due_at_ms", message.due_at);
  out.put("expires_at_ms", message.expires_at);
  out.put("lease_left_ms", message.lease_left);
  out.put("is_dead_letter", message.is_dead_letter);
  if (!message.unique_key.empty()) out.put("unique_key", message.unique_key);
  out.put("applied", message.applied);
  describe_failure(out, message.failure);
  describe_attributes(out, message.attributes);
}

void describe(const RecordWriter& out, const ListPage& page) {
  out.put("next", page.next);
  out.put("applied", page.applied);
  for (const MessageSummary& message : page.messages) describe(out.add_item("messages"), message);
}

void describe(const RecordWriter& out, const Explanation& explanation) {
  out.put("status", detail::enum_word(explanation.status));
  out.put("group_id", explanation.group_id);
  out.put("text", to_string(explanation));
  for (const Hold& hold : explanation.holds) {
    const RecordWriter item = out.add_item("holds");
    item.put("kind", detail::enum_word(hold.kind));
    item.put("until_ms", hold.until);
    item.put("receipt", hold.receipt);
  }
}

void describe(const RecordWriter& out, const Retried& retried) {
  out.put("queue", retried.queue);
  out.put("id", to_string(retried.id));
}

void describe(const RecordWriter& out, const RedriveStatus& status) {
  out.put("moved", status.moved);
  out.put("skipped", status.skipped);
  out.put("failed", status.failed);
  out.put("total", status.total);
  out.put("last_error", status.last_error == errc::ok ? std::string_view("") : name_of(status.last_error));
  out.put("finished", status.finished);
  out.put("stopped", status.stopped);
  out.put("started_at_ms", status.started);
  out.put("target", status.target);
  out.put("rate", status.rate);
}

void describe(const RecordWriter& out, const std::vector<ScheduleSummary>& schedules) {
  for (const ScheduleSummary& schedule : schedules) {
    const RecordWriter item = out.add_item("schedules");
    item.put("name", schedule.name);
    item.put("specification", schedule.specification);
    item.put("zone", schedule.zone);
    item.put("missed", detail::enum_word(schedule.missed));
    item.put("next_ms", schedule.next);
    item.put("sent", schedule.sent);
    item.put("lost", schedule.lost);
    item.put("missed_runs", schedule.missed_runs);
  }
}

void describe(const RecordWriter& out, const GroupPage& page) {
  out.put("next", page.next);
  for (const GroupSummary& group : page.groups) {
    const RecordWriter item = out.add_item("groups");
    item.put("group_id", group.group_id);
    item.put("messages", group.messages);
    item.put("ready", group.ready);
    item.put("in_flight", group.in_flight);
    item.put("open", group.open);
    item.put("paused", group.paused);
    item.put("parked", group.parked);
    item.put("held_until_ms", group.held_until);
  }
}

void describe(const RecordWriter& out, const RequestOutcome& outcome) {
  out.put("id", to_string(outcome.id));
  out.put("kind", detail::enum_word(outcome.kind));
  out.put("result", outcome.result);
  out.put("cause", cause_field(outcome.cause));
  out.put("error", outcome.error);
  describe_attributes(out, outcome.attributes);
}

void describe(const RecordWriter& out, const Deleted& deleted) {
  out.put("requester_gone", deleted.requester_gone);
  out.put("group_parked", deleted.group_parked);
}

void describe(const RecordWriter& out, const QueueStatistics& statistics) {
  for (const auto& [name, field] : detail::queue_counters<QueueStatistics>) out.put(name, statistics.*field);
  out.put("paused", statistics.paused);
  out.put("oldest_age_ms", statistics.oldest_age);
}

void describe(const RecordWriter& out, const TopicDescription& topic) {
  out.put("name", topic.name);
  out.put("type", detail::enum_word(topic.type));
  out.put("partitions", topic.partitions);
  if (topic.placement != QueuePlacement::unset) out.put("placement", detail::enum_word(topic.placement));
  out.put("created_at_ms", topic.created);
  for (const Subscription& subscription : topic.subscriptions) {
    const RecordWriter item = out.add_item("subscriptions");
    item.put("queue", subscription.queue);
    for (const std::string& prefix : subscription.subjects) item.add_item("subjects").put("prefix", prefix);
  }
}

void describe(const RecordWriter& out, const TopicStatistics& statistics) {
  out.put("published", statistics.published);
  out.put("unmatched", statistics.unmatched);
}

void describe(const RecordWriter& out, const Readiness& readiness) {
  out.put("alive", readiness.alive);
  out.put("ready", readiness.ready);
  out.put("reason", readiness.reason);
  out.put("without_quorum_ms", readiness.without_quorum);
}

void describe(const RecordWriter& out, const Metrics& metrics) {
  out.put("queues_omitted", metrics.queues_omitted);
  out.put("users_omitted", metrics.users_omitted);
  out.put("failed_sends", metrics.failed_sends);
  out.put("spread_shards", metrics.spread_shards);
  describe_totals(out.part("totals"), metrics.totals);
  describe_usage(out.part("usage"), metrics.usage);
  describe_disk(out.part("disk"), metrics.disk);
  describe_memory(out.part("memory"), metrics.memory);
  describe_latency(out.part("send_latency"), metrics.send_latency);
  describe_latency(out.part("commit_latency"), metrics.commit_latency);
  describe_latency(out.part("checkpoint_latency"), metrics.checkpoint_latency);
  for (const QueueMetrics& queue : metrics.queues) {
    const RecordWriter item = out.add_item("queues");
    item.put("name", queue.name);
    item.put("partition", queue.partition);
    item.put("is_leader", queue.is_leader);
    describe(item, queue.statistics);
  }
  for (const UserMetrics& user : metrics.users) {
    const RecordWriter item = out.add_item("users");
    item.put("id", user.id);
    item.put("name", user.name);
    describe_usage(item.part("usage"), user.usage);
  }
  for (const ShardMetrics& shard : metrics.shards) describe_shard(out.add_item("shards"), shard);
  for (const LinkMetrics& link : metrics.links) {
    const RecordWriter item = out.add_item("links");
    item.put("peer", link.peer);
    item.put("is_connected", link.is_connected);
  }
}

void describe(const RecordWriter& out, const BackupSummary& summary) {
  out.put("bytes", summary.bytes);
  out.put("omissions", summary.omissions);
}

void describe(const RecordWriter& out, const Drained& drained) { out.put("parked", drained.parked); }

}  // namespace peerq::c
