// Retrying or deleting the dead letters or parked messages that a scan finds, in small batches (S108).

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <optional>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "api/calls.hpp"
#include "api/dead_letters/scan.hpp"
#include "call/only_parked.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/dead_letter_search.hpp"

namespace peerq {
namespace {

Error why_letter_stays(errc code) {
  switch (code) {
    case errc::lease_held: return {code, "a consumer has received the message"};
    case errc::in_use: return {code, "the queue's parked messages were being kicked; delete them again"};
    case errc::queue_deleted:
      return {code, "the queue that the message came from was deleted; name a target"};
    case errc::not_supported: return {code, "a FIFO queue accepts only messages with a group"};
    default: return code;
  }
}

Error no_room_for_letters(const std::set<std::string>& queues) {
  return {errc::queue_full,
          fmt::format("{} \"{}\" {} full or unavailable, or earlier retries still wait for another "
                      "queue; try again when there is room",
                      queues.size() == 1 ? "queue" : "queues", fmt::join(queues, "\", \""),
                      queues.size() == 1 ? "is" : "are")};
}

/// One step of a bulk action. Its main pass goes through the snapshot once. A source that has no room is
/// deferred: it gets a pass of its own, from its first waiting letter, so it keeps its order and holds up no
/// other source. Each pass works in rounds: it finds some letters, and then sends their batches.
class BulkStep {
 public:
  BulkStep(const Queue& queue, const DeadLetterOptions& options, bool deletes)
      : options_(options), scan_(queue, options), deletes_(deletes) {}

  Result<DeadLetterChanges> run() {
    if (Error error = start(); error != errc::ok) return error;
    const std::uint64_t done_before = cursor_.done;
    const Error error = run_passes();
    // The caller must learn what was done. If the error lasts, the next step returns it.
    if (error != errc::ok && cursor_.done == done_before) return error;
    return DeadLetterChanges{.done = cursor_.done,
                             .failed = cursor_.failed,
                             .last_error = why_letter_stays(cursor_.last_error),
                             .progress = detail::progress_at(cursor_)};
  }

 private:
  using Letter = detail::ScannedLetter;
  using Letters = std::span<const Letter>;
  using Positions = detail::ScanCursor::Positions;
  using Deferred = detail::ScanCursor::Deferred;

  struct Pass {
    /// None for the main pass.
    std::optional<QueueId> source;
    /// Every letter of the pass before these positions is dealt with, and none after them.
    Positions positions;
    std::uint64_t examined = 0;
    /// It has stopped at a letter whose destination has no room.
    bool is_blocked = false;
  };

  /// How long a step waits for room, which includes waiting for earlier transfers to another shard.
  static constexpr std::chrono::seconds patience{2};
  static constexpr std::chrono::milliseconds yield_max{10};
  static constexpr int parked_cancels_max = 5;

