// Node::leave_cluster, and the check that precedes it.

#include <algorithm>
#include <atomic>
#include <chrono>
#include <utility>

#include "api/calls.hpp"
#include "api/deadline.hpp"
#include "call/retries.hpp"
#include "os/cancellation.hpp"
#include "peerq/detail/cluster_details.hpp"
#include "peerq/node.hpp"

namespace peerq {

namespace {

constexpr auto leave_poll_interval = std::chrono::milliseconds(100);

/// Errors that pass, or after which the removal may be recorded all the same. `invalid_argument` answers a
/// repeated removal, and that of the last voter, for which a successor may still come.
bool may_retry_leave(const Error& error) {
  return node::is_outage(error) || error == errc::peer_rejected || error == errc::invalid_argument;
}

bool is_last_voter(const ClusterStatus& status) {
  const auto is_staying_voter = [](const PeerStatus& peer) {
    return peer.votes && peer.stage != PeerStage::leaving;
  };
  const auto self = std::ranges::find(status.peers, true, &PeerStatus::is_this);
  return self != status.peers.end() && is_staying_voter(*self) &&
         std::ranges::count_if(status.peers, is_staying_voter) == 1;
}

Error unfinished_leave(const Error& obstacle, const ClusterStatus& status) {
  if (obstacle == errc::ok)
    return {errc::timeout, "the removal is recorded and continues; keep this peer running"};
  if (obstacle == errc::invalid_argument && is_last_voter(status)) {
    return {errc::invalid_argument,
            "this peer is the last voter, and no successor has joined; keep its directory, which has the "
            "cluster's messages"};
  }
  return {errc::timeout, "the removal may not be recorded: " + obstacle.text()};
}

Error check_home_queues(detail::NodeState& state, PeerId peer, Milliseconds timeout) {
  const auto queues = detail::list_home_queues(state, timeout);
  if (!queues) return queues.error();
  for (const engine::QueueConfig& queue : *queues) {
    if (queue.options.home != peer.value) continue;
    return {errc::in_use,
            "queue \"" + queue.name + "\" is stored only on this peer; empty and delete it first"};
  }
  return {};
}

}  // namespace

Result<void> check_no_home_queue(QueueService& service, std::uint64_t peer) {
  detail::NodeState& state = *detail::Access::state(service);
  return check_home_queues(state, PeerId(peer), state.call_timeout());
}

Result<void> detail::try_to_leave(QueueService& service, std::uint64_t peer, const ClusterStatus& status,
                                  Error& obstacle, Milliseconds timeout) {
  // The leader promotes a successor by itself, so the last voter need not repeat its request until then.
  if (obstacle == errc::ok || (obstacle == errc::invalid_argument && is_last_voter(status))) return {};
  NodeState& state = *Access::state(service);
  const engine::ChangeMembers removal{.verb = engine::MemberVerb::remove, .peer = PeerId(peer)};
  obstacle = status.peers.empty() ? Error() : check_home_queues(state, removal.peer, timeout);
  if (obstacle == errc::ok) obstacle = execute(state, node::make_command(removal), timeout).error();
  return may_retry_leave(obstacle) ? Error() : obstacle;
}

/// The leader drops a reachable peer from its log only when no shard has a replica there. The peer itself may
/// never receive that entry, and learns of it by being refused. A refusal alone proves nothing, because a
/// wrong key causes one too.
Result<void> Node::leave_cluster(Milliseconds timeout) {
  const os::CancellationDisabled no_cancellation;
  auto status = cluster_status();
  if (!status) return std::move(status).error();
  node::Service& core = state_->core();
  const SteadyTime deadline = detail::deadline_after(core.clock().steady(), timeout);
  Error obstacle = errc::no_quorum;
  bool has_warned = false;
  for (;;) {
    const auto self = std::ranges::find(status->peers, true, &PeerStatus::is_this);
    const bool is_listed = self != status->peers.end();
    if (is_listed && self->stage == PeerStage::leaving) obstacle = {};
    if (core.is_outsider() && core.was_member()) {
      if (obstacle == errc::ok || !is_listed || core.removal_notice() != nullptr) return {};
      return Error(errc::peer_rejected,
                   "the other peers reject this one, but its removal is not confirmed; keep its directory "
                   "until the cluster status of another peer no longer lists it");
    }
    const auto left = std::chrono::duration_cast<Milliseconds>(deadline - core.clock().steady());
    if (left <= Milliseconds(0)) return unfinished_leave(obstacle, *status);
    const bool is_last = obstacle != errc::ok && is_last_voter(*status);
    if (is_last && !std::exchange(has_warned, true)) {
      core.observer().log(LogLevel::warning,
                          "this peer is the last voter, so it keeps serving, and leaves only if a successor "
                          "joins; without its directory all messages would be lost");
    }
    const std::uint64_t id = state_->identity()->peer.value;
    if (auto tried =
            detail::try_to_leave(*this, id, *status, obstacle, std::min(left, state_->call_timeout()));
        !tried)
      return tried;
    std::atomic<std::uint32_t> nothing{0};
    core.executor().wait(nothing, 0, std::min(deadline, core.clock().steady() + leave_poll_interval));
    auto current = cluster_status();
    if (current) {
      status = std::move(current);
    } else if (!may_retry_leave(current.error())) {
      return std::move(current).error();
    }
  }
}

bool Node::has_left_cluster() const {
  const os::CancellationDisabled no_cancellation;
  return !state_->is_stranded() && !state_->ended() && state_->core().removal_notice() != nullptr;
}

}  // namespace peerq
