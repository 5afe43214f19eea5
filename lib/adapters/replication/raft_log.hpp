#pragma once
// What a replica keeps in memory about its log: the term and size of each entry, the configurations, the
// newest records and the commit index. It includes entries that are not durable yet (see `PendingWrites`).

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "adapters/replication/configuration.hpp"
#include "adapters/replication/log_sizes.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/base/ids.hpp"

namespace peerq::replication {

/// The term of each entry of a log, stored as one run per term.
class LogTerms {
 public:
  /// An empty log that begins after the entry `before` of this term; both are 0 for a new log.
  LogTerms(LogIndex before, Term term) : before_(before), last_(before), runs_{Run{before, term}} {}

  LogIndex first() const noexcept { return next(before_); }
  LogIndex last() const noexcept { return last_; }

  void append(Term term) {
    last_ = next(last_);
    if (runs_.back().term != term) runs_.push_back({last_, term});
  }

  /// Removes the entries from `from` on.
  void cut(LogIndex from) {
    PEERQ_ASSERT(from > before_);
    while (runs_.back().first >= from) runs_.pop_back();
    if (from <= last_) last_ = LogIndex(from.value - 1);
  }

  /// Removes the entries up to `index`, but keeps the term of that entry.
  void trim(LogIndex index) {
    PEERQ_ASSERT(index <= last_);
    if (index > before_) before_ = index;
    while (runs_.size() > 1 && runs_[1].first <= before_) runs_.pop_front();
  }

  /// 0 if the entry was trimmed or does not exist yet.
  Term at(LogIndex index) const noexcept {
    if (index < before_ || index > last_) return {};
    for (auto run = runs_.rbegin(); run != runs_.rend(); ++run) {
      if (run->first <= index) return run->term;
    }
    return {};
  }

 private:
  struct Run {
    LogIndex first;
    Term term;
  };

  LogIndex before_;
  LogIndex last_;
  /// Never empty: the first run contains `before_`.
  std::deque<Run> runs_;
};

class RaftLog {
 public:
  /// Starts without entries, before `found.first`. `track` adds those that are on disk.
  explicit RaftLog(const port::ShardLogState& found)
      : terms_(LogIndex(found.first.value - 1),
               found.first == next(found.snapshot.index) ? found.snapshot.term : Term()),
        sizes_(terms_.last()),
        committed_(found.snapshot.index) {
    start_from(found.snapshot);
  }

  LogIndex first() const noexcept { return terms_.first(); }
  LogIndex last() const noexcept { return terms_.last(); }
  /// 0 if the entry was trimmed or does not exist yet.
  Term term_at(LogIndex index) const noexcept { return terms_.at(index); }
  const LogSizes& sizes() const noexcept { return sizes_; }
  LogIndex checkpoint() const noexcept { return checkpoint_; }
  Term checkpoint_term() const noexcept { return checkpoint_term_; }

  /// Whether the log still holds everything after this entry, and knows the entry's term.
  bool continues_after(LogIndex index) const noexcept {
    return index == LogIndex(0) ? first() == LogIndex(1) : term_at(index) != Term(0);
  }

  LogIndex committed() const noexcept { return committed_; }
  /// Raises the commit index; a lower `index` is ignored.
  void commit(LogIndex index) noexcept { committed_ = std::max(committed_, index); }
  /// Sets the commit index, even to a lower value. Not for a replica that takes part in its group.
  void reset_commit(LogIndex index) noexcept { committed_ = index; }

  /// Adds an entry without caching it. A configuration up to `covered` is ignored: the snapshot has it or a
  /// newer one.
  void track(const port::LogRecord& record, LogIndex covered) {
    terms_.append(record.term);
    sizes_.append(record.body.size());
    if (record.type != port::EntryType::change || record.index <= covered) return;
    unconfirmed_.push_back(record);
    configurations_.push_back(record);
  }

  void append(const port::LogRecord& record) {
    PEERQ_ASSERT(record.index == next(last()));
    track(record, LogIndex(0));
    cache_.push_back(record);
    cache_bytes_ += footprint(record);
  }

  /// Removes the entries from `from` on, none of which may be committed.
  void truncate(LogIndex from) {
    PEERQ_ASSERT(from > committed_);
    terms_.cut(from);
    sizes_.cut(from);
    for (auto* records : {&unconfirmed_, &configurations_}) {
      while (!records->empty() && records->back().index >= from) records->pop_back();
    }
    for (; !cache_.empty() && cache_.back().index >= from; cache_.pop_back())
      cache_bytes_ -= footprint(cache_.back());
  }

