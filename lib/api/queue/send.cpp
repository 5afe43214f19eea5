// Sending to a queue, and publishing, which is a send to a topic.

#include "api/queue/send.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <type_traits>

#include "api/arguments.hpp"
#include "api/calls.hpp"
#include "api/node_state.hpp"
#include "api/queue/outgoing.hpp"
#include "api/queue/stoppable.hpp"
#include "call/inline.hpp"
#include "peerq/detail/message_checks.hpp"
#include "peerq/engine/rows/message_past.hpp"
#include "peerq/engine/wording.hpp"
#include "peerq/import.hpp"
#include "peerq/topic.hpp"

namespace peerq {

namespace {

using detail::QueueHandle;
using node::SendRequest;

void prepare(const QueueHandle& queue, std::size_t messages, SendRequest& request) {
  detail::reserve(request, messages);
  detail::address_once(request, queue);
  request.is_publish = queue.is_topic;
}

PEERQ_INLINE Error check_single(const QueueHandle& queue, std::string_view body, const SendOptions& options) {
  if (Error error = detail::check_timeout(options.timeout); error.code != errc::ok) return error;
  if (options.stop.stop_requested()) return errc::cancelled;
  return detail::check_message(queue, body, options);
}

void fill_single(const QueueHandle& queue, std::string_view body, const SendOptions& options,
                 SendRequest& request) {
  prepare(queue, 1, request);
  detail::add_message(queue, body, options, request);
  // A server cancels only whole calls, so a send that can be stopped needs a call of its own.
  if (!options.stop.stop_possible() &&
      node::may_coalesce(request.items.front(), queue.coalescing, queue.max_message_size))
    request.coalescing = queue.coalescing;
}

/// A batch, and the errors of the messages that failed validation.
struct Batch {
  bool is_valid(std::size_t message) const { return refused.empty() || refused[message] == errc::ok; }

