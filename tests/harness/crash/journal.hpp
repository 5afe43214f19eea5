#pragma once
// The replies that a recorded workload received, with the trace positions at which each call began and
// returned. A crash at position p follows every call with end <= p and precedes every call with start >= p.

#include <cstdint>
#include <mutex>
#include <string>
#include <vector>

#include "harness/history/body.hpp"
#include "peerq/base/ids.hpp"

namespace peerq::crash {

enum class Did : std::uint8_t {
  opened,
  created_queue,
  deleted_queue,
  sent,
  /// Delivered under a lease.
  leased,
  /// Delivered and removed in one step.
  took,
  erased,
  /// Nacked, released, rejected or extended.
  returned,
  purged,
};

struct JournalEntry {
  Did did = Did::opened;
  std::uint64_t start = 0;
  std::uint64_t end = 0;
  std::int64_t end_us = 0;
  /// If false, the outcome is unknown. Rejected calls are not in the journal.
  bool acknowledged = true;
  std::string queue;
  MessageId id;
  std::uint32_t attempt = 0;
  history::BodyTag body;
  std::uint64_t body_size = 0;
  /// Sent with a time-to-live, so it may expire.
  bool may_expire = false;
};

/// A message id as text, for reports.
std::string text_of(const MessageId& id);

/// **Thread** `add` any.
class Journal {
 public:
  void add(JournalEntry entry) {
    const std::lock_guard lock(mutex_);
    entries_.push_back(std::move(entry));
  }
  const std::vector<JournalEntry>& entries() const noexcept { return entries_; }

  /// Throw std::runtime_error.
  void write(const std::string& path) const;
  static std::vector<JournalEntry> read(const std::string& path);

 private:
  std::mutex mutex_;
  std::vector<JournalEntry> entries_;
};

}  // namespace peerq::crash
