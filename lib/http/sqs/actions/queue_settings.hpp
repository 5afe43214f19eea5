#pragma once
// The attributes of an SQS queue for which `QueueOptions` has no field. They are stored in reserved tags:
//
//   peerq.sqs          a JSON object with the numbers that are not 0
//   peerq.sqs.NAME.N   part N, from 0, of a text; a tag is too short for a whole policy

#include <cstdint>
#include <string>

#include "http/sqs/actions/errors.hpp"
#include "peerq/base/queue_options.hpp"
#include "peerq/sqs_rules.hpp"

namespace peerq::http::sqs {

/// The default of each field is 0 or empty, and is not stored.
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
  /// Any other RedriveAllowPolicy.
  std::string allow_policy = {};
  /// The dead-letter queue's ARN as it was given, if it names another account, region or partition, or
  /// the queue itself.
  std::string dead_letter_arn = {};

  // These are only read back; they have no effect.

  /// Policy.
  std::string policy = {};
  /// KmsMasterKeyId, and KmsDataKeyReusePeriodSeconds unless it has its default.
  std::string kms_key = {};
  std::int64_t kms_period = 0;
  /// 1 if SqsManagedSseEnabled is true.
  std::int64_t managed_encryption = 0;
  /// 1 for the DeduplicationScope `queue` and 2 for `messageGroup`, if the queue really has the other one.
  std::int64_t reported_scope = 0;
  /// The maxReceiveCount of a RedrivePolicy that names the queue itself, whose ARN is then in
  /// `dead_letter_arn`. The node allows no such link, so the queue has no dead-letter queue.
  std::int64_t self_redrive_count = 0;
};

/// Numbers that are malformed or out of range, and texts that no response can carry, read as their default.
QueueSettings settings_of(const QueueOptions& options);
/// Replaces the reserved tags. It fails if the queue then has too many tags.
void store_settings(const QueueSettings& settings, QueueOptions& options);

}  // namespace peerq::http::sqs
