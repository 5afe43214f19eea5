// Validates and compares queue options by their table. The engine calls these functions, so they must be
// deterministic.

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "peerq/base/queue_option_table.hpp"
#include "peerq/detail/enum_words.hpp"
#include "peerq/engine/commands/validate.hpp"

namespace peerq {

namespace {
namespace option_checks {

using detail::OptionChange;
using detail::OptionUnit;
using detail::QueueOption;

std::vector<const QueueOption*> in_order() {
  std::vector<const QueueOption*> order;
  order.reserve(detail::queue_option_table().size());
  for (const QueueOption& option : detail::queue_option_table()) {
    auto position = order.end();
    if (!option.checked_before.empty())
      position = std::ranges::find(order, option.checked_before, &QueueOption::name);
    order.insert(position, &option);
  }
  return order;
}

std::string decimal_of_thousandths(std::uint64_t thousandths) {
  if (thousandths % 1'000 == 0) return std::to_string(thousandths / 1'000);
  const std::string text = fmt::format("{}.{:03}", thousandths / 1'000, thousandths % 1'000);
  return text.substr(0, text.find_last_not_of('0') + 1);
}

std::string number_text(const QueueOption& option, std::uint64_t number) {
  const OptionUnit unit = option.values.unit;
  if (unit == OptionUnit::duration) return engine::duration_text(Milliseconds(number));
  if (unit == OptionUnit::toggle) return number != 0 ? "true" : "false";
  if (unit == OptionUnit::thousandths || unit == OptionUnit::rate) return decimal_of_thousandths(number);
  if (unit != OptionUnit::choice) return std::to_string(number);
  const std::vector<std::string> words = option.field.words();
  return number < words.size() ? words[number] : std::string(detail::unknown_word);
}

std::string window_text(const DeliveryWindow& window) {
  return fmt::format("{}:{:02}-{}:{:02} {} (day mask {})", window.from.count() / 60, window.from.count() % 60,
                     window.to.count() / 60, window.to.count() % 60, window.zone, unsigned{window.days});
}

std::string value_text(const QueueOption& option, const QueueOptions& options) {
  std::string text;
  const auto add = [&text](const std::string& item) { text.append(text.empty() ? "" : ",").append(item); };
  if (option.values.is_number()) {
    if (const auto number = option.field.get(options)) add(number_text(option, *number));
  } else if (option.values.unit == OptionUnit::queue_name) {
    if (const std::string& name = option.field.get_name(options); !name.empty()) add('"' + name + '"');
  } else if (option.values.unit == OptionUnit::weights) {
    for (const std::uint16_t weight : option.field.numbers.get(options)) add(std::to_string(weight));
  } else if (option.values.unit == OptionUnit::windows) {
    for (const DeliveryWindow& window : option.field.periods.get(options)) add(window_text(window));
  }
  return text.empty() ? "none" : text;
}

std::string difference(const QueueOption& option, const QueueOptions& a, const QueueOptions& b) {
  return fmt::format("`{}` is {}, not {}", option.name, value_text(option, a), value_text(option, b));
}

/// Keeps the first failure.
class Validation {
 public:
  explicit Validation(const QueueOptions& options)
      : options_(options), error_(detail::check_options_known(options)) {
    const auto order = in_order();
    for (const auto* option : order) check_value(*option);
    for (const auto* option : order) check_name(*option);
  }

  Error take() { return std::move(error_); }
  const QueueOption* invalid_option() const noexcept { return invalid_; }

 private:
  void check_value(const QueueOption& option) {
    checked_ = &option;
    switch (option.values.unit) {
      case OptionUnit::choice: check_choice(option); break;
      case OptionUnit::weights: check_weights(option); break;
      case OptionUnit::windows: check_windows(option.field.periods.get(options_)); break;
      case OptionUnit::tags: check_tags(option.field.pairs.get(options_)); break;
      case OptionUnit::queue_name: break;
      default: check_number(option);
    }
    if (option.condition != nullptr && !option.condition(options_))
      fail({errc::invalid_argument, std::string(option.condition_error)});
  }

  void check_name(const QueueOption& option) {
    checked_ = &option;
    if (option.values.unit != OptionUnit::queue_name || option.field.get_name(options_).empty()) return;
    if (const Error error = engine::validate_name(option.field.get_name(options_)); error != errc::ok)
      fail({error.code, fmt::format("`{}` {}", option.name, error.detail)});
  }

  void fail(Error error) {
    if (error_ != errc::ok) return;
    error_ = std::move(error);
    invalid_ = checked_;
  }

