#pragma once
// Holds the entries that are in a shard's log and not applied yet, with the requests that wait for them.
//
// After a restart, every entry beyond the last checkpoint is unapplied again. There can be far more of these
// *recovered* entries than the peer ever held in memory at once. They therefore stay on disk, and are read a
// few at a time just before they are applied. In log order, they come before all other unapplied entries.

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "call/gauge.hpp"
#include "call/request.hpp"
#include "node/shard/slot_queue.hpp"

namespace peerq::node {

struct InFlightEntry {
  LogIndex index;
  Term term;
  port::EntryType type = port::EntryType::command;
  engine::EntryHeader header = {};
  /// The encoded entry. It is empty in a memory shard, which applies an entry as soon as it is built.
  SharedBytes bytes = {};
  /// The lease time with which the entry was stamped, converted to this peer's monotonic clock.
  SteadyTime stamped_at = {};
  /// For each command, the request that it came from. An element is null if the batcher added the command
  /// itself, as it does with a tick. The list is empty if another peer proposed the entry.
  std::vector<RequestPointer> requests = {};
  /// The size of the copies that the entry's publishes will make for subscribers (`Request::copy_bytes`).
  std::size_t copy_bytes = 0;
  /// From this time on, the entry's commands can lead to a group that a failure parks.
  LeaseTime parks_from = LeaseTime::never();

  /// Moves the contents of `other` into this entry, which must be *vacant*: it must have no bytes and no
  /// requests. Leaves `other` vacant, and gives it the memory of this entry's request list for reuse.
  void take(InFlightEntry& other) noexcept {
    PEERQ_ASSERT(bytes.empty() && requests.empty());
    index = other.index;
    term = other.term;
    type = other.type;
    header = other.header;
    if (!other.bytes.empty()) bytes = std::exchange(other.bytes, {});
    stamped_at = other.stamped_at;
    requests.swap(other.requests);
    copy_bytes = std::exchange(other.copy_bytes, 0);
    parks_from = std::exchange(other.parks_from, LeaseTime::never());
  }
  void vacate() noexcept {
    if (!bytes.empty()) bytes = {};
    requests.clear();
  }
};

/// **Thread** the shard's strand.
class InFlightLog {
 public:
  /// Returns the entries in log order, without the recovered entries. An active leader has no recovered
  /// entries.
  const SlotQueue<InFlightEntry>& entries() const noexcept { return entries_; }
  bool empty() const noexcept { return entries_.empty() && !has_recovered(); }
  /// Returns the index of the oldest entry. The log must not be empty.
  LogIndex first() const noexcept { return has_recovered() ? recovered_first_ : entries_.front().index; }
  bool has_truncated() const noexcept { return !truncated_.empty(); }
  /// Returns the size of the entries that are in memory. The size includes `copy_bytes`, because applying a
  /// publish also needs memory for the subscribers' copies.
  const Gauge& bytes() const noexcept { return bytes_; }
  const Gauge& copy_bytes() const noexcept { return copy_bytes_; }

  /// Initialises an empty log with the recovered entries [first, last], which are on disk.
  void recover(LogIndex first, LogIndex last) noexcept {
    PEERQ_ASSERT(empty());
    recovered_first_ = first;
    recovered_end_ = next(last);
  }
  bool has_recovered() const noexcept { return recovered_first_ < recovered_end_; }
  LogIndex last_recovered() const noexcept { return LogIndex(recovered_end_.value - 1); }
  /// Returns whether the oldest entry is only on disk. If so, the caller must pass its record to `load`
  /// before calling `pop`.
  bool must_load() const noexcept { return has_recovered() && loaded_.empty(); }
  /// Keeps `record` in memory. It must be the oldest recovered entry that is not loaded yet.
  void load(const port::LogRecord& record) {
    PEERQ_ASSERT(record.index.value == recovered_first_.value + loaded_.size());
    PEERQ_ASSERT(record.index < recovered_end_);
    loaded_.append() = record;
    bytes_ += record.body.size();
  }

