#pragma once
// Logs the messages that a consumer gives up: those that it rejects, and those that fail on their last
// attempt (S125). The answer to a settlement does not say where the message went, so the line comes first.

#include <memory>
#include <span>
#include <string_view>

#include "peerq/queue.hpp"

namespace peerq::detail {

void log_rejects(std::span<const Delivery> deliveries, std::string_view reason);
void log_reject(const QueueHandle& queue, std::string_view receipt, std::string_view reason);

/// For messages that are about to be nacked. If the limit was not read in the last second, they share one
/// read of it, which does not block, and log afterwards.
void log_last_attempts(std::span<const Delivery> deliveries, std::string_view reason);
void log_last_attempt(const std::shared_ptr<const QueueHandle>& queue, std::string_view receipt,
                      std::string_view reason);

}  // namespace peerq::detail
