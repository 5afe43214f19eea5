#pragma once
// Receives with an attempt id that are in an entry, or about to be: whoever asks again under that id is
// answered by what they get (S21). Looked up for each receive that finds nothing, so it must not cost a walk
// over all that is under way.

#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "node/request.hpp"

namespace peerq::node {

/// **Thread** one.
class RidingAttempts {
 public:
  void add(const std::shared_ptr<Request>& request) {
    if (request == nullptr || request->kind != Kind::receive) return;
    const auto& receive = static_cast<const ReceiveRequest&>(*request);
    if (receive.attempt_id.empty() || !receive.several.empty()) return;
    const auto [first, last] = riding_.equal_range({receive.queue, receive.attempt_id});
    // Whoever found nothing waits, and rides again.
    if (std::any_of(first, last, [&](const auto& entry) { return entry.second.lock() == request; })) return;
    if (riding_.size() >= sweep_at_) sweep();
    riding_.emplace(std::pair(receive.queue, receive.attempt_id), request);
  }

  /// May still say so for a moment after the entry was applied; never too early.
  bool has(QueueId queue, const std::string& attempt_id) const {
    const auto [first, last] = riding_.equal_range({queue, attempt_id});
    return std::any_of(first, last, [](const auto& entry) { return rides(entry.second); });
  }

  std::size_t size() const noexcept { return riding_.size(); }

 private:
  static constexpr std::size_t sweep_at_least = 1'024;

  /// Entries hold their requests until they are applied, also of callers who have gone.
  static bool rides(const std::weak_ptr<Request>& request) {
    const auto held = request.lock();
    return held != nullptr && held->stage != Stage::waiting;
  }
  void sweep() {
    std::erase_if(riding_, [](const auto& entry) { return !rides(entry.second); });
    sweep_at_ = std::max(sweep_at_least, 2 * riding_.size());
  }

  /// A repeat may end before what it repeats.
  std::multimap<std::pair<QueueId, std::string>, std::weak_ptr<Request>> riding_;
  std::size_t sweep_at_ = sweep_at_least;
};

}  // namespace peerq::node