  Error start() {
    using Use = detail::ScanCursor::Use;
    if (options_.cursor.empty())
      return {errc::invalid_argument,
              "a retry or delete needs a cursor; pass the snapshot of a search or count"};
    if (deletes_ && !options_.target.empty()) return {errc::invalid_argument, "a delete takes no target"};
    if (options_.filter.parked && !options_.target.empty())
      return {errc::invalid_argument, "a parked message is retried in its own queue, and takes no target"};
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

  /// Waits only while every pass is blocked.
  Error run_passes() {
    const std::uint64_t done_before = cursor_.done;
    const SteadyTime give_up = scan_.now() + patience;
    for (;;) {
      full_queues_.clear();
      const auto is_blocked = run_each_pass();
      if (!is_blocked) return is_blocked.error();
      if (!*is_blocked || cursor_.done != done_before) return {};
      if (scan_.now() >= give_up) return no_room_for_letters(full_queues_);
      scan_.pause_for(limits::redrive_pause);
    }
  }

  /// Gives the passes their turns, until one makes progress. Returns whether those that remain are all
  /// blocked.
  Result<bool> run_each_pass() {
    Pass main{.source = std::nullopt, .positions = cursor_.positions(), .examined = cursor_.examined};
    Error error = run_pass(main);
    cursor_.set_positions(main.positions);
    cursor_.examined = main.examined;
    if (error != errc::ok) return error;
    if (!main.is_blocked && !cursor_.is_at_end(main.positions)) return false;

    std::vector<Deferred>& deferred = cursor_.deferred;
    for (std::size_t turns = deferred.size(); turns > 0; --turns) {
      const std::uint64_t done_before = cursor_.done;
      Pass pass{.source = deferred.front().source, .positions = deferred.front().positions};
      error = run_pass(pass);
      deferred.erase(deferred.begin());
      if (!cursor_.is_at_end(pass.positions)) deferred.push_back({*pass.source, std::move(pass.positions)});
      if (error != errc::ok) return error;
      if (!pass.is_blocked || cursor_.done != done_before) return false;
    }
    return main.is_blocked || !deferred.empty();
  }

  /// Continues the pass until it ends, is blocked, or has used the budget of a step.
  Error run_pass(Pass& pass) {
    scan_.seek(pass.positions, pass.examined);
    const std::size_t parts = cursor_.lanes.empty() ? 1 : cursor_.lanes.back().part + std::size_t{1};
    // One letter shows whether a deferred source has room again. Finding more can take long.
    std::size_t wanted = pass.source ? 1 : parts * limits::scan_rows;
    for (bool is_last = false; !is_last && !pass.is_blocked; wanted = parts * limits::scan_rows) {
      std::vector<Letter> letters;
      std::vector<Letter> orphans;
      while (!is_last && letters.size() < wanted) {
        auto letter = scan_.next();
        if (!letter) return letter.error();
        is_last = !*letter;
        if (is_last || !belongs_to(pass, **letter)) continue;
        if ((*letter)->is_source_deleted && !deletes_ && target_ == QueueId()) {
          orphans.push_back(std::move(**letter));
        } else {
          letters.push_back(std::move(**letter));
        }
      }
      // Without a target, each part has its own destinations, so larger batches are worth more than the order
      // between the parts.
      if (target_ == QueueId()) std::ranges::stable_sort(letters, {}, &Letter::part);
      Error error = resolve(pass, letters);
      end_round(pass, letters, orphans);
      if (error != errc::ok) return error;
    }
    return {};
  }

  bool belongs_to(const Pass& pass, const Letter& letter) const {
    if (pass.source) return *pass.source == letter.source_id;
    return !std::ranges::contains(cursor_.deferred, letter.source_id, &Deferred::source);
  }

  /// Advances the pass up to the letters that are `left`. Orphans, whose source was deleted, count as failed
  /// once they are behind it, so that none counts twice.
  void end_round(Pass& pass, Letters left, Letters orphans) {
    pass.positions = positions_before(left);
    pass.examined = scan_.cursor().examined;
    for (const Letter& letter : left) pass.examined = std::min(pass.examined, letter.examined_before);
    for (const Letter& orphan : orphans) {
      if (orphan.sequence.number() < pass.positions[orphan.lane]) count_failure(errc::queue_deleted);
    }
  }

  /// The positions of the scan, moved back so that it would find these letters again.
  Positions positions_before(Letters letters) const {
    Positions positions = scan_.cursor().positions();
    for (const Letter& letter : letters)
      positions[letter.lane] = std::min(positions[letter.lane], letter.sequence.number());
    return positions;
  }

  /// Removes from `letters` those that it has dealt with or deferred.
  Error resolve(Pass& pass, std::vector<Letter>& letters) {
    while (!letters.empty() && !pass.is_blocked) {
      if (options_.stop.stop_requested()) return errc::cancelled;
      const SteadyTime began = scan_.now();
      const auto handled = send_batch(letters);
      if (!handled) return handled.error();
      letters.erase(letters.begin(), letters.begin() + static_cast<std::ptrdiff_t>(*handled));
      // Leave at least half of the log's time to the other queues.
      scan_.pause_for(std::min<std::chrono::nanoseconds>(scan_.now() - began, yield_max));
      if (*handled != 0) continue;
      full_queues_.insert(target_ == QueueId() ? letters.front().source : options_.target);
      pass.is_blocked =
          pass.source || target_ != QueueId() || cursor_.deferred.size() >= cursor_.deferred_max();
      if (!pass.is_blocked) defer_first_source(letters);
    }
    return {};
  }

  void defer_first_source(std::vector<Letter>& letters) {
    const QueueId source = letters.front().source_id;
    PEERQ_ASSERT(!std::ranges::contains(cursor_.deferred, source, &Deferred::source));
    const auto waiting =
        std::stable_partition(letters.begin(), letters.end(),
                              [source](const Letter& letter) { return letter.source_id != source; });
    cursor_.deferred.push_back({source, positions_before(Letters(waiting, letters.end()))});
    letters.erase(waiting, letters.end());
  }

  /// Sends the first letters, as far as they are in one part. Returns how many need no further attempt.
  Result<std::size_t> send_batch(Letters letters) {
    std::vector<MessageId> ids;
    std::vector<Sequence> sequences;
    for (const Letter& letter : letters) {
      if (letter.part != letters.front().part || ids.size() == limits::scan_rows) break;
      ids.push_back(letter.id);
      sequences.push_back(letter.sequence);
    }
    if (options_.filter.parked) return send_parked_batch(ids);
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
    cursor_.done += reply->affected();
    std::size_t handled = 0;
    for (const engine::ItemReply& item : reply->items) {
      if (item.code == errc::queue_full || handled == ids.size()) break;
      if (item.code != errc::ok && item.code != errc::message_not_found) count_failure(item.code);
      ++handled;
    }
    return handled;
  }

  /// Parked messages already count towards their queue's limits, so they never wait for room.
  Result<std::size_t> send_parked_batch(std::span<const MessageId> ids) {
    PEERQ_ASSERT(!ids.empty());
    const detail::QueueHandle& queue = scan_.queue();
    if (!deletes_) {
      const auto reply = detail::execute(queue, engine::Kick{.queue = queue.id, .ids = ids});
      if (!reply) return reply.error();
      cursor_.done += reply->affected();
      return ids.size();
    }
    std::vector<MessageId> left(ids.begin(), ids.end());
    for (int tries = 0; tries < parked_cancels_max && !left.empty(); ++tries) {
      if (Error error = cancel_parked(left); error != errc::ok) return error;
    }
    for (std::size_t i = 0; i < left.size(); ++i) count_failure(errc::in_use);
    return ids.size();
  }

  /// Leaves in `ids` those that are parked all the same: the leader spares what a pending kick may hit.
  Error cancel_parked(std::vector<MessageId>& ids) {
    const detail::QueueHandle& queue = scan_.queue();
    std::vector<MessageId> named{node::only_parked};
    named.insert(named.end(), ids.begin(), ids.end());
    const auto reply = detail::execute(queue, engine::Cancel{.queue = queue.id, .ids = named});
    if (!reply) return reply.error();
    std::vector<MessageId> spared;
    for (std::size_t i = 1; i < std::min(named.size(), reply->items.size()); ++i) {
      const engine::ItemReply& item = reply->items[i];
      if (item.code != errc::ok) {
        count_failure(item.code);
      } else if (item.already_gone) {
        spared.push_back(named[i]);
      } else {
        ++cursor_.done;
      }
    }
    ids.clear();
    for (const MessageId id : spared) {
      const auto found = detail::query(queue, node::ExplainMessage{id});
      if (!found && found.error() != errc::message_not_found) return found.error();
      if (found && found->explanation.state == engine::MessageState::parked) ids.push_back(id);
    }
    return {};
  }

  void count_failure(errc code) {
    ++cursor_.failed;
    cursor_.last_error = code;
  }

  const DeadLetterOptions& options_;
  detail::LetterScan scan_;
  const bool deletes_;
  QueueId target_;
  std::string description_;
  /// Its lanes have the positions of the main pass.
  detail::ScanCursor cursor_;
  /// The names of the destinations that had no room at their last turn.
  std::set<std::string> full_queues_;
};

}  // namespace

Result<DeadLetterChanges> retry_dead_letters(const Queue& queue, const DeadLetterOptions& options) {
  return BulkStep(queue, options, false).run();
}

Result<DeadLetterChanges> delete_dead_letters(const Queue& queue, const DeadLetterOptions& options) {
  return BulkStep(queue, options, true).run();
}

}  // namespace peerq
