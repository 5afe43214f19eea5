// SendMessage and SendMessageBatch, to a queue or to a topic.

#include <fmt/format.h>

#include <set>

#include "http/encoding.hpp"
#include "http/sqs/actions/message_call.hpp"
#include "http/sqs/actions/message_format.hpp"
#include "http/sqs/actions/parameters.hpp"
#include "peerq/base/subject.hpp"
#include "peerq/sqs_rules.hpp"

namespace peerq::http::sqs {

namespace {

const char* destination_kind(const CachedQueue& queue) noexcept { return queue.is_topic ? "topic" : "queue"; }

/// Checks that an entry has the ids that a FIFO queue or topic needs.
void check_fifo_ids(const CachedQueue& queue, const nlohmann::json& entry, bool is_batch) {
  if (member_of(entry, "MessageGroupId").is_null()) {
    throw SqsError{is_batch ? ErrorCode::invalid_parameter_value : ErrorCode::missing_parameter,
                   fmt::format("a message for a FIFO {} needs a MessageGroupId", destination_kind(queue))};
  }
  if (queue.content_based_deduplication || !member_of(entry, "MessageDeduplicationId").is_null()) return;
  if (queue.is_topic) throw invalid_parameter("a message for a FIFO topic needs a MessageDeduplicationId");
  throw invalid_parameter(
      "a message for a FIFO queue needs a MessageDeduplicationId, unless the queue has "
      "ContentBasedDeduplication");
}

/// Checks the parameters whose meaning depends on the type of the queue.
void check_send_parameters(const CachedQueue& queue, const nlohmann::json& entry) {
  check_integer(entry, "DelaySeconds", delay_seconds);
  check_token(entry, "MessageGroupId");
  if (!queue.fifo && !string_of(entry, "MessageDeduplicationId").empty())
    throw invalid_parameter(
        fmt::format("MessageDeduplicationId applies only to FIFO {}s", destination_kind(queue)));
  if (queue.fifo && integer_of(entry, "DelaySeconds").value_or(0) != 0)
    throw invalid_parameter(fmt::format("a FIFO {} allows DelaySeconds only as an attribute of the queue",
                                        destination_kind(queue)));
}

/// The node reads the subject from its attribute, but does not check it there.
void check_subject_attribute(const SqsMessage& message) {
  const auto subject = message.attributes.find(subject_attribute);
  if (subject == message.attributes.end() || subject->second.bytes.size() <= limits::subject_size_max) return;
  throw invalid_parameter(fmt::format("the attribute {} has {} bytes, but the limit is {}", subject_attribute,
                                      subject->second.bytes.size(), limits::subject_size_max));
}

nlohmann::json checksums_of(const SqsMessage& message) {
  nlohmann::json checksums;
  checksums["MD5OfMessageBody"] = md5_hex(message.body);
  if (!message.attributes.empty()) checksums["MD5OfMessageAttributes"] = attributes_md5(message.attributes);
  if (!message.trace_header.empty()) {
    checksums["MD5OfMessageSystemAttributes"] =
        attributes_md5({{"AWSTraceHeader", TypedValue{"String", message.trace_header}}});
  }
  return checksums;
}

/// Converts the entries of one call, in order.
class OutgoingBatch {
 public:
  /// Messages without an AWSTraceHeader get `trace_header`, if that is a valid one.
  OutgoingBatch(const CachedQueue& queue, std::string_view trace_header) noexcept : queue_(queue) {
    if (trace_header.size() <= trace_header_size_max && is_xml_text(trace_header))
      trace_header_ = trace_header;
  }

  /// Returns the entry's checksums if it was accepted. In a FIFO queue, a refused entry also fails the later
  /// ones of its group, which would otherwise overtake it when it is sent again (S14).
  Outcome add(const nlohmann::json& entry) {
    const std::string_view group = string_of(entry, "MessageGroupId");
    if (failed_groups_.contains(group))
      return failure(
          invalid_parameter("the message was not sent because an earlier one of its group failed"));
    Outcome result = outcome_of([&] { return convert(entry); });
    if (result.error && queue_.fifo && !group.empty()) failed_groups_.insert(group);
    return result;
  }

