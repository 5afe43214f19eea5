// Queue: the requester's side of request and reply (S77). The worker's side is in settle.cpp.

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <new>

#include "api/arguments.hpp"
#include "api/calls.hpp"
#include "api/deadline.hpp"
#include "api/queue/outgoing.hpp"
#include "api/queue/stoppable.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq {

namespace {

using detail::QueueHandle;
using node::SendRequest;
using OutcomeRequest = node::QueryOf<node::AwaitOutcome>;

Error check(const QueueHandle& queue, std::string_view body, const RequestOptions& options) {
  if (!options.timeout) {
    return {errc::invalid_argument,
            "send_request needs a timeout, such as 1h: the message is deleted if it has not run by then"};
  }
  const Milliseconds timeout = *options.timeout;
  if (Error error = detail::check_timeout(timeout); error.code != errc::ok) return error;
  if (timeout > limits::request_timeout_max) {
    return engine::out_of_range("`timeout`", timeout, limits::timeout_min, limits::request_timeout_max);
  }
  return detail::check_message(queue, body, options.message);
}

/// Builds the send of a request. The message expires with the timeout, when the requester stops waiting.
std::shared_ptr<SendRequest> make_send(const QueueHandle& queue, std::string_view body,
                                       const RequestOptions& options) {
  auto request = std::make_shared<SendRequest>();
  detail::address_once(*request, queue);
  const Milliseconds timeout = options.timeout.value_or(queue.timeout);
  SendOptions message = options.message;
  message.time_to_live = std::min(message.time_to_live.value_or(timeout), timeout);
  detail::reserve(*request, 1);
  detail::add_message(queue, body, message, *request);
  request->items.front().outcome_until = WallTime{-timeout.count()};
  return request;
}

std::shared_ptr<OutcomeRequest> make_wait(const QueueHandle& queue, const MessageId& id) {
  return detail::make_query(queue, node::AwaitOutcome{id});
}

/// A caller that waits sees its request expire, so it may leave the timeout to the handle.
RequestOptions with_timeout(const QueueHandle& queue, RequestOptions options) {
  options.timeout = options.timeout.value_or(queue.timeout);
  return options;
}

SteadyTime deadline_of(const QueueHandle& queue, const RequestOptions& options) {
  return detail::deadline_after(queue.node->core().clock().steady(), options.timeout.value_or(queue.timeout));
}

Milliseconds time_left(const QueueHandle& queue, SteadyTime until) {
  const auto left = until - queue.node->core().clock().steady();
  return std::max(std::chrono::duration_cast<Milliseconds>(left), limits::timeout_min);
}

/// The result of the send. If the caller stopped it while it waited for capacity, the error is `cancelled`
/// rather than `queue_full`.
Result<Sent> sent_by(const QueueHandle& queue, const SendRequest& request, const std::stop_token& stop) {
  const bool gave_up = request.error.code == errc::queue_full && stop.stop_requested();
  if (gave_up) return errc::cancelled;
  if (request.error.code != errc::ok) return request.error;
  detail::note_options(queue, request);
  return detail::sent_of(queue, request, 0, request.reply.items.front());
}

OutcomeKind kind_of(engine::Fate fate) {
  switch (fate) {
    case engine::Fate::failed: return OutcomeKind::failed;
    case engine::Fate::expired: return OutcomeKind::expired;
    case engine::Fate::cancelled: return OutcomeKind::cancelled;
    case engine::Fate::open:
    case engine::Fate::done: break;
  }
  return OutcomeKind::done;
}

Result<RequestOutcome> outcome_of(const QueueHandle& queue, OutcomeRequest& request) {
  if (request.error.code != errc::ok) return request.error;
  auto& row = request.result;
  RequestOutcome out{.id = request.query.id,
                     .kind = kind_of(row.fate),
                     .result = {},
                     .attributes = {},
                     .cause = static_cast<FailureCause>(row.cause),
                     .error = std::move(row.error)};
  if (row.result.empty()) return out;
  const SharedBytes bytes = SharedBytes::copy(as_bytes(row.result));
  auto view = queue.node->core().codec().read_message(bytes);
  if (!view)
    return Error(errc::corrupt, "the outcome of message " + to_string(request.query.id) +
                                    " cannot be decoded: " + view.error().text());
  out.result = as_text(view->body);
  out.attributes = detail::attributes_of(*view);
  return out;
}

/// The message was sent, so a wait that ends early means that its outcome is unknown (S57).
Result<RequestOutcome> requested(const QueueHandle& queue, OutcomeRequest& request) {
  const auto open = [&](std::string_view why) {
    return Error(errc::outcome_unknown,
                 fmt::format("message {} was sent, but {}", to_string(request.query.id), why));
  };
  switch (request.error.code) {
    case errc::timeout: return open("it has no outcome yet; ask again with Queue::outcome");
    case errc::cancelled: return open("the call was cancelled before its outcome arrived");
    case errc::closed: return open("the node was closed before its outcome arrived");
    case errc::limit_exceeded: return open("its outcome cannot be awaited: " + request.error.text());
    case errc::message_not_found: return open("its outcome is no longer kept");
    default: return outcome_of(queue, request);
  }
}

}  // namespace

