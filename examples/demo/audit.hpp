#pragma once
// Did the queue keep its promise? Compares the journals with each other, and asks the queues themselves.

#include <cstdint>
#include <peerq/queue_service.hpp>

#include "workspace.hpp"

namespace demo {

struct Audit {
  /// Records that were acknowledged, each counted once.
  std::uint64_t acknowledged = 0;
  /// Records that were never acknowledged, though the worker said that it was done.
  std::uint64_t unacknowledged = 0;
  std::uint64_t processed = 0;
  std::uint64_t dead_lettered = 0;
  /// Acknowledged, but neither processed nor dead-lettered.
  std::uint64_t lost = 0;
  /// Times that work was done again for a record that was processed already.
  std::uint64_t processed_again = 0;
  /// Deliveries with a receive count that an earlier one had, or beyond the last attempt.
  std::uint64_t wrong_receive_counts = 0;
  /// Processed or dead-lettered, but never sent.
  std::uint64_t never_sent = 0;

  std::uint64_t files_digested = 0;
  /// Records that name no file: the line itself was digested.
  std::uint64_t lines_digested = 0;
  std::uint64_t bytes_digested = 0;

  /// From the statistics of the queues: repeated deliveries, and the messages that are left.
  std::uint64_t redelivered = 0;
  std::uint64_t left_in_queues = 0;

  bool passed() const noexcept {
    return lost + unacknowledged + never_sent + left_in_queues + wrong_receive_counts == 0;
  }
};

/// All work must have been done. `queues`: who has them. Throws peerq::BadResult when they do not answer.
Audit run_audit(const Workspace& workspace, std::size_t records, peerq::QueueService& queues);

}  // namespace demo
