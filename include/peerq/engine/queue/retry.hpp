#pragma once
// The delay after a nack that gives none (S36). It uses only integers and takes its jitter from a hash, so
// every replica computes the same time.
#include "peerq/base/header_begin.ipp"

#include <cstdint>

#include "peerq/base/ids.hpp"
#include "peerq/base/queue_options.hpp"

namespace peerq::engine {
inline namespace v1 {

/// Mixes every input bit into every output bit (the finalizer of SplitMix64).
constexpr std::uint64_t mix(std::uint64_t number) noexcept {
  number += 0x9e3779b97f4a7c15ULL;
  number = (number ^ (number >> 30)) * 0xbf58476d1ce4e5b9ULL;
  number = (number ^ (number >> 27)) * 0x94d049bb133111ebULL;
  return number ^ (number >> 31);
}

/// min(cap, base*factor^(count-1))*(1-jitter*h), h in [0, 1) from (id, attempt), in whole milliseconds.
constexpr std::int64_t retry_delay_ms(const RetryPolicy& policy, std::uint32_t receive_count, MessageId id,
                                      std::uint32_t attempt) noexcept {
  // Computed in microseconds. 30 days times the largest factor, 10,000 thousandths, fit well within 63 bits.
  const std::int64_t cap = policy.cap.count() * 1000;
  std::int64_t delay = policy.base.count() * 1000;
  for (std::uint32_t n = 1; n < receive_count && delay < cap; ++n) {
    const std::int64_t longer = delay * policy.factor_thousandths / 1000;
    if (longer <= delay) break;
    delay = longer;
  }
  if (delay > cap) delay = cap;
  const std::uint64_t hash = mix(mix(mix(id.incarnation.value) ^ id.sequence.value) ^ attempt);
  const auto share = static_cast<std::int64_t>(hash >> 48);  // h, scaled by 2^16
  const std::int64_t jitter = delay / 1000 * policy.jitter_thousandths * share / 65'536;
  return (delay - jitter) / 1000;
}

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
