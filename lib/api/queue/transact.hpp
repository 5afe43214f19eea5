#pragma once
// The form of a transaction that only the library uses.

#include <vector>

#include "peerq/transaction.hpp"

namespace peerq::detail {

/// Like `QueueService::transact_async` with `RunOn::any_thread`, on the service of a consumer's `queue`. It
/// belongs to no handler that is running on the calling thread.
void transact_for_consumer(const Queue& queue, const Transaction& transaction, TransactOptions options,
                           UniqueFunction<void(Result<std::vector<Sent>>)> answer);

}  // namespace peerq::detail