  /// The request for the valid messages; null if there are none.
  std::shared_ptr<SendRequest> request;
  /// One entry for each of the caller's messages; empty if all are valid.
  std::vector<Error> refused = {};
  /// While these exist, the stop tokens of the messages cancel the request.
  std::vector<std::shared_ptr<void>> on_stop = {};
};

/// Validates each message. In a FIFO queue, the later messages in the group of an invalid one fail with its
/// code, because they would otherwise overtake it when it is sent again (S14).
/// Returns `Batch::refused`.
std::vector<Error> check_each(const QueueHandle& queue, std::span<const Message> messages) {
  std::vector<Error> refused;
  std::map<std::string_view, std::size_t> first_refused;
  for (std::size_t i = 0; i < messages.size(); ++i) {
    const auto& [body, options] = messages[i];
    if (const auto before = first_refused.find(options.group_id); before != first_refused.end()) {
      refused[i] = {
          refused[before->second].code,
          fmt::format("message {}: not sent because message {} of its group failed", i, before->second)};
      continue;
    }
    Error error = detail::check_message(queue, body, options);
    if (error.code == errc::ok) continue;
    refused.resize(messages.size());
    refused[i] = {error.code, fmt::format("message {}: {}", i, error.detail)};
    if (queue.fifo && !options.group_id.empty()) first_refused.emplace(options.group_id, i);
  }
  return refused;
}

void watch_stop_tokens(const QueueHandle& queue, std::span<const Message> messages, Batch& batch) {
  for (std::size_t i = 0; i < messages.size(); ++i) {
    const std::stop_token& stop = messages[i].options.stop;
    if (stop.stop_possible() && (i == 0 || stop != messages[i - 1].options.stop))
      batch.on_stop.push_back(detail::cancel_on_stop(queue.node, batch.request, stop));
  }
}

Result<Batch> make_batch(const QueueHandle& queue, std::span<const Message> messages,
                         const BatchOptions& options) {
  if (Error error = detail::check_timeout(options.timeout); error.code != errc::ok) return error;
  if (Error error = detail::check_batch(messages.size(), "messages"); error.code != errc::ok) return error;
  Batch batch{.request = nullptr, .refused = check_each(queue, messages)};
  std::size_t bytes = 0;
  std::size_t good = 0;
  for (std::size_t i = 0; i < messages.size(); ++i) {
    if (messages[i].options.stop.stop_requested()) return errc::cancelled;
    const bool is_good = batch.is_valid(i);
    if (!is_good && options.atomic) return std::move(batch.refused[i]);
    if (is_good) bytes += detail::size_of(messages[i].body, messages[i].options);
    good += is_good ? 1 : 0;
  }
  if (bytes > limits::send_bytes_max) {
    return Error(errc::batch_too_large,
                 fmt::format("the batch has {}, but the limit is {}; split it", engine::size_text(bytes),
                             engine::size_text(limits::send_bytes_max)));
  }
  if (good == 0) return batch;
  batch.request = std::make_shared<SendRequest>();
  prepare(queue, good, *batch.request);
  batch.request->atomic = options.atomic;
  for (std::size_t i = 0; i < messages.size(); ++i) {
    if (batch.is_valid(i)) detail::add_message(queue, messages[i].body, messages[i].options, *batch.request);
  }
  watch_stop_tokens(queue, messages, batch);
  return batch;
}

/// A shard that refuses a send at once names the limit, but knows only its own share of it.
Error with_share_of_limit(const QueueHandle& queue, const Error& error) {
  if (error.code != errc::queue_full || !queue.divides_limits) return error;
  return {errc::queue_full, error.detail + " in this part, which is its share of the queue's limit"};
}

/// The error of a request that failed as a whole. An atomic batch fails with the code of one message.
Error whole_error(const QueueHandle& queue, const SendRequest& send) {
  if (send.error == errc::queue_full && send.cause == port::ErrorCause::waited_for_capacity)
    return detail::full_error(queue);
  if (send.error == errc::queue_deleted && queue.is_topic) return detail::deleted_error(queue);
  return with_share_of_limit(queue, send.error);
}

Error message_error(const QueueHandle& queue, const SendRequest& send, std::size_t index) {
  const engine::ItemReply& item = send.reply.items[index];
  const std::string_view why = send.detail_of_item(index);
  if (why.empty()) return detail::sent_of(queue, send, index, item).error();
  return with_share_of_limit(queue, Error(item.code, std::string(why)));
}

/// Here and below, `T` is `Sent` for a queue and `Published` for a topic.
template <class T>
PEERQ_INLINE Result<T> message_result(const QueueHandle& queue, const SendRequest& send, std::size_t index) {
  const engine::ItemReply& item = send.reply.items[index];
  if (item.code != errc::ok) return message_error(queue, send, index);
  if constexpr (std::is_same_v<T, Published>) {
    return Published{.queues = item.matched_queues(), .deduplicated = item.deduplicated};
  } else {
    return Sent{.id = item.id, .deduplicated = item.deduplicated};
  }
}

template <class T>
PEERQ_INLINE Result<T> single_result(const QueueHandle& queue, const node::Request& request) {
  const auto& send = request.get<SendRequest>();
  detail::note_options(queue, send);
  if (request.error.code != errc::ok) return whole_error(queue, send);
  PEERQ_ASSERT(request.reply.items.size() == 1);
  return message_result<T>(queue, send, 0);
}

/// The results of the messages that were submitted.
template <class T>
Result<std::vector<Result<T>>> results_of(const QueueHandle& queue, const SendRequest& send) {
  detail::note_options(queue, send);
  // If the only message of a request is too large, admission rejects the whole request.
  const bool alone = !send.atomic && send.items.size() == 1 && send.error.code == errc::message_too_large;
  if (alone) return std::vector<Result<T>>{send.error};
  if (send.error.code != errc::ok) return whole_error(queue, send);
  std::vector<Result<T>> out;
  out.reserve(send.reply.items.size());
  for (std::size_t i = 0; i < send.reply.items.size(); ++i) out.push_back(message_result<T>(queue, send, i));
  return out;
}

/// Merges validation errors and results into one result for each of the caller's messages.
template <class T>
Result<std::vector<Result<T>>> batch_result(const QueueHandle& queue, const SendRequest* send,
                                            std::vector<Error>&& refused) {
  Result<std::vector<Result<T>>> sent{std::vector<Result<T>>()};
  if (send != nullptr) sent = results_of<T>(queue, *send);
  if (!sent || refused.empty()) return sent;
  std::vector<Result<T>> out;
  out.reserve(refused.size());
  auto next = sent->begin();
  for (Error& error : refused) {
    if (error.code != errc::ok) {
      out.emplace_back(std::move(error));
    } else {
      out.push_back(std::move(*next++));
    }
  }
  return out;
}

template <class T>
PEERQ_INLINE Result<T> call_with_message(const detail::HandlePointer& handle, std::string_view body,
                                         const SendOptions& options) {
  if (Error error = check_single(*handle, body, options); error.code != errc::ok) return error;
  const node::BorrowedRequest<SendRequest> request(handle->node->request_pool());
  fill_single(*handle, body, options, *request);
  detail::call(*handle->node, request.pointer(), options.timeout.value_or(handle->timeout), options.stop);
  return single_result<T>(*handle, *request);
}

template <class T>
Result<std::vector<Result<T>>> call_with_batch(const detail::HandlePointer& handle,
                                               std::span<const Message> messages,
                                               const BatchOptions& options) {
  auto batch = make_batch(*handle, messages, options);
  if (!batch) return std::move(batch).error();
  if (batch->request != nullptr)
    handle->node->call(batch->request, options.timeout.value_or(handle->timeout));
  return batch_result<T>(*handle, batch->request.get(), std::move(batch->refused));
}

template <class T>
PEERQ_INLINE void submit_message(const detail::HandlePointer& handle, std::string_view body,
                                 const SendOptions& options, UniqueFunction<void(Result<T>)>&& answer,
                                 RunOn where) {
  if (Error error = check_single(*handle, body, options); error.code != errc::ok)
    return handle->node->respond(std::move(answer), std::move(error), where);
  auto request = handle->node->request_pool().take<SendRequest>();
  fill_single(*handle, body, options, *request);
  auto ended = [queue = handle, answer = std::move(answer)](node::Request& r) mutable {
    detail::answer_with(answer, [&] { return single_result<T>(*queue, r); });
  };
  const Milliseconds timeout = options.timeout.value_or(handle->timeout);
  detail::submit(handle->node, std::move(request), timeout, options.stop, where, std::move(ended));
}

template <class T>
void submit_messages(const detail::HandlePointer& handle, std::span<const Message> messages,
                     const BatchOptions& options,
                     UniqueFunction<void(Result<std::vector<Result<T>>>)>&& answer, RunOn where) {
  auto batch = make_batch(*handle, messages, options);
  if (!batch) return handle->node->respond(std::move(answer), std::move(batch).error(), where);
  if (batch->request == nullptr)
    return handle->node->respond(std::move(answer),
                                 batch_result<T>(*handle, nullptr, std::move(batch->refused)), where);
  batch->request->on_done = [queue = handle, refused = std::move(batch->refused),
                             on_stop = std::move(batch->on_stop),
                             answer = std::move(answer)](node::Request& r) mutable {
    on_stop.clear();
    detail::answer_with(answer,
                        [&] { return batch_result<T>(*queue, &r.get<SendRequest>(), std::move(refused)); });
  };
  handle->node->submit(std::move(batch->request), options.timeout.value_or(handle->timeout), where);
}

/// The node turns `source` into the id of a part.
std::string encoded_past(const MessagePast& past, QueueId source) {
  const auto wall_time = [](std::chrono::system_clock::time_point time) {
    return WallTime{std::chrono::duration_cast<Milliseconds>(time.time_since_epoch()).count()};
  };
  const Failure& failure = past.failure;
  engine::MessagePast out;
  if (past.sent_at) out.first_sent = wall_time(*past.sent_at);
  out.receive_count = std::min(past.receive_count, limits::max_receives_max);
  out.parked = past.parked;
  out.dead_lettered = past.is_dead_letter && !failure.source.empty();
  engine::NoteRow& note = out.note;
  note.cause = static_cast<engine::Cause>(failure.cause);
  note.last_error = failure.last_error.substr(0, limits::reason_size_max);
  note.source = source;
  note.source_name = failure.source;
  note.origin_name = failure.origin;
  note.attempts = failure.attempts;
  for (const PastFailure& one : failure.history) {
    if (note.history.size() == limits::failures_kept) note.history.erase(note.history.begin());
    note.history.push_back({one.queue, static_cast<engine::Cause>(one.cause),
                            one.error.substr(0, limits::kept_reason_size_max), one.attempts,
                            wall_time(one.at)});
    if (one.queue == failure.source) note.dead_lettered_at = wall_time(one.at);
  }
  std::string bytes;
  engine::encode_row(out, bytes);
  return bytes;
}

/// The ids of the source queues, or 0 for those that the caller cannot find.
Result<std::map<std::string_view, QueueId>> find_sources(const QueueHandle& queue,
                                                         std::span<const MessagePast> pasts) {
  std::map<std::string_view, QueueId> sources;
  for (const MessagePast& past : pasts) {
    const auto [source, is_new] = sources.try_emplace(past.failure.source);
    if (!is_new || source->first.empty()) continue;
    const auto found = detail::find_queue(*queue.node, source->first, queue.timeout);
    if (found) {
      source->second = found->id;
    } else if (found.error() != errc::queue_not_found && found.error() != errc::permission_denied) {
      return found.error();
    }
  }
  return sources;
}

}  // namespace

Result<std::vector<Result<Sent>>> send_with_pasts(const Queue& queue, std::span<const Message> messages,
                                                  std::span<const MessagePast> pasts,
                                                  const BatchOptions& options) {
  if (pasts.size() != messages.size()) {
    return Error(errc::invalid_argument, "each message needs one past, but the two lists have the sizes " +
                                             std::to_string(messages.size()) + " and " +
                                             std::to_string(pasts.size()));
  }
  const QueueHandle& handle = *detail::Access::handle(queue);
  auto batch = make_batch(handle, messages, options);
  if (!batch) return std::move(batch).error();
  if (batch->request == nullptr) return batch_result<Sent>(handle, nullptr, std::move(batch->refused));
  const auto sources = find_sources(handle, pasts);
  if (!sources) return sources.error();
  SendRequest& request = *batch->request;
  auto item = request.items.begin();
  for (std::size_t i = 0; i < pasts.size(); ++i) {
    if (!batch->is_valid(i)) continue;
    // A parked message has been leased, so it must not absorb later sends as the holder of an id (S96).
    if (pasts[i].parked && handle.deduplication_mode != DeduplicationMode::window)
      item->deduplication_id = item->unique_key = {};
    const QueueId source = sources->at(pasts[i].failure.source);
    item->past = request.names.keep(encoded_past(pasts[i], source));
    request.payload_bytes += (item++)->past.size();
  }
  handle.node->call(batch->request, options.timeout.value_or(handle.timeout));
  return batch_result<Sent>(handle, &request, std::move(batch->refused));
}

template <class T>
void detail::resend_refused(const Queue& queue, Message message, const BatchOptions& options,
                            UniqueFunction<void(Result<std::vector<Result<T>>>)> answer) {
  const HandlePointer& handle = Access::handle(queue);
  auto batch = make_batch(*handle, {&message, 1}, options);
  if (!batch || batch->request == nullptr)
    return submit_messages<T>(handle, {&message, 1}, options, std::move(answer), RunOn::any_thread);
  engine::SendItem& item = batch->request->items.front();
  item.payload = {};
  item.own = nullptr;
  batch->request->on_done = [handle, whole = std::move(message), options,
                             then = std::move(answer)](node::Request& ended) mutable {
    if (ended.error == errc::message_not_found)
      return submit_messages<T>(handle, {&whole, 1}, options, std::move(then), RunOn::any_thread);
    answer_with(then, [&] { return results_of<T>(*handle, ended.get<SendRequest>()); });
  };
  handle->node->submit(std::move(batch->request), options.timeout.value_or(handle->timeout),
                       RunOn::any_thread);
}

template void detail::resend_refused(const Queue&, Message, const BatchOptions&,
                                     UniqueFunction<void(Result<std::vector<Result<Sent>>>)>);
template void detail::resend_refused(const Queue&, Message, const BatchOptions&,
                                     UniqueFunction<void(Result<std::vector<Result<Published>>>)>);

Result<std::vector<Sent>> Queue::send_all(std::span<const Message> messages) const {
  return all_succeeded(send_each(messages, {.atomic = true}));
}

Result<Sent> Queue::send(BodyView body, const SendOptions& options) const {
  return call_with_message<Sent>(handle_, body.text(), options);
}

Result<std::vector<Result<Sent>>> Queue::send_each(std::span<const Message> messages,
                                                   const BatchOptions& options) const {
  return call_with_batch<Sent>(handle_, messages, options);
}

void Queue::send_async(BodyView body, const SendOptions& options, UniqueFunction<void(Result<Sent>)> answer,
                       RunOn where) const {
  submit_message<Sent>(handle_, body.text(), options, std::move(answer), where);
}

void Queue::send_each_async(std::span<const Message> messages, const BatchOptions& options,
                            UniqueFunction<void(Result<std::vector<Result<Sent>>>)> answer,
                            RunOn where) const {
  submit_messages<Sent>(handle_, messages, options, std::move(answer), where);
}

Result<Published> Topic::publish(BodyView body, const SendOptions& options) const {
  return call_with_message<Published>(detail::Access::handle(target_), body.text(), options);
}

Result<std::vector<Published>> Topic::publish_all(std::span<const Message> messages) const {
  return all_succeeded(publish_each(messages, {.atomic = true}));
}

Result<std::vector<Result<Published>>> Topic::publish_each(std::span<const Message> messages,
                                                           const BatchOptions& options) const {
  return call_with_batch<Published>(detail::Access::handle(target_), messages, options);
}

void Topic::publish_async(BodyView body, const SendOptions& options,
                          UniqueFunction<void(Result<Published>)> answer, RunOn where) const {
  submit_message<Published>(detail::Access::handle(target_), body.text(), options, std::move(answer), where);
}

void Topic::publish_each_async(std::span<const Message> messages, const BatchOptions& options,
                               UniqueFunction<void(Result<std::vector<Result<Published>>>)> answer,
                               RunOn where) const {
  submit_messages<Published>(detail::Access::handle(target_), messages, options, std::move(answer), where);
}

Error detail::check_before_send(const Queue& queue, const Message& message) {
  return check_message(*Access::handle(queue), message.body, message.options);
}

Error detail::check_before_send(const Topic& topic, const Message& message) {
  return check_before_send(Access::target(topic), message);
}

}  // namespace peerq
