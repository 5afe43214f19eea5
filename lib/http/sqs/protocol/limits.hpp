#pragma once
// Limits of the SQS protocols.

#include <chrono>
#include <cstddef>

namespace peerq::http::sqs::protocol {

/// Parameters of a form, or values of a JSON document. The largest valid batch has about 500.
inline constexpr std::size_t max_parameters = 2'000;
/// The nesting of an unknown JSON member, which is skipped. The action's shape limits that of the others.
inline constexpr std::size_t max_skipped_depth = 32;
/// The largest `N` in a Query parameter such as `AttributeName.N`.
inline constexpr std::size_t max_list_index = 2'000;
/// A DNS name and a port.
inline constexpr std::size_t max_host_length = 259;
inline constexpr std::size_t max_region_length = 64;
inline constexpr std::size_t max_signed_headers = 64;
inline constexpr std::size_t max_cached_signing_keys = 1'024;
/// How far the time of a signature may be from the server's clock.
inline constexpr std::chrono::seconds max_clock_skew = std::chrono::minutes(15);
/// The largest `X-Amz-Expires` of a presigned URL.
inline constexpr std::chrono::seconds max_presigned_lifetime = std::chrono::days(7);

}  // namespace peerq::http::sqs::protocol
