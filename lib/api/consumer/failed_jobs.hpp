#pragma once
// Decides what happens to a message whose job did not succeed: whether the attempt counts, how long the
// message waits, and what a full disk changes (S94). `Consumer`, the C interface and Python call this, and
// the tool calls `return_failed_job` of peerq/tool_support.hpp.

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/queue.hpp"

namespace peerq::detail {

enum class JobEnd : std::uint8_t {
  /// The attempt counts, unless `is_held_back_job`.
  failed,
  /// A shutdown or a time limit ended the job, and the caller cannot tell which. The message's first
  /// cancellation in this process is free, and later ones count.
  cancelled,
  /// The worker is shutting down, so the attempt is free.
  stopped,
  /// No handler has seen the message, so it returns as if it had not been leased (S110).
  unstarted,
};

/// For a job that ended its process: 0, and 128 plus the number of a signal, mean a shutdown.
JobEnd job_end_of_exit(std::uint8_t status);

// A job's reason is all that is left of an error once it has passed through a handler's exceptions and return
// values, another language or another process. So these functions recognize the library's own errors in it.

/// Ends the detail of each error of a transaction that only had to wait for a queue with `Overflow::block`.
inline constexpr std::string_view back_pressure_mark =
    " (back-pressure: the transaction can be repeated later)";

inline bool names_back_pressure(std::string_view reason) noexcept {
  return reason.find(back_pressure_mark) != std::string_view::npos;
}

/// Whether the job has failed only because of back-pressure, which uses no attempt: its reason is such an
/// error, or it has no reason of its own and the last transaction of its message ended with one.
bool is_held_back_job(const Delivery& delivery, std::string_view reason);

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

/// Whether the reason is an error with which a shutdown ends a call.
bool names_interrupted_call(std::string_view reason);

struct FailedJob {
  JobEnd end = JobEnd::failed;
  /// Stored with the message if the attempt counts and the disk has room.
  std::string reason = {};
  /// Replaces the backoff. The job asked for this retry, so it is not logged.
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