  void check_range(std::string_view what, auto value, std::uint64_t min, std::uint64_t max) {
    if (std::cmp_less(value, min) || std::cmp_greater(value, max))
      fail(engine::out_of_range(what, std::to_string(value), std::to_string(min), std::to_string(max)));
  }

  void check_number(const QueueOption& option) {
    const detail::OptionValues& values = option.values;
    const auto number = option.field.get(options_);
    if (!number || (*number == 0 && values.zero_is_none)) return;
    std::uint64_t min = values.min;
    if (min == 1 && values.zero_is_none) min = 0;
    if (!option.at_least.empty())
      min = detail::queue_option(option.at_least).field.get(options_).value_or(min);
    if (*number >= min && *number <= values.max) return;
    const auto text = [&](std::uint64_t value) {
      return values.unit == OptionUnit::size ? engine::size_text(value) : number_text(option, value);
    };
    std::string lower_limit = text(min);
    if (!option.at_least.empty()) lower_limit = fmt::format("`{}` ({})", option.at_least, lower_limit);
    fail(
        engine::out_of_range(fmt::format("`{}`", option.name), text(*number), lower_limit, text(values.max)));
  }

  void check_choice(const QueueOption& option) {
    const std::vector<std::string> words = option.field.words();
    if (*option.field.get(options_) < words.size()) return;
    fail({errc::invalid_argument, fmt::format("`{}` must be {}", option.name, detail::one_of_words(words))});
  }

  void check_weights(const QueueOption& option) {
    const auto& numbers = option.field.numbers.get(options_);
    for (std::size_t level = 0; level < numbers.size(); ++level) {
      check_range(fmt::format("`{}`[{}]", option.name, level), numbers[level], option.values.min,
                  option.values.max);
    }
  }

  /// The proposer checks whether the time zone exists.
  void check_windows(const std::vector<DeliveryWindow>& windows) {
    check_range("the number of windows", windows.size(), 0, limits::windows_max);
    for (const DeliveryWindow& window : windows) {
      check_range("the length of a window's zone", window.zone.size(), 1, limits::zone_size_max);
      check_range("a window's from (minutes after midnight)", window.from.count(), 0, 24 * 60 - 1);
      check_range("a window's to (minutes after midnight)", window.to.count(), 0, 24 * 60);
      check_range("a window's days (a bit mask)", window.days, 1, 0x7f);
    }
  }

  void check_tags(const detail::TextPairs& tags) {
    check_range("the number of tags", tags.size(), 0, limits::tags_max);
    for (const auto& [key, value] : tags) {
      check_range("the length of a tag's key", key.size(), 0, limits::tag_key_size_max);
      check_range("the length of a tag's value", value.size(), 0, limits::tag_value_size_max);
    }
  }

  const QueueOptions& options_;
  Error error_;
  const QueueOption* checked_ = nullptr;
  const QueueOption* invalid_ = nullptr;
};

bool is_compared(const QueueOption& option) {
  return option.change != OptionChange::ignored && option.values.unit != OptionUnit::tags;
}

bool is_fixed(const QueueOption& option, bool is_on_several_shards) {
  return option.change == OptionChange::fixed ||
         (option.change == OptionChange::fixed_on_several_shards && is_on_several_shards);
}

}  // namespace option_checks
}  // namespace

std::string detail::shown_option(std::string_view name, const QueueOptions& options) {
  return option_checks::value_text(queue_option(name), options);
}

Error engine::v1::validate(const QueueOptions& options) { return option_checks::Validation(options).take(); }

const detail::QueueOption* detail::first_invalid_option(const QueueOptions& options) {
  return option_checks::Validation(options).invalid_option();
}

std::string engine::v1::first_difference(const QueueOptions& a, const QueueOptions& b) {
  for (const auto* option : option_checks::in_order()) {
    if (option_checks::is_compared(*option) && !option->field.equal(a, b))
      return option_checks::difference(*option, a, b);
  }
  return {};
}

Error engine::v1::validate_change(std::string_view queue, const QueueOptions& now, const QueueOptions& wanted,
                                  bool is_on_several_shards) {
  for (const auto* option : option_checks::in_order()) {
    if (!option_checks::is_fixed(*option, is_on_several_shards) || option->field.equal(now, wanted)) continue;
    std::string detail = option_checks::difference(*option, now, wanted);
    detail += ", and cannot be changed after queue \"" + std::string(queue) + "\" is created";
    if (option->change == peerq::detail::OptionChange::fixed_on_several_shards)
      detail += ", because the queue lies on several shards and this option decides which gets a message";
    return {errc::invalid_argument, std::move(detail)};
  }
  return {};
}

}  // namespace peerq
