#pragma once
// The term of each entry of a log, stored as one run per term.

#include <deque>

#include "peerq/base/assert.hpp"
#include "peerq/base/ids.hpp"

namespace peerq::replication {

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

}  // namespace peerq::replication