  const std::vector<Message>& messages() const noexcept { return messages_; }
  /// Returns the size of all well-formed entries, as SQS counts it.
  std::uint64_t bytes() const noexcept { return bytes_; }

 private:
  nlohmann::json convert(const nlohmann::json& entry) {
    SqsMessage message = read_sqs_message(entry);
    bytes_ += message.size();
    check_send_parameters(queue_, entry);
    if (queue_.is_topic) check_subject_attribute(message);
    if (message.size() > queue_.max_message_size) {
      throw invalid_parameter(fmt::format(
          "One or more parameters are invalid. Reason: Message must be shorter than {} bytes. It has {}.",
          queue_.max_message_size, message.size()));
    }
    nlohmann::json checksums = checksums_of(message);
    if (message.trace_header.empty()) message.trace_header = trace_header_;
    std::string deduplication_id = message.deduplication_id;
    if (queue_.fifo && deduplication_id.empty()) deduplication_id = sha256_hex(message.body);
    SendOptions& options = messages_.emplace_back(to_stored_message(std::move(message))).options;
    options.group_id = string_of(entry, "MessageGroupId");
    options.deduplication_id = std::move(deduplication_id);
    // Some clients always send a delay of 0, which must not override a FIFO queue's own.
    if (const auto delay = integer_of(entry, "DelaySeconds"); delay && !queue_.fifo)
      options.delay = std::chrono::seconds(*delay);
    return checksums;
  }

  const CachedQueue& queue_;
  std::string_view trace_header_;
  std::vector<Message> messages_;
  std::set<std::string_view> failed_groups_;
  std::uint64_t bytes_ = 0;
};

/// Completes the result of each accepted entry with the node's answer.
void add_send_results(const std::vector<Result<Sent>>& sent, const CachedQueue& queue,
                      std::vector<Outcome>& results) {
  auto next = sent.begin();
  for (auto& result : results) {
    if (result.error) continue;
    const Result<Sent>& one = *next++;
    if (!one) {
      SqsError error = to_message_error(one.error());
      if (queue.is_topic && one.error() == errc::not_supported)
        error.message += "; a MessageDeduplicationId needs subscribers with deduplication_mode window";
      result.error = std::move(error);
      continue;
    }
    // A publish that matches no subscriber is stored nowhere, but clients expect both members.
    const bool is_stored = one->id != MessageId();
    result.output["MessageId"] = is_stored ? to_uuid(one->id) : random_uuid();
    if (queue.fifo) result.output["SequenceNumber"] = is_stored ? detail::sqs_sequence_number(*one) : "0";
  }
}

}  // namespace

void send_messages(const MessageCallPointer& call) {
  const auto queue = call->queue;
  if (queue->fifo) {
    // As in SQS, one entry without its ids fails the whole batch.
    for (const nlohmann::json& entry : call->entries()) check_fifo_ids(*queue, entry, call->is_batch);
  }
  OutgoingBatch batch(*queue, call->request.trace_header);
  std::vector<Outcome> results;
  for (const nlohmann::json& entry : call->entries()) results.push_back(batch.add(entry));
  if (call->is_batch && batch.bytes() > batch_bytes_max) {
    throw SqsError{
        ErrorCode::batch_request_too_long,
        fmt::format("the batch has {} bytes, but the limit is {}", batch.bytes(), batch_bytes_max)};
  }
  if (batch.messages().empty()) return finish_entries(*call, std::move(results));
  auto answer = [call = call, results = std::move(results)](Result<std::vector<Result<Sent>>> sent) mutable {
    if (!sent) return fail_message_call(call, sent.error());
    add_send_results(*sent, *call->queue, results);
    finish_entries(*call, std::move(results));
  };
  queue->handle.send_each_async(batch.messages(), BatchOptions(), on_io_thread(*call, std::move(answer)),
                                RunOn::any_thread);
}

}  // namespace peerq::http::sqs
