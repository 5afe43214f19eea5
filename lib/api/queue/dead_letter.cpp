// Retrying one dead letter: a deduplicated send, followed by a cancel.

#include "peerq/dead_letter.hpp"

#include <fmt/format.h>

#include <algorithm>

#include "api/arguments.hpp"
#include "api/calls.hpp"
#include "call/retry_ids.hpp"
#include "peerq/engine/commands/topic_rules.hpp"
#include "peerq/engine/commands/validate.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq {

namespace {

Result<MessageSummary> read_dead_letter(const Queue& queue, const MessageId& id) {
  auto letter = queue.get(id);
  if (!letter) return letter;
  if (!letter->is_dead_letter) {
    return Error(errc::invalid_argument,
                 fmt::format("message {} of queue \"{}\" is not a dead letter", to_string(id), queue.name()));
  }
  if (letter->status == MessageStatus::in_flight)
    return Error(errc::lease_held, fmt::format("a consumer has received message {}", to_string(id)));
  return letter;
}

Result<Queue> open_retry_target(const Queue& queue, std::string_view name) {
  if (Error error = engine::validate_name(name); error.code != errc::ok) return error;
  if (name == queue.name())
    return Error(errc::invalid_argument, "a dead letter cannot be retried in its dead-letter queue");
  const detail::QueueHandle& handle = *detail::Access::handle(queue);
  const auto config = detail::find_queue(*handle.node, name, handle.timeout);
  if (!config) return engine::with_queue_name(name, config.error());
  return detail::handle_of(handle.node, *config).within(handle.timeout);
}

/// A caller who could not remove the original must be refused before a copy exists.
Error check_may_cancel(const Queue& queue) {
  const detail::NodeState& state = *detail::Access::handle(queue)->node;
  if (const auto users = state.core().permissions())
    return users->check(state.acting_user(), Right::manage, queue.name());
  if (state.core().principal() == PrincipalId()) return {};
  // A client does not know its rights, so it tries an id that no message has.
  return queue.cancel(MessageId()).error();
}

std::string retry_deduplication_id(const MessageSummary& letter) {
  const auto& history = letter.failure.history;
  const auto failed_at = history.empty() ? letter.sent_at : history.back().at;
  return node::make_retry_id(to_string(letter.id), history.size(),
                             std::chrono::duration_cast<Milliseconds>(failed_at.time_since_epoch()).count());
}

}  // namespace

Result<std::optional<std::chrono::system_clock::time_point>> dead_letter_expiry(const Queue& queue,
                                                                                const MessageId& id) {
  using Expiry = std::optional<std::chrono::system_clock::time_point>;
  const auto options = queue.options();
  if (!options) return options.error();
  if (!options->retention) return Expiry();
  auto answer = detail::query(*detail::Access::handle(queue), node::GetMessage{id});
  if (answer.error() == errc::message_not_found) return detail::no_such_message(queue.name(), id);
  if (!answer) return std::move(answer).error();
  const engine::MessageInfo& message = answer->messages.front();
  return Expiry(detail::to_time_point(std::max(message.arrived, message.due) + *options->retention));
}

Result<bool> is_dead_letter(const Queue& queue, const MessageId& id) {
  auto answer = detail::query(*detail::Access::handle(queue), node::GetMessage{id});
  if (answer.error() == errc::message_not_found) return detail::no_such_message(queue.name(), id);
  if (!answer) return std::move(answer).error();
  const engine::MessageInfo& message = answer->messages.front();
  return message.dead_lettered && message.note.source.value != 0;
}

Result<Retried> retry_dead_letter(const Queue& queue, const MessageId& id, std::string_view target) {
  // The calls below cannot share the number of one session request.
  const Queue dead_letters = detail::Access::queue(detail::plain(detail::Access::handle(queue)));
  const auto letter = read_dead_letter(dead_letters, id);
  if (!letter) return letter.error();
  const auto destination = open_retry_target(dead_letters, target.empty() ? letter->failure.source : target);
  if (!destination) return destination.error();
  if (Error error = check_may_cancel(dead_letters); error.code != errc::ok) return error;

  const auto sent = destination->send(letter->body, {.delay = Milliseconds(0),
                                                     .attributes = letter->attributes,
                                                     .reply_to = letter->reply_to,
                                                     .correlation_id = letter->correlation_id,
                                                     .priority = static_cast<std::uint8_t>(letter->priority),
                                                     .group_id = letter->group_id,
                                                     .deduplication_id = retry_deduplication_id(*letter)});
  if (!sent) return sent.error();
  if (const auto removed = dead_letters.cancel(id); !removed) {
    return Error(removed.error().code,
                 fmt::format("message {} was sent to queue \"{}\", but may also still be in queue \"{}\"",
                             to_string(id), destination->name(), queue.name()));
  }
  return Retried{.queue = destination->name(), .id = sent->id};
}

}  // namespace peerq
