#pragma once
// Back out of a dead-letter queue (S39, S72-S74).

#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

#include "peerq/base/time.hpp"
#include "peerq/delivery.hpp"

namespace peerq {

/// Which messages of a dead-letter queue go back, and where to.
struct RedriveOptions {
  /// A queue of the same type; empty = each message's own source.
  std::string target = {};
  /// Only what a queue of this name dead-lettered, which may be deleted; empty = all.
  std::string source = {};
  /// Only what was dead-lettered for one of these; empty = all.
  std::vector<FailureCause> causes = {};
  /// Messages moved per second at most; 0 = no limit. Skipped and failed messages do not count.
  std::uint32_t rate = 0;
  /// Messages moved at most; 0 = all that are there now. Skipped and failed messages do not count.
  std::uint64_t max_messages = 0;
};

/// A redrive that is under way, or the last one of its queue.
struct RedriveStatus {
  std::uint64_t moved = 0;
  /// Not asked for, or sent straight to this queue (S73).
  std::uint64_t skipped = 0;
  /// Their source is deleted, or does not take them: they stay.
  std::uint64_t failed = 0;
  /// Why the last of these did: queue_deleted (name a `target`), not_supported (a FIFO queue takes messages
  /// of groups only), queue_full (it was stopped while it waited for room); `ok` if none did.
  errc last_error = errc::ok;
  bool finished = false;
  std::chrono::system_clock::time_point started = {};
};

}  // namespace peerq
