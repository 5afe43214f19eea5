#pragma once
// Steers a client's messages without a key away from the unavailable parts of a spread queue (S85).
//
// The part of such a send must be the same for all its attempts, at any server, or a retry would be stored
// twice. It is therefore a function of the call: its session, its number and its `avoided_parts`. Only the
// client knows whether an attempt may have been applied, so only it changes them. A server suggests a change
// by refusing a send that has `in_order`, before any shard has seen it.

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <map>

#include "remote/client/call_table.hpp"

namespace peerq::remote {

/// **Thread** one at a time.
class PartAvoidance {
 public:
  bool is_idle() const noexcept { return recent_.empty(); }

  /// For a send that has just been numbered: the parts that the server has last named for its queue.
  std::uint64_t parts_for(const node::SendRequest& send, SteadyTime now) {
    std::erase_if(recent_, [now](const auto& one) { return one.second.until <= now; });
    const auto found = recent_.find(send.queue);
    const auto has_key = [](const engine::SendItem& item) {
      return !item.group_id.empty() || !item.deduplication_id.empty();
    };
    return found == recent_.end() || std::ranges::any_of(send.items, has_key) ? 0 : found->second.parts;
  }

  /// If the answer is such a refusal, prepares the call to be resent and returns true. It then follows calls
  /// with higher numbers, and is not refused again.
  bool take_refusal(PendingCall& call, const port::Answer& answer, SteadyTime now) {
    node::Request& send = *call.request;
    const std::uint64_t parts = answer.parts_to_avoid;
    if (parts == 0 || !send.in_order || call.cancel_code != errc::ok) return false;
    recent_[send.queue] = {parts, now + memory};
    if (!call.sent_before) send.avoided_parts = parts;
    send.in_order = call.sent = false;
    return true;
  }

 private:
  /// After this time the parts are tried again, at the cost of a refusal if they are still unavailable.
  static constexpr std::chrono::seconds memory{2};

  struct Avoided {
    std::uint64_t parts = 0;
    SteadyTime until;
  };

  std::map<QueueId, Avoided> recent_;
};

}  // namespace peerq::remote
