#include "tools/peerq/export/values.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cmath>

#include "peerq/base/encoding.hpp"
#include "peerq/detail/enum_words.hpp"
#include "peerq/detail/parameters.hpp"

namespace peerq::tool::exported {

namespace {

/// The padding is optional.
std::string from_base64(std::string text) {
  text.append((4 - text.size() % 4) % 4, '=');
  auto bytes = detail::base64_decode(text);
  if (!bytes) throw BadExportValue{"is not valid base64"};
  return std::move(*bytes);
}

/// UTF-8 without the control characters for which JSON needs six bytes.
bool is_text(std::string_view bytes) {
  const auto is_control = [](unsigned char c) { return c < 0x20 && c != '\t' && c != '\n' && c != '\r'; };
  return std::ranges::none_of(bytes, is_control) && detail::is_utf8(bytes);
}

std::size_t read_choice(const Json& value, const std::vector<std::string>& words) {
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

using detail::OptionUnit;
using detail::QueueOption;

Json window_objects(const std::vector<DeliveryWindow>& windows) {
  Json out = Json::array();
  for (const DeliveryWindow& window : windows) {
    out.push_back({{"zone", window.zone},
                   {"from_minute", window.from.count()},
                   {"to_minute", window.to.count()},
                   {"days", window.days}});
  }
  return out;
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

/// Checks only that the number fits its field. The option's own limits are checked with the queue.
std::uint64_t read_stored_number(const Json& value, const QueueOption& option) {
  switch (option.values.unit) {
    case OptionUnit::duration: return read_unsigned(value, limits::expiry_max.count());
    case OptionUnit::thousandths:
    case OptionUnit::rate: return read_thousandths(value, std::max<std::uint64_t>(option.values.max, 10'000));
    case OptionUnit::choice:
      if (value.is_null() && option.values.zero_is_none) return 0;
      // The exports of 0.5.0 and earlier have this word for `skip`.
      if (option.name == "poison" && value == "block") return static_cast<std::uint64_t>(Poison::skip);
      return read_choice(value, option.field.words());
    case OptionUnit::toggle: {
      bool is_on = false;
      read_value(value, is_on);
      return is_on ? 1 : 0;
    }
    default: return read_unsigned(value, option.field.type_max);
  }
}

void read_option(const Json& value, const QueueOption& option, QueueOptions& out) {
  const OptionUnit unit = option.values.unit;
  if (unit == OptionUnit::queue_name) {
    std::string name;
    read_value(value, name);
    option.field.set_name(out, name);
  } else if (unit == OptionUnit::tags) {
    read_pairs(value, option.field.pairs.edit(out));
  } else if (unit == OptionUnit::weights) {
    auto& numbers = option.field.numbers.edit(out);
    if (!value.is_array() || value.size() != numbers.size()) refuse_value(value, "an array of ten numbers");
    for (std::size_t i = 0; i < numbers.size(); ++i)
      numbers[i] = static_cast<std::uint16_t>(read_unsigned(value[i], option.values.max));
  } else if (unit == OptionUnit::windows) {
    if (!value.is_array()) refuse_value(value, "an array");
    for (const Json& window : value) option.field.periods.edit(out).push_back(read_window_object(window));
  } else if (option.field.is_optional && value.is_null()) {
    option.field.set(out, std::nullopt);
  } else {
    option.field.set(out, read_stored_number(value, option));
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

std::string option_key(const QueueOption& option) {
  return std::string(option.name) + (option.values.unit == OptionUnit::duration ? "_ms" : "");
}

Json option_json(const QueueOption& option, const QueueOptions& options) {
  if (option.field.is_optional && !option.field.get(options)) return nullptr;
  const auto number = [&] { return *option.field.get(options); };
  switch (option.values.unit) {
    case OptionUnit::count:
    case OptionUnit::size: return number();
    case OptionUnit::duration: return static_cast<std::int64_t>(number());
    case OptionUnit::thousandths:
    case OptionUnit::rate: return static_cast<double>(number()) / 1'000;
    case OptionUnit::toggle: return number() != 0;
    case OptionUnit::choice: return option.field.words().at(number());
    case OptionUnit::queue_name: return option.field.get_name(options);
    case OptionUnit::weights: return option.field.numbers.get(options);
    case OptionUnit::windows: return window_objects(option.field.periods.get(options));
    case OptionUnit::tags: return pairs_json(option.field.pairs.get(options));
  }
  return nullptr;
}

Json options_json(const QueueOptions& options) {
  Json out;
  for (const QueueOption& option : detail::queue_option_table()) {
    const bool is_unset = option.change == detail::OptionChange::ignored && option.field.equal(options, {});
    if (!is_unset) out[option_key(option)] = option_json(option, options);
  }
  return out;
}

Json portable_options_json(const QueueOptions& options) {
  if (const Error error = detail::check_options_known(options); error != errc::ok) throw Failure{error};
  Json out = options_json(options);
  for (const QueueOption& option : detail::queue_option_table()) {
    if (option.number != 0 && option.field.equal(options, {})) out.erase(option_key(option));
  }
  return out;
}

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

void read_value(const Json& value, std::uint32_t& out) {
  out = static_cast<std::uint32_t>(read_unsigned(value, UINT32_MAX));
}

void read_value(const Json& value, std::uint64_t& out) { out = read_unsigned(value, UINT64_MAX); }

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
  out = static_cast<MissedRuns>(read_choice(value, detail::enum_words<MissedRuns>()));
}

void read_value(const Json& value, FailureCause& out) {
  out = static_cast<FailureCause>(read_choice(value, detail::enum_words<FailureCause>()));
}

void read_value(const Json& value, QueueOptions& out) {
  Fields fields(value);
  for (const QueueOption& option : detail::queue_option_table())
    fields.with(option_key(option).c_str(), [&](const Json& given) { read_option(given, option, out); });
  fields.refuse_others();
}

Fields::Fields(const Json& object) : object_(object) {
  if (!object.is_object()) refuse_value(object, "a JSON object");
}

bool Fields::with(const char* name, const std::function<void(const Json&)>& read) {
  const auto field = object_.find(name);
  if (field == object_.end()) return false;
  found_.emplace_back(field.key());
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
