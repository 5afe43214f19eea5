// DeleteMessage, ChangeMessageVisibility and their batch forms.

#include <fmt/format.h>

#include <algorithm>

#include "http/sqs/actions/message_call.hpp"
#include "http/sqs/actions/parameters.hpp"

namespace peerq::http::sqs {

namespace {

/// Handles the cases in which the entries have no results of their own, and returns whether this was one.
/// A handle of a deleted queue rejects every receipt of the queue that has replaced it.
template <class T>
bool failed_or_retried(const MessageCallPointer& call, const Result<std::vector<Result<T>>>& settled) {
  if (!settled) {
    fail_message_call(call, settled.error());
    return true;
  }
  const auto is_foreign = [](const Result<T>& one) { return one.error() == errc::invalid_receipt; };
  return std::all_of(settled->begin(), settled->end(), is_foreign) && retry_with_new_handle(call);
}

// Amazon's words. Programs compare them to tell a lost lease from a failure, some letter for letter.
constexpr std::string_view receipt_expired_reason = "The receipt handle has expired";
constexpr std::string_view not_in_flight_reason =
    "Message does not exist or is not available for visibility timeout change";

/// Gives the error about the receipt of an entry the form that it has in SQS.
SqsError with_amazon_reason(SqsError error, std::string_view reason, const MessageCall& call,
                            std::size_t entry) {
  if (call.is_batch) return {ErrorCode::receipt_handle_is_invalid, std::string(reason)};
  error.client_message = fmt::format("Value {} for parameter ReceiptHandle is invalid. Reason: {}.",
                                     string_of(call.entries()[entry], "ReceiptHandle"), reason);
  return error;
}

Outcome delete_result(const Result<Deleted>& deleted, const MessageCall& call, std::size_t entry) {
  // In a standard queue a receipt is stale only after a restore or during an upgrade. SQS too may answer an
  // old receipt with success and keep the message.
  if (deleted || (!call.queue->fifo && deleted.error() == errc::stale_receipt)) return success();
  if (deleted.error() == errc::lease_expired || deleted.error() == errc::stale_receipt) {
    SqsError expired = invalid_parameter(
        "the receipt handle has expired; in a FIFO queue, delete a message or change its visibility before "
        "the visibility timeout ends");
    return failure(with_amazon_reason(std::move(expired), receipt_expired_reason, call, entry));
  }
  return failure(to_message_error(deleted.error()));
}

SqsError visibility_error(const Error& error, const MessageCall& call, std::size_t entry) {
  if (error == errc::stale_receipt && call.queue->fifo)
    return with_amazon_reason(to_message_error(error), receipt_expired_reason, call, entry);
  if (error == errc::stale_receipt || error == errc::lease_expired || error == errc::message_not_found)
    return with_amazon_reason(to_message_error(error), not_in_flight_reason, call, entry);
  return to_message_error(error);
}

Outcome visibility_result(const Result<Extended>& extended, const MessageCall& call, std::size_t entry) {
  const std::chrono::seconds wanted(*integer_of(call.entries()[entry], "VisibilityTimeout"));
  // The lease of a FIFO message has already ended, which is what the caller wants.
  if (wanted.count() == 0 && extended.error() == errc::lease_expired) return success();
  if (!extended) return failure(visibility_error(extended.error(), call, entry));
  if (extended->granted >= wanted) return success();
  return failure(invalid_parameter(fmt::format(
      "Value {} for parameter VisibilityTimeout is invalid. Reason: Total VisibilityTimeout for the "
      "message is beyond the limit [{} seconds]. It becomes visible in {} seconds.",
      wanted.count(), call.queue->max_lease_time.count() / 1'000, extended->granted.count() / 1'000)));
}

}  // namespace

void delete_messages(const MessageCallPointer& call) {
  std::vector<std::string> receipts;
  for (const nlohmann::json& entry : call->entries())
    receipts.emplace_back(string_of(entry, "ReceiptHandle"));
  auto answer = [call = call](const Result<std::vector<Result<Deleted>>>& deleted) {
    if (failed_or_retried(call, deleted)) return;
    std::vector<Outcome> results;
    for (std::size_t i = 0; i < deleted->size(); ++i)
      results.push_back(delete_result((*deleted)[i], *call, i));
    finish_entries(*call, std::move(results));
  };
  const auto queue = call->queue;
  queue->handle.erase_receipts_async(receipts, on_io_thread(*call, std::move(answer)), RunOn::any_thread);
}

void change_visibility(const MessageCallPointer& call) {
  std::vector<Extension> extensions;
  std::vector<Outcome> results;
  for (const nlohmann::json& entry : call->entries()) {
    results.push_back(outcome_of([&] {
      const auto seconds = integer_of(entry, "VisibilityTimeout");
      if (!seconds) throw SqsError{ErrorCode::missing_parameter, "the entry needs a VisibilityTimeout"};
      check_integer(entry, "VisibilityTimeout", visibility_seconds);
      extensions.push_back({std::string(string_of(entry, "ReceiptHandle")), std::chrono::seconds(*seconds)});
      return nullptr;
    }));
  }
  if (extensions.empty()) return finish_entries(*call, std::move(results));
  auto answer = [call = call, results = std::move(results)](
                    const Result<std::vector<Result<Extended>>>& extended) mutable {
    if (failed_or_retried(call, extended)) return;
    auto next = extended->begin();
    for (std::size_t i = 0; i < results.size(); ++i) {
      if (!results[i].error) results[i] = visibility_result(*next++, *call, i);
    }
    finish_entries(*call, std::move(results));
  };
  const auto queue = call->queue;
  queue->handle.extend_receipts_async(extensions, on_io_thread(*call, std::move(answer)), RunOn::any_thread);
}

}  // namespace peerq::http::sqs
