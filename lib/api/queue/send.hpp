#pragma once
// Sends that only the library makes.

#include <vector>

#include "peerq/queue.hpp"

namespace peerq::detail {

/// Sends a batch of one message again, which has a deduplication id and which the server has just refused.
/// It is uploaded only if the server has not kept it. `queue` must belong to a client without a session.
/// `T` is `Sent` for a queue and `Published` for a topic. Answers on any thread.
template <class T>
void resend_refused(const Queue& queue, Message message, const BatchOptions& options,
                    UniqueFunction<void(Result<std::vector<Result<T>>>)> answer);

}  // namespace peerq::detail
