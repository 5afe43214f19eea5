#pragma once
// Token buckets for rate limits (S30), in integer arithmetic and lease time. A rate of 0 means no limit.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstdint>

#include "peerq/base/queue_options.hpp"
#include "peerq/base/time.hpp"
#include "peerq/engine/rows/group_rows.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// The bucket's capacity: the burst, or by default one second's tokens and at least one.
inline std::int64_t burst_units(const RateLimit& rate) noexcept {
  const std::uint64_t whole = std::max<std::uint64_t>(1, rate.per_second_thousandths / 1000);
  return static_cast<std::int64_t>(rate.burst != 0 ? rate.burst : whole) * token_units;
}

/// Adds the tokens that have accrued up to `now`. The rate must not be 0.
inline void refill(const RateLimit& rate, TokenBucket& bucket, LeaseTime now) noexcept {
  const std::int64_t most = burst_units(rate);
  if (bucket.at.us < 0 || bucket.units > most) bucket.units = most;
  const std::int64_t elapsed = bucket.at.us < 0 ? 0 : (now - bucket.at).count();
  const std::int64_t missing = most - bucket.units;
  const auto per_us = static_cast<std::int64_t>(rate.per_second_thousandths);
  // Compare before multiplying, because years of lease time would overflow the product.
  const std::int64_t to_full = missing / per_us + 1;
  bucket.units = elapsed >= to_full ? most : bucket.units + elapsed * per_us;
  if (bucket.units > most) bucket.units = most;
  bucket.at = now;
}

/// Refills the bucket and returns its whole tokens, or the largest number if there is no limit.
inline std::uint64_t available_tokens(const RateLimit& rate, TokenBucket& bucket, LeaseTime now) noexcept {
  if (rate.per_second_thousandths == 0) return ~std::uint64_t{0};
  refill(rate, bucket, now);
  return static_cast<std::uint64_t>(bucket.units / token_units);
}

/// The caller has checked that a token is available.
inline void spend_token(const RateLimit& rate, TokenBucket& bucket, LeaseTime now) noexcept {
  if (rate.per_second_thousandths == 0) return;
  refill(rate, bucket, now);
  bucket.units -= token_units;
}

inline bool is_bucket_full(const RateLimit& rate, TokenBucket& bucket, LeaseTime now) noexcept {
  if (rate.per_second_thousandths == 0 || bucket.at.us < 0) return true;
  refill(rate, bucket, now);
  return bucket.units == burst_units(rate);
}

/// When the bucket will hold `units`. It must hold fewer now, and the rate must not be 0.
inline LeaseTime when_filled(const RateLimit& rate, TokenBucket& bucket, std::int64_t units, LeaseTime now) {
  refill(rate, bucket, now);
  const auto per_us = static_cast<std::int64_t>(rate.per_second_thousandths);
  return now + Microseconds((units - bucket.units + per_us - 1) / per_us);
}

/// Milliseconds until a token is available, rounded up; 0 if there is one. Does not change the bucket.
inline std::int64_t token_wait_ms(const RateLimit& rate, TokenBucket bucket, LeaseTime now) noexcept {
  if (rate.per_second_thousandths == 0) return 0;
  refill(rate, bucket, std::max(now, bucket.at));
  if (bucket.units >= token_units) return 0;
  const std::int64_t per_ms = static_cast<std::int64_t>(rate.per_second_thousandths) * 1000;
  return (token_units - bucket.units + per_ms - 1) / per_ms;
}

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
