#pragma once
// Checks arguments without a node, such as those from a configuration file before anything is created. Each
// function returns the error that the call with these arguments would, unless that depends on what is stored.
// See also `Node::validate` and `Bridge::validate`.
#include "peerq/base/header_begin.ipp"

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/base/queue_options.hpp"
#include "peerq/base/result.hpp"
#include "peerq/message.hpp"
#include "peerq/schedule.hpp"
#include "peerq/topic.hpp"

namespace peerq {

/// Checks the arguments of `QueueService::create_queue`. Returns the options with the exact names of their
/// time zones. **Errors** invalid_name, invalid_argument. **Thread** any; it may read a zone's file.
PEERQ_API Result<QueueOptions> validate_queue(std::string_view name, QueueOptions options);

/// Checks the arguments of `QueueService::declare_topic`. **Errors** invalid_name, invalid_argument.
PEERQ_API Result<void> validate_topic(std::string_view name, const TopicOptions& options);

/// Checks the queue's name and the subjects for `Topic::subscribe`.
/// **Errors** invalid_name, invalid_argument.
PEERQ_API Result<void> validate_subscription(std::string_view queue,
                                             const std::vector<std::string>& subjects);

/// Checks the arguments of `Queue::put_schedule`. **Errors** invalid_name, invalid_argument,
/// message_too_large. **Thread** any; it may read the zone's file.
PEERQ_API Result<void> validate_schedule(std::string_view name, const ScheduleOptions& options);

/// Checks that this many different messages may be sent with the same options. They cannot share a
/// `deduplication_id` or a `unique_key`, because all but one would be dropped as duplicates (S14). No send
/// makes this check. **Errors** invalid_argument.
PEERQ_API Result<void> validate_shared_options(const SendOptions& options, std::size_t messages);

}  // namespace peerq

#include "peerq/base/header_end.ipp"
