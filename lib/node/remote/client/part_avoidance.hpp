#pragma once
// Steers a client's messages without a key away from the unavailable parts of a spread queue (S85), and to
// the part on which the server gathers them (S84).
//
// The part of such a send must be the same for all its attempts, at any server, or a retry would be stored
// twice. It is therefore a function of the call: its session, its number and its `avoided_parts`. Only the
// client knows whether an attempt may have been applied, so only it changes them. A server with
// `feature_avoided_parts` suggests `parts_to_avoid` in two ways:
// - It refuses a send that has `in_order` and would use a part without a leader, with `no_quorum` and before
//   any shard has seen it. The client resends it without `in_order`, and avoids those parts unless an earlier
//   attempt may have been applied. New sends avoid them for 2 s.
// - With a successful answer it names all parts but the one on which it gathers, provided that all other
//   peers have the feature. New sends of up to 16 messages avoid those for 2 s.
//
// A retry with avoided parts is not sent to a server without the feature, and ends with `outcome_unknown`.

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
    const auto found = recent_.find(send.queue);
    if (found == recent_.end()) return 0;
    const Avoided& avoided = found->second;
    const auto has_key = [](const engine::SendItem& item) {
      return !item.group_id.empty() || !item.deduplication_id.empty();
    };
    if (std::ranges::any_of(send.items, has_key)) return 0;
    const bool is_small = send.items.size() <= node::undivided_batch_max;
    return is_small && avoided.others.until > now ? avoided.others.parts
           : avoided.unavailable.until > now      ? avoided.unavailable.parts
                                                  : 0;
  }

  /// For the successful answer to a send.
  void take_suggestion(QueueId queue, std::uint64_t parts, SteadyTime now) {
    entry_of(queue, now).others = {parts, now + memory};
  }

  /// If the answer is such a refusal, prepares the call to be resent and returns true. It then follows calls
  /// with higher numbers, and is not refused again.
  bool take_refusal(PendingCall& call, const port::Answer& answer, SteadyTime now) {
    node::Request& send = *call.request;
    const std::uint64_t parts = answer.parts_to_avoid;
    if (parts == 0 || !send.in_order || call.cancel_code != errc::ok) return false;
    entry_of(send.queue, now) = {.unavailable = {parts, now + memory}};
    if (!call.sent_before) send.avoided_parts = parts;
    send.in_order = call.sent = false;
    return true;
  }

 private:
  /// After this time the parts are tried again, at the cost of a refusal if they are still unavailable.
  static constexpr std::chrono::seconds memory{2};

  struct Named {
    std::uint64_t parts = 0;
    SteadyTime until = {};
  };
  struct Avoided {
    Named unavailable = {};
    /// All parts but the suggested one.
    Named others = {};
  };

  Avoided& entry_of(QueueId queue, SteadyTime now) {
    if (now >= sweep_at_) {
      std::erase_if(recent_, [now](const auto& one) {
        return std::max(one.second.unavailable.until, one.second.others.until) <= now;
      });
      sweep_at_ = now + memory;
    }
    return recent_[queue];
  }

  std::map<QueueId, Avoided> recent_;
  SteadyTime sweep_at_;
};

}  // namespace peerq::remote
