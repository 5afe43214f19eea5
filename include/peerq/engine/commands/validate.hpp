#pragma once
// Validates queue names and options, and compares two sets of options. The node checks a request before it
// proposes an entry, and the catalog checks again when it applies it.
// **Source** `QueueOptions`; S5, S6, S9.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

#include "peerq/base/errc.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/base/queue_options.hpp"
#include "peerq/engine/commands/config.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::engine {
inline namespace v1 {

/// An option value as a number for range checks and as text for errors. Durations are in ms; no value is -1.
struct ShownValue {
  std::int64_t number = 0;
  std::string text;

  std::string show() const { return text.empty() ? std::to_string(number) : text; }
};

namespace detail {

template <class Value>
ShownValue shown(const Value& value) {
  if constexpr (requires { value.has_value(); }) {
    return value ? shown(*value) : ShownValue{-1, "none"};
  } else if constexpr (requires { value.count(); }) {
    return {value.count(), duration_text(value)};
  } else if constexpr (std::is_same_v<Value, bool>) {
    return {value, value ? "true" : "false"};
  } else if constexpr (std::is_convertible_v<Value, std::string_view>) {
    return {0, value.empty() ? "none" : "\"" + std::string(value) + "\""};
  } else if constexpr (std::is_same_v<Value, std::uint64_t>) {
    return {static_cast<std::int64_t>(value), std::to_string(value)};
  } else if constexpr (requires { value.size(); }) {
    std::string text;
    for (const auto& element : value) text.append(text.empty() ? "" : ",").append(shown(element).show());
    return {0, text.empty() ? "none" : text};
  } else if constexpr (requires { value.zone; }) {
    const auto clock = [](std::chrono::minutes time) {
      return std::to_string(time.count() / 60) + (time.count() % 60 < 10 ? ":0" : ":") +
             std::to_string(time.count() % 60);
    };
    return {0, clock(value.from) + "-" + clock(value.to) + " " + value.zone + " (day mask " +
                   std::to_string(value.days) + ")"};
  } else {
    return {static_cast<std::int64_t>(value), {}};
  }
}

constexpr std::string_view text_of(QueueType type) { return type == QueueType::fifo ? "fifo" : "standard"; }
constexpr std::string_view text_of(Durability durability) {
  constexpr std::array<std::string_view, 3> names{"sync", "interval", "memory"};
  const auto index = static_cast<std::size_t>(durability);
  return index < names.size() ? names[index] : "unknown";
}
constexpr std::string_view text_of(Overflow overflow) {
  constexpr std::array<std::string_view, 3> names{"reject", "drop_oldest", "block"};
  const auto index = static_cast<std::size_t>(overflow);
  return index < names.size() ? names[index] : "unknown";
}
constexpr std::string_view text_of(Poison poison) { return poison == Poison::block ? "block" : "park_group"; }
constexpr std::string_view text_of(PriorityMode mode) {
  return mode == PriorityMode::strict ? "strict" : "weighted";
}
constexpr std::string_view text_of(DeduplicationScope scope) {
  return scope == DeduplicationScope::queue ? "queue" : "group";
}

template <class Enum>
  requires std::is_enum_v<Enum>
ShownValue shown(const Enum& value) {
  return {static_cast<std::int64_t>(value), std::string(text_of(value))};
}

/// Calls `visit(name, value of a, value of b)` for every option except tags and placement, until it returns
/// false. The first that differs is reported (S6).
template <class Visit>
void visit_pairs(const QueueOptions& a, const QueueOptions& b, Visit visit) {
#define PEERQ_FIELD(name, field) \
  if (!visit(std::string_view(name), a.field, b.field)) return;
  PEERQ_FIELD("type", type)
  PEERQ_FIELD("durability", durability)
  PEERQ_FIELD("sync_interval", sync_interval)
  PEERQ_FIELD("home", home)
  PEERQ_FIELD("partitions", partitions)
  PEERQ_FIELD("max_message_size", max_message_size)
  PEERQ_FIELD("max_messages", max_messages)
  PEERQ_FIELD("max_bytes", max_bytes)
  PEERQ_FIELD("overflow", overflow)
  PEERQ_FIELD("visibility_timeout", visibility_timeout)
  PEERQ_FIELD("max_lease_time", max_lease_time)
  PEERQ_FIELD("delay", delay)
  PEERQ_FIELD("time_to_live", time_to_live)
  PEERQ_FIELD("retention", retention)
  PEERQ_FIELD("max_receives", max_receives)
  PEERQ_FIELD("dead_letter_queue", dead_letter_queue)
  PEERQ_FIELD("dead_letter_expired", dead_letter_expired)
  PEERQ_FIELD("poison", poison)
  PEERQ_FIELD("retry.base", retry.base)
  PEERQ_FIELD("retry.cap", retry.cap)
  PEERQ_FIELD("retry.factor_thousandths", retry.factor_thousandths)
  PEERQ_FIELD("retry.jitter_thousandths", retry.jitter_thousandths)
  PEERQ_FIELD("priority_mode", priority_mode)
  PEERQ_FIELD("weights", weights)
  PEERQ_FIELD("priority_aging", priority_aging)
  PEERQ_FIELD("max_in_flight", max_in_flight)
  PEERQ_FIELD("max_in_flight_per_group", max_in_flight_per_group)
  PEERQ_FIELD("rate.per_second_thousandths", rate.per_second_thousandths)
  PEERQ_FIELD("rate.burst", rate.burst)
  PEERQ_FIELD("group_rate.per_second_thousandths", group_rate.per_second_thousandths)
  PEERQ_FIELD("group_rate.burst", group_rate.burst)
  PEERQ_FIELD("deduplication_window", deduplication_window)
  PEERQ_FIELD("deduplication_scope", deduplication_scope)
  PEERQ_FIELD("content_based_deduplication", content_based_deduplication)
  PEERQ_FIELD("windows", windows)
#undef PEERQ_FIELD
}

/// Collects the first failure.
class OptionsCheck {
 public:
  void range(std::string_view name, const ShownValue& value, const ShownValue& min, const ShownValue& max) {
    if (error_.code != errc::ok || (value.number >= min.number && value.number <= max.number)) return;
    error_ = out_of_range(name, value.show(), min.show(), max.show());
  }
  void require(bool holds, errc code, std::string_view what) {
    if (error_.code == errc::ok && !holds) error_ = {code, std::string(what)};
  }
  Error take() { return std::move(error_); }

 private:
  Error error_;
};

inline ShownValue shown_number(std::uint64_t value) {
  return {static_cast<std::int64_t>(std::min<std::uint64_t>(value, INT64_MAX)), std::to_string(value)};
}

inline ShownValue shown_size(std::uint64_t bytes) { return {shown_number(bytes).number, size_text(bytes)}; }

/// A limit that is the value of another option.
inline ShownValue shown_option(std::string_view name, const ShownValue& value) {
  return {value.number, std::string(name) + " (" + value.show() + ")"};
}

inline void check_kind(const QueueOptions& options, OptionsCheck& check) {
  check.require(options.type <= QueueType::fifo, errc::invalid_argument, "type must be standard or fifo");
  check.require(options.durability <= Durability::memory, errc::invalid_argument,
                "durability must be sync, interval or memory");
  check.range("sync_interval", shown(options.sync_interval), shown(limits::sync_interval_min),
              shown(limits::sync_interval_max));
  check.require(options.home == 0 || options.durability != Durability::sync, errc::invalid_argument,
                "home requires durability interval or memory; a sync queue is stored on all peers");
  check.range("partitions", shown(options.partitions), shown(1), shown_number(limits::partitions_max));
  check.require(options.placement <= QueuePlacement::spread, errc::invalid_argument,
                "placement must be unset, shared or spread");
  const bool is_placed = options.placement == QueuePlacement::spread || !options.beside.empty();
  check.require(!is_placed || options.durability == Durability::sync, errc::invalid_argument,
                "placement spread and beside require durability sync");
}

inline void check_sizes(const QueueOptions& options, OptionsCheck& check) {
  check.range("max_message_size", shown_size(options.max_message_size), shown_size(1),
              shown_size(limits::max_message_size_max));
  if (options.max_messages) {
    check.range("max_messages", shown_number(*options.max_messages), shown_number(0),
                shown_number(limits::max_messages_max));
  }
  if (options.max_bytes) {
    check.range("max_bytes", shown_size(*options.max_bytes),
                shown_option("max_message_size", shown_size(options.max_message_size)),
                shown_size(limits::max_bytes_max));
  }
  check.require(options.overflow <= Overflow::block, errc::invalid_argument,
                "overflow must be reject, drop_oldest or block");
}

inline void check_times(const QueueOptions& options, OptionsCheck& check) {
  check.range("visibility_timeout", shown(options.visibility_timeout), shown(limits::visibility_timeout_min),
              shown(limits::visibility_timeout_max));
  check.range("max_lease_time", shown(options.max_lease_time),
              shown_option("visibility_timeout", shown(options.visibility_timeout)),
              shown(limits::max_lease_time_max));
  check.range("delay", shown(options.delay), shown(Milliseconds(0)), shown(limits::delay_max));
  if (options.time_to_live) {
    check.range("time_to_live", shown(*options.time_to_live), shown(limits::time_to_live_min),
                shown(limits::expiry_max));
  }
  if (options.retention) {
    check.range("retention", shown(*options.retention), shown(limits::retention_min),
                shown(limits::expiry_max));
  }
}

inline void check_failures(const QueueOptions& options, OptionsCheck& check) {
  check.range("max_receives", shown_number(options.max_receives), shown_number(0),
              shown_number(limits::max_receives_max));
  check.require(options.poison <= Poison::park_group, errc::invalid_argument,
                "poison must be block or park_group");
  check.range("retry.base", shown(options.retry.base), shown(Milliseconds(0)), shown(limits::retry_base_max));
  check.range("retry.cap", shown(options.retry.cap), shown(Milliseconds(0)), shown(limits::retry_cap_max));
  check.range("retry.factor_thousandths", shown(options.retry.factor_thousandths), shown(1'000),
              shown(10'000));
  check.range("retry.jitter_thousandths", shown(options.retry.jitter_thousandths), shown(0), shown(1'000));
}

inline void check_priorities(const QueueOptions& options, OptionsCheck& check) {
  check.require(options.priority_mode <= PriorityMode::weighted, errc::invalid_argument,
                "priority_mode must be strict or weighted");
  for (std::size_t level = 0; level < options.weights.size(); ++level) {
    check.range("weights[" + std::to_string(level) + "]", shown(options.weights[level]),
                shown(limits::weight_min), shown(limits::weight_max));
  }
  if (options.priority_aging.count() == 0) return;
  check.range("priority_aging", shown(options.priority_aging), shown(limits::priority_aging_min),
              shown(limits::priority_aging_max));
}

inline void check_rate(std::string_view name, const RateLimit& limit, OptionsCheck& check) {
  check.range(std::string(name) + ".per_second_thousandths", shown_number(limit.per_second_thousandths),
              shown_number(0), shown_number(limits::rate_thousandths_max));
  check.range(std::string(name) + ".burst", shown_number(limit.burst), shown_number(0),
              shown_number(limits::burst_max));
}

inline void check_flow(const QueueOptions& options, OptionsCheck& check) {
  check.range("max_in_flight", shown_number(options.max_in_flight), shown_number(0),
              shown_number(limits::max_in_flight_max));
  check.range("max_in_flight_per_group", shown_number(options.max_in_flight_per_group), shown_number(0),
              shown_number(limits::max_in_flight_max));
  check_rate("rate", options.rate, check);
  check_rate("group_rate", options.group_rate, check);
}

inline void check_deduplication(const QueueOptions& options, OptionsCheck& check) {
  check.range("deduplication_window", shown(options.deduplication_window), shown(Milliseconds(0)),
              shown(limits::deduplication_window_max));
  check.require(options.deduplication_scope <= DeduplicationScope::group, errc::invalid_argument,
                "deduplication_scope must be queue or group");
}

/// The proposer checks whether the time zone exists.
inline void check_windows(const QueueOptions& options, OptionsCheck& check) {
  check.range("the number of windows", shown_number(options.windows.size()), shown_number(0),
              shown_number(limits::windows_max));
  for (const DeliveryWindow& window : options.windows) {
    check.range("the length of a window's zone", shown_number(window.zone.size()), shown_number(1),
                shown_number(limits::zone_size_max));
    check.range("a window's from (minutes after midnight)", shown(window.from.count()), shown(0),
                shown(24 * 60 - 1));
    check.range("a window's to (minutes after midnight)", shown(window.to.count()), shown(0), shown(24 * 60));
    check.range("a window's days (a bit mask)", shown(window.days), shown(1), shown(0x7f));
  }
}

inline void check_tags(const QueueOptions& options, OptionsCheck& check) {
  check.range("the number of tags", shown_number(options.tags.size()), shown_number(0),
              shown_number(limits::tags_max));
  for (const auto& [key, value] : options.tags) {
    check.range("the length of a tag's key", shown_number(key.size()), shown_number(0),
                shown_number(limits::tag_key_size_max));
    check.range("the length of a tag's value", shown_number(value.size()), shown_number(0),
                shown_number(limits::tag_value_size_max));
  }
}

}  // namespace detail

inline Error invalid_name(std::string_view name, const std::string& reason) {
  return {errc::invalid_name, in_quotes(name) + " is not a valid name: " + reason};
}

/// Checks a name, which may be one that the node itself assigns (S5). **Errors** invalid_name.
inline Error validate_any_name(std::string_view name) {
  const auto allowed = [](char c) {
    return (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '_' ||
           c == '.' || c == '-';
  };
  if (!std::all_of(name.begin(), name.end(), allowed))
    return invalid_name(name, "use only the characters A-Z, a-z, 0-9, '_', '.' and '-'");
  if (name.empty() || name.size() > limits::queue_name_size_max) {
    return invalid_name(name, "it has " + std::to_string(name.size()) + " characters, but must have 1 to " +
                                  std::to_string(limits::queue_name_size_max));
  }
  return name.front() == '.' ? invalid_name(name, "it must not start with a dot") : Error();
}

/// Checks a name that a user chose (S5). **Errors** invalid_name.
inline Error validate_name(std::string_view name) {
  if (name.starts_with("_sys.")) return invalid_name(name, "the prefix \"_sys.\" is reserved");
  return validate_any_name(name);
}

/// Checks the options on their own; the catalog checks whatever involves other queues.
/// **Errors** invalid_argument, not_supported, invalid_name: the detail names the field, value and limit.
inline Error validate(const QueueOptions& options) {
  detail::OptionsCheck check;
  detail::check_kind(options, check);
  detail::check_sizes(options, check);
  detail::check_times(options, check);
  detail::check_failures(options, check);
  detail::check_priorities(options, check);
  detail::check_flow(options, check);
  detail::check_deduplication(options, check);
  detail::check_windows(options, check);
  detail::check_tags(options, check);
  if (Error error = check.take(); error.code != errc::ok) return error;
  const auto check_name = [](std::string_view field, const std::string& name) {
    Error error = name.empty() ? Error() : validate_name(name);
    if (error.code != errc::ok) error.detail.insert(0, std::string(field) + " ");
    return error;
  };
  Error error = check_name("dead_letter_queue", options.dead_letter_queue);
  return error.code != errc::ok ? error : check_name("beside", options.beside);
}

/// Describes the first differing option as "name is <value of a>, not <value of b>", or returns an empty
/// string. Tags and placement are ignored (S6).
inline std::string first_difference(const QueueOptions& a, const QueueOptions& b) {
  std::string out;
  detail::visit_pairs(a, b, [&](std::string_view name, const auto& of_a, const auto& of_b) {
    if (of_a == of_b) return true;
    out.append(name).append(" is ").append(detail::shown(of_a).show());
    out.append(", not ").append(detail::shown(of_b).show());
    return false;
  });
  return out;
}

/// Returns `wanted` with the placement of the existing queue, and with its home unless `wanted` names one.
inline QueueOptions at_home(const QueueOptions& there, QueueOptions wanted, bool any_home = false) {
  if (any_home || wanted.home == 0) wanted.home = there.home;
  wanted.placement = there.placement;
  wanted.beside.clear();
  return wanted;
}

/// As `at_home`. It also accepts the `partitions` and the `deduplication_scope` from before the queue was
/// spread, which the programs that use it still name (S86).
inline QueueOptions as_placed(const QueueConfig& queue, QueueOptions wanted, bool any_home = false) {
  for (const PartLayout& layout : queue.spreading.layouts) {
    if (wanted.partitions == layout.owners.size()) wanted.partitions = queue.options.partitions;
  }
  if (queue.spreading.queue_scoped_parts != 0) wanted.deduplication_scope = queue.options.deduplication_scope;
  return at_home(queue.options, std::move(wanted), any_home);
}

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
