// DeleteMessage, ChangeMessageVisibility and their batch forms.

#include <fmt/format.h>

#include <algorithm>

#include "http/sqs/actions/message_call.hpp"
#include "http/sqs/actions/parameters.hpp"

namespace peerq::http::sqs {

namespace {

using EntryResults = std::vector<SqsResult<nlohmann::json>>;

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

SqsResult<nlohmann::json> delete_result(const Result<Deleted>& deleted, bool fifo) {
  // In a standard queue a receipt is stale only after a restore or during an upgrade. SQS too may answer an
  // old receipt with success and keep the message.
  if (deleted || (!fifo && deleted.error() == errc::stale_receipt)) return nlohmann::json();
  if (deleted.error() == errc::lease_expired || deleted.error() == errc::stale_receipt) {
    return invalid_parameter(
        "the receipt handle has expired; in a FIFO queue, delete a message or change its visibility before "
        "the visibility timeout ends");
  }
  return to_message_error(deleted.error());
}

SqsResult<nlohmann::json> visibility_result(const Result<Extended>& extended, Milliseconds wanted) {
  // The lease of a FIFO message has already ended, which is what the caller wants.
  if (wanted == Milliseconds(0) && extended.error() == errc::lease_expired) return nlohmann::json();
  if (!extended) return to_message_error(extended.error());
  if (extended->granted >= wanted) return nlohmann::json();
  return invalid_parameter(fmt::format(
      "VisibilityTimeout exceeds the total time for which a message can be in flight; it becomes visible in "
      "{} seconds",
      extended->granted.count() / 1'000));
}

}  // namespace

void delete_messages(const MessageCallPointer& call) {
  std::vector<std::string> receipts;
  for (const nlohmann::json& entry : call->entries())
    receipts.emplace_back(string_of(entry, "ReceiptHandle"));
  auto answer = [call = call](const Result<std::vector<Result<Deleted>>>& deleted) {
    if (failed_or_retried(call, deleted)) return;
    EntryResults results;
    for (const Result<Deleted>& one : *deleted) results.push_back(delete_result(one, call->queue->fifo));
    finish_entries(*call, std::move(results));
  };
  const auto queue = call->queue;
  queue->handle.erase_receipts_async(receipts, on_io_thread(*call, std::move(answer)), RunOn::any_thread);
}

void change_visibility(const MessageCallPointer& call) {
  std::vector<Extension> extensions;
  EntryResults results;
  for (const nlohmann::json& entry : call->entries()) {
    const auto seconds = integer_of(entry, "VisibilityTimeout");
    if (!seconds) {
      results.emplace_back(SqsError{ErrorCode::missing_parameter, "the entry needs a VisibilityTimeout"});
    } else if (MaybeError error = check_integer(entry, "VisibilityTimeout", visibility_seconds)) {
      results.emplace_back(std::move(*error));
    } else {
      results.emplace_back(nlohmann::json());
      extensions.push_back({std::string(string_of(entry, "ReceiptHandle")), std::chrono::seconds(*seconds)});
    }
  }
  if (extensions.empty()) return finish_entries(*call, std::move(results));
  auto answer = [call = call, results = std::move(results)](
                    const Result<std::vector<Result<Extended>>>& extended) mutable {
    if (failed_or_retried(call, extended)) return;
    auto next = extended->begin();
    for (std::size_t i = 0; i < results.size(); ++i) {
      if (!results[i]) continue;
      const std::chrono::seconds wanted(*integer_of(call->entries()[i], "VisibilityTimeout"));
      results[i] = visibility_result(*next++, wanted);
    }
    finish_entries(*call, std::move(results));
  };
  const auto queue = call->queue;
  queue->handle.extend_receipts_async(extensions, on_io_thread(*call, std::move(answer)), RunOn::any_thread);
}

}  // namespace peerq::http::sqs
