#include "tools/peerq/export/values.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cmath>

#include "peerq/base/base64.hpp"
#include "peerq/parameters.hpp"

namespace peerq::tool::exported {

namespace {

std::string from_base64(std::string_view text) {
  auto bytes = detail::base64_decode(text, detail::Base64Padding::optional);
  if (!bytes) throw BadExportValue{"is not valid base64"};
  return std::move(*bytes);
}

/// UTF-8 without the control characters for which JSON needs six bytes.
bool is_text(std::string_view bytes) {
  bool ascii = true;
  for (const char byte : bytes) {
    const auto code = static_cast<unsigned char>(byte);
    if (code < 0x20 && byte != '\t' && byte != '\n' && byte != '\r') return false;
    ascii = ascii && code < 0x80;
  }
  if (ascii) return true;
  const Json text(bytes);
  return text.dump(-1, ' ', false, Json::error_handler_t::ignore) ==
         text.dump(-1, ' ', false, Json::error_handler_t::replace);
}

std::vector<std::string_view> words_of(QueueType) { return {"standard", "fifo"}; }
std::vector<std::string_view> words_of(Durability) { return {"sync", "interval", "memory"}; }
std::vector<std::string_view> words_of(QueuePlacement) { return {"unset", "shared", "spread"}; }
std::vector<std::string_view> words_of(Overflow) { return {"reject", "drop_oldest", "block"}; }
std::vector<std::string_view> words_of(Poison) { return {"block", "park_group"}; }
std::vector<std::string_view> words_of(PriorityMode) { return {"strict", "weighted"}; }
std::vector<std::string_view> words_of(DeduplicationScope) { return {"queue", "group"}; }

std::size_t read_choice(const Json& value, const std::vector<std::string_view>& words) {
  const std::string text = value.is_string() ? value.get<std::string>() : "";
  const auto found = std::find(words.begin(), words.end(), text);
  if (found == words.end()) refuse_value(value, fmt::format("one of {}", fmt::join(words, ", ")));
  return static_cast<std::size_t>(found - words.begin());
}

template <class Compare>
void read_pairs(const Json& value, std::map<std::string, std::string, Compare>& out) {
  if (!value.is_structured()) refuse_value(value, "an object");
  for (auto item = value.begin(); item != value.end(); ++item) {
    if (value.is_object()) {
      read_value(*item, out[item.key()]);
      continue;
    }
    if (!item->is_array() || item->size() != 2) refuse_value(*item, "a [key, value] pair");
    std::string key;
    read_value(item->front(), key);
    read_value(item->back(), out[key]);
  }
}

/// An option that the library keeps in thousandths, and the export as a decimal number.
template <class Integer>
struct Thousandths {
  Integer& value;
};

using Weights = decltype(QueueOptions::weights);
using Windows = decltype(QueueOptions::windows);
using Tags = decltype(QueueOptions::tags);

/// Calls `visit(key, field)` for each option, so that writing and reading cannot differ.
template <class Visit>
void visit_options(QueueOptions& options, const Visit& visit) {
  visit("type", options.type);
  visit("durability", options.durability);
  visit("sync_interval_ms", options.sync_interval);
  visit("home", options.home);
  visit("partitions", options.partitions);
  visit("max_message_size", options.max_message_size);
  visit("max_messages", options.max_messages);
  visit("max_bytes", options.max_bytes);
  visit("overflow", options.overflow);
  visit("visibility_timeout_ms", options.visibility_timeout);
  visit("max_lease_time_ms", options.max_lease_time);
  visit("delay_ms", options.delay);
  visit("time_to_live_ms", options.time_to_live);
  visit("retention_ms", options.retention);
  visit("max_receives", options.max_receives);
  visit("dead_letter_queue", options.dead_letter_queue);
  visit("dead_letter_expired", options.dead_letter_expired);
  visit("retry_base_ms", options.retry.base);
  visit("retry_cap_ms", options.retry.cap);
  visit("retry_factor", Thousandths<std::uint32_t>{options.retry.factor_thousandths});
  visit("retry_jitter", Thousandths<std::uint32_t>{options.retry.jitter_thousandths});
  visit("max_in_flight", options.max_in_flight);
  visit("max_in_flight_per_group", options.max_in_flight_per_group);
  visit("rate", Thousandths<std::uint64_t>{options.rate.per_second_thousandths});
  visit("burst", options.rate.burst);
  visit("group_rate", Thousandths<std::uint64_t>{options.group_rate.per_second_thousandths});
  visit("group_burst", options.group_rate.burst);
  visit("poison", options.poison);
  visit("priority_mode", options.priority_mode);
  visit("weights", options.weights);
  visit("priority_aging_ms", options.priority_aging);
  visit("deduplication_window_ms", options.deduplication_window);
  visit("deduplication_scope", options.deduplication_scope);
  visit("content_based_deduplication", options.content_based_deduplication);
  visit("windows", options.windows);
  visit("tags", options.tags);
}

template <class T>
Json option_json(const T& value) {
  if constexpr (std::is_enum_v<T>) {
    return words_of(value).at(static_cast<std::size_t>(value));
  } else if constexpr (requires { value.has_value(); }) {
    return value ? option_json(*value) : Json();
  } else if constexpr (std::is_same_v<T, Milliseconds>) {
    return value.count();
  } else if constexpr (requires { value.value; }) {
    return static_cast<double>(value.value) / 1'000;
  } else if constexpr (std::is_same_v<T, Tags>) {
    return pairs_json(value);
  } else if constexpr (std::is_same_v<T, Windows>) {
    Json out = Json::array();
    for (const DeliveryWindow& window : value) {
      out.push_back({{"zone", window.zone},
                     {"from_minute", window.from.count()},
                     {"to_minute", window.to.count()},
                     {"days", window.days}});
    }
    return out;
  } else {
    return value;
  }
}

std::uint64_t read_thousandths(const Json& value, std::uint64_t max) {
  const double exact = value.is_number() ? value.get<double>() * 1'000 : -1;
  if (exact < 0 || exact > static_cast<double>(max) || std::abs(exact - std::round(exact)) > 1e-4)
    refuse_value(value, fmt::format("a number from 0 to {} with at most three decimals", max / 1'000));
  return static_cast<std::uint64_t>(std::llround(exact));
}

DeliveryWindow read_window_object(const Json& value) {
  DeliveryWindow window;
  Fields fields(value);
  const auto minute = [](const Json& number) { return std::chrono::minutes(read_unsigned(number, 24 * 60)); };
  fields.optional("zone", window.zone);
  fields.with("from_minute", [&](const Json& number) { window.from = minute(number); });
  fields.with("to_minute", [&](const Json& number) { window.to = minute(number); });
  fields.with("days",
              [&](const Json& bits) { window.days = static_cast<std::uint8_t>(read_unsigned(bits, 0x7f)); });
  fields.refuse_others();
  return window;
}

template <class T>
void read_option(const Json& value, T& out) {
  if constexpr (std::is_enum_v<T>) {
    out = static_cast<T>(read_choice(value, words_of(out)));
  } else if constexpr (std::is_same_v<T, std::uint32_t>) {
    out = static_cast<T>(read_unsigned(value, std::numeric_limits<T>::max()));
  } else if constexpr (std::is_same_v<T, Thousandths<std::uint32_t>>) {
    out.value = static_cast<std::uint32_t>(read_thousandths(value, 10'000));
  } else if constexpr (std::is_same_v<T, Thousandths<std::uint64_t>>) {
    out.value = read_thousandths(value, limits::rate_thousandths_max);
  } else if constexpr (std::is_same_v<T, Tags>) {
    read_pairs(value, out);
  } else if constexpr (std::is_same_v<T, Weights>) {
    if (!value.is_array() || value.size() != out.size()) refuse_value(value, "an array of ten numbers");
    for (std::size_t i = 0; i < out.size(); ++i)
      out[i] = static_cast<std::uint16_t>(read_unsigned(value[i], limits::weight_max));
  } else if constexpr (std::is_same_v<T, Windows>) {
    if (!value.is_array()) refuse_value(value, "an array");
    for (const Json& window : value) out.push_back(read_window_object(window));
  } else {
    read_value(value, out);
  }
}

}  // namespace

void refuse_value(const Json& value, std::string_view wanted) {
  constexpr std::size_t shown_max = 60;
  std::string shown = value.dump(-1, ' ', true);
  if (shown.size() > shown_max) shown = shown.substr(0, shown_max) + "...";
  throw BadExportValue{fmt::format("must be {}, not {}", wanted, shown)};
}

Json bytes_json(std::string_view bytes) {
  return is_text(bytes) ? Json(bytes) : Json{{"base64", detail::base64_encode(bytes)}};
}

Json options_json(const QueueOptions& options) {
  QueueOptions copy = options;
  Json out;
  visit_options(copy, [&out](const char* key, const auto& field) { out[key] = option_json(field); });
  if (options.placement != QueuePlacement::unset) out["placement"] = option_json(options.placement);
  if (!options.beside.empty()) out["beside"] = options.beside;
  return out;
}

std::vector<std::string_view> words_of(MissedRuns) { return {"one", "none", "all"}; }
std::vector<std::string_view> words_of(MessageStatus) { return {"ready", "delayed", "in_flight", "parked"}; }

std::uint64_t read_unsigned(const Json& value, std::uint64_t max) {
  if (!value.is_number_unsigned() || value.get<std::uint64_t>() > max)
    refuse_value(value, fmt::format("a whole number from 0 to {}", max));
  return value.get<std::uint64_t>();
}

void read_value(const Json& value, bool& out) {
  if (!value.is_boolean()) refuse_value(value, "true or false");
  out = value.get<bool>();
}

void read_value(const Json& value, std::string& out) {
  const bool encoded = value.is_object() && value.size() == 1 && value.contains("base64");
  const Json& text = encoded ? value.front() : value;
  if (!text.is_string()) refuse_value(value, R"(a string or {"base64": "..."})");
  const auto& characters = text.get_ref<const std::string&>();
  out = encoded ? from_base64(characters) : characters;
}

void read_value(const Json& value, std::uint64_t& out) {
  out = read_unsigned(value, std::numeric_limits<std::uint64_t>::max());
}

void read_value(const Json& value, Milliseconds& out) {
  out = Milliseconds(read_unsigned(value, limits::expiry_max.count()));
}

void read_value(const Json& value, std::chrono::system_clock::time_point& out) {
  using std::chrono::system_clock;
  constexpr auto latest = std::chrono::duration_cast<Milliseconds>(system_clock::duration::max());
  const auto time = read_time(value.is_string() ? value.get<std::string>() : "");
  if (!time || *time < Milliseconds(0) || *time > latest)
    refuse_value(value, "a time such as 2030-01-31T09:00:00Z");
  out = system_clock::time_point(*time);
}

void read_value(const Json& value, Attributes& out) { read_pairs(value, out); }

void read_value(const Json& value, MissedRuns& out) {
  out = static_cast<MissedRuns>(read_choice(value, words_of(out)));
}

void read_value(const Json& value, FailureCause& out) {
  out = static_cast<FailureCause>(
      read_choice(value, {"none", "attempts", "rejected", "time_to_live", "retention", "overflow"}));
}

void read_value(const Json& value, QueueOptions& out) {
  Fields fields(value);
  visit_options(out, [&fields](const char* key, auto&& field) {
    fields.with(key, [&field](const Json& given) { read_option(given, field); });
  });
  fields.with("placement", [&out](const Json& given) {
    if (!given.is_null()) read_option(given, out.placement);
  });
  fields.optional("beside", out.beside);
  fields.refuse_others();
}

Fields::Fields(const Json& object) : object_(object) {
  if (!object.is_object()) refuse_value(object, "a JSON object");
}

bool Fields::with(const char* name, const std::function<void(const Json&)>& read) {
  const auto field = object_.find(name);
  if (field == object_.end()) return false;
  found_.emplace_back(name);
  try {
    read(*field);
  } catch (BadExportValue& bad) {
    bad.problem = fmt::format("\"{}\"{}{}", name, bad.problem.starts_with('"') ? "." : " ", bad.problem);
    throw;
  }
  return true;
}

void Fields::refuse_others() const {
  for (auto field = object_.begin(); field != object_.end(); ++field) {
    if (std::find(found_.begin(), found_.end(), field.key()) == found_.end())
      throw BadExportValue{fmt::format("\"{}\" is not a known field", printable(field.key().substr(0, 60)))};
  }
}

}  // namespace peerq::tool::exported
