#include "http/sqs/protocol/signature.hpp"

#include <algorithm>
#include <cstdint>
#include <utility>
#include <vector>

#include "http/encoding.hpp"
#include "http/sqs/protocol/limits.hpp"

namespace peerq::http::sqs::protocol {
namespace {

constexpr std::string_view signature_algorithm = "AWS4-HMAC-SHA256";

SqsError incomplete_signature(std::initializer_list<std::string_view> message) {
  return refuse(ErrorCode::incomplete_signature, message);
}

SqsError unsupported_algorithm() {
  return incomplete_signature({"Only Signature Version 4 (", signature_algorithm, ") is supported."});
}

/// Parses a time such as `20150830T123600Z`.
std::optional<std::chrono::sys_seconds> parse_timestamp(std::string_view text) {
  namespace chrono = std::chrono;
  if (text.size() != 16 || text[8] != 'T' || text[15] != 'Z') return std::nullopt;
  const auto date = os::parse_integer<unsigned>(text.substr(0, 8));
  const auto time = os::parse_integer<unsigned>(text.substr(9, 6));
  if (!date || !time) return std::nullopt;
  const chrono::year_month_day day(chrono::year(static_cast<int>(*date / 10'000)),
                                   chrono::month(*date / 100 % 100), chrono::day(*date % 100));
  const chrono::hours hours(*time / 10'000);
  const chrono::minutes minutes(*time / 100 % 100);
  const chrono::seconds seconds(*time % 100);
  if (!day.ok() || hours.count() > 23 || minutes.count() > 59 || seconds.count() > 60) return std::nullopt;
  return chrono::sys_days(day) + hours + minutes + seconds;
}

Refusal read_authorization_header(const Request& request, Signature& signature,
                                  std::string_view& credential) {
  std::string_view rest = request.header("authorization");
  if (take_until(rest, ' ') != signature_algorithm) return unsupported_algorithm();
  while (!rest.empty()) {
    std::string_view value = os::trimmed(take_until(rest, ','));
    const std::string_view name = take_until(value, '=');
    if (name == "Credential") credential = value;
    if (name == "SignedHeaders") signature.signed_headers = value;
    if (name == "Signature") signature.value = value;
  }
  signature.timestamp = request.header("x-amz-date");
  return {};
}

Refusal read_presigned_query(const Form& query, Signature& signature, std::string_view& credential) {
  const auto value_of = [&query](std::string_view name) {
    const std::string* const value = find_parameter(query, name);
    return value != nullptr ? std::string_view(*value) : std::string_view();
  };
  if (value_of("X-Amz-Algorithm") != signature_algorithm) return unsupported_algorithm();
  credential = value_of("X-Amz-Credential");
  signature.signed_headers = value_of("X-Amz-SignedHeaders");
  signature.value = value_of("X-Amz-Signature");
  signature.timestamp = value_of("X-Amz-Date");
  signature.lifetime = max_clock_skew;
  if (const std::string* const expires = find_parameter(query, "X-Amz-Expires")) {
    signature.lifetime = std::chrono::seconds(os::parse_integer<std::int64_t>(*expires).value_or(0));
    if (signature.lifetime->count() < 1 || *signature.lifetime > max_presigned_lifetime) {
      return incomplete_signature({"X-Amz-Expires must be between 1 and ",
                                   std::to_string(max_presigned_lifetime.count()), " seconds."});
    }
  }
  return {};
}

Refusal read_credential(std::string_view credential, Signature& signature) {
  signature.key_id = take_until(credential, '/');
  signature.scope = credential;
  const std::string_view date = take_until(credential, '/');
  const std::string_view region = take_until(credential, '/');
  const std::string_view service = take_until(credential, '/');
  if (signature.key_id.empty() || credential != "aws4_request") {
    return incomplete_signature({"The credential must have the form KEY_ID/DATE/REGION/sqs/aws4_request."});
  }
  if (region.empty() || region.size() > max_region_length || !is_alphanumeric_or(region, "-_")) {
    return incomplete_signature(
        {"The region ", excerpt(region), " is not valid; use a name such as us-east-1."});
  }
  signature.region = region;
  signature.service = service;
  if (service != "sqs" && service != "sts") {
    return refuse(ErrorCode::signature_does_not_match,
                  {"The credential is scoped to the service ", excerpt(service), "; it must be 'sqs'."});
  }
  if (date != signature.timestamp.substr(0, 8)) {
    return refuse(ErrorCode::signature_does_not_match,
                  {"The credential's date ", excerpt(date), " is not the date of X-Amz-Date."});
  }
  return {};
}

Refusal check_signed_headers(const Request& request, std::string_view names) {
  bool host_signed = false;
  bool target_signed = false;
  std::string_view previous;
  for (std::size_t count = 1; !names.empty(); ++count) {
    const std::string_view name = take_until(names, ';');
    // Without repeated names, the canonical request is no larger than the request.
    if (name <= previous || count > max_signed_headers) {
      return incomplete_signature({"SignedHeaders must list at most ", std::to_string(max_signed_headers),
                                   " distinct names in ascending order."});
    }
    host_signed = host_signed || name == "host";
    target_signed = target_signed || name == "x-amz-target";
    previous = name;
  }
  if (!host_signed) return incomplete_signature({"SignedHeaders must include host."});
  if (!target_signed && !request.header("x-amz-target").empty()) {
    return incomplete_signature({"SignedHeaders must include x-amz-target."});
  }
  return {};
}

void append_canonical_path(std::string& text, std::string_view path) {
  // The path is already percent-encoded. Every service except S3 encodes it a second time.
  for (const char c : normalize_path(path)) text += c == '/' ? "/" : percent_encode({&c, 1});
}

void append_canonical_query(std::string& text, const Form& query, bool presigned) {
  std::vector<std::pair<std::string, std::string>> pairs;
  for (const auto& [name, value] : query) {
    if (!presigned || name != "X-Amz-Signature")
      pairs.emplace_back(percent_encode(name), percent_encode(value));
  }
  std::ranges::sort(pairs);
  for (const auto& [name, value] : pairs) text.append(name).append("=").append(value).append("&");
  if (!pairs.empty()) text.pop_back();
}

/// Joins the values of a repeated header with commas, and collapses each run of blanks.
void append_canonical_header(std::string& text, const Request& request, std::string_view name) {
  (text += name) += ':';
  bool first = true;
  for (const auto& [key, value] : request.headers) {
    if (key != name) continue;
    if (!std::exchange(first, false)) text += ',';
    for (const char c : os::trimmed(value)) {
      if (c != ' ' && c != '\t') {
        text += c;
      } else if (text.back() != ' ') {
        text += ' ';
      }
    }
  }
  text += '\n';
}

std::string canonical_request(const Request& request, const Form& query, const Signature& signature) {
  std::string text;
  text.reserve(512);
  (text += request.method) += '\n';
  append_canonical_path(text, request.path);
  text += '\n';
  append_canonical_query(text, query, signature.lifetime.has_value());
  text += '\n';
  for (std::string_view names = signature.signed_headers; !names.empty();) {
    append_canonical_header(text, request, take_until(names, ';'));
  }
  // `x-amz-content-sha256` is never trusted, so `UNSIGNED-PAYLOAD` cannot exempt the body.
  text.append("\n").append(signature.signed_headers).append("\n").append(sha256_hex(request.body));
  return text;
}

std::string derive_signing_key(std::string_view secret, std::string_view scope) {
  std::string key = concatenate({"AWS4", secret});
  while (!scope.empty()) key = hmac_sha256(key, take_until(scope, '/'));
  return key;
}

}  // namespace

Refusal parse_signature(const Request& request, const Form& query, Signature& signature) {
  const bool in_header = !request.header("authorization").empty();
  const bool in_query = find_parameter(query, "X-Amz-Signature") != nullptr;
  if (!in_header && !in_query) {
    return refuse(ErrorCode::missing_authentication_token,
                  {"The request is not signed with Signature Version 4. Create an access key with "
                   "`peerq user access-key add USER` and give it to the AWS client."});
  }
  if (in_header && in_query) {
    return incomplete_signature(
        {"The request has both an Authorization header and X-Amz-Signature; send one."});
  }
  std::string_view credential;
  Refusal refusal = in_header ? read_authorization_header(request, signature, credential)
                              : read_presigned_query(query, signature, credential);
  if (refusal) return refusal;
  if (credential.empty() || signature.signed_headers.empty() || signature.value.empty()) {
    return incomplete_signature({"The signature needs the parts Credential, SignedHeaders and Signature."});
  }
  const auto time = parse_timestamp(signature.timestamp);
  if (!time) return incomplete_signature({"X-Amz-Date must be a time such as 20150830T123600Z."});
  signature.time = *time;
  refusal = read_credential(credential, signature);
  return refusal ? refusal : check_signed_headers(request, signature.signed_headers);
}

Refusal check_signature_time(const Signature& signature, std::chrono::sys_seconds now) {
  const std::chrono::seconds age = now - signature.time;
  const std::chrono::seconds limit =
      age.count() < 0 ? max_clock_skew : signature.lifetime.value_or(max_clock_skew);
  if (std::chrono::abs(age) <= limit) return {};
  // SQS uses this code for an expired signature too.
  return refuse(
      ErrorCode::signature_does_not_match,
      {age.count() < 0 ? "Signature not yet current: " : "Signature expired: ", signature.timestamp, " is ",
       std::to_string(std::chrono::abs(age).count()), " seconds from the server's time, and the limit is ",
       std::to_string(limit.count()), ". Check both clocks and sign the request again."});
}

std::string normalize_path(std::string_view path) {
  const bool final_slash = path.ends_with('/');
  std::string normal;
  while (!path.empty()) {
    const std::string_view segment = take_until(path, '/');
    if (segment == "..") {
      if (!normal.empty()) normal.erase(normal.rfind('/'));
    } else if (!segment.empty() && segment != ".") {
      (normal += '/') += segment;
    }
  }
  if (normal.empty() || final_slash) normal += '/';
  return normal;
}

bool SignatureVerifier::verify(const Request& request, const Form& query, const Signature& signature,
                               std::string_view secret) {
  std::string cache_key = concatenate({signature.scope, "/", secret});
  std::string key;
  {
    const std::lock_guard lock(mutex_);
    if (const auto found = signing_keys_.find(cache_key); found != signing_keys_.end()) key = found->second;
  }
  const bool cached = !key.empty();
  if (!cached) key = derive_signing_key(secret, signature.scope);
  const std::string string_to_sign =
      concatenate({signature_algorithm, "\n", signature.timestamp, "\n", signature.scope, "\n",
                   sha256_hex(canonical_request(request, query, signature))});
  if (!equal_in_constant_time(to_hex(hmac_sha256(key, string_to_sign)), signature.value)) return false;
  if (!cached) {
    const std::lock_guard lock(mutex_);
    // Deriving a key again takes only four HMACs, which does not justify an eviction order.
    if (signing_keys_.size() >= max_cached_signing_keys) signing_keys_.clear();
    signing_keys_.emplace(std::move(cache_key), std::move(key));
  }
  return true;
}

std::size_t SignatureVerifier::cached_keys() const {
  const std::lock_guard lock(mutex_);
  return signing_keys_.size();
}

}  // namespace peerq::http::sqs::protocol
