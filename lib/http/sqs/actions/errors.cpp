#include "http/sqs/actions/errors.hpp"

namespace peerq::http::sqs {

namespace {

ErrorCode sqs_code_of(errc code) noexcept {
  switch (code) {
    case errc::invalid_argument:
    case errc::invalid_name:
    case errc::message_too_large:
    case errc::message_not_found:
    case errc::stale_receipt:
    case errc::cross_shard:
    case errc::in_use: return ErrorCode::invalid_parameter_value;
    case errc::invalid_receipt: return ErrorCode::receipt_handle_is_invalid;
    case errc::lease_expired: return ErrorCode::message_not_inflight;
    case errc::not_supported: return ErrorCode::unsupported_operation;
    case errc::queue_not_found:
    case errc::queue_deleted: return ErrorCode::queue_does_not_exist;
    case errc::queue_exists: return ErrorCode::queue_name_exists;
    case errc::batch_too_large: return ErrorCode::batch_request_too_long;
    case errc::queue_full:
    case errc::limit_exceeded: return ErrorCode::over_limit;
    case errc::permission_denied:
    case errc::user_not_found: return ErrorCode::access_denied;
    case errc::storage_full:
    case errc::outcome_unknown:
    case errc::timeout:
    case errc::cancelled:
    case errc::no_quorum:
    case errc::unreachable:
    case errc::closed: return ErrorCode::service_unavailable;
    default: return ErrorCode::internal_failure;
  }
}

}  // namespace

SqsError to_sqs_error(const Error& error) {
  return {sqs_code_of(error.code), error.detail.empty() ? std::string(text_of(error.code)) : error.detail};
}

SqsError to_message_error(const Error& error) {
  SqsError refusal = to_sqs_error(error);
  if (error == errc::limit_exceeded) refusal.code = ErrorCode::request_throttled;
  return refusal;
}

}  // namespace peerq::http::sqs
