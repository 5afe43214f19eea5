// ReceiveMessage.

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <stop_token>

#include "http/encoding.hpp"
#include "http/sqs/actions/message_call.hpp"
#include "http/sqs/actions/message_format.hpp"
#include "http/sqs/actions/parameters.hpp"
#include "peerq/sqs_rules.hpp"

namespace peerq::http::sqs {

namespace {

using Deliveries = std::vector<Delivery>;

/// A response with more bytes of messages is built on a worker, so that it does not hold up the I/O thread.
constexpr std::size_t inline_response_bytes_max = 32'768;

/// A pattern is a name, `All`, or a prefix followed by `.*`.
bool selects_attribute(const nlohmann::json& patterns, std::string_view name) {
  return std::any_of(patterns.begin(), patterns.end(), [name](const nlohmann::json& element) {
    const std::string_view pattern = element.get_ref<const std::string&>();
    if (pattern == name || pattern == "All" || pattern == "*") return true;
    return pattern.ends_with(".*") && name.starts_with(pattern.substr(0, pattern.size() - 2));
  });
}

nlohmann::json system_attributes_of(const MessageCall& call, const Delivery& delivery,
                                    const SqsMessage& message) {
  const auto first_received = call.state.first_receives.note(delivery);
  const nlohmann::json& names = member_of(call.request.input, "MessageSystemAttributeNames");
  const nlohmann::json& older_names = member_of(call.request.input, "AttributeNames");
  nlohmann::json out;
  if (names.empty() && older_names.empty()) return out;
  const auto is_wanted = [&](const char* name) {
    return selects_attribute(names, name) || selects_attribute(older_names, name);
  };
  const auto offer = [&](const char* name, std::string_view value) {
    if (!value.empty() && is_wanted(name)) out[name] = value;
  };
  const Failure& past = delivery.failure();
  const bool is_dead_letter =
      past.cause != FailureCause::none && !past.source.empty() && past.source != call.queue_name;
  offer("SenderId", account_id);
  offer("SentTimestamp", std::to_string(epoch_milliseconds(delivery.sent_at())));
  offer("ApproximateFirstReceiveTimestamp", std::to_string(epoch_milliseconds(first_received)));
  offer("ApproximateReceiveCount",
        std::to_string(delivery.receive_count() + (is_dead_letter ? past.attempts : 0)));
  if (is_dead_letter) offer("DeadLetterQueueSourceArn", queue_arn(call.request.region, past.source));
  offer("AWSTraceHeader", message.trace_header);
  const std::string_view group = delivery.group_id();
  offer("MessageGroupId", is_xml_text(group) ? std::string(group) : base64_encode(group));
  if (!call.queue->fifo) return out;
  offer("SequenceNumber", detail::sqs_sequence_number(delivery));
  // The queue that the message was sent to still remembers the sender's id, and would drop a copy that a
  // client sends back with it. A redrive along a chain of dead-letter queues may not have reached that queue
  // yet.
  if (is_dead_letter || (!past.origin.empty() && past.origin != call.queue_name)) {
    offer("MessageDeduplicationId", to_uuid(delivery.id()));
  } else if (!message.deduplication_id.empty()) {
    offer("MessageDeduplicationId", message.deduplication_id);
  } else if (call.queue->content_based_deduplication && is_wanted("MessageDeduplicationId")) {
    offer("MessageDeduplicationId", sha256_hex(message.body));
  }
  return out;
}

nlohmann::json received_message_json(const MessageCall& call, const Delivery& delivery) {
  SqsMessage message = from_stored_message(delivery.body(), delivery.attributes());
  nlohmann::json out;
  out["MessageId"] = to_uuid(delivery.id());
  out["ReceiptHandle"] = delivery.receipt();
  out["MD5OfBody"] = md5_hex(message.body);
  if (nlohmann::json system = system_attributes_of(call, delivery, message); !system.empty())
    out["Attributes"] = std::move(system);
  // The marker is returned even if it was not asked for: without it the body would be misread.
  const nlohmann::json& patterns = member_of(call.request.input, "MessageAttributeNames");
  std::erase_if(message.attributes, [&patterns](const auto& attribute) {
    return attribute.first != body_marker && !selects_attribute(patterns, attribute.first);
  });
  if (!message.attributes.empty()) {
    out["MD5OfMessageAttributes"] = attributes_md5(message.attributes);
    out["MessageAttributes"] = attributes_json(message.attributes);
  }
  out["Body"] = std::move(message.body);
  return out;
}

Outcome received_outcome(const MessageCall& call, const Deliveries& deliveries) {
  nlohmann::json output;
  for (const Delivery& delivery : deliveries)
    output["Messages"].push_back(received_message_json(call, delivery));
  return success(std::move(output));
}

bool wants_zero_visibility(const MessageCall& call) {
  const auto seconds = integer_of(call.request.input, "VisibilityTimeout");
  return seconds ? *seconds == 0 : call.queue->zero_visibility;
}

/// As in SQS, a standard queue ignores the id.
std::string_view attempt_id_of(const MessageCall& call) {
  return call.queue->fifo ? string_of(call.request.input, "ReceiveRequestAttemptId") : std::string_view();
}

/// A client that gave an attempt id may already have repeated the call and hold the same leases (S21).
bool may_release(const MessageCall& call) { return attempt_id_of(call).empty(); }

/// Returns messages that no client has seen, without counting the attempt. If that fails, the leases expire.
void release_unseen(Workers& workers, std::shared_ptr<const CachedQueue> queue, Deliveries deliveries,
                    Task done) {
  workers.post(
      [queue = std::move(queue), deliveries = std::move(deliveries), done = std::move(done)]() mutable {
        auto answer = [queue, done = std::move(done)](const Result<std::vector<Result<Returned>>>&) mutable {
          done();
        };
        queue->handle.release_unseen_async(deliveries, std::move(answer), RunOn::any_thread);
      });
}

void deliver_leased(const MessageCallPointer& call, Deliveries deliveries) {
  Outcome outcome = received_outcome(*call, deliveries);
  if (may_release(*call)) {
    outcome.undelivered = [&workers = call->state.context.response_workers, queue = call->queue,
                           deliveries = std::move(deliveries)]() mutable {
      release_unseen(workers, std::move(queue), std::move(deliveries), [] {});
    };
  }
  call->finish(std::move(outcome));
}

/// Ends the leases before it answers, so that the client's next receive finds the messages again.
void deliver_visible(const MessageCallPointer& call, const Deliveries& deliveries) {
  auto answer = [call, outcome = received_outcome(*call, deliveries)](
                    const Result<std::vector<Result<Extended>>>&) mutable {
    call->finish(std::move(outcome));
  };
  call->queue->handle.extend_async(deliveries, Milliseconds(0), std::move(answer), RunOn::any_thread);
}

/// Stops a long poll when its client leaves, or its access key is removed.
class LongPollStop {
 public:
  explicit LongPollStop(const MessageCall& call)
      : on_client_stop_(call.request.stop, Stop{source_}),
        key_watch_(call.state.context.node.watch_access_key(call.request.key, source_)) {}

