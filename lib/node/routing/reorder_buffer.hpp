#pragma once
// Where sends wait that would overtake older ones (S61), in the order in which they first came to this peer:
// whoever comes back from another peer, or turns out not to have happened, is at its old place again.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "node/request.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::node {

/// A connection on which another peer passes sends on. One that is refused there for want of a leader comes
/// again, on a new connection: what came behind it on this one must not go ahead meanwhile.
/// **Thread** the core.
struct PassingWay {
  bool is_cut = false;
};

/// **Thread** the core.
class OrderGate {
 public:
  using Requests = std::vector<std::shared_ptr<Request>>;

  /// Only what sends can overtake.
  static bool concerns(const Request& request) {
    if (request.kind == Kind::send) return true;
    if (request.kind != Kind::transact) return false;
    const auto& parts = static_cast<const TransactRequest&>(request).parts;
    return std::any_of(parts.begin(), parts.end(),
                       [](const auto& part) { return !part.sends.items.empty(); });
  }

  /// `request->arrival` is its place, and nobody else's.
  void add(std::shared_ptr<Request> request) {
    request->stage = Stage::held;
    bytes_ += bytes_of(*request);
    const std::uint64_t place = request->arrival;
    const bool is_free = held_.emplace(place, std::move(request)).second;
    PEERQ_ASSERT(is_free);
  }

  /// It must be here.
  std::shared_ptr<Request> remove(const Request& request) {
    const auto found = held_.find(request.arrival);
    PEERQ_ASSERT(found != held_.end() && found->second.get() == &request);
    return take(found);
  }

  /// The oldest first.
  Requests take_all() {
    Requests out;
    while (!held_.empty()) out.push_back(take(held_.begin()));
    return out;
  }

  /// Those whose time is over. `next` becomes no later than the first deadline of the others.
  Requests take_late(SteadyTime now, SteadyTime& next) {
    Requests out;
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

  bool empty() const noexcept { return held_.empty(); }
  std::size_t size() const noexcept { return held_.size(); }
  /// Of the messages in them.
  std::uint64_t bytes() const noexcept { return bytes_; }

 private:
  using Held = std::map<std::uint64_t, std::shared_ptr<Request>>;

  static std::uint64_t bytes_of(const Request& request) {
    if (request.kind == Kind::send) return static_cast<const SendRequest&>(request).payload_bytes;
    if (request.kind != Kind::transact) return 0;
    std::uint64_t bytes = 0;
    for (const auto& part : static_cast<const TransactRequest&>(request).parts) {
      bytes += part.sends.payload_bytes;
    }
    return bytes;
  }

  std::shared_ptr<Request> take(Held::iterator at) {
    auto out = std::move(at->second);
    held_.erase(at);
    out->stage = Stage::fresh;
    bytes_ -= bytes_of(*out);
    return out;
  }

  Held held_;
  std::uint64_t bytes_ = 0;
};

}  // namespace peerq::node
