#pragma once
// Recognises a send that a later send of the same client has overtaken (S61).
//
// After a failover, copies of a client's sends can reach the leader by two routes, with slightly different
// deadlines. If one route drops a send as too late and delivers the next, the other route must not deliver
// the dropped one afterwards. The leader proposes such a send as a tick under its session number: the engine
// then repeats the earlier reply if the send was applied before, and otherwise uses the number up.

#include <cstdint>
#include <map>
#include <utility>

#include "call/request.hpp"

namespace peerq::node {

/// Knows the sends that this peer has proposed since it became the leader. **Thread** the strand.
class SendFence {
 public:
  /// Notes a request that is being proposed, and returns whether it must not store anything.
  bool is_overtaken(const Request& request) {
    if (request.kind != Kind::send || !request.in_order) return false;
    if (newest_.size() >= senders_max) clear();
    std::uint64_t& newest = newest_[{request.origin.session, request.queue}];
    if (request.origin.sequence < newest) return true;
    newest = request.origin.sequence;
    return false;
  }

  /// The send found its queue full and will be proposed again, as will those behind it.
  void withdraw(const Request& send) { newest_.erase({send.origin.session, send.queue}); }

  void clear() noexcept { newest_.clear(); }

 private:
  /// Entries of ended sessions are not removed one by one.
  static constexpr std::size_t senders_max = 65'536;

  std::map<std::pair<SessionId, QueueId>, std::uint64_t> newest_;
};

}  // namespace peerq::node
