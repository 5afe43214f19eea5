#pragma once
// The forms of settling that only the library uses.

#include <span>
#include <string_view>
#include <vector>

#include "peerq/queue.hpp"

namespace peerq::detail {

inline constexpr const char* lost_lease_reason = "the lease was lost while the handler ran";

/// Like `Queue::nack_async` with `RunOn::any_thread`, but logs no last attempt.
void nack_quietly(const Queue& queue, std::span<const Delivery> deliveries, const NackOptions& options,
                  UniqueFunction<void(Result<std::vector<Result<Returned>>>)> answer);

/// Like `Queue::release_async` with `RunOn::any_thread`. Unless `delays` is empty, it has a valid delay for
/// each delivery.
void release_with_delays(const Queue& queue, std::span<const Delivery> deliveries,
                         std::span<const Milliseconds> delays,
                         UniqueFunction<void(Result<std::vector<Result<Returned>>>)> answer);

/// As `Queue::release_unseen_async`. The deliveries at the positions `seen` get a plain release.
void release_unseen(const Queue& queue, std::span<const Delivery> deliveries,
                    UniqueFunction<void(Result<std::vector<Result<Returned>>>)> answer,
                    std::span<const std::size_t> seen = {}, RunOn where = RunOn::any_thread);

/// Verifies a receipt, and returns a delivery that a transaction can delete. Unless this process holds the
/// delivery, it has a lease but no message.
Result<Delivery> delivery_of_receipt(const Queue& queue, std::string_view receipt);

/// Whether this process has tried to delete, return or reject the message.
bool may_be_settled(const Delivery& delivery);

/// Whether the job's lease was kept alive and is lost, so that its attempt counts even if it is released
/// (S65).
bool counts_release(const Delivery& job);

/// Whether an extension or a nack has shown that someone else removed the message during its lease, as
/// `Queue::cancel_running` does (S98). Such a job has not failed, and needs no settlement. **Thread** any.
bool was_cancelled(const Delivery& delivery);

/// Records for `was_cancelled` that the message is gone, although this process has not settled it.
void note_missing(const Delivery& delivery);

/// `Queue::reject_async` that logs nothing and never parks a group. It answers on any thread.
void reject_for_bridge(const Delivery& delivery, std::string_view reason,
                       UniqueFunction<void(Result<Deleted>)> answer);

}  // namespace peerq::detail
