#pragma once
// The entries of a shard that are in its log and not applied yet, with the requests that wait for them.
//
// A restarted peer can find far more of them than it ever held in memory, because it had applied them one by
// one. These *recovered* entries come before all others. They stay on disk, and are read a few at a time when
// their turn comes.

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "call/gauge.hpp"
#include "call/request.hpp"
#include "shard/slot_queue.hpp"

namespace peerq::node {

struct InFlightEntry {
  LogIndex index;
  Term term;
  port::EntryType type = port::EntryType::command;
  engine::EntryHeader header = {};
  /// Empty in a memory shard, which applies an entry as soon as it is built.
  SharedBytes bytes = {};
  /// The local time of the entry's lease stamp.
  SteadyTime stamped_at = {};
  /// The request of each command; null for a tick. Empty if another peer proposed the entry.
  std::vector<RequestPointer> requests = {};
  /// The sum of the requests' `copy_bytes`.
  std::size_t copy_bytes = 0;

  /// Takes the contents of `other`, and leaves it vacant, with the memory of this entry's request list. This
  /// entry must be *vacant*: without bytes and requests.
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
  }
  void vacate() noexcept {
    if (!bytes.empty()) bytes = {};
    requests.clear();
  }
};

/// **Thread** the strand.
class InFlightLog {
 public:
  /// In log order, without the recovered entries. A shard that serves has none of those.
  const SlotQueue<InFlightEntry>& entries() const noexcept { return entries_; }
  bool empty() const noexcept { return entries_.empty() && !has_recovered(); }
  /// The index of the oldest entry. The log must not be empty.
  LogIndex first() const noexcept { return has_recovered() ? recovered_first_ : entries_.front().index; }
  bool has_truncated() const noexcept { return !truncated_.empty(); }
  /// What is in memory. It includes `copy_bytes`, because applying an entry takes that memory too.
  const Gauge& bytes() const noexcept { return bytes_; }
  const Gauge& copy_bytes() const noexcept { return copy_bytes_; }

  /// Begins an empty log with the entries [first, last], which are on disk.
  void recover(LogIndex first, LogIndex last) noexcept {
    PEERQ_ASSERT(empty());
    recovered_first_ = first;
    recovered_end_ = next(last);
  }
  bool has_recovered() const noexcept { return recovered_first_ < recovered_end_; }
  LogIndex last_recovered() const noexcept { return LogIndex(recovered_end_.value - 1); }
  /// Whether the oldest entry is only on disk. It must then be given to `load` before `pop`.
  bool must_load() const noexcept { return has_recovered() && loaded_.empty(); }
  /// Takes the record of the oldest recovered entry that is not in memory.
  void load(const port::LogRecord& record) {
    PEERQ_ASSERT(record.index.value == recovered_first_.value + loaded_.size());
    PEERQ_ASSERT(record.index < recovered_end_);
    loaded_.append() = record;
    bytes_ += record.body.size();
  }

  /// Leaves `entry` vacant.
  void push(InFlightEntry&& entry) {
    bytes_ += entry.bytes.size() + entry.copy_bytes;
    copy_bytes_ += entry.copy_bytes;
    entries_.append().take(entry);
  }

  /// Adds a record of the log, unless it is here already. An entry that was truncated gets its requests back.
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

  /// The leader's log lacks the entries from `from` on. A later leader's may have them, so their requests
  /// wait.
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

  /// Removes the truncated entries for which `is_decided` holds, and calls `visit` with their requests.
  template <class Predicate, class Visit>
  void drop_truncated(Predicate is_decided, Visit visit) {
    std::erase_if(truncated_, [&](const auto& one) {
      if (!is_decided(one.second)) return false;
      for (const auto& request : one.second.requests) visit(request);
      return true;
    });
  }

  /// Calls `visit` with each unfinished request, also of truncated entries.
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

  /// The recovered entries are [recovered_first_, recovered_end_), and `loaded_` has the oldest of them.
  LogIndex recovered_first_;
  LogIndex recovered_end_;
  SlotQueue<port::LogRecord> loaded_;
  /// Its unused slots are vacant.
  SlotQueue<InFlightEntry> entries_;
  /// Entries of this peer that another leader has truncated. Their outcome is known once a later term
  /// commits.
  std::map<std::pair<Term, LogIndex>, InFlightEntry> truncated_;
  Gauge bytes_;
  Gauge copy_bytes_;
};

}  // namespace peerq::node
