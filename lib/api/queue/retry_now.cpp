// Queue: ending retry delays (S124).

#include <fmt/format.h>

#include <vector>

#include "api/arguments.hpp"
#include "api/calls.hpp"

namespace peerq {

namespace {

/// Visits each message once, so that jobs which fail again cannot keep the call running.
Result<void> end_all_retry_delays(const Queue& queue, const detail::QueueHandle& handle,
                                  std::uint64_t& ended) {
  ListOptions options{.max_messages = limits::page_max, .with_body = false};
  if (!handle.fifo) options.status = MessageStatus::delayed;
  bool is_incomplete = false;
  for (;;) {
    const auto page = queue.list(options);
    if (!page) return page.error();
    // A listing does not show the retry delay of a FIFO message, so the engine decides.
    std::vector<MessageId> ids;
    for (const MessageSummary& message : page->messages) {
      if (message.may_wait_for_retry()) ids.push_back(message.id);
    }
    if (auto result = detail::execute_in_batches<engine::RetryNow>(handle, ids, ended); !result)
      return result;
    is_incomplete = is_incomplete || !page->missing_shards.empty();
    if (!page->next) break;
    options.after = *page->next;
  }
  if (is_incomplete) return Error(errc::no_quorum, "a part of the queue is unavailable");
  return {};
}

Result<std::uint64_t> count_of_ended_delays(const Result<void>& result, std::uint64_t ended) {
  if (result) return ended;
  if (ended == 0) return result.error();
  return Error(errc::outcome_unknown,
               fmt::format("ended {} retry delays, and then failed with {}", ended, result.error().text()));
}

}  // namespace

Result<std::uint64_t> Queue::retry_now(std::span<const MessageId> ids) const {
  // In a session request, a second batch would count as a repetition of the first.
  if (ids.size() > limits::batch_max && handle_->origin.session != SessionId())
    return detail::check_batch(ids.size(), "message ids");
  std::uint64_t ended = 0;
  const Result<void> result = detail::execute_in_batches<engine::RetryNow>(*handle_, ids, ended);
  return count_of_ended_delays(result, ended);
}

Result<std::uint64_t> Queue::retry_all_now() const {
  if (handle_->origin.session != SessionId())
    return Error(errc::not_supported,
                 "retry_all_now makes several changes, so it cannot be a session request");
  std::uint64_t ended = 0;
  const Result<void> result = end_all_retry_delays(*this, *handle_, ended);
  return count_of_ended_delays(result, ended);
}

}  // namespace peerq
