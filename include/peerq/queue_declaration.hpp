#pragma once
// The options that a program names for `declare_queue` and `update_queue`, and warnings about options.
#include "peerq/base/header_begin.ipp"

#include <array>
#include <concepts>
#include <cstdint>
#include <initializer_list>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/base/queue_options.hpp"

namespace peerq {

namespace detail {
struct Unnamed {
  explicit Unnamed() = default;
};
}  // namespace detail

/// A field of a `QueueDeclaration`. It is written like a `T`, and remembers whether it was. Unlike with a
/// `std::optional<T>`, `= {}` and `= std::nullopt` are values.
template <class T>
class Named {
 public:
  // NOLINTBEGIN(google-explicit-constructor): a declaration reads like `QueueOptions`
  Named() : value_(std::in_place) {}
  Named(detail::Unnamed) {}
  Named(T value) : value_(std::in_place, std::move(value)) {}
  template <std::convertible_to<T> From>
    requires std::is_class_v<T>
  Named(const From& value) : value_(std::in_place, value) {}
  template <class List = T>
    requires requires { typename List::allocator_type; }
  Named(std::initializer_list<typename List::value_type> values) : value_(std::in_place, values) {}
  // NOLINTEND(google-explicit-constructor)

  /// Does nothing if the field was not named.
  template <class Option>
  void assign_to(Option& option) const {
    if (value_.has_value()) option = *value_;
  }

 private:
  std::optional<T> value_;
};

/// Some options of a queue, with the names, order and meanings of `QueueOptions`. An option that is left out
/// keeps its value in an existing queue, and has its default in a new one. A field counts as named even if
/// its value is the default, so `{.max_messages = std::nullopt, .windows = {}}` removes the limit and the
/// windows. `weights` needs double braces.
///
///   node.declare_queue("jobs", {.max_receives = 5, .retry = {.base = 1s}}).value();
struct QueueDeclaration {
  struct Retry {
    Named<Milliseconds> base = detail::Unnamed();
    Named<Milliseconds> cap = detail::Unnamed();
    Named<std::uint32_t> factor_thousandths = detail::Unnamed();
    Named<std::uint32_t> jitter_thousandths = detail::Unnamed();
  };
  /// It also accepts a `RateLimit`, such as `RateLimit::per_second(20)`.
  struct Rate {
    using Option = RateLimit;
    detail::NeedsUnit needs_unit = {};
    Named<std::uint64_t> per_second_thousandths = detail::Unnamed();
    Named<std::uint32_t> burst = detail::Unnamed();
  };

  Named<QueueType> type = detail::Unnamed();
  Named<Durability> durability = detail::Unnamed();
  Named<Milliseconds> sync_interval = detail::Unnamed();
  Named<std::uint64_t> home = detail::Unnamed();
  Named<std::uint32_t> partitions = detail::Unnamed();
  Named<std::uint64_t> max_message_size = detail::Unnamed();
  Named<std::optional<std::uint64_t>> max_messages = detail::Unnamed();
  Named<std::optional<std::uint64_t>> max_bytes = detail::Unnamed();
  Named<Overflow> overflow = detail::Unnamed();
  Named<Milliseconds> visibility_timeout = detail::Unnamed();
  Named<Milliseconds> max_lease_time = detail::Unnamed();
  Named<Milliseconds> delay = detail::Unnamed();
  Named<std::optional<Milliseconds>> time_to_live = detail::Unnamed();
  Named<std::optional<Milliseconds>> retention = detail::Unnamed();
  Named<std::uint32_t> max_receives = detail::Unnamed();
  Named<std::string> dead_letter_queue = detail::Unnamed();
  Named<bool> dead_letter_expired = detail::Unnamed();
  Retry retry = {};
  Named<std::uint32_t> max_in_flight = detail::Unnamed();
  Named<std::uint32_t> max_in_flight_per_group = detail::Unnamed();
  Named<Poison> poison = detail::Unnamed();
  Named<PriorityMode> priority_mode = detail::Unnamed();
  Named<std::array<std::uint16_t, limits::priority_count>> weights = detail::Unnamed();
  Named<Milliseconds> priority_aging = detail::Unnamed();
  Rate rate = {};
  Rate group_rate = {};
  Named<Milliseconds> deduplication_window = detail::Unnamed();
  Named<DeduplicationScope> deduplication_scope = detail::Unnamed();
  Named<bool> content_based_deduplication = detail::Unnamed();
  Named<std::vector<DeliveryWindow>> windows = detail::Unnamed();
  /// Sets these tags and keeps the others.
  std::map<std::string, std::string> tags = {};
  Named<QueuePlacement> placement = detail::Unnamed();
  Named<std::string> beside = detail::Unnamed();
  Named<DeduplicationMode> deduplication_mode = detail::Unnamed();
};

/// Returns one line about the options that have no effect without another, such as a dead-letter queue
/// without `max_receives`, or an empty string. Calls that create or change a queue log it as a warning.
PEERQ_API std::string options_warning(std::string_view queue, const QueueOptions& options);

}  // namespace peerq

#include "peerq/base/header_end.ipp"
