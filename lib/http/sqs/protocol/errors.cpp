// The names and statuses of SQS's errors.

#include <utility>

#include "http/sqs/call.hpp"

namespace peerq::http::sqs {

ErrorDescription describe(ErrorCode code) noexcept {
  using enum ErrorCode;
  const auto row = [](std::string_view json_type, std::string_view query_code, unsigned status) {
    return ErrorDescription{json_type, query_code, status, status < 500};
  };
  switch (code) {
    case batch_entry_ids_not_distinct:
      return row("BatchEntryIdsNotDistinct", "AWS.SimpleQueueService.BatchEntryIdsNotDistinct", 400);
    case batch_request_too_long:
      return row("BatchRequestTooLong", "AWS.SimpleQueueService.BatchRequestTooLong", 400);
    case empty_batch_request:
      return row("EmptyBatchRequest", "AWS.SimpleQueueService.EmptyBatchRequest", 400);
    case invalid_address: return row("InvalidAddress", "InvalidAddress", 404);
    case invalid_attribute_name: return row("InvalidAttributeName", "InvalidAttributeName", 400);
    case invalid_attribute_value: return row("InvalidAttributeValue", "InvalidAttributeValue", 400);
    case invalid_batch_entry_id:
      return row("InvalidBatchEntryId", "AWS.SimpleQueueService.InvalidBatchEntryId", 400);
    case invalid_id_format: return row("InvalidIdFormat", "InvalidIdFormat", 400);
    case invalid_message_contents: return row("InvalidMessageContents", "InvalidMessageContents", 400);
    case invalid_security: return row("InvalidSecurity", "InvalidSecurity", 403);
    case message_not_inflight:
      return row("MessageNotInflight", "AWS.SimpleQueueService.MessageNotInflight", 400);
    case over_limit: return row("OverLimit", "OverLimit", 403);
    case purge_queue_in_progress:
      return row("PurgeQueueInProgress", "AWS.SimpleQueueService.PurgeQueueInProgress", 403);
    case queue_deleted_recently:
      return row("QueueDeletedRecently", "AWS.SimpleQueueService.QueueDeletedRecently", 400);
    case queue_does_not_exist:
      return row("QueueDoesNotExist", "AWS.SimpleQueueService.NonExistentQueue", 400);
    case queue_name_exists: return row("QueueNameExists", "QueueAlreadyExists", 400);
    case receipt_handle_is_invalid: return row("ReceiptHandleIsInvalid", "ReceiptHandleIsInvalid", 400);
    case request_throttled: return row("RequestThrottled", "RequestThrottled", 403);
    case resource_not_found: return row("ResourceNotFoundException", "ResourceNotFoundException", 404);
    case too_many_entries_in_batch_request:
      return row("TooManyEntriesInBatchRequest", "AWS.SimpleQueueService.TooManyEntriesInBatchRequest", 400);
    case unsupported_operation:
      return row("UnsupportedOperation", "AWS.SimpleQueueService.UnsupportedOperation", 400);
    case access_denied: return row("AccessDeniedException", "AccessDenied", 403);
    case incomplete_signature: return row("IncompleteSignatureException", "IncompleteSignature", 400);
    case internal_failure: break;
    case invalid_action: return row("InvalidAction", "InvalidAction", 400);
    case invalid_client_token_id: return row("UnrecognizedClientException", "InvalidClientTokenId", 403);
    case invalid_parameter_combination:
      return row("InvalidParameterCombinationException", "InvalidParameterCombination", 400);
    case invalid_parameter_value: return row("InvalidParameterValueException", "InvalidParameterValue", 400);
    case malformed_query_string: return row("MalformedQueryString", "MalformedQueryString", 400);
    case missing_action: return row("MissingAction", "MissingAction", 400);
    case missing_authentication_token:
      return row("MissingAuthenticationTokenException", "MissingAuthenticationToken", 403);
    case missing_parameter: return row("MissingRequiredParameterException", "MissingParameter", 400);
    case serialization: return row("SerializationException", "MalformedInput", 400);
    case service_unavailable: return row("ServiceUnavailable", "ServiceUnavailable", 503);
    case signature_does_not_match: return row("InvalidSignatureException", "SignatureDoesNotMatch", 403);
    case unknown_operation: return row("UnknownOperationException", "UnknownOperationException", 404);
  }
  return row("InternalFailure", "InternalFailure", 500);
}

nlohmann::json failed_entry(std::string id, const SqsError& error) {
  const ErrorDescription description = describe(error.code);
  nlohmann::json entry;
  entry["Id"] = std::move(id);
  entry["SenderFault"] = description.sender_fault;
  entry["Code"] = description.query_code;
  entry["Message"] = error.text_for_client();
  return entry;
}

}  // namespace peerq::http::sqs
