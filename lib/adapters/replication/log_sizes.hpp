#pragma once
// The total size of the records after any entry of a log, without reading them. It costs 8 bytes per entry,
// much less than libraft keeps.

#include <cstddef>
#include <cstdint>
#include <deque>

#include "peerq/base/ids.hpp"

namespace peerq::replication {

class LogSizes {
 public:
  /// An empty log that begins after this entry.
  explicit LogSizes(LogIndex before) : before_(before) {}

  void append(std::size_t record_bytes) { ends_.push_back(end() + record_bytes); }

  /// Removes the entries from `from` on.
  void cut(LogIndex from) noexcept {
    while (!ends_.empty() && last() >= from) ends_.pop_back();
  }

  /// Removes the entries up to `index`.
  void trim(LogIndex index) noexcept {
    for (; !ends_.empty() && before_ < index; before_ = next(before_)) {
      begin_ = ends_.front();
      ends_.pop_front();
    }
  }

  /// The bytes of the records after `index` that are still in the log.
  std::uint64_t behind(LogIndex index) const noexcept {
    if (index >= last()) return 0;
    return end() - (index <= before_ ? begin_ : ends_[index.value - before_.value - 1]);
  }

 private:
  LogIndex last() const noexcept { return LogIndex(before_.value + ends_.size()); }
  std::uint64_t end() const noexcept { return ends_.empty() ? begin_ : ends_.back(); }

  LogIndex before_;
  /// The offsets at which the first record begins and each one ends, from the first that was ever appended.
  std::uint64_t begin_ = 0;
  std::deque<std::uint64_t> ends_;
};

}  // namespace peerq::replication
