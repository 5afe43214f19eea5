// Queue: read-only queries (options, statistics, peek, list, get), and purge, pause and kick.

#include <algorithm>
#include <iterator>
#include <limits>
#include <utility>

#include "api/arguments.hpp"
#include "api/calls.hpp"
#include "api/deadline.hpp"
#include "peerq/base/queue_counters.hpp"

namespace peerq {

namespace {

using detail::QueueHandle;
using StatsRequest = node::QueryOf<node::ReadStats>;

/// The engine has two states for a ready message; the API has one.
std::optional<engine::MessageState> state_of(std::optional<MessageStatus> status) {
  if (!status) return std::nullopt;
  switch (*status) {
    case MessageStatus::delayed: return engine::MessageState::delayed;
    case MessageStatus::in_flight: return engine::MessageState::in_flight;
    case MessageStatus::parked: return engine::MessageState::parked;
    case MessageStatus::ready: return engine::MessageState::ready;
  }
  return std::nullopt;
}

/// The engine scans a bounded number of rows, so its page may be short. Reads further pages until the
/// caller's is filled or the call's timeout has passed. `wanted` selects the messages; `options` are those of
/// a peek or a list.
Result<ListPage> read_pages(const QueueHandle& queue, engine::PageRequest wanted, const auto& options) {
  if (Error error = detail::check_page("max_messages", options.max_messages); error.code != errc::ok)
    return error;
  wanted.after = Sequence{options.after};
  wanted.max_messages = options.max_messages;
  wanted.with_payload = options.with_body;
  const auto& core = queue.node->core();
  const SteadyTime until = detail::deadline_after(core.clock().steady(), queue.timeout);
  ListPage out;
  out.applied = std::numeric_limits<std::uint64_t>::max();
  do {
    const std::size_t missing = out.missing_shards.size();
    auto answer = detail::query_parts(queue, node::ReadPage{wanted}, out.missing_shards, options.stale_ok);
    if (!answer) return std::move(answer).error();
    const engine::MessagePage& page = *answer;
    const LogIndex applied = page.applied;
    // A client may have switched peers meanwhile. The page of a missing part reflects no entry.
    if (out.missing_shards.size() == missing) out.applied = std::min(out.applied, applied.value);
    for (const auto& info : page.messages) {
      auto summary = detail::summary_of(core.codec(), info, applied, wanted.with_payload);
      if (!summary) return std::move(summary).error();
      out.messages.push_back(std::move(*summary));
    }
    out.next.reset();
    if (!page.next) break;
    out.next = page.next->value;
    wanted.after = *page.next;
    wanted.max_messages = options.max_messages - out.messages.size();
  } while (wanted.max_messages != 0 && core.clock().steady() < until);
  if (out.applied == std::numeric_limits<std::uint64_t>::max()) out.applied = 0;
  return out;
}

Result<void> set_paused(const QueueHandle& queue, bool paused) {
  const auto request = node::make_command(engine::PauseQueue{queue.name, queue.id, paused});
  auto reply = detail::execute(*queue.node, request, queue.timeout);
  if (!reply && reply.error() == errc::queue_not_found) return errc::queue_deleted;
  return detail::without_reply(std::move(reply));
}

Result<std::uint64_t> counted(const Result<engine::Reply>& reply) {
  if (!reply) return reply.error();
  return reply->affected();
}

std::shared_ptr<StatsRequest> statistics_query(const QueueHandle& queue) {
  auto request = detail::make_query(queue, node::ReadStats{});
  request->allows_partial = queue.allows_partial;
  return request;
}

Result<QueueStatistics> statistics_of(const QueueHandle& queue, StatsRequest& finished) {
  if (finished.error != errc::ok) return finished.error;
  QueueStatistics out = detail::statistics_of(finished.result, queue.node->core().clock().wall());
  out.missing_shards = std::move(finished.missing_shards);
  std::ranges::sort(out.missing_shards);
  return out;
}

}  // namespace

Result<MessageSummary> detail::summary_of(const port::Codec& codec, const engine::MessageInfo& info,
                                          LogIndex applied, bool with_body) {
  MessageSummary out{.id = info.id,
                     .status = status_of(info.state),
                     .body = {},
                     .attributes = {},
                     .size = info.counted_bytes,
                     .attempt = info.attempt,
                     .receive_count = info.receive_count,
                     .priority = info.priority,
                     .group_id = info.group_id,
                     .unique_key = info.held_id,
                     .sent_at = to_time_point(info.first_sent),
                     .due_at = {},
                     .expires_at = {},
                     .lease_left = Milliseconds(info.lease_left_ms),
                     .failure = failure_of(info.note),
                     .applied = applied.value,
                     .is_dead_letter = info.dead_lettered && info.note.source.value != 0};
  if (info.state == engine::MessageState::delayed) out.due_at = to_time_point(info.due);
  if (info.expires.ms != 0) out.expires_at = to_time_point(info.expires);
  if (!with_body) return out;
  auto view = codec.read_message(info.payload.bytes);
  if (!view) return Error(errc::corrupt, "message " + to_string(info.id) + " cannot be decoded");
  out.body = as_text(view->body);
  out.reply_to = view->reply_to;
  out.correlation_id = as_text(view->correlation_id);
  out.attributes = attributes_of(*view);
  return out;
}

QueueStatistics detail::statistics_of(const engine::QueueStats& facts, WallTime now) {
  QueueStatistics out = statistics_of(facts.counters);
  out.paused = facts.paused;
  out.at_in_flight_cap = facts.at_in_flight_cap;
  out.window_closed = facts.window_closed;
  out.at_rate_limit = facts.at_rate;
  if (facts.oldest) out.oldest_age = std::max(now - *facts.oldest, Milliseconds(0));
  return out;
}

QueueStatistics detail::statistics_of(const engine::QueueRow& row) {
  const auto& stored = queue_counters<engine::QueueRow>;
  const auto& reported = queue_counters<QueueStatistics>;
  QueueStatistics out;
  for (std::size_t i = 0; i < std::size(stored); ++i) out.*reported[i].field = row.*stored[i].field;
  out.bytes += row.moving_bytes;
  return out;
}

const std::string& Queue::name() const noexcept { return handle_->name; }

Queue Queue::within(Milliseconds timeout) const {
  const auto with_timeout = [timeout](const QueueHandle& other) {
    auto handle = std::make_shared<QueueHandle>(other);
    handle->timeout = std::max(timeout, limits::timeout_min);
    return handle;
  };
  auto handle = with_timeout(*handle_);
  if (handle->plain_handle != nullptr) handle->plain_handle = with_timeout(*handle->plain_handle);
  return detail::Access::queue(std::move(handle));
}

Queue Queue::allow_partial() const {
  auto handle = std::make_shared<QueueHandle>(*handle_);
  handle->allows_partial = true;
  return detail::Access::queue(std::move(handle));
}

Result<QueueOptions> Queue::options() const {
  auto config = detail::find_queue(*handle_->node, handle_->name, handle_->timeout);
  if (!config && config.error() != errc::queue_not_found) return std::move(config).error();
  if (!config || config->id != handle_->id) return errc::queue_deleted;
  return std::move(config->options);
}

Result<QueueStatistics> Queue::statistics() const {
  const auto request = statistics_query(*handle_);
  handle_->node->call(request, handle_->timeout);
  return statistics_of(*handle_, *request);
}

Result<std::uint64_t> Queue::duplicates() const {
  auto read = statistics();
  if (!read) return std::move(read).error();
  return read->duplicates;
}

void Queue::statistics_async(UniqueFunction<void(Result<QueueStatistics>)> answer, RunOn where) const {
  auto request = statistics_query(*handle_);
  request->on_done = [queue = handle_, answer = std::move(answer)](node::Request& finished) mutable {
    detail::answer_with(answer, [&] { return statistics_of(*queue, finished.get<StatsRequest>()); });
  };
  handle_->node->submit(std::move(request), handle_->timeout, where);
}

Result<std::vector<MessageSummary>> Queue::peek(std::size_t max_messages) const {
  auto page = peek(PeekOptions{.max_messages = max_messages});
  if (!page) return std::move(page).error();
  return std::move(page->messages);
}

Result<ListPage> Queue::peek(const PeekOptions& options) const {
  engine::PageRequest wanted;
  wanted.deliverable_only = true;
  return read_pages(*handle_, wanted, options);
}

Result<ListPage> Queue::list(const ListOptions& options) const {
  engine::PageRequest wanted;
  wanted.state = state_of(options.status);
  return read_pages(*handle_, wanted, options);
}

Result<MessageSummary> Queue::get(const MessageId& id, const GetOptions& options) const {
  auto answer = detail::query(*handle_, node::GetMessage{id}, options.stale_ok);
  if (!answer && answer.error() == errc::message_not_found) return detail::no_such_message(handle_->name, id);
  if (!answer) return std::move(answer).error();
  return detail::summary_of(handle_->node->core().codec(), answer->messages.front(), answer->applied, true);
}

Result<std::string> Queue::unique_key_of(const MessageId& id, const GetOptions& options) const {
  auto message = get(id, options);
  if (!message) return std::move(message).error();
  return std::move(message->unique_key);
}

Result<std::uint64_t> Queue::purge() const {
  return counted(detail::execute(*handle_, engine::Purge{handle_->id}));
}

Result<void> Queue::pause() const { return set_paused(*handle_, true); }
Result<void> Queue::resume() const { return set_paused(*handle_, false); }

Result<std::uint64_t> Queue::kick(std::span<const MessageId> ids) const {
  // In a session request, a second batch would count as a repetition of the first.
  if (ids.size() <= limits::batch_max || handle_->origin.session != SessionId()) {
    if (Error error = detail::check_batch(ids.size(), "message ids"); error.code != errc::ok) return error;
    return counted(detail::execute(*handle_, engine::Kick{handle_->id, ids}));
  }
  std::uint64_t kicked = 0;
  const Result<void> result = detail::execute_in_batches<engine::Kick>(*handle_, ids, kicked);
  if (result) return kicked;
  if (kicked == 0) return result.error();
  return Error(errc::outcome_unknown,
               "kicked " + std::to_string(kicked) + " before a batch failed with " + result.error().text());
}

Result<std::uint64_t> Queue::kick_all(std::uint32_t max_messages) const {
  if (Error error = detail::check_page("max_messages", max_messages); error.code != errc::ok) return error;
  return counted(detail::execute(*handle_, engine::Kick{handle_->id, {}, max_messages}));
}

}  // namespace peerq
