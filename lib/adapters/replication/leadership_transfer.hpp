#pragma once
// Delays a leadership transfer until its target has the whole log (R23). libraft would send TimeoutNow at
// once, and a target that lacks entries would decline. The leader accepts no entries meanwhile.

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>

#include "replication/followers.hpp"

namespace peerq::replication {

class LeadershipTransfer {
 public:
  LeadershipTransfer(PeerId self, const Libraft& raft, const RaftLog& log,
                     const Followers& followers) noexcept
      : self_(self), raft_(raft), log_(log), followers_(followers) {}

  /// Whether the leader is waiting for a target to catch up, or for it to campaign.
  bool in_progress() const noexcept {
    return raft_.is_leader() && ((target_ && !raft_.timed_out(begun_ms_)) || raft_.is_transferring());
  }

  /// **Errors** invalid_argument: `target` is not another voter, or it is 0 and there is none.
  Result<void> check(PeerId target) const {
    const auto members = log_.members();
    const auto eligible = [&](const Server& member) { return is_eligible(member, target); };
    if (std::any_of(members.begin(), members.end(), eligible)) return {};
    const std::string why = target == PeerId(0)
                                ? "there is no other voter"
                                : "peer " + std::to_string(target.value) + " is not another voter";
    return Error(errc::invalid_argument, "cannot transfer leadership: " + why);
  }

  /// Waits for `target` for at most an election timeout.
  void begin(PeerId target) noexcept {
    target_ = target;
    begun_ms_ = raft_.now_ms();
  }

  /// Ends the wait and returns the peer to transfer to, once that is reachable and has the whole log.
  std::optional<PeerId> poll() {
    if (!target_ || raft_.has_stopped()) return std::nullopt;
    if (!raft_.is_leader() || raft_.timed_out(begun_ms_)) {
      target_.reset();
      return std::nullopt;
    }
    for (const Server& member : log_.members()) {
      if (!is_eligible(member, *target_) || raft_.match(member.id) != log_.last() ||
          !followers_.is_reachable(member.id))
        continue;
      target_.reset();
      return member.id;
    }
    return std::nullopt;
  }

 private:
  bool is_eligible(const Server& member, PeerId target) const noexcept {
    return is_voter(member) && member.id != self_ && (target == PeerId(0) || member.id == target);
  }

  PeerId self_;
  const Libraft& raft_;
  const RaftLog& log_;
  const Followers& followers_;
  /// The peer that the leader waits for, and since when. 0 means whichever voter is ready first.
  std::optional<PeerId> target_;
  std::uint64_t begun_ms_ = 0;
};

}  // namespace peerq::replication
