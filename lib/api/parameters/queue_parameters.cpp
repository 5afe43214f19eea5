// The names, forms and limits of the options of a queue.

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <limits>
#include <sstream>
#include <utility>

#include "peerq/base/input.hpp"
#include "peerq/engine/wording.hpp"
#include "peerq/parameters.hpp"

namespace peerq::detail::input {

namespace {

using Weights = decltype(QueueOptions::weights);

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

/// The values that a numeric parameter takes, in the integer units that the queue stores.
struct ParameterRange {
  enum class Kind : std::uint8_t { count, size, time, thousandths };

  Kind kind;
  std::uint64_t min;
  std::uint64_t max;
  /// Whether `none` and 0 turn the parameter off. Both are stored as 0.
  bool zero_is_none = false;

  std::string form(bool takes_none) const {
    const char* const type = std::array{"N", "SIZE", "TIME", "NUMBER"}.at(static_cast<std::size_t>(kind));
    return std::string(type) + (takes_none ? "|none" : "");
  }
  std::string text(std::uint64_t value) const {
    if (zero_is_none && value == 0) return "none";
    if (kind == Kind::size) return size_text(value);
    if (kind == Kind::time) return engine::duration_text(Milliseconds(value));
    return kind == Kind::count ? std::to_string(value)
                               : fmt::format("{}", static_cast<double>(value) / 1'000);
  }
  /// For the help, which leaves out limits that nobody reaches.
  std::string hint() const {
    return max > 1'000'000'000 && kind != Kind::time ? "" : fmt::format(" ({} to {})", text(min), text(max));
  }
  Result<std::uint64_t> read(std::string_view label, std::string_view typed) const {
    if (zero_is_none && means_no_limit(typed)) return std::uint64_t{0};
    auto value = labelled(label, read_unchecked(typed));
    if (!value || (*value >= min && *value <= max) || (*value == 0 && zero_is_none)) return value;
    return Error(errc::invalid_argument,
                 fmt::format("{} must be between {} and {}{}, not {}", label, text(min), text(max),
                             zero_is_none ? ", or none" : "", typed));
  }
  Result<std::uint64_t> read_unchecked(std::string_view typed) const {
    if (kind == Kind::count) return read_number(typed);
    if (kind == Kind::size) return read_size(typed);
    if (kind == Kind::time) {
      const auto time = read_duration(typed);
      if (!time) return time.error();
      return static_cast<std::uint64_t>(time->count());
    }
    const auto number = read_decimal(typed);
    if (!number) return number.error();
    return static_cast<std::uint64_t>(std::llround(std::min(*number, 1e12) * 1'000));
  }
};

ParameterRange counts(std::uint64_t min, std::uint64_t max) {
  return {ParameterRange::Kind::count, min, max};
}
ParameterRange sizes(std::uint64_t max) { return {ParameterRange::Kind::size, 1, max}; }
ParameterRange times(Milliseconds min, Milliseconds max) {
  return {ParameterRange::Kind::time, static_cast<std::uint64_t>(min.count()),
          static_cast<std::uint64_t>(max.count())};
}
ParameterRange thousandths(std::uint64_t min, std::uint64_t max) {
  return {ParameterRange::Kind::thousandths, min, max};
}
ParameterRange or_none(ParameterRange range) {
  range.zero_is_none = true;
  return range;
}

std::uint64_t stored_number(std::uint64_t value) { return value; }
std::uint64_t stored_number(Milliseconds value) { return static_cast<std::uint64_t>(value.count()); }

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

Result<Weights> read_weights(std::string_view label, std::string_view typed) {
  std::string spaced = folded(typed);
  std::replace_if(
      spaced.begin(), spaced.end(), [](char c) { return c == ',' || c == '[' || c == ']'; }, ' ');
  std::istringstream words(spaced);
  Weights weights = limits::weights_default;
  std::size_t count = 0;
  for (std::string word; words >> word; ++count) {
    const auto weight =
        counts(limits::weight_min, limits::weight_max).read(fmt::format("each of {}", label), word);
    if (!weight) return weight.error();
    if (count < weights.size()) weights[count] = static_cast<std::uint16_t>(*weight);
  }
  if (count == weights.size()) return weights;
  return Error(errc::invalid_argument,
               fmt::format("{} needs ten numbers, one for each priority, as in {}; '{}' has {}", label,
                           fmt::join(limits::weights_default, ","), typed, count));
}

Result<QueuePlacement> read_placement(std::string_view label, std::string_view typed) {
  const auto word = labelled(label, read_word(typed, {"shared", "spread"}));
  if (!word) return word.error();
  return *word == 0 ? QueuePlacement::shared : QueuePlacement::spread;
}

std::string placement_text(QueuePlacement placement) {
  return std::array{"", "shared", "spread"}.at(static_cast<std::size_t>(placement));
}

Result<std::string> read_beside(std::string_view label, std::string_view typed) {
  if (typed.empty()) return Error(errc::invalid_argument, fmt::format("{} needs the name of a queue", label));
  return std::string(typed);
}

Result<std::string> read_dead_letter_queue(std::string_view /*label*/, std::string_view typed) {
  return std::string(is_none(typed) ? std::string_view() : typed);
}

/// Selects the same field of `QueueOptions` and `QueueDeclaration`.
template <class Value>
struct OptionField {
  Value& (*in_options)(QueueOptions&);
  const Value& (*value_of)(const QueueOptions&);
  Named<Value>& (*in_declaration)(QueueDeclaration&);
};

#define PEERQ_OPTION(path)                                       \
  OptionField<decltype(QueueOptions().path)> {                   \
    [](QueueOptions& of) -> auto& { return of.path; },           \
        [](const QueueOptions& of) -> auto& { return of.path; }, \
        [](QueueDeclaration& of) -> auto& { return of.path; }    \
  }

class ParameterList {
 public:
  /// `read` takes a label and a text and returns a `Result<Value>`; `write` turns a `Value` into text.
  template <class Value, class Read, class Write>
  void any(const char* name, OptionField<Value> field, std::string form, Read read, Write write) {
    QueueParameter& added = list_.emplace_back();
    added.name = name;
    added.form = std::move(form);
    added.read = [field, read](std::string_view label, std::string_view text, QueueOptions& options) {
      Result<Value> value = read(label, text);
      if (!value) return Result<void>(std::move(value).error());
      field.in_options(options) = std::move(*value);
      return Result<void>();
    };
    added.write = [field, write](const QueueOptions& options) { return write(field.value_of(options)); };
    added.declare = [field](const QueueOptions& options, QueueDeclaration& declaration) {
      field.in_declaration(declaration) = Named<Value>(field.value_of(options));
    };
  }
  /// An integer or a duration.
  template <class Value>
  void number(const char* name, OptionField<Value> field, ParameterRange range) {
    const auto read = [range](std::string_view label, std::string_view text) -> Result<Value> {
      const auto value = range.read(label, text);
      if (!value) return value.error();
      return static_cast<Value>(*value);
    };
    any(name, field, range.form(range.zero_is_none), read,
        [range](Value value) { return range.text(stored_number(value)); });
    list_.back().range = range.hint();
  }
  template <class Value>
  void optional(const char* name, OptionField<std::optional<Value>> field, ParameterRange range) {
    const auto read = [range](std::string_view label, std::string_view text) -> Result<std::optional<Value>> {
      if (means_no_limit(text)) return std::optional<Value>();
      const auto value = range.read(label, text);
      if (!value) return value.error();
      return std::optional<Value>(*value);
    };
    any(name, field, range.form(true), read, [range](const std::optional<Value>& value) {
      return value ? range.text(stored_number(*value)) : "none";
    });
    list_.back().range = range.hint();
  }
  /// `words` are in the order of the enumerators.
  template <class Enum>
  void choice(const char* name, OptionField<Enum> field, const std::vector<std::string>& words) {
    const auto read = [words](std::string_view label, std::string_view text) -> Result<Enum> {
      const auto word = labelled(label, read_word(text, words));
      if (!word) return word.error();
      return static_cast<Enum>(*word);
    };
    any(name, field, fmt::format("{}", fmt::join(words, "|")), read,
        [words](Enum value) { return words.at(static_cast<std::size_t>(value)); });
  }
  void toggle(const char* name, OptionField<bool> field) {
    const auto read = [](std::string_view label, std::string_view text) {
      return labelled(label, read_switch(text));
    };
    any(name, field, "true|false", read, [](bool value) { return value ? "true" : "false"; });
  }

  std::vector<QueueParameter> take() { return std::move(list_); }

 private:
  std::vector<QueueParameter> list_;
};

void list_fixed(ParameterList& add) {
  add.choice("type", PEERQ_OPTION(type), {"standard", "fifo"});
  add.choice("durability", PEERQ_OPTION(durability), {"sync", "interval", "memory"});
  add.number("home", PEERQ_OPTION(home), counts(0, std::numeric_limits<std::uint64_t>::max()));
  add.number("partitions", PEERQ_OPTION(partitions), counts(1, limits::partitions_max));
  add.choice("deduplication_scope", PEERQ_OPTION(deduplication_scope), {"queue", "group"});
  add.any("placement", PEERQ_OPTION(placement), "shared|spread", read_placement, placement_text);
  add.any("beside", PEERQ_OPTION(beside), "NAME", read_beside, [](const std::string& name) { return name; });
}

void list_storage(ParameterList& add) {
  add.number("max_message_size", PEERQ_OPTION(max_message_size), sizes(limits::max_message_size_max));
  add.optional("max_messages", PEERQ_OPTION(max_messages), counts(0, limits::max_messages_max));
  add.optional("max_bytes", PEERQ_OPTION(max_bytes), sizes(limits::max_bytes_max));
  add.choice("overflow", PEERQ_OPTION(overflow), {"reject", "drop_oldest", "block"});
  add.number("sync_interval", PEERQ_OPTION(sync_interval),
             times(limits::sync_interval_min, limits::sync_interval_max));
  add.number("delay", PEERQ_OPTION(delay), times({}, limits::delay_max));
  add.optional("time_to_live", PEERQ_OPTION(time_to_live),
               times(limits::time_to_live_min, limits::expiry_max));
  add.optional("retention", PEERQ_OPTION(retention), times(limits::retention_min, limits::expiry_max));
  add.number("deduplication_window", PEERQ_OPTION(deduplication_window),
             times({}, limits::deduplication_window_max));
  add.toggle("content_based_deduplication", PEERQ_OPTION(content_based_deduplication));
}

void list_attempts(ParameterList& add) {
  add.number("visibility_timeout", PEERQ_OPTION(visibility_timeout),
             times(limits::visibility_timeout_min, limits::visibility_timeout_max));
  add.number("max_lease_time", PEERQ_OPTION(max_lease_time),
             times(limits::visibility_timeout_min, limits::max_lease_time_max));
  add.number("max_receives", PEERQ_OPTION(max_receives), or_none(counts(1, limits::max_receives_max)));
  add.any("dead_letter_queue", PEERQ_OPTION(dead_letter_queue), "NAME|none", read_dead_letter_queue,
          [](const std::string& name) { return name.empty() ? "none" : name; });
  add.toggle("dead_letter_expired", PEERQ_OPTION(dead_letter_expired));
  add.number("retry_base", PEERQ_OPTION(retry.base), times({}, limits::retry_base_max));
  add.number("retry_cap", PEERQ_OPTION(retry.cap), times({}, limits::retry_cap_max));
  add.number("retry_factor", PEERQ_OPTION(retry.factor_thousandths), thousandths(1'000, 10'000));
  add.number("retry_jitter", PEERQ_OPTION(retry.jitter_thousandths), thousandths(0, 1'000));
  add.choice("poison", PEERQ_OPTION(poison), {"block", "park_group"});
}

void list_flow(ParameterList& add) {
  const ParameterRange in_flight = or_none(counts(1, limits::max_in_flight_max));
  add.number("max_in_flight", PEERQ_OPTION(max_in_flight), in_flight);
  add.number("max_in_flight_per_group", PEERQ_OPTION(max_in_flight_per_group), in_flight);
  add.any("rate", PEERQ_OPTION(rate.per_second_thousandths), "RATE|none", read_rate_thousandths, rate_text);
  add.number("burst", PEERQ_OPTION(rate.burst), counts(0, limits::burst_max));
  add.any("group_rate", PEERQ_OPTION(group_rate.per_second_thousandths), "RATE|none", read_rate_thousandths,
          rate_text);
  add.number("group_burst", PEERQ_OPTION(group_rate.burst), counts(0, limits::burst_max));
  add.choice("priority_mode", PEERQ_OPTION(priority_mode), {"strict", "weighted"});
  add.any("weights", PEERQ_OPTION(weights), "N,...", read_weights,
          [](const Weights& weights) { return fmt::format("{}", fmt::join(weights, ",")); });
  add.number("priority_aging", PEERQ_OPTION(priority_aging),
             or_none(times(limits::priority_aging_min, limits::priority_aging_max)));
}

#undef PEERQ_OPTION

}  // namespace

std::span<const QueueParameter> queue_parameters() {
  // Never destroyed: another thread may use it while the process exits.
  static const auto* const parameters = [] {
    ParameterList list;
    for (const auto add : {list_fixed, list_storage, list_attempts, list_flow}) add(list);
    return new std::vector<QueueParameter>(list.take());
  }();
  return *parameters;
}

Result<bool> read_switch(std::string_view text) {
  const auto word = read_word(text, {"false", "true", "no", "yes", "off", "on", "0", "1"});
  if (!word) return unreadable(text, "is neither true nor false");
  return *word % 2 == 1;
}

}  // namespace peerq::detail::input