  /// Appends `entry` to the log, and leaves the argument vacant.
  void push(InFlightEntry&& entry) {
    bytes_ += entry.bytes.size() + entry.copy_bytes;
    copy_bytes_ += entry.copy_bytes;
    entries_.append().take(entry);
  }

  /// Appends a log record, unless its entry is here already. If this entry was truncated earlier and a later
  /// leader has restored it, the entry gets its waiting requests back.
  void append(const port::LogRecord& record) {
    if (!entries_.empty() && record.index <= entries_.back().index) return;
    auto found = truncated_.extract({record.term, record.index});
    InFlightEntry entry =
        found.empty() ? InFlightEntry{record.index, record.term} : std::move(found.mapped());
    entry.type = record.type;
    entry.bytes = record.body;
    push(std::move(entry));
  }

  /// Moves the oldest entry into `entry`, which must be vacant.
  void pop(InFlightEntry& entry) noexcept {
    if (has_recovered()) return pop_recovered(entry);
    entry.take(entries_.front());
    entries_.pop_front();
    subtract(entry);
  }

  /// Removes the entries from index `from` on, which the current leader's log lacks. Their requests keep
  /// waiting, because a later leader may have these entries and commit them.
  void truncate(LogIndex from) {
    for (; !entries_.empty() && entries_.back().index >= from; entries_.pop_back()) {
      InFlightEntry& entry = entries_.back();
      subtract(entry);
      entry.bytes = {};
      const std::pair key(entry.term, entry.index);
      if (!entry.requests.empty()) truncated_[key].take(entry);
    }
    recovered_end_ = std::min(recovered_end_, from);
    for (; !loaded_.empty() && loaded_.back().index >= from; loaded_.pop_back())
      bytes_ -= std::exchange(loaded_.back().body, {}).size();
  }

  /// Removes the truncated entries for which `is_decided` returns true, and calls `visit` with each of their
  /// requests.
  template <class Predicate, class Visit>
  void drop_truncated(Predicate is_decided, Visit visit) {
    std::erase_if(truncated_, [&](const auto& one) {
      if (!is_decided(one.second)) return false;
      for (const auto& request : one.second.requests) visit(request);
      return true;
    });
  }

  /// Calls `visit` with each unfinished request, including the requests of truncated entries.
  template <class Visit>
  void visit_open(Visit visit) const {
    const auto of = [&visit](const InFlightEntry& entry) {
      for (const auto& request : entry.requests) {
        if (request != nullptr && request->stage != Stage::finished) visit(request);
      }
    };
    for (const auto& entry : entries_) of(entry);
    for (const auto& [key, entry] : truncated_) of(entry);
  }

  void clear() {
    bytes_.set(0);
    copy_bytes_.set(0);
    entries_.clear();
    truncated_.clear();
    recovered_end_ = recovered_first_;
    loaded_.clear();
  }

 private:
  [[gnu::noinline]] void pop_recovered(InFlightEntry& entry) noexcept {
    PEERQ_ASSERT(!loaded_.empty());
    port::LogRecord& record = loaded_.front();
    InFlightEntry oldest{.index = record.index,
                         .term = record.term,
                         .type = record.type,
                         .bytes = std::exchange(record.body, {})};
    entry.take(oldest);
    loaded_.pop_front();
    recovered_first_ = next(recovered_first_);
    subtract(entry);
  }

  void subtract(const InFlightEntry& entry) noexcept {
    bytes_ -= entry.bytes.size() + entry.copy_bytes;
    copy_bytes_ -= entry.copy_bytes;
  }

  /// The recovered entries are [recovered_first_, recovered_end_). They are read from disk oldest first, and
  /// `loaded_` holds those that have been read.
  LogIndex recovered_first_;
  LogIndex recovered_end_;
  SlotQueue<port::LogRecord> loaded_;
  /// The unapplied entries that follow the recovered entries. The unused slots of this queue are vacant.
  SlotQueue<InFlightEntry> entries_;
  /// The entries that this peer proposed and another leader has truncated. Their outcome is known once an
  /// entry of a later term is committed.
  std::map<std::pair<Term, LogIndex>, InFlightEntry> truncated_;
  Gauge bytes_;
  Gauge copy_bytes_;
};

}  // namespace peerq::node