Result<RequestOutcome> Queue::request(BodyView body, const RequestOptions& options) const {
  const SteadyTime until = deadline_of(*handle_, options);
  auto sent = send_request(body, with_timeout(*handle_, options));
  if (!sent) return std::move(sent).error();
  const auto wait = make_wait(*handle_, sent->id);
  detail::call(*handle_->node, wait, time_left(*handle_, until), options.stop);
  return requested(*handle_, *wait);
}

Result<Sent> Queue::send_request(BodyView body, const RequestOptions& options) const {
  if (Error error = check(*handle_, body.text(), options); error.code != errc::ok) return error;
  const auto send = make_send(*handle_, body.text(), options);
  const auto on_stop = detail::cancel_on_stop(handle_->node, send, options.message.stop);
  detail::call(*handle_->node, send, options.timeout.value_or(handle_->timeout), options.stop);
  return sent_by(*handle_, *send, options.stop);
}

Result<RequestOutcome> Queue::outcome(const MessageId& id, const OutcomeOptions& options) const {
  if (Error error = detail::check_timeout(options.timeout); error.code != errc::ok) return error;
  const auto wait = make_wait(*handle_, id);
  detail::call(*handle_->node, wait, options.timeout.value_or(handle_->timeout), options.stop);
  return outcome_of(*handle_, *wait);
}

void Queue::request_async(BodyView body, const RequestOptions& options,
                          UniqueFunction<void(Result<RequestOutcome>)> answer, RunOn where) const {
  if (!answer) answer = [](const Result<RequestOutcome>&) {};
  // Shared, so that it is not lost if the second request cannot be made.
  auto owed = std::make_shared<UniqueFunction<void(Result<RequestOutcome>)>>(std::move(answer));
  auto sent = [queue = handle_, stop = options.stop, owed = std::move(owed), where,
               until = deadline_of(*handle_, options)](Result<Sent> id) {
    if (!id) return (*owed)(std::move(id).error());
    auto ended = [queue, owed](OutcomeRequest& wait) {
      detail::answer_with(*owed, [&] { return requested(*queue, wait); });
    };
    try {
      detail::submit(queue->node, make_wait(*queue, id->id), time_left(*queue, until), stop, where,
                     std::move(ended));
    } catch (const std::bad_alloc&) {
      (*owed)(detail::out_of_memory());
    }
  };
  send_request_async(body, with_timeout(*handle_, options), std::move(sent), where);
}

void Queue::send_request_async(BodyView body, const RequestOptions& options,
                               UniqueFunction<void(Result<Sent>)> answer, RunOn where) const {
  if (Error error = check(*handle_, body.text(), options); error.code != errc::ok) {
    return handle_->node->respond(std::move(answer), std::move(error), where);
  }
  const auto request = make_send(*handle_, body.text(), options);
  auto sent = [queue = handle_, stop = options.stop, answer = std::move(answer),
               on_stop = detail::cancel_on_stop(handle_->node, request, options.message.stop)](
                  SendRequest& send) mutable {
    on_stop.reset();
    detail::answer_with(answer, [&] { return sent_by(*queue, send, stop); });
  };
  detail::submit(handle_->node, request, options.timeout.value_or(handle_->timeout), options.stop, where,
                 std::move(sent));
}

void Queue::outcome_async(const MessageId& id, const OutcomeOptions& options,
                          UniqueFunction<void(Result<RequestOutcome>)> answer, RunOn where) const {
  if (Error error = detail::check_timeout(options.timeout); error.code != errc::ok) {
    return handle_->node->respond(std::move(answer), std::move(error), where);
  }
  auto ended = [queue = handle_, answer = std::move(answer)](OutcomeRequest& wait) mutable {
    detail::answer_with(answer, [&] { return outcome_of(*queue, wait); });
  };
  detail::submit(handle_->node, make_wait(*handle_, id), options.timeout.value_or(handle_->timeout),
                 options.stop, where, std::move(ended));
}

}  // namespace peerq