  std::stop_token token() const noexcept { return source_.get_token(); }

 private:
  struct Stop {
    void operator()() { source.request_stop(); }
    std::stop_source source;
  };

  std::stop_source source_;
  std::stop_callback<Stop> on_client_stop_;
  std::shared_ptr<void> key_watch_;
};

bool has_lost_key(const MessageCall& call) {
  const AccessKey& key = call.request.key;
  if (key.id.empty()) return false;
  const auto owner = call.state.context.node.find_access_key(key.id);
  if (owner) return owner->secret != key.secret || owner->user.id != call.request.user.id;
  return owner.error() == errc::auth_failed;
}

void refuse_lost_key(const MessageCallPointer& call, Result<Deliveries> received) {
  auto refuse = [call] {
    call->finish(failure(
        SqsError{ErrorCode::invalid_client_token_id, "The access key was removed during the request."}));
  };
  if (!received || received->empty()) return refuse();
  release_unseen(call->state.context.response_workers, call->queue, std::move(*received), std::move(refuse));
}

/// Runs on an I/O thread.
void on_received(const MessageCallPointer& call, Result<Deliveries> received) {
  if (has_lost_key(*call)) return refuse_lost_key(call, std::move(received));
  if (!received && received.error() != errc::cancelled) return fail_message_call(call, received.error());
  if (!received || received->empty()) return call->finish(success());
  Workers& workers = call->state.context.response_workers;
  if (call->request.stop.stop_requested() && may_release(*call))
    return release_unseen(workers, call->queue, std::move(*received), [call] { call->finish(success()); });
  if (wants_zero_visibility(*call))
    return workers.post([call, deliveries = std::move(*received)] { deliver_visible(call, deliveries); });
  std::size_t bytes = 0;
  for (const Delivery& delivery : *received) {
    bytes += delivery.body().size();
    if (bytes > inline_response_bytes_max) break;
    for (const auto& [name, value] : delivery.attributes()) bytes += name.size() + value.size();
  }
  if (bytes <= inline_response_bytes_max) return deliver_leased(call, std::move(*received));
  workers.post(
      [call, deliveries = std::move(*received)]() mutable { deliver_leased(call, std::move(deliveries)); });
}

}  // namespace

void receive_messages(const MessageCallPointer& call) {
  const nlohmann::json& input = call->request.input;
  check_integer(input, "MaxNumberOfMessages", messages_per_receive);
  check_integer(input, "VisibilityTimeout", visibility_seconds);
  check_integer(input, "WaitTimeSeconds", wait_seconds);
  check_token(input, "ReceiveRequestAttemptId");

  const auto queue = call->queue;
  ReceiveOptions options;
  options.max_messages = static_cast<std::uint32_t>(integer_of(input, "MaxNumberOfMessages").value_or(1));
  const auto wait = integer_of(input, "WaitTimeSeconds");
  options.wait = wait ? std::chrono::seconds(*wait) : queue->receive_wait;
  if (wants_zero_visibility(*call)) {
    options.visibility_timeout = std::chrono::seconds(1);  // until `deliver_visible` ends it
  } else if (const auto seconds = integer_of(input, "VisibilityTimeout")) {
    options.visibility_timeout = std::chrono::seconds(*seconds);
    if (*options.visibility_timeout > queue->max_lease_time) {
      throw invalid_parameter(
          fmt::format("VisibilityTimeout is {}, but the queue's max_lease_time is {} seconds", *seconds,
                      queue->max_lease_time.count() / 1'000));
    }
  }
  options.attempt_id = attempt_id_of(*call);
  const bool is_signed_long_poll = options.wait > Milliseconds(0) && !call->request.key.id.empty();
  const auto stop = is_signed_long_poll ? std::make_shared<LongPollStop>(*call) : nullptr;
  options.stop = stop != nullptr ? stop->token() : call->request.stop;
  auto answer = [call = call, stop](Result<Deliveries> received) { on_received(call, std::move(received)); };
  queue->handle.receive_async(options, on_io_thread(*call, std::move(answer)), RunOn::any_thread);
}

}  // namespace peerq::http::sqs
