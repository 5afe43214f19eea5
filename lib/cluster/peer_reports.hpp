#pragma once
// What this peer has heard from the others: when each last sent something, and its last status report per
// shard.

#include <algorithm>
#include <map>
#include <optional>

#include "node/context.hpp"

namespace peerq::node {

/// **Thread** the strand.
class PeerReports {
 public:
  struct Report {
    port::Standing status;
    SteadyTime at;
  };

  explicit PeerReports(const Context& context) noexcept : context_(context) {}

  void note_heard(PeerId peer, SteadyTime at) {
    SteadyTime& heard = heard_at_[peer];
    heard = std::max(heard, at);
  }
  /// The stored report, to be replaced or amended. It counts as received now.
  port::Standing& update(ShardId shard, PeerId peer) {
    Report& report = reports_[peer][shard];
    report.at = context_.now;
    return report.status;
  }

  std::optional<SteadyTime> heard_at(PeerId peer) const {
    const auto found = heard_at_.find(peer);
    return found == heard_at_.end() ? std::nullopt : std::optional(found->second);
  }
  /// A peer that has been silent for three election timeouts is not counted on.
  bool is_recent(SteadyTime at) const noexcept { return context_.now - at < 3 * context_.election_timeout; }
  bool is_heard(PeerId peer) const {
    const auto at = heard_at(peer);
    return peer == context_.self || (at && is_recent(*at));
  }

  /// The last report of any age, or null.
  const Report* last(ShardId shard, PeerId peer) const {
    const auto of_peer = reports_.find(peer);
    if (of_peer == reports_.end()) return nullptr;
    const auto found = of_peer->second.find(shard);
    return found == of_peer->second.end() ? nullptr : &found->second;
  }
  /// The last report if it is recent, or null.
  const Report* recent(ShardId shard, PeerId peer) const {
    const Report* report = last(shard, peer);
    return report != nullptr && is_recent(report->at) ? report : nullptr;
  }

 private:
  const Context& context_;
  std::map<PeerId, SteadyTime> heard_at_;
  std::map<PeerId, std::map<ShardId, Report>> reports_;
};

}  // namespace peerq::node
