#pragma once
// The form of a nack that only the library uses.

#include <span>
#include <vector>

#include "peerq/queue.hpp"

namespace peerq::detail {

/// Like `Queue::nack_async` with `RunOn::any_thread`. Unless `delays` is empty, it has a valid delay for each
/// delivery, which replaces that of `options`.
void nack_with_delays(const Queue& queue, std::span<const Delivery> deliveries, const NackOptions& options,
                      std::span<const Milliseconds> delays,
                      UniqueFunction<void(Result<std::vector<Result<Returned>>>)> answer);

}  // namespace peerq::detail
