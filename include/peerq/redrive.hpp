#pragma once
// Redrive: moving messages out of a dead-letter queue (S39, S72-S74).
#include "peerq/base/header_begin.ipp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "peerq/base/time.hpp"
#include "peerq/delivery.hpp"

namespace peerq {

/// Which messages a redrive moves, and where to.
struct RedriveOptions {
  /// The destination, a queue of the same type. If empty, each message returns to its source.
  std::string target = {};
  /// Moves only messages dead-lettered by a queue of this name, even a deleted one. An empty name is an
  /// error.
  std::optional<std::string> source = {};
  /// Moves only messages dead-lettered for one of these causes. Empty matches all.
  std::vector<FailureCause> causes = {};
  /// Limit on the messages moved per second; 0 means no limit. Skipped and failed messages do not count.
  std::uint32_t rate = 0;
  /// Limit on the messages moved; 0 means all that are present now. Skipped and failed messages do not count.
  std::uint64_t max_messages = 0;
  /// Also moves the ready messages that are no dead letters, such as those that a program has sent to this
  /// queue itself (S73). It needs a `target`, and excludes `source` and `causes`.
  bool all_messages = false;
};

/// The status of a queue's running or most recent redrive.
struct RedriveStatus {
  std::uint64_t moved = 0;
  /// Messages that did not match the filters, or were sent directly to this queue (see `all_messages`).
  std::uint64_t skipped = 0;
  /// Messages that stay because their destination was deleted or refused them.
  std::uint64_t failed = 0;
  /// Why the last message failed, or `ok`: queue_deleted (name a `target`), not_supported (a FIFO queue
  /// accepts only grouped messages), or queue_full (the redrive was stopped while waiting for space).
  errc last_error = errc::ok;
  bool finished = false;
  std::chrono::system_clock::time_point started = {};
  /// As in `RedriveOptions`. It is also empty if the target was deleted.
  std::string target = {};
  /// As in `RedriveOptions`; for a spread queue it is at least 1 for each part that has messages to move.
  std::uint32_t rate = 0;
  /// The messages to move, including those already moved. It is exact once the redrive has run to its end.
  /// Otherwise it is estimated from the messages that are ready now.
  std::uint64_t total = 0;
  /// It is `finished` because `Queue::stop_redrive` ended it early.
  bool stopped = false;
};

}  // namespace peerq

#include "peerq/base/header_end.ipp"
