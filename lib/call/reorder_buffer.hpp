#pragma once
// The reorder buffer holds back requests that would otherwise overtake older ones (S61). It keeps them in the
// order in which they first arrived at this peer. A request therefore regains its original position if it has
// to start again, for example because it was forwarded to another peer and came back unanswered.

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <map>
#include <vector>

#include "call/gauge.hpp"
#include "call/request.hpp"
#include "call/retries.hpp"

namespace peerq::node {

/// Returns the next value for `Request::arrival`, which is never 0. The whole process shares one counter,
/// because a request keeps its number when it moves within this peer: a new replica may get requests from a
/// forwarding client, or from a replica that has stopped.
inline std::uint64_t next_arrival() noexcept {
  static std::atomic<std::uint64_t> last{0};
  return last.fetch_add(1, std::memory_order_relaxed) + 1;
}

/// Returns whether the request sends messages. Only such requests must stay in order.
inline bool sends_messages(const Request& request) {
  const auto* transact = request.as<TransactRequest>();
  if (transact == nullptr) return request.kind == Kind::send;
  return std::ranges::any_of(transact->parts, [](const auto& part) { return !part.sends.items.empty(); });
}

/// Returns the number of bytes that a waiting request counts towards `max_waiting_bytes`.
inline std::uint64_t sent_bytes_of(const Request& request) {
  if (const auto* send = request.as<SendRequest>()) return send->payload_bytes;
  std::uint64_t bytes = 0;
  if (const auto* transact = request.as<TransactRequest>()) {
    for (const auto& part : transact->parts) bytes += part.sends.payload_bytes;
  }
  return bytes;
}

/// **Thread** the shard's strand.
class ReorderBuffer {
 public:
  /// Adds a request, whose `arrival` must be set and unique.
  void add(RequestPointer request) {
    request->move_to(Stage::held);
    bytes_ += sent_bytes_of(*request);
    const std::uint64_t position = request->arrival;
    const bool is_free = held_.emplace(position, std::move(request)).second;
    PEERQ_ASSERT(is_free);
  }

  /// Removes and returns the request, which must be in the buffer.
  RequestPointer remove(const Request& request) {
    const auto found = held_.find(request.arrival);
    PEERQ_ASSERT(found != held_.end() && found->second.get() == &request);
    return take(found);
  }

  /// Removes and returns all requests, the oldest first.
  std::vector<RequestPointer> take_all() {
    std::vector<RequestPointer> out;
    while (!held_.empty()) out.push_back(take(held_.begin()));
    return out;
  }

  /// Removes and returns the requests whose deadline has passed. Lowers `next` to the earliest deadline of
  /// the remaining requests.
  std::vector<RequestPointer> take_late(SteadyTime now, SteadyTime& next) {
    std::vector<RequestPointer> out;
    for (auto at = held_.begin(); at != held_.end();) {
      const auto here = at++;
      if (here->second->deadline <= now) {
        out.push_back(take(here));
      } else {
        next = std::min(next, here->second->deadline);
      }
    }
    return out;
  }

  bool holds_owed_call() const {
    return std::ranges::any_of(held_, [](const auto& one) { return is_owed_at_close(*one.second); });
  }
  bool empty() const noexcept { return held_.empty(); }
  std::size_t size() const noexcept { return held_.size(); }
  /// Returns the gauge that counts the payload bytes of the requests in the buffer.
  const Gauge& bytes() const noexcept { return bytes_; }

 private:
  using Held = std::map<std::uint64_t, RequestPointer>;

  RequestPointer take(Held::iterator at) {
    auto out = std::move(held_.extract(at).mapped());
    out->move_to(Stage::fresh);
    bytes_ -= sent_bytes_of(*out);
    return out;
  }

  Held held_;
  Gauge bytes_;
};

}  // namespace peerq::node
