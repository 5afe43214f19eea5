#pragma once
// The pending and proposed receives that have an attempt id. A repeat under that id is answered with what
// they get (S21). Every receive that finds nothing looks here, so it must not cost a walk over all entries.

#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "call/request.hpp"

namespace peerq::node {

/// **Thread** the strand.
class AttemptsInFlight {
 public:
  void add(const std::shared_ptr<Request>& request) {
    if (request == nullptr || request->kind != Kind::receive) return;
    const auto& receive = request->get<ReceiveRequest>();
    if (receive.attempt_id.empty() || !receive.several.empty()) return;
    const auto [first, last] = attempts_.equal_range({receive.queue, receive.attempt_id});
    // A receive that found nothing waits, and is proposed again.
    if (std::any_of(first, last, [&](const auto& entry) { return entry.second.lock() == request; })) return;
    if (attempts_.size() >= sweep_at_) sweep();
    attempts_.emplace(std::pair(receive.queue, receive.attempt_id), request);
  }

  /// It can stay true for a moment after the entry was applied, but is never false too early.
  bool has(QueueId queue, const std::string& attempt_id) const {
    const auto [first, last] = attempts_.equal_range({queue, attempt_id});
    return std::any_of(first, last, [](const auto& entry) { return is_in_flight(entry.second); });
  }

  std::size_t size() const noexcept { return attempts_.size(); }

 private:
  static constexpr std::size_t sweep_at_least = 1'024;

  /// Entries hold their requests until they are applied, even if the caller has gone.
  static bool is_in_flight(const std::weak_ptr<Request>& request) {
    const auto held = request.lock();
    return held != nullptr && held->stage != Stage::waiting;
  }
  void sweep() {
    std::erase_if(attempts_, [](const auto& entry) { return !is_in_flight(entry.second); });
    sweep_at_ = std::max(sweep_at_least, 2 * attempts_.size());
  }

  /// A repeat may end before what it repeats.
  std::multimap<std::pair<QueueId, std::string>, std::weak_ptr<Request>> attempts_;
  std::size_t sweep_at_ = sweep_at_least;
};

}  // namespace peerq::node
