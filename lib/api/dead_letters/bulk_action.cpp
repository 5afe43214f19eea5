// Retrying or deleting the dead letters that a scan finds, in small batches (S108).

#include <algorithm>
#include <atomic>
#include <chrono>
#include <span>
#include <utility>
#include <vector>

#include "api/calls.hpp"
#include "api/dead_letters/scan.hpp"
#include "peerq/dead_letter_search.hpp"

namespace peerq {
namespace {

Error why_letter_stays(errc code) {
  switch (code) {
    case errc::lease_held: return {code, "a consumer has received the message"};
    case errc::queue_deleted:
      return {code, "the queue that the message came from was deleted; name a target"};
    case errc::not_supported: return {code, "a FIFO queue accepts only messages with a group"};
    default: return code;
  }
}

/// One step of a bulk action. It works in rounds: it finds some letters, and then sends their batches.
class BulkStep {
 public:
  BulkStep(const Queue& queue, const DeadLetterOptions& options, bool deletes)
      : options_(options), scan_(queue, options), deletes_(deletes) {}

  Result<DeadLetterChanges> run() {
    if (Error error = start(); error != errc::ok) return error;
    const std::uint64_t done_before = cursor_.done;
    const Error error = run_rounds();
    // The caller must learn what was done. If the error lasts, the next step returns it.
    if (error != errc::ok && cursor_.done == done_before) return error;
    return DeadLetterChanges{.done = cursor_.done,
                             .failed = cursor_.failed,
                             .last_error = why_letter_stays(cursor_.last_error),
                             .progress = detail::progress_at(cursor_)};
  }

 private:
  using Letters = std::span<const detail::ScannedLetter>;

  /// How long a step waits for room, which includes waiting for earlier transfers to another shard.
  static constexpr std::chrono::seconds patience{2};
  static constexpr std::chrono::milliseconds yield_max{10};

  Error start() {
    using Use = detail::ScanCursor::Use;
    if (options_.cursor.empty())
      return {errc::invalid_argument,
              "a retry or delete needs a cursor; pass the snapshot of a search or count"};
    if (deletes_ && !options_.target.empty()) return {errc::invalid_argument, "a delete takes no target"};
    const auto target = detail::find_redrive_target(scan_.queue(), options_.target);
    if (!target) return target.error();
    target_ = *target;
    if (target_ != QueueId() && target_ == scan_.queue().id)
      return {errc::invalid_argument, "a dead letter cannot be retried in its dead-letter queue"};
    if (Error error = scan_.start(deletes_ ? Use::erase : Use::retry); error != errc::ok) return error;
    cursor_ = scan_.cursor();
    if (cursor_.action == 0) cursor_.action = scan_.queue().node->new_session_id().value;
    description_ = detail::describe_filter(options_.filter);
    return {};
  }

  Error run_rounds() {
    const std::size_t parts = cursor_.lanes.empty() ? 1 : cursor_.lanes.back().part + std::size_t{1};
    for (bool is_last = false; !is_last;) {
      std::vector<detail::ScannedLetter> letters;
      refusals_.clear();
      while (!is_last && letters.size() < parts * limits::scan_rows) {
        auto letter = scan_.next();
        if (!letter) return letter.error();
        if (!*letter) {
          is_last = true;
        } else if ((*letter)->is_source_deleted && !deletes_ && target_ == QueueId()) {
          refusals_.push_back(errc::queue_deleted);
        } else {
          letters.push_back(std::move(**letter));
        }
      }
      // Without a target, each part has its own destinations, so larger batches are worth more than the order
      // between the parts.
      if (target_ == QueueId()) std::ranges::stable_sort(letters, {}, &detail::ScannedLetter::part);
      if (Error error = resolve(letters); error != errc::ok) return error;
      cursor_.lanes = scan_.cursor().lanes;
      cursor_.examined = scan_.cursor().examined;
      cursor_.failed += refusals_.size();
      if (!refusals_.empty()) cursor_.last_error = refusals_.back();
    }
    return {};
  }

  Error resolve(Letters letters) {
    const SteadyTime give_up = now() + patience;
    while (!letters.empty()) {
      if (options_.stop.stop_requested()) return errc::cancelled;
      const SteadyTime began = now();
      const auto handled = send_batch(letters);
      if (!handled) return handled.error();
      letters = letters.subspan(*handled);
      if (*handled != 0) {
        // Leave at least half of the log's time to the other queues.
        pause_for(std::min<std::chrono::nanoseconds>(now() - began, yield_max));
      } else if (now() < give_up) {
        pause_for(limits::redrive_pause);
      } else {
        const std::string& name = target_ == QueueId() ? letters.front().source : options_.target;
        return {errc::queue_full, "queue \"" + name +
                                      "\" is full or unavailable, or earlier retries still wait for another "
                                      "queue; try again when there is room"};
      }
    }
    return {};
  }

  /// Sends the first letters, as far as they are in one part. Returns how many need no further attempt.
  Result<std::size_t> send_batch(Letters letters) {
    std::vector<MessageId> ids;
    std::vector<Sequence> sequences;
    for (const detail::ScannedLetter& letter : letters) {
      if (letter.part != letters.front().part || ids.size() == limits::scan_rows) break;
      ids.push_back(letter.id);
      sequences.push_back(letter.sequence);
    }
    const engine::ResolveDeadLetters batch{.queue = scan_.queue().id,
                                           .part = letters.front().part,
                                           .deletes = deletes_,
                                           .target = target_,
                                           .ids = ids,
                                           .sequences = sequences,
                                           .action = cursor_.action,
                                           .description = description_};
    const auto reply = detail::execute(scan_.queue(), batch);
    if (!reply) return reply.error();
    cursor_.done += reply->count;
    cursor_.examined += reply->count;
    std::size_t handled = 0;
    for (const engine::ItemReply& item : reply->items) {
      if (item.code == errc::queue_full || handled == ids.size()) break;
      if (item.code != errc::ok && item.code != errc::message_not_found) refusals_.push_back(item.code);
      ++handled;
    }
    return handled;
  }

  SteadyTime now() const { return scan_.queue().node->core().clock().steady(); }

  void pause_for(std::chrono::nanoseconds duration) const {
    std::atomic<std::uint32_t> unchanged{0};
    scan_.queue().node->core().executor().wait(unchanged, 0, now() + duration);
  }

  const DeadLetterOptions& options_;
  detail::LetterScan scan_;
  const bool deletes_;
  QueueId target_;
  std::string description_;
  /// Its lanes are as of the last complete round. The next step finds what an incomplete one has left.
  detail::ScanCursor cursor_;
  /// Why letters of the current round stay. They are counted when it is complete, so that none counts twice.
  std::vector<errc> refusals_;
};

}  // namespace

Result<DeadLetterChanges> retry_dead_letters(const Queue& queue, const DeadLetterOptions& options) {
  return BulkStep(queue, options, false).run();
}

Result<DeadLetterChanges> delete_dead_letters(const Queue& queue, const DeadLetterOptions& options) {
  return BulkStep(queue, options, true).run();
}

}  // namespace peerq
