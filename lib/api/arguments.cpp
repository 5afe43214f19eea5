#include "api/arguments.hpp"

#include <fmt/format.h>

#include <algorithm>

#include "api/queue/outgoing.hpp"
#include "peerq/engine/commands/validate.hpp"
#include "peerq/validate.hpp"

namespace peerq::detail {

namespace {

template <class... Arguments>
Error invalid(fmt::format_string<Arguments...> format, Arguments&&... arguments) {
  return {errc::invalid_argument, fmt::format(format, std::forward<Arguments>(arguments)...)};
}

using engine::duration_text;
using engine::out_of_range;
using engine::size_text;

Error too_long(std::string_view field, std::size_t size, std::size_t limit) {
  return invalid("`{}` has {} bytes, but the limit is {}", field, size, limit);
}

Error check_attributes(const Attributes& attributes) {
  if (attributes.size() > limits::attributes_max) {
    return invalid("the message has {} attributes, but the limit is {}", attributes.size(),
                   limits::attributes_max);
  }
  for (const auto& [key, value] : attributes) {
    if (key.empty() || key.size() > limits::attribute_key_size_max) {
      return invalid("an attribute key has {} bytes, but must have 1 to {}", key.size(),
                     limits::attribute_key_size_max);
    }
    const auto printable = [](char c) { return c >= 0x20 && c <= 0x7e; };
    if (!std::all_of(key.begin(), key.end(), printable))
      return invalid("attribute key {} must contain only printable ASCII", engine::in_quotes(key));
  }
  return {};
}

Error check_subject(const SendOptions& options) {
  if (options.subject.size() > limits::subject_size_max)
    return too_long("subject", options.subject.size(), limits::subject_size_max);
  if (options.attributes.size() < limits::attributes_max || options.attributes.contains(subject_attribute))
    return {};
  return invalid("the subject is stored as an attribute, but the message has {} already, which is the limit",
                 limits::attributes_max);
}

Error check_order(const SendOptions& options) {
  if (options.priority > limits::priority_max) {
    return out_of_range("`priority`", options.priority, 0, limits::priority_max);
  }
  if (options.group_id.size() > limits::group_id_size_max) {
    return too_long("group_id", options.group_id.size(), limits::group_id_size_max);
  }
  if (options.deduplication_id.size() > limits::deduplication_id_size_max) {
    return too_long("deduplication_id", options.deduplication_id.size(), limits::deduplication_id_size_max);
  }
  if (options.unique_key.size() > limits::deduplication_id_size_max)
    return too_long("unique_key", options.unique_key.size(), limits::deduplication_id_size_max);
  if (!options.unique_key.empty() && !options.deduplication_id.empty())
    return {errc::invalid_argument,
            "a message can have a `unique_key` or a `deduplication_id`, but not both"};
  return {};
}

/// A time in the past means now (S16). But one that is no further from 1970 than a delay can be was meant as
/// a delay, or has the wrong unit, unless this clock has never been set.
Error check_deliver_at(std::chrono::system_clock::time_point time, WallTime now) {
  const auto at = std::chrono::duration_cast<Milliseconds>(time.time_since_epoch());
  if (at > Milliseconds(0) && at <= limits::delay_max && Milliseconds(now.ms) - at > limits::delay_max) {
    return invalid(
        "`deliver_at` is {} after the start of 1970; give a point in time, or use `delay` for a duration",
        duration_text(at));
  }
  const auto latest = now + limits::delay_max;
  if (time <= std::chrono::system_clock::time_point(Milliseconds(latest.ms))) return {};
  return invalid("`deliver_at` is {} from now, but the limit is {}",
                 duration_text(Milliseconds(at.count() - now.ms)), duration_text(limits::delay_max));
}

}  // namespace

Error check_timeout(std::optional<Milliseconds> timeout) {
  if (timeout && *timeout < limits::timeout_min)
    return invalid("`timeout` is {}, but must be at least 1ms", duration_text(*timeout));
  return {};
}

Error check_message(std::string_view body, const SendOptions& options, WallTime now) {
  const std::size_t size = size_of(body, options);
  if (size > limits::max_message_size_max) {
    return {errc::message_too_large, fmt::format("the message has {}, but no queue accepts more than {}",
                                                 size_text(size), size_text(limits::max_message_size_max))};
  }
  if (options.delay && options.deliver_at)
    return invalid("`delay` and `deliver_at` are both set; use only one of them");
  if (options.delay && (*options.delay < Milliseconds(0) || *options.delay > limits::delay_max)) {
    return out_of_range("`delay`", *options.delay, Milliseconds(0), limits::delay_max);
  }
  if (options.deliver_at) {
    if (Error error = check_deliver_at(*options.deliver_at, now); error.code != errc::ok) return error;
  }
  if (options.time_to_live &&
      (*options.time_to_live < limits::time_to_live_min || *options.time_to_live > limits::expiry_max)) {
    return out_of_range("`time_to_live`", *options.time_to_live, limits::time_to_live_min,
                        limits::expiry_max);
  }
  if (options.correlation_id.size() > limits::correlation_id_size_max) {
    return too_long("correlation_id", options.correlation_id.size(), limits::correlation_id_size_max);
  }
  if (!options.reply_to.empty()) {
    if (Error error = engine::validate_any_name(options.reply_to); error.code != errc::ok) {
      return {error.code, "`reply_to` " + error.detail};
    }
  }
  if (Error error = check_attributes(options.attributes); error.code != errc::ok) return error;
  if (!options.subject.empty()) {
    if (Error error = check_subject(options); error.code != errc::ok) return error;
  }
  return check_order(options);
}

Error check_receive(const ReceiveOptions& options) {
  if (options.max_messages < 1 || options.max_messages > limits::receive_messages_max) {
    return out_of_range("`max_messages`", options.max_messages, 1, limits::receive_messages_max);
  }
  if (options.max_bytes < 1 || options.max_bytes > limits::receive_bytes_max) {
    return out_of_range("`max_bytes`", size_text(options.max_bytes), size_text(1),
                        size_text(limits::receive_bytes_max));
  }
  if (options.wait < Milliseconds(0))
    return invalid("`wait` is {}, but must not be negative", duration_text(options.wait));
  if (options.visibility_timeout && (*options.visibility_timeout < limits::visibility_timeout_min ||
                                     *options.visibility_timeout > limits::visibility_timeout_max)) {
    return out_of_range("`visibility_timeout`", *options.visibility_timeout, limits::visibility_timeout_min,
                        limits::visibility_timeout_max);
  }
  if (options.attempt_id.size() > limits::attempt_id_size_max) {
    return too_long("attempt_id", options.attempt_id.size(), limits::attempt_id_size_max);
  }
  return check_timeout(options.timeout);
}

Error check_receive_and_delete(const ReceiveOptions& options) {
  if (!options.attempt_id.empty()) {
    return invalid("`attempt_id` cannot be used with receive_and_delete, which keeps nothing for a repeat");
  }
  if (options.visibility_timeout) {
    return invalid("`visibility_timeout` cannot be used with receive_and_delete, which takes no lease");
  }
  return check_receive(options);
}

Error check_nack(const NackOptions& options) {
  if (options.delay && (*options.delay < Milliseconds(0) || *options.delay > limits::delay_max)) {
    return out_of_range("`delay`", *options.delay, Milliseconds(0), limits::delay_max);
  }
  return {};
}

Error check_extend(Milliseconds duration) {
  if (duration < Milliseconds(0))
    return invalid("the duration of a lease extension is {}, but must not be negative",
                   duration_text(duration));
  return {};
}

Error check_group(std::string_view group_id) {
  if (group_id.empty() || group_id.size() > limits::group_id_size_max) {
    return invalid("`group_id` has {} bytes, but must have 1 to {}", group_id.size(),
                   limits::group_id_size_max);
  }
  return {};
}

Error check_page(std::string_view field, std::size_t size) {
  if (size >= 1 && size <= limits::page_max) return {};
  return out_of_range(fmt::format("`{}`", field), size, 1, limits::page_max);
}

Error no_such_message(std::string_view queue, const MessageId& id) {
  return {errc::message_not_found, fmt::format("queue \"{}\" has no message {}", queue, to_string(id))};
}

Error check_batch(std::size_t count, std::string_view what) {
  if (count == 0) return invalid("the batch has no {}; it needs at least one", what);
  if (count > limits::batch_max) {
    return {errc::batch_too_large, fmt::format("the batch has {} {}, but the limit is {}; split it", count,
                                               what, limits::batch_max)};
  }
  return {};
}

}  // namespace peerq::detail

namespace peerq {

Result<void> validate_shared_options(const SendOptions& options, std::size_t messages) {
  if (messages < 2 || (options.deduplication_id.empty() && options.unique_key.empty())) return {};
  return detail::invalid(
      "one {} is given for several messages, so all but one would be dropped as duplicates; give each "
      "message its own, or send them one at a time",
      options.unique_key.empty() ? "`deduplication_id`" : "`unique_key`");
}

}  // namespace peerq