  /// Makes `index` the checkpoint and forgets the entries up to it.
  void trim(LogIndex index) {
    checkpoint_ = index;
    checkpoint_term_ = term_at(index);
    terms_.trim(index);
    sizes_.trim(index);
    while (configurations_.size() > 1 && configurations_[1].index <= index) configurations_.pop_front();
    while (!cache_.empty() && cache_.front().index <= index) evict_oldest();
  }

  /// Replaces all entries with a snapshot. The commit index stays until libraft reports a new one.
  void install(const port::SnapshotMeta& snapshot) {
    terms_ = LogTerms(snapshot.index, snapshot.term);
    sizes_ = LogSizes(snapshot.index);
    cache_.clear();
    cache_bytes_ = 0;
    unconfirmed_.clear();
    configurations_.clear();
    start_from(snapshot);
  }

  /// The metadata of a snapshot at `index`. What the tables hold is committed, but `index` may exceed
  /// `committed()`: a restarted peer does not know its commit index yet.
  port::SnapshotMeta describe(LogIndex index) const {
    PEERQ_ASSERT(index >= checkpoint_ && index <= last() && !configurations_.empty());
    const port::LogRecord& configuration = configuration_at(index);
    return {.index = index,
            .term = term_at(index),
            .configuration_index = configuration.index,
            .configuration = std::string(as_text(configuration.body.bytes())),
            .generation = generation_};
  }

  const std::deque<port::LogRecord>& cache() const noexcept { return cache_; }
  std::size_t cache_bytes() const noexcept { return cache_bytes_; }
  /// The oldest cached entry, or the entry after the last if none is cached.
  LogIndex first_cached() const noexcept { return cache_.empty() ? next(last()) : cache_.front().index; }
  void evict_oldest() {
    cache_bytes_ -= footprint(cache_.front());
    cache_.pop_front();
  }

  /// The servers of the newest configuration, committed or not.
  std::vector<Server> members() const {
    return configurations_.empty() ? std::vector<Server>() : servers_in(configurations_.back());
  }

  /// The configuration that is in effect at `index`.
  port::Membership membership_at(LogIndex index) const {
    if (configurations_.empty()) return {};
    const port::LogRecord& configuration = configuration_at(index);
    return {servers_in(configuration), configuration.index};
  }

  /// The index of the newest configuration, if it is committed and libraft knows that.
  std::optional<LogIndex> confirmed_configuration() const noexcept {
    if (configurations_.empty() || !unconfirmed_.empty() || configurations_.back().index > committed_)
      return std::nullopt;
    return configurations_.back().index;
  }

  /// Removes the oldest configuration up to `index` that libraft does not know to be committed.
  std::optional<port::LogRecord> take_unconfirmed(LogIndex index) {
    if (unconfirmed_.empty() || unconfirmed_.front().index > index) return std::nullopt;
    port::LogRecord oldest = std::move(unconfirmed_.front());
    unconfirmed_.pop_front();
    return oldest;
  }

  /// For a corrupt log, of which only these configurations can be read.
  void replace_configurations(const std::vector<port::LogRecord>& records) {
    configurations_.assign(records.begin(), records.end());
  }

 private:
  static std::size_t footprint(const port::LogRecord& record) noexcept {
    return sizeof(record) + record.body.size();
  }

  static std::vector<Server> servers_in(const port::LogRecord& configuration) {
    return decode_configuration(configuration.body.bytes()).value_or(std::vector<Server>());
  }

  /// The newest configuration up to `index`, or else the oldest. That one is always committed: it began the
  /// log, or everything before it was trimmed.
  const port::LogRecord& configuration_at(LogIndex index) const noexcept {
    std::size_t at = 0;
    while (at + 1 < configurations_.size() && configurations_[at + 1].index <= index) ++at;
    return configurations_[at];
  }

  void start_from(const port::SnapshotMeta& snapshot) {
    checkpoint_ = snapshot.index;
    checkpoint_term_ = snapshot.term;
    generation_ = snapshot.generation;
    if (snapshot.configuration_index > LogIndex(0)) configurations_.push_back(configuration_of(snapshot));
  }

  LogTerms terms_;
  LogSizes sizes_;
  /// The highest index known to be committed. It may be ahead of the local disk.
  LogIndex committed_;
  /// The tables are durable up to this entry, so everything up to it is committed.
  LogIndex checkpoint_;
  Term checkpoint_term_;
  /// The generation of the tables that hold the checkpoint.
  std::uint64_t generation_ = 0;
  /// The newest records, without gaps up to `last()`, and the sum of their footprints.
  std::deque<port::LogRecord> cache_;
  std::size_t cache_bytes_ = 0;
  /// Every configuration in the log, and the last one before it.
  std::deque<port::LogRecord> configurations_;
  /// The configurations that libraft does not know to be committed.
  std::deque<port::LogRecord> unconfirmed_;
};

}  // namespace peerq::replication
