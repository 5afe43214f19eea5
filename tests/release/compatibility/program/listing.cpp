#include "listing.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstdint>
#include <optional>

namespace compatibility {

namespace {

using namespace peerq;
using TimePoint = std::chrono::system_clock::time_point;

template <class Enum>
int number(Enum value) {
  return static_cast<int>(value);
}

std::string text(std::uint64_t value) { return std::to_string(value); }
std::string text(Milliseconds time) { return fmt::format("{}ms", time.count()); }
std::string text(TimePoint time) { return text(std::chrono::floor<Milliseconds>(time.time_since_epoch())); }
template <class T>
std::string text(const std::optional<T>& value) {
  return value ? text(*value) : "none";
}

void print_options(const QueueOptions& of) {
  fmt::print("  type {} durability {} sync {} partitions {} size {} depth {} bytes {} overflow {}\n",
             number(of.type), number(of.durability), text(of.sync_interval), of.partitions,
             of.max_message_size, text(of.max_messages), text(of.max_bytes), number(of.overflow));
  fmt::print("  visibility {} lease {} delay {} ttl {} retention {}\n", text(of.visibility_timeout),
             text(of.max_lease_time), text(of.delay), text(of.time_to_live), text(of.retention));
  fmt::print("  receives {} dead letters '{}' {} retry {} {} {} {} poison {}\n", of.max_receives,
             of.dead_letter_queue, of.dead_letter_expired, text(of.retry.base), text(of.retry.cap),
             of.retry.factor_thousandths, of.retry.jitter_thousandths, number<Poison>(of.poison));
  fmt::print("  in flight {} {} priority {} {} aging {} rate {} {} group rate {} {}\n", of.max_in_flight,
             of.max_in_flight_per_group, number(of.priority_mode), fmt::join(of.weights, ","),
             text(of.priority_aging), of.rate.per_second_thousandths, of.rate.burst,
             of.group_rate.per_second_thousandths, of.group_rate.burst);
  fmt::print("  deduplication {} {} {}\n", text(of.deduplication_window), number(of.deduplication_scope),
             of.content_based_deduplication);
  for (const auto& one : of.windows)
    fmt::print("  window {} {} {} {}\n", one.zone, one.from.count(), one.to.count(), one.days);
  for (const auto& [key, value] : of.tags) {
    // From 0.6.0 on, the library adds this tag to a FIFO queue that parks its groups.
    if (key != "peerq:poison") fmt::print("  tag {}={}\n", key, value);
  }
}

void print_statistics(const QueueStatistics& of) {
  fmt::print(
      "  ready {} delayed {} in flight {} parked {} held {} groups {} {} bytes {} paused {} closed {}\n",
      of.ready, of.delayed, of.in_flight, of.parked, of.held, of.parked_groups, of.paused_groups, of.bytes,
      of.paused, of.window_closed);
  fmt::print("  sent {} arrived {} received {} redelivered {} deleted {} expired {}\n", of.sent, of.arrived,
             of.received, of.redelivered, of.deleted, of.expired);
  fmt::print("  dead-lettered {} purged {} cancelled {} dropped {} redriven {}\n", of.dead_lettered,
             of.purged, of.cancelled, of.dropped, of.redriven);
}

void print_message(const MessageSummary& of, bool is_exact) {
  fmt::print("  message '{}' status {} size {} attempt {} receives {} priority {} group '{}'\n",
             printable(of.body), number(of.status), of.size, of.attempt, of.receive_count, of.priority,
             of.group_id);
  if (is_exact)
    fmt::print("    id {} sent {} due {} expires {}\n", to_string(of.id), text(of.sent_at), text(of.due_at),
               text(of.expires_at));
  for (const auto& [key, value] : of.attributes) fmt::print("    attribute {}={}\n", key, value);
  const Failure& failure = of.failure;
  if (failure.cause != FailureCause::none || !failure.last_error.empty()) {
    fmt::print("    failure {} '{}' source '{}' origin '{}' attempts {}\n", number(failure.cause),
               failure.last_error, failure.source, failure.origin, failure.attempts);
  }
  for (const PastFailure& past : failure.history)
    fmt::print("    failed in {}: {} '{}' attempts {}\n", past.queue, number(past.cause), past.error,
               past.attempts);
}

void print_queue(const Queue& queue, TimePoint exact_before) {
  fmt::print("queue {}\n", queue.name());
  print_options(queue.options().value());
  print_statistics(queue.statistics().value());
  const ListPage page = queue.list({.max_messages = 1'000}).value();
  for (const MessageSummary& message : page.messages) print_message(message, message.sent_at < exact_before);
  const GroupPage groups = queue.list_groups().value();
  for (const GroupSummary& of : groups.groups) {
    fmt::print("  group {} messages {} ready {} in flight {} open {} paused {} parked {} held {}\n",
               of.group_id, of.messages, of.ready, of.in_flight, of.open, of.paused, of.parked,
               of.held_until.has_value());
  }
  for (const ScheduleSummary& of : queue.schedules().value()) {
    fmt::print("  schedule {} '{}' {} missed {} next {} sent {} lost {} skipped {}\n", of.name,
               of.specification, of.zone, number(of.missed),
               exact_before == TimePoint() ? "-" : text(of.next), of.sent, of.lost, of.missed_runs);
  }
  if (const auto of = queue.redrive_status().value())
    fmt::print("  redrive moved {} skipped {} failed {} finished {}\n", of->moved, of->skipped, of->failed,
               of->finished);
}

}  // namespace

std::string printable(std::string_view bytes) {
  const auto is_printable = [](char one) { return one >= ' ' && one <= '~'; };
  if (bytes.size() <= 40 && std::all_of(bytes.begin(), bytes.end(), is_printable)) return std::string(bytes);
  std::uint64_t hash = 0;
  for (const char one : bytes) hash = hash * 1'000'003 + static_cast<unsigned char>(one);
  return fmt::format("{} bytes, hash {:x}", bytes.size(), hash);
}

void print_listing(QueueService& service, const std::string& prefix, TimePoint exact_before) {
  for (const QueueDescription& one : service.list_queues({.prefix = prefix}).value())
    print_queue(service.open_queue(one.name).value(), exact_before);
  for (const UserDescription& user : service.list_users().value()) {
    if (!user.name.starts_with(prefix)) continue;
    fmt::print("user {} administrator {} password {} keys {}\n", user.name, user.administrator,
               user.has_password, fmt::join(user.keys, ","));
    for (const auto& [pattern, rights] : user.rights) fmt::print("  rights {} {}\n", pattern, rights.bits());
  }
}

}  // namespace compatibility
