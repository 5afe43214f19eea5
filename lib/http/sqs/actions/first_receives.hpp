#pragma once
// When messages were first received through this server. The node does not store that time.

#include <algorithm>
#include <chrono>
#include <functional>
#include <mutex>
#include <vector>

#include "peerq/delivery.hpp"

namespace peerq::http::sqs {

/// A table of fixed size, in which a new message replaces any other with the same hash. **Thread** any.
class FirstReceives {
 public:
  using TimePoint = std::chrono::system_clock::time_point;

  /// Records a first delivery. Returns the time of the message's first delivery if it is known, and otherwise
  /// the time at which it was sent.
  TimePoint note(const Delivery& delivery) {
    const MessageId id = delivery.id();
    const std::lock_guard lock(mutex_);
    Entry& entry = entries_[std::hash<MessageId>()(id) % entries_.size()];
    if (entry.id == id) return entry.time;
    if (delivery.receive_count() > 1 || !delivery.failure().history.empty()) return delivery.sent_at();
    entry = {id, std::max(std::chrono::system_clock::now(), delivery.sent_at())};
    return entry.time;
  }

 private:
  struct Entry {
    MessageId id = {};
    TimePoint time = {};
  };

  std::mutex mutex_;
  std::vector<Entry> entries_ = std::vector<Entry>(32'768);
};

}  // namespace peerq::http::sqs
