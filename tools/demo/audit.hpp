#pragma once
// Checks the delivery guarantees by comparing the journals with each other and with the queue statistics.

#include <cstdint>
#include <peerq/queue_service.hpp>

#include "workspace.hpp"

namespace demo {

struct Audit {
  /// Records that were acknowledged, each counted once.
  std::uint64_t acknowledged = 0;
  /// Records that were never acknowledged, although the producer finished.
  std::uint64_t unacknowledged = 0;
  std::uint64_t processed = 0;
  std::uint64_t dead_lettered = 0;
  /// Acknowledged, but neither processed nor dead-lettered.
  std::uint64_t lost = 0;
  /// How often an already processed record was processed again.
  std::uint64_t processed_again = 0;
  /// Deliveries whose receive count was repeated or exceeded the attempt limit.
  std::uint64_t wrong_receive_counts = 0;
  /// Processed or dead-lettered, but never sent.
  std::uint64_t never_sent = 0;

  std::uint64_t files_digested = 0;
  /// Records that name no file, so that the line itself was hashed.
  std::uint64_t lines_digested = 0;
  std::uint64_t bytes_digested = 0;

  /// Redeliveries and remaining messages, from the queue statistics.
  std::uint64_t redelivered = 0;
  std::uint64_t left_in_queues = 0;

  bool passed() const noexcept {
    return lost + unacknowledged + never_sent + left_in_queues + wrong_receive_counts == 0;
  }
};

/// Call this after all work has finished. Throws peerq::BadResult if the queues cannot be read.
Audit run_audit(const Workspace& workspace, std::size_t records, peerq::QueueService& queues);

}  // namespace demo
