#pragma once
// One step through the dead letters of a queue. Each lane of each part is in the order of arrival, so merging
// the lanes gives the order of the whole queue. The filter runs on the caller's thread, never on a shard's.
//
// The scan reads 32 rows of one lane in each turn of a shard. A bulk action sends what it finds as
// `ResolveDeadLetters` commands, or as `Kick` and `Cancel` for parked messages, and pauses after each for the
// other queues. A command names each message with its sequence, so it cannot affect a message that has
// returned since.

#include <deque>
#include <optional>
#include <set>
#include <vector>

#include "api/dead_letters/cursor.hpp"
#include "api/dead_letters/filter.hpp"
#include "api/node_state.hpp"

namespace peerq::detail {

struct ScannedLetter {
  std::uint8_t part = 0;
  /// The index of its lane in the cursor.
  std::size_t lane = 0;
  Sequence sequence = {};
  MessageId id = {};
  /// When it joined its lane, which decides the order.
  WallTime joined = {};
  /// When it was dead-lettered, or in a scan of parked messages, when it was parked.
  WallTime died = {};
  FailureCause cause = FailureCause::none;
  std::string reason = {};
  std::string source = {};
  QueueId source_id = {};
  bool matches = false;
  bool is_source_deleted = false;
  /// `ScanCursor::examined` before the scan passed it.
  std::uint64_t examined_before = 0;
};

class LetterScan {
 public:
  /// `options` must outlive the scan.
  LetterScan(const Queue& queue, const DeadLetterOptions& options);

  /// Checks the options, and continues from their cursor or takes a snapshot. Call it first.
  Error start(ScanCursor::Use use);
  /// Continues from these positions, with the budget of a new step.
  void seek(const ScanCursor::Positions& positions, std::uint64_t examined);
  /// Returns the next dead letter that matches, or none at the end of the step.
  Result<std::optional<ScannedLetter>> next();
  /// Reads the whole message. Returns none if it has left meanwhile.
  Result<std::optional<MessageSummary>> with_body(const ScannedLetter& letter);

  /// Ends the step of a search or count.
  DeadLetterProgress finish() const;

  SteadyTime now() const { return queue_->node->core().clock().steady(); }
  void pause_for(std::chrono::nanoseconds duration) const;
  bool is_step_over() const;
  const QueueHandle& queue() const noexcept { return *queue_; }
  /// It has passed exactly the messages that `next` has returned or skipped.
  const ScanCursor& cursor() const noexcept { return cursor_; }

 private:
  /// The messages of a lane that were read but not passed yet, and the lane's position after them.
  struct Window {
    std::deque<ScannedLetter> letters;
    std::uint64_t end = 0;
  };

  Error take_snapshot();
  Error locate_ids();
  Error fill(std::size_t index);
  ScannedLetter letter_of(std::size_t index, const engine::MessageInfo& info, MessageSummary message) const;
  std::optional<engine::PageRequest> request_for(const ScanCursor::Lane& lane) const;
  Result<engine::MessagePage> read(engine::PageRequest& request);
  std::optional<std::size_t> next_window() const;
  ScannedLetter pass(std::size_t index);

  const HandlePointer queue_;
  const DeadLetterOptions& options_;
  const LetterMatcher matcher_;
  ScanCursor cursor_;
  /// One for each lane of the cursor.
  std::vector<Window> windows_;
  /// The sequences of the filter's ids, in whichever part. If set, only these are read.
  std::optional<std::set<Sequence>> candidates_;
  std::size_t window_rows_ = limits::scan_rows;
  /// The messages and empty windows that this step has passed. It does not end before the first.
  std::size_t passed_ = 0;
  SteadyTime until_;
};

DeadLetterProgress progress_at(const ScanCursor& cursor);

}  // namespace peerq::detail
