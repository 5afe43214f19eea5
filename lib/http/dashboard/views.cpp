#include "http/dashboard/views.hpp"

#include <algorithm>

#include "http/encoding.hpp"
#include "peerq/detail/enum_words.hpp"
#include "peerq/detail/message_display.hpp"

namespace peerq::http::dashboard {
namespace {

constexpr std::size_t body_shown_max = 64 * 1'024;
constexpr std::size_t hex_shown_max = 4 * 1'024;

/// Returns the length of the longest prefix that is well-formed UTF-8 without a NUL.
std::size_t text_prefix_size(std::string_view bytes) noexcept {
  return utf8_prefix_length(bytes.substr(0, bytes.find('\0')));
}

}  // namespace

Json view_of_bytes(std::string_view bytes, std::size_t limit) {
  const std::string_view head = bytes.substr(0, limit);
  std::size_t shown = text_prefix_size(head);
  // The limit may fall inside a character, which has at most four bytes.
  const bool is_text = shown == head.size() || text_prefix_size(bytes.substr(0, limit + 3)) > head.size();
  Json view;
  if (is_text) {
    view["text"] = head.substr(0, shown);
  } else {
    shown = std::min(head.size(), hex_shown_max);
    view["hex"] = to_hex(head.substr(0, shown));
  }
  view["size"] = bytes.size();
  view["truncated"] = shown < bytes.size();
  return view;
}

Json view_of(const Error& error) {
  Json view;
  view["error"] = name_of(error.code);
  view["message"] = error.detail.empty() ? text_of(error.code) : std::string_view(error.detail);
  return view;
}

Json view_of(const QueueOptions& options) {
  Json view;
  view["type"] = peerq::detail::enum_word(options.type);
  view["durability"] = peerq::detail::enum_word(options.durability);
  view["spread"] = options.placement == QueuePlacement::spread;
  view["partitions"] = options.partitions;
  view["visibility_timeout"] = scalar(options.visibility_timeout);
  view["retention"] = scalar(options.retention);
  view["max_messages"] = scalar(options.max_messages);
  view["max_receives"] = options.max_receives;
  view["dead_letter_queue"] = options.dead_letter_queue;
  view["max_bytes"] = scalar(options.max_bytes);
  view["max_message_size"] = scalar(options.max_message_size);
  view["overflow"] = peerq::detail::enum_word(options.overflow);
  view["max_in_flight"] = options.max_in_flight;
  view["max_in_flight_per_group"] = options.max_in_flight_per_group;
  view["rate"] = static_cast<double>(options.rate.per_second_thousandths) / 1'000;
  view["group_rate"] = static_cast<double>(options.group_rate.per_second_thousandths) / 1'000;
  view["delay"] = scalar(options.delay);
  view["time_to_live"] = scalar(options.time_to_live);
  view["deduplication_mode"] = peerq::detail::enum_word(options.deduplication_mode);
  view["windows"] = Json::array();
  for (const DeliveryWindow& window : options.windows) {
    Json& item = view["windows"].emplace_back();
    item["zone"] = window.zone;
    item["from"] = window.from.count();
    item["to"] = window.to.count();
    item["days"] = window.days;
  }
  return view;
}

Json view_of(const QueueStatistics& statistics) {
  Json view;
  view["ready"] = scalar(statistics.ready);
  view["delayed"] = scalar(statistics.delayed);
  view["in_flight"] = scalar(statistics.in_flight);
  view["parked"] = scalar(statistics.parked);
  view["held"] = scalar(statistics.held);
  view["parked_groups"] = scalar(statistics.parked_groups);
  view["paused_groups"] = scalar(statistics.paused_groups);
  view["bytes"] = scalar(statistics.bytes);
  view["added"] = scalar(statistics.sent + statistics.arrived);
  view["has_arrivals"] = statistics.arrived != 0;
  view["received"] = scalar(statistics.received);
  view["redelivered"] = scalar(statistics.redelivered);
  view["duplicates"] = scalar(statistics.duplicates);
  view["dead_lettered"] = scalar(statistics.dead_lettered);
  view["deleted"] = scalar(statistics.deleted);
  view["oldest_age"] = scalar(statistics.oldest_age);
  view["paused"] = statistics.paused;
  view["at_in_flight_cap"] = statistics.at_in_flight_cap;
  view["window_closed"] = statistics.window_closed;
  view["at_rate_limit"] = statistics.at_rate_limit;
  if (!statistics.missing_shards.empty()) view["missing_shards"] = statistics.missing_shards;
  return view;
}

Json view_of(const TopicDescription& topic) {
  Json view;
  view["name"] = topic.name;
  view["type"] = peerq::detail::enum_word(topic.type);
  view["spread"] = topic.placement == QueuePlacement::spread;
  view["subscriptions"] = Json::array();
  for (const Subscription& subscription : topic.subscriptions) {
    Json& item = view["subscriptions"].emplace_back();
    item["queue"] = subscription.queue;
    item["subjects"] = Json::array();
    for (const std::string& prefix : subscription.subjects) item["subjects"].push_back(view_of_bytes(prefix));
  }
  return view;
}

Json view_of(const TopicStatistics& statistics) {
  Json view;
  view["published"] = scalar(statistics.published);
  view["unmatched"] = scalar(statistics.unmatched);
  return view;
}

Json view_of(const RedriveStatus& status) {
  Json view;
  view["moved"] = scalar(status.moved);
  view["skipped"] = scalar(status.skipped);
  view["failed"] = scalar(status.failed);
  view["last_error"] = status.last_error == errc::ok ? std::string_view() : name_of(status.last_error);
  view["total"] = scalar(status.total);
  view["finished"] = status.finished;
  view["stopped"] = status.stopped;
  view["started"] = scalar(status.started);
  return view;
}

/// Leaves out the receipts of the holds, with which anyone could settle the message.
Json view_of(const Explanation& explanation) {
  Json view = Json::array();
  for (const Hold& hold : explanation.holds) {
    Json& item = view.emplace_back();
    item["kind"] = peerq::detail::enum_word(hold.kind);
    item["until"] = scalar(hold.until);
  }
  return view;
}

Json view_of(const ScheduleSummary& schedule) {
  Json view;
  view["name"] = schedule.name;
  view["specification"] = schedule.specification;
  view["zone"] = schedule.zone;
  view["next"] = scalar(schedule.next);
  view["sent"] = scalar(schedule.sent);
  view["lost"] = scalar(schedule.lost);
  view["missed"] = scalar(schedule.missed_runs);
  return view;
}

Json view_of(const GroupSummary& group) {
  Json view;
  view["key"] = to_hex(group.group_id);
  view["id"] = view_of_bytes(group.group_id);
  view["messages"] = scalar(group.messages);
  view["in_flight"] = scalar(group.in_flight);
  view["paused"] = group.paused;
  view["parked"] = group.parked;
  view["held_until"] = scalar(group.held_until);
  return view;
}

Json view_of(const MessageSummary& message) {
  Json view;
  view["id"] = to_string(message.id);
  view["state"] = peerq::detail::enum_word(message.status);
  view["size"] = scalar(message.size);
  view["receive_count"] = message.receive_count;
  view["priority"] = message.priority;
  view["group"] = view_of_bytes(message.group_id);
  view["sent_at"] = scalar(message.sent_at);
  view["expires_at"] = scalar(message.expires_at);
  view["cause"] = name_of(message.failure.cause);
  view["reason"] = view_of_bytes(message.failure.last_error);
  view["source"] = message.failure.source;
  if (const auto receives = peerq::detail::receives_before_death(message))
    view["receives_before_death"] = *receives;
  if (!message.failure.history.empty()) view["failed_at"] = scalar(message.failure.history.back().at);
  return view;
}

Json detailed_view_of(const MessageSummary& message) {
  Json view = view_of(message);
  view["body"] = view_of_bytes(message.body, body_shown_max);
  const auto attributes = peerq::detail::split_attributes(message.attributes);
  if (!attributes.subject.empty()) view["subject"] = view_of_bytes(attributes.subject);
  view["first_sent_at"] = scalar(attributes.first_sent_at);
  view["sqs_deduplication_id"] = view_of_bytes(attributes.sqs_deduplication_id);
  view["sqs_trace_header"] = view_of_bytes(attributes.sqs_trace_header);
  view["unique_key"] = view_of_bytes(message.unique_key);
  view["reply_to"] = view_of_bytes(message.reply_to);
  view["correlation_id"] = view_of_bytes(message.correlation_id);
  view["attempts"] = message.failure.attempts;
  view["attributes"] = Json::array();
  for (const auto& [name, value] : attributes.user) {
    Json& item = view["attributes"].emplace_back();
    item["name"] = name;
    item["value"] = view_of_bytes(value);
  }
  view["history"] = Json::array();
  for (const PastFailure& failure : message.failure.history) {
    Json& item = view["history"].emplace_back();
    item["queue"] = failure.queue;
    item["cause"] = name_of(failure.cause);
    item["reason"] = view_of_bytes(failure.error);
    item["at"] = scalar(failure.at);
  }
  return view;
}

Json view_of(const BridgeStatus& bridge) {
  Json view;
  view["name"] = bridge.name;
  view["source"] = bridge.source;
  view["target"] = bridge.target;
  view["state"] = name_of(bridge.state);
  view["healthy"] = bridge.is_healthy();
  view["last_error"] = bridge.last_error == errc::ok ? std::string() : bridge.last_error.text();
  view["last_error_at"] = scalar(bridge.last_error_at);
  view["last_success_at"] = scalar(bridge.last_success_at);
  view["backlog"] = scalar(bridge.backlog);
  view["oldest_age"] = scalar(bridge.oldest_age);
  view["forwarded"] = scalar(bridge.forwarded);
  view["rejected"] = scalar(bridge.rejected);
  view["possible_repeats"] = scalar(bridge.possible_repeats);
  return view;
}

}  // namespace peerq::http::dashboard
