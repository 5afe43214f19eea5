#pragma once
// The attributes and tags of an SQS queue, stored in its `QueueOptions`.

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "http/sqs/actions/errors.hpp"
#include "peerq/base/queue_options.hpp"

namespace peerq::http::sqs {

/// The tag that stores `QueueSettings`. SQS clients can neither see nor change it.
inline constexpr std::string_view settings_tag = "peerq.sqs";

/// The attributes for which `QueueOptions` has no field. 0 is the default of each, and is not stored.
struct QueueSettings {
  /// ReceiveMessageWaitTimeSeconds.
  std::int64_t wait = 0;
  /// MaximumMessageSize, if it is below the limit of SQS.
  std::int64_t size = 0;
  /// 1 if FifoThroughputLimit is `perMessageGroupId`. The node has no quota that this would lift.
  std::int64_t throughput_per_group = 0;
  /// 1 if RedriveAllowPolicy was set to `allowAll`.
  std::int64_t allow_all = 0;
  /// LastModifiedTimestamp. It is dropped if it would take the place of a user's tag.
  std::int64_t modified = 0;
};

/// Values that are malformed or out of range read as their default.
QueueSettings settings_of(const QueueOptions& options);
/// Writes or removes the reserved tag. It fails if the queue then has too many tags.
MaybeError store_settings(const QueueSettings& settings, QueueOptions& options);

/// Returns the largest message that SQS clients may send, in bytes as SQS counts them.
std::uint64_t maximum_message_size(const QueueOptions& options);
/// The node's shortest visibility timeout stands for the 0 of SQS.
bool has_zero_visibility(const QueueOptions& options) noexcept;

/// Returns the options of a queue that SQS creates without attributes.
QueueOptions default_queue_options();

using AttributeValues = std::map<std::string, std::string, std::less<>>;

/// Returns the attributes that a client can set, without those that do not apply to this queue.
AttributeValues read_attributes(const QueueOptions& options, std::string_view region);
/// Whether a client can set an attribute of this name.
bool is_settable_attribute(std::string_view name) noexcept;
/// Changes only the options whose attributes get a new value. After an error, `options` is partly changed.
MaybeError apply_attributes(const nlohmann::json& attributes, QueueOptions& options);

// After an error, `options` is partly changed.
MaybeError add_tags(const nlohmann::json& tags, QueueOptions& options);
MaybeError remove_tags(const nlohmann::json& keys, QueueOptions& options);

}  // namespace peerq::http::sqs
