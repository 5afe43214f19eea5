#pragma once
// Decides what happens to a message whose job did not succeed: whether the attempt counts, how long the
// message waits, and what a full disk changes (S94). `Consumer`, the C interface and Python call this, and
// the tool calls `return_failed_job`.

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "peerq/queue.hpp"

namespace peerq::detail {

enum class JobEnd : std::uint8_t {
  /// The handler has returned or thrown a failure. Its last transaction decides; see `resolve_job_end`.
  failed,
  /// A shutdown or a time limit ended the job, and the caller cannot tell which. The message's first
  /// cancellation in this process is free, and later ones count.
  cancelled,
  /// The worker is shutting down, or the job has asked for a release, so the attempt is free.
  stopped,
  /// No handler has seen the message, so it returns as if it had not been leased (S110).
  unstarted,
  /// The job's last transaction met back-pressure, so it is retried after a pause, and the attempt is free.
  held_back,
  /// The process that ran the job has died, and this one holds its lease. The attempt counts, and the lease
  /// expires after the backoff, so that it counts as a crash too (S71).
  crashed,
  /// The attempt counts, whatever the job's transactions have met, as after a time limit.
  counted,
  /// The job's last transaction is too large for a limit. A retry cannot help, so the message is rejected.
  too_large,
};

/// For a job that ended its process: 0, and 128 plus the number of a signal, mean a shutdown.
JobEnd job_end_of_exit(std::uint8_t status);

/// Turns `failed` into `held_back`, `too_large` or `counted`, by the record of the job's last transaction. A
/// caller that knows of a transaction outside that record states one of the three itself. A job that has lost
/// its lease, or has nacked or rejected its message, is `counted` in any case. Other ends stay as they are.
JobEnd resolve_job_end(const Delivery& delivery, JobEnd stated);

/// Every consumer calls this before it runs a job. A job that kills its process cannot be logged afterwards,
/// so this logs a job that `is_crash_suspect`.
void warn_if_job_may_crash(const Queue& queue, const Delivery& delivery) noexcept;

/// How often a consumer's jobs were held back. The attempt number would also count the returns of a message
/// that was only prefetched. **Thread** any.
class FreeRetries {
 public:
  /// Counts one more, and returns the new number.
  std::uint32_t count(MessageId id);

 private:
  std::mutex mutex_;
  std::map<MessageId, std::uint32_t> counts_;
};

struct FailedJob {
  JobEnd end = JobEnd::failed;
  /// Stored with the message if the attempt counts and the disk has room.
  std::string reason = {};
  /// Replaces the backoff. The job asked for this retry, so it is logged only on the last attempt.
  std::optional<Milliseconds> delay = {};
  /// The caller logs the failure itself.
  bool is_quiet = false;
};

/// A result for each message, in order.
using ReturnedJobs = std::vector<Result<Returned>>;

/// Returns 1 to 1,000 messages to `queue`, within its timeout. Does not block. Calls `answer` once, on any
/// thread.
void return_failed_jobs(const Queue& queue, std::span<const Delivery> deliveries, FailedJob job,
                        UniqueFunction<void(ReturnedJobs)> answer);

}  // namespace peerq::detail
