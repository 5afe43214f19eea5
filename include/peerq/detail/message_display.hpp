#pragma once
// How the dashboard, the tool and a search present a message. It is not part of the stable API.
#include "peerq/base/header_begin.ipp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "peerq/base/export.hpp"
#include "peerq/queue_views.hpp"

namespace peerq::detail {

/// The attribute in which the SQS API stores what a message has no field for.
inline constexpr std::string_view sqs_metadata_attribute = "peerq.sqs";

/// A message's stored attributes, divided into the sender's own and what peerq has added.
struct SplitAttributes {
  /// The sender's attributes, under the names that the sender gave them.
  Attributes user = {};
  /// Each of the following is empty if the message has none.
  std::string subject = {};
  /// When the message was first sent, if a bridge has forwarded it since.
  std::optional<std::chrono::system_clock::time_point> first_sent_at = {};
  std::string sqs_deduplication_id = {};
  std::string sqs_trace_header = {};
};

/// An attribute that has one of peerq's names, but not the form in which peerq writes it, is the sender's.
PEERQ_API SplitAttributes split_attributes(Attributes stored);

/// Returns how often a dead letter was received in the queue where it failed, or nothing for another message.
/// Its `receive_count` starts again at 0 in the dead-letter queue.
inline std::optional<std::uint32_t> receives_before_death(const MessageSummary& message) noexcept {
  if (!message.is_dead_letter) return std::nullopt;
  // If it has been parked here since, `failure.attempts` counts the receives in this queue.
  const Failure& failure = message.failure;
  for (auto past = failure.history.rbegin(); past != failure.history.rend(); ++past) {
    if (past->queue == failure.source) return past->attempts;
  }
  return failure.attempts;
}

}  // namespace peerq::detail

#include "peerq/base/header_end.ipp"
