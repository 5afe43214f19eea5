#include "http/dashboard/views.hpp"

#include <algorithm>

#include "http/encoding.hpp"
#include "peerq/detail/message_display.hpp"

namespace peerq::http::dashboard {
namespace {

/// How many bytes of each body a list of messages shows.
constexpr std::size_t preview_size = 160;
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
  if (error == errc::ok) return view;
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
  view["visibility_timeout"] = view_of_value(options.visibility_timeout);
  view["retention"] = view_of_value(options.retention);
  view["max_messages"] = view_of_value(options.max_messages);
  view["max_receives"] = options.max_receives;
  view["dead_letter_queue"] = options.dead_letter_queue;
  view["max_bytes"] = view_of_value(options.max_bytes);
  view["max_message_size"] = view_of_value(options.max_message_size);
  view["overflow"] = peerq::detail::enum_word(options.overflow);
  view["max_in_flight"] = options.max_in_flight;
  view["max_in_flight_per_group"] = options.max_in_flight_per_group;
  view["rate"] = static_cast<double>(options.rate.per_second_thousandths) / 1'000;
  view["group_rate"] = static_cast<double>(options.group_rate.per_second_thousandths) / 1'000;
  view["delay"] = view_of_value(options.delay);
  view["time_to_live"] = view_of_value(options.time_to_live);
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

Json view_of(const Attributes& attributes) {
  Json view = Json::array();
  for (const auto& [name, value] : attributes)
    view.push_back({{"name", name}, {"value", view_of_bytes(value)}});
  return view;
}

Json view_of(const BridgeStatus& bridge) {
  Json view = view_of_fields(bridge);
  view["healthy"] = bridge.is_healthy();
  return view;
}

Json view_of(const GroupSummary& group) {
  Json view = view_of_fields(group);
  view["key"] = to_hex(group.group_id);
  return view;
}

Json view_of(const MessageSummary& message) {
  Json view = view_of_fields(message);
  view["body"] = view_of_bytes(message.body, preview_size);
  view.erase("attributes");
  view["may_wait_for_retry"] = message.may_wait_for_retry();
  if (const auto receives = peerq::detail::receives_before_death(message))
    view["receives_before_death"] = *receives;
  return view;
}

Json detailed_view_of(const MessageSummary& message) {
  Json view = view_of(message);
  view["body"] = view_of_bytes(message.body, body_shown_max);
  const auto attributes = peerq::detail::split_attributes(message.attributes);
  view["attributes"] = view_of(attributes.user);
  if (!attributes.subject.empty()) view["subject"] = view_of_bytes(attributes.subject);
  view["first_sent_at"] = view_of_value(attributes.first_sent_at);
  view["sqs_deduplication_id"] = view_of_bytes(attributes.sqs_deduplication_id);
  view["sqs_trace_header"] = view_of_bytes(attributes.sqs_trace_header);
  return view;
}

}  // namespace peerq::http::dashboard
