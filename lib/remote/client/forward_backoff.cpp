#include "remote/client/forward_backoff.hpp"

#include <chrono>
#include <utility>

#include "call/reorder_buffer.hpp"

namespace peerq::remote {

namespace {

/// The bounds of the pause, which doubles with each refusal. The upper bound is low, because a peer may have
/// to try five replicas in turn, and must still find a new leader in about a second.
constexpr Milliseconds forward_pause_min{20};
constexpr Milliseconds forward_pause_max{200};
/// The pause starts again from `forward_pause_min` if a refusal comes at least this long after the end of the
/// last pause.
constexpr Milliseconds forward_pause_memory{1'000};
/// The longest time for which a restart waits for the answers to the calls in flight. The wait needs a limit,
/// because a deposed leader may never learn whether its proposals were committed, and so may never answer.
constexpr Milliseconds restart_delay_max{250};

}  // namespace

bool ForwardBackoff::should_retry(PendingCall& call, errc code, SteadyTime now) {
  // A refused session request causes no restart. Sessions are opened in the main store, whereas the client's
  // other calls are for a spread shard. The server may be the leader of that shard even while the main store
  // has no leader.
  const bool is_refused =
      (code == errc::no_quorum || code == errc::closed) && call.request->kind != node::Kind::session;
  const bool restarts =
      leaves_follower_ ? is_refused : code == errc::no_quorum && node::sends_messages(*call.request);
  if (restarts && restart_at_ == SteadyTime::never()) {
    refused_at_ = now;
    restart_at_ = now + forward_pause_min;
  }
  if (call.cancel_code != errc::ok) return false;
  const bool may_have_happened = code == errc::outcome_unknown || code == errc::node_failed;
  if (may_have_happened ? !call.may_resend() : code != errc::no_quorum && code != errc::closed) return false;
  call.sent_before = call.sent_before || may_have_happened;
  call.sent = false;
  pause(node::shard_for_caller(*call.request), now);
  return true;
}

/// Starts the shard's next pause. Does nothing if the shard is already paused, so that the pause doubles only
/// once when several calls in flight are refused together.
void ForwardBackoff::pause(ShardId shard, SteadyTime now) {
  Pause& last = pauses_[shard];
  if (last.until > now) return;
  const bool continues = now < last.until + forward_pause_memory;
  last.longest =
      std::clamp(continues ? 2 * last.longest : Milliseconds(0), forward_pause_min, forward_pause_max);
  const std::chrono::nanoseconds shortest = std::max(last.longest / 2, forward_pause_min);
  last.until =
      now + shortest + (last.longest - shortest) * static_cast<std::int64_t>(random_() % 1024) / 1024;
}

void ForwardBackoff::unpause() noexcept {
  pauses_.clear();
  if (!deferred_.empty()) resume_at_ = {};
}

bool ForwardBackoff::postpone_restart(SteadyTime now) noexcept {
  if (now >= refused_at_ + restart_delay_max) return false;
  restart_at_ = now + forward_pause_min;
  return true;
}

bool ForwardBackoff::defer(const PendingCall& call, SteadyTime now) {
  const auto last = pauses_.find(node::shard_for_caller(*call.request));
  if (last != pauses_.end() && last->second.until > now) {
    deferred_shards_.insert(node::shard_for_caller(*call.request));
    resume_at_ = std::min(resume_at_, last->second.until);
  }
  if (!deferred_shards_.contains(node::shard_for_caller(*call.request))) return false;
  deferred_.push_back(call.number);
  return true;
}

std::vector<std::uint64_t> ForwardBackoff::take_deferred(SteadyTime now) {
  if (resume_at_ > now) return {};
  resume_at_ = SteadyTime::never();
  deferred_shards_.clear();
  return std::exchange(deferred_, {});
}

void ForwardBackoff::on_disconnect() noexcept {
  deferred_.clear();
  deferred_shards_.clear();
  resume_at_ = restart_at_ = SteadyTime::never();
}

}  // namespace peerq::remote
