#pragma once
// The interface between the SQS protocols and the actions.

#include <chrono>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>

#include "http/handler.hpp"
#include "http/json.hpp"
#include "peerq/base/unique_function.hpp"
#include "peerq/node_access.hpp"

namespace peerq::http::sqs {

/// An authenticated request for one of the 23 actions of SQS, or for GetCallerIdentity of STS.
struct Call {
  /// Such as `SendMessage`.
  std::string action = {};
  /// An object in the shape of the JSON 1.0 protocol, whichever protocol the client used. Its members are
  /// known, have the right type and are never null. Required members are present, but a required list or map
  /// may be empty. Strings are valid UTF-8, blobs are valid base64, and integers fit into `std::int32_t`.
  nlohmann::json input = {};
  UserIdentity user = {};
  /// The key that signed the request; empty if an insecure server has checked none.
  AccessKey key = {};
  /// Such as `http://localhost:9324`, without a final slash.
  std::string base_url = {};
  /// From the signature, or `us-east-1`. It has only letters, digits, `-` and `_`.
  std::string region = {};
  /// The header `X-Amzn-Trace-Id`, unchecked.
  std::string trace_header = {};
  /// Stopped when the client disconnects or the server closes.
  std::stop_token stop = {};
  PostTask post = {};
  std::chrono::steady_clock::time_point arrived_at = std::chrono::steady_clock::now();

  /// Whether the call must no longer start: its client has given up, and may have gone on elsewhere. A client
  /// that only closes its sending side after the request is still served, unless the call had to wait.
  bool is_abandoned() const noexcept {
    return stop.stop_requested() && std::chrono::steady_clock::now() - arrived_at > std::chrono::seconds(1);
  }
};

enum class ErrorCode {
  // Errors of SQS.
  batch_entry_ids_not_distinct,
  batch_request_too_long,
  empty_batch_request,
  invalid_address,
  invalid_attribute_name,
  invalid_attribute_value,
  invalid_batch_entry_id,
  invalid_id_format,
  invalid_message_contents,
  invalid_security,
  message_not_inflight,
  over_limit,
  purge_queue_in_progress,
  queue_deleted_recently,
  queue_does_not_exist,
  queue_name_exists,
  receipt_handle_is_invalid,
  request_throttled,
  resource_not_found,
  too_many_entries_in_batch_request,
  unsupported_operation,
  // Errors that all AWS services share.
  access_denied,
  incomplete_signature,
  internal_failure,
  invalid_action,
  invalid_client_token_id,
  invalid_parameter_combination,
  invalid_parameter_value,
  malformed_query_string,
  missing_action,
  missing_authentication_token,
  missing_parameter,
  serialization,
  service_unavailable,
  signature_does_not_match,
  unknown_operation,
};

struct SqsError {
  ErrorCode code = ErrorCode::internal_failure;
  /// May quote the client's input, even if that is not valid UTF-8.
  std::string message = {};
  /// If set, the client gets this instead of `message`, which is only logged. Programs recognize some errors
  /// by the text that Amazon gives them.
  std::string client_message = {};

  const std::string& text_for_client() const noexcept {
    return client_message.empty() ? message : client_message;
  }
};

/// How the two protocols report an error.
struct ErrorDescription {
  /// The name in a JSON error's `__type`.
  std::string_view json_type;
  /// The `Code` of an XML error or of a failed batch entry.
  std::string_view query_code;
  unsigned status;
  bool sender_fault;
};

ErrorDescription describe(ErrorCode code) noexcept;

/// Returns an element of a batch result's `Failed` list: `Id`, `SenderFault`, `Code` and `Message`.
nlohmann::json failed_entry(std::string id, const SqsError& error);

struct Outcome {
  /// The result in the shape of the JSON 1.0 protocol, or null if it has no members. Ignored after an error.
  nlohmann::json output = {};
  std::optional<SqsError> error = {};
  /// If set, it is called, on any thread, when the response could not be written to the client.
  UniqueFunction<void()> undelivered = {};
};

/// Formats and sends the response. It is called exactly once, on any thread, and never blocks.
using Finish = UniqueFunction<void(Outcome)>;

/// **Thread** any; `run` is called on an I/O thread and must not block.
class Actions {
 public:
  virtual ~Actions() = default;
  virtual void run(Call call, Finish finish) = 0;
};

}  // namespace peerq::http::sqs
