// Reads and writes the options of a queue or topic as text, by their units and limits in the table.

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <optional>
#include <sstream>
#include <utility>
#include <vector>

#include "os/url.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/base/input.hpp"
#include "peerq/detail/parameters.hpp"
#include "peerq/engine/wording.hpp"
#include "peerq/sqs_rules.hpp"

namespace peerq::detail::input {

namespace {

/// An option that a topic shares with a queue.
struct SharedTopicOption {
  std::string_view name;
  void (*copy)(const QueueOptions& from, TopicOptions& to);
};

constexpr std::array<SharedTopicOption, 4> shared_topic_options{{
    {"type", [](const QueueOptions& from, TopicOptions& to) { to.type = from.type; }},
    {"partitions", [](const QueueOptions& from, TopicOptions& to) { to.partitions = from.partitions; }},
    {"placement", [](const QueueOptions& from, TopicOptions& to) { to.placement = from.placement; }},
    {"beside", [](const QueueOptions& from, TopicOptions& to) { to.beside = from.beside; }},
}};

const SharedTopicOption* find_shared_topic_option(std::string_view name) {
  const auto found = std::ranges::find(shared_topic_options, name, &SharedTopicOption::name);
  return found == shared_topic_options.end() ? nullptr : &*found;
}

/// Adds the parameter's name to the error of a reader.
template <class Value>
Result<Value> labelled(std::string_view label, Result<Value> value) {
  if (value) return value;
  return Error(errc::invalid_argument, fmt::format("{}: {}", label, value.error().detail));
}

bool means_no_limit(std::string_view text) {
  const std::string word = folded(text);
  return word == "none" || word == "unlimited" || word == "never" || word == "off";
}

std::string amount_text(const OptionValues& values, std::uint64_t amount) {
  if (values.zero_is_none && amount == 0) return "none";
  if (values.unit == OptionUnit::size) return size_text(amount);
  if (values.unit == OptionUnit::duration) return engine::duration_text(Milliseconds(amount));
  if (values.unit == OptionUnit::thousandths) return fmt::format("{}", static_cast<double>(amount) / 1'000);
  return std::to_string(amount);
}

Result<std::uint64_t> read_any_amount(OptionUnit unit, std::string_view typed) {
  if (unit == OptionUnit::size) return read_size(typed);
  if (unit == OptionUnit::duration) {
    const auto time = read_duration(typed);
    if (!time) return time.error();
    return static_cast<std::uint64_t>(time->count());
  }
  if (unit != OptionUnit::thousandths) return read_number(typed);
  const auto number = read_decimal(typed);
  if (!number) return number.error();
  return static_cast<std::uint64_t>(std::llround(std::min(*number, 1e12) * 1'000));
}

/// Reads a count, size, duration or decimal number, in the unit that the queue stores.
Result<std::uint64_t> read_amount(const OptionValues& values, std::string_view label,
                                  std::string_view typed) {
  if (values.zero_is_none && means_no_limit(typed)) return std::uint64_t{0};
  auto amount = labelled(label, read_any_amount(values.unit, typed));
  if (!amount || (*amount >= values.min && *amount <= values.max)) return amount;
  if (*amount == 0 && values.zero_is_none) return amount;
  return Error(errc::invalid_argument,
               fmt::format("{} must be between {} and {}{}, not {}", label, amount_text(values, values.min),
                           amount_text(values, values.max), values.zero_is_none ? ", or none" : "", typed));
}

/// A queue stores thousandths per second, and 0 means no limit: a slower rate must not round to that.
Result<std::uint64_t> read_rate_thousandths(std::string_view label, std::string_view typed) {
  const auto rate = labelled(label, read_rate(typed));
  if (!rate) return rate.error();
  const double wanted = *rate * 1'000;
  if (wanted != 0 && (wanted < 0.999'999 || wanted > static_cast<double>(limits::rate_thousandths_max))) {
    return Error(errc::invalid_argument,
                 fmt::format("{} must be between 0.001/s (3.6/h) and {}/s, or none, not {}", label,
                             limits::rate_thousandths_max / 1'000, typed));
  }
  return static_cast<std::uint64_t>(std::llround(wanted));
}

std::string rate_text(std::uint64_t rate) {
  return rate == 0 ? "none" : fmt::format("{}/s", static_cast<double>(rate) / 1'000);
}

Result<PerPriority> read_weights(const OptionValues& values, std::string_view label, std::string_view typed) {
  std::string spaced = folded(typed);
  std::replace_if(spaced.begin(), spaced.end(), [](char c) { return c == ',' || c == '[' || c == ']'; }, ' ');
  std::istringstream words(spaced);
  PerPriority weights = limits::weights_default;
  std::size_t count = 0;
  for (std::string word; words >> word; ++count) {
    const auto weight = read_amount(values, fmt::format("each of {}", label), word);
    if (!weight) return weight.error();
    if (count < weights.size()) weights[count] = static_cast<std::uint16_t>(*weight);
  }
  if (count == weights.size()) return weights;
  return Error(errc::invalid_argument,
               fmt::format("{} needs ten numbers, one for each priority, as in {}; '{}' has {}", label,
                           fmt::join(limits::weights_default, ","), typed, count));
}

/// The words of a choice, without the one for "unset".
std::vector<std::string> offered_words(const QueueOption& option) {
  std::vector<std::string> words = option.field.words();
  if (option.values.zero_is_none) words.erase(words.begin());
  return words;
}

Result<std::uint64_t> read_option_number(const QueueOption& option, std::string_view label,
                                         std::string_view typed) {
  const OptionValues& values = option.values;
  if (values.unit == OptionUnit::rate) return read_rate_thousandths(label, typed);
  if (values.unit == OptionUnit::toggle) {
    const auto is_on = labelled(label, read_switch(typed));
    if (!is_on) return is_on.error();
    return static_cast<std::uint64_t>(*is_on);
  }
  if (values.unit != OptionUnit::choice) return read_amount(values, label, typed);
  const auto index = labelled(label, read_word(typed, offered_words(option)));
  if (!index) return index.error();
  return std::uint64_t{*index} + (values.zero_is_none ? 1 : 0);
}

std::string option_form(const QueueOption& option) {
  const std::string or_none = option.values.zero_is_none || option.field.is_optional ? "|none" : "";
  switch (option.values.unit) {
    case OptionUnit::count: return "N" + or_none;
    case OptionUnit::size: return "SIZE" + or_none;
    case OptionUnit::duration: return "TIME" + or_none;
    case OptionUnit::thousandths: return "NUMBER" + or_none;
    case OptionUnit::rate: return "RATE|none";
    case OptionUnit::toggle: return "true|false";
    case OptionUnit::choice: return fmt::format("{}", fmt::join(offered_words(option), "|"));
    case OptionUnit::queue_name: return "NAME" + or_none;
    case OptionUnit::weights: return "N,...";
    case OptionUnit::windows: return "WINDOW|none";
    case OptionUnit::tags: return "KEY=VALUE|none";
  }
  return {};
}

/// The help leaves out limits that nobody reaches.
std::string range_hint(const OptionValues& values) {
  if (values.unit > OptionUnit::thousandths) return {};
  if (values.max > 1'000'000'000 && values.unit != OptionUnit::duration) return {};
  return fmt::format(" ({} to {})", amount_text(values, values.min), amount_text(values, values.max));
}

std::vector<QueueParameter> list_queue_parameters() {
  std::vector<QueueParameter> list;
  for (unsigned topic = 0; topic <= static_cast<unsigned>(OptionTopic::tags); ++topic) {
    for (const QueueOption& option : queue_option_table()) {
      const bool is_list = !option.item_name.empty();
      if (option.topic == static_cast<OptionTopic>(topic) && !is_list) list.emplace_back(option);
    }
  }
  return list;
}

std::vector<QueueList> list_queue_lists() {
  std::vector<QueueList> lists;
  for (const QueueOption& option : queue_option_table()) {
    if (!option.item_name.empty()) lists.emplace_back(option);
  }
  return lists;
}

}  // namespace

QueueParameter::QueueParameter(const QueueOption& row)
    : option(&row), name(row.name), form(option_form(row)), range(range_hint(row.values)) {}

Result<void> QueueParameter::read(std::string_view label, std::string_view text,
                                  QueueOptions& options) const {
  const OptionValues& values = option->values;
  if (values.unit == OptionUnit::queue_name) {
    if (text.empty()) {
      return Error(errc::invalid_argument, fmt::format("{} needs the name of a queue{}", label,
                                                       values.zero_is_none ? ", or none" : ""));
    }
    option->field.set_name(options, values.zero_is_none && is_none(text) ? std::string_view() : text);
  } else if (values.unit == OptionUnit::weights) {
    const auto weights = read_weights(values, label, text);
    if (!weights) return weights.error();
    option->field.numbers.edit(options) = *weights;
  } else if (option->field.is_optional && means_no_limit(text)) {
    option->field.set(options, std::nullopt);
  } else {
    const auto number = read_option_number(*option, label, text);
    if (!number) return number.error();
    option->field.set(options, *number);
  }
  return {};
}

std::string QueueParameter::write(const QueueOptions& options) const {
  const OptionValues& values = option->values;
  if (values.unit == OptionUnit::weights)
    return fmt::format("{}", fmt::join(option->field.numbers.get(options), ","));
  if (values.unit == OptionUnit::queue_name) {
    const std::string& queue = option->field.get_name(options);
    return queue.empty() && values.zero_is_none ? "none" : queue;
  }
  const auto number = option->field.get(options);
  if (!number) return "none";
  if (values.unit == OptionUnit::rate) return rate_text(*number);
  if (values.unit == OptionUnit::toggle) return *number != 0 ? "true" : "false";
  if (values.unit != OptionUnit::choice) return amount_text(values, *number);
  if (*number == 0 && values.zero_is_none) return {};
  return option->field.words().at(*number);
}

std::span<const QueueParameter> queue_parameters() {
  // Never destroyed: another thread may use it while the process exits.
  static const auto* const parameters = new std::vector<QueueParameter>(list_queue_parameters());
  return *parameters;
}

QueueList::QueueList(const QueueOption& row)
    : option(&row),
      has_keys(row.field.pairs.get != nullptr),
      pattern(std::string(row.item_name) + (has_keys ? ".KEY" : "")),
      form(option_form(row)) {}

Result<void> QueueList::add(std::string_view label, const Item& item, QueueOptions& options) const {
  if (has_keys) {
    option->field.pairs.edit(options)[item.key] = item.text;
    return {};
  }
  const auto window = labelled(label, read_window(item.text));
  if (!window) return window.error();
  option->field.periods.edit(options).push_back(*window);
  return {};
}

void QueueList::clear(QueueOptions& options) const {
  if (has_keys) {
    const auto is_from_user = [](const auto& pair) { return !is_sqs_attribute_tag(pair.first); };
    std::erase_if(option->field.pairs.edit(options), is_from_user);
  } else {
    option->field.periods.edit(options).clear();
  }
}

std::vector<QueueList::Item> QueueList::items(const QueueOptions& options) const {
  std::vector<Item> all;
  if (has_keys) {
    for (const auto& [key, text] : option->field.pairs.get(options)) all.push_back({key, text});
  } else {
    for (const auto& window : option->field.periods.get(options)) all.push_back({{}, window_text(window)});
  }
  return all;
}

std::span<const QueueList> queue_lists() {
  static const auto* const lists = new std::vector<QueueList>(list_queue_lists());  // never destroyed either
  return *lists;
}

std::vector<QueueParameter> topic_parameters() {
  std::vector<QueueParameter> list;
  for (const QueueParameter& parameter : queue_parameters()) {
    if (find_shared_topic_option(parameter.name) != nullptr) list.push_back(parameter);
  }
  return list;
}

Result<void> read_topic_parameter(const QueueParameter& parameter, std::string_view label,
                                  std::string_view text, TopicOptions& options) {
  const SharedTopicOption* const shared = find_shared_topic_option(parameter.name);
  PEERQ_ASSERT(shared != nullptr);
  QueueOptions values;
  if (auto read = parameter.read(label, text, values); !read) return read;
  shared->copy(values, options);
  return {};
}

std::string without_password(std::string address) { return os::without_password(std::move(address)); }

Result<bool> read_switch(std::string_view text) {
  const auto word = read_word(text, {"false", "true", "no", "yes", "off", "on", "0", "1"});
  if (!word) return unreadable(text, "is neither true nor false");
  return *word % 2 == 1;
}

}  // namespace peerq::detail::input
