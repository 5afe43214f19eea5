#pragma once
// The attributes and tags of an SQS queue, stored in its `QueueOptions`.
//
// - FifoQueue, ContentBasedDeduplication and DeduplicationScope are `type`, `content_based_deduplication` and
//   `deduplication_scope`.
// - DelaySeconds and VisibilityTimeout are `delay` and `visibility_timeout`, rounded up to seconds.
// - MessageRetentionPeriod is `retention`, and is absent if that is unlimited.
// - Policy, RedriveAllowPolicy, KmsMasterKeyId and deadLetterTargetArn are stored in the reserved tags
//   `peerq.sqs.NAME.N`, which SQS clients can neither see nor change.

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "http/sqs/actions/errors.hpp"
#include "http/sqs/actions/queue_settings.hpp"
#include "peerq/base/queue_options.hpp"

namespace peerq::http::sqs {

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
/// Applies the `Attributes` of a CreateQueue or SetQueueAttributes call. It changes only the options whose
/// attributes get a new value. After an error, `options` is partly changed. `queue` is the queue's name, or
/// empty if it does not exist yet.
void apply_attributes(const Call& call, std::string_view queue, QueueOptions& options);
/// The same for one Policy.
void apply_policy(std::string_view policy, QueueOptions& options);

struct UnenforcedAttribute {
  std::string_view name;
  std::string_view reason;
};

/// Returns the attributes that have a new value in `after`, and no effect.
std::vector<UnenforcedAttribute> newly_unenforced(const QueueOptions& before, const QueueOptions& after);

// After an error, `options` is partly changed.
void add_tags(const nlohmann::json& tags, QueueOptions& options);
void remove_tags(const nlohmann::json& keys, QueueOptions& options);

}  // namespace peerq::http::sqs
