#pragma once
// AWS Signature Version 4. A signature must be for the service `sqs` (or `sts`, for its actions), in any
// region. It must cover the body, `Host` and, if present, `X-Amz-Target`. A presigned URL is valid for the
// time that it states, up to 7 days.

#include <chrono>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>

#include "http/handler.hpp"
#include "http/sqs/protocol/query_input.hpp"

namespace peerq::http::sqs::protocol {

/// What a request states about its signature. The views point into the request and its parsed query.
struct Signature {
  std::string_view key_id = {};
  /// `DATE/REGION/SERVICE/aws4_request`
  std::string_view scope = {};
  std::string_view region = {};
  /// `sqs` or `sts`, unless the signature was refused.
  std::string_view service = {};
  /// Lower-case names, separated by semicolons.
  std::string_view signed_headers = {};
  /// The HMAC in hexadecimal digits.
  std::string_view value = {};
  /// The time of signing, as it was sent and as it was parsed.
  std::string_view timestamp = {};
  std::chrono::sys_seconds time = {};
  /// Set if the request is a presigned URL.
  std::optional<std::chrono::seconds> lifetime = {};
};

/// Reads the signature from the `Authorization` header or from the query, and checks its form.
Refusal parse_signature(const Request& request, const Form& query, Signature& signature);

Refusal check_signature_time(const Signature& signature, std::chrono::sys_seconds now);

/// Removes empty, `.` and `..` segments. A signature covers only this form of the path.
std::string normalize_path(std::string_view path);

/// **Thread** any.
class SignatureVerifier {
 public:
  /// Whether the request, with its body, was signed with this secret.
  bool verify(const Request& request, const Form& query, const Signature& signature, std::string_view secret);

  std::size_t cached_keys() const;

 private:
  mutable std::mutex mutex_;
  /// Signing keys by scope and secret, which determine them, so an entry is never stale. Only a valid
  /// signature adds one.
  std::unordered_map<std::string, std::string> signing_keys_;
};

}  // namespace peerq::http::sqs::protocol
