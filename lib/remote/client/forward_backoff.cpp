#include "remote/client/forward_backoff.hpp"

#include <utility>

#include "node/routing/reorder_buffer.hpp"

namespace peerq::remote {

namespace {

constexpr Milliseconds forward_retry_pause{20};

}  // namespace

bool ForwardBackoff::should_retry(PendingCall& call, errc code, SteadyTime now) {
  // A session is opened in the root, whose lack of a leader says nothing about the server.
  const bool is_refused =
      (code == errc::no_quorum || code == errc::closed) && call.request->kind != node::Kind::session;
  if (leaves_follower_ ? is_refused : code == errc::no_quorum && node::sends_messages(*call.request))
    reconnect_at_ = std::min(reconnect_at_, now + forward_retry_pause);
  if (call.cancel_code != errc::ok) return false;
  const bool may_have_happened = code == errc::outcome_unknown || code == errc::node_failed;
  if (may_have_happened ? !call.may_resend() : code != errc::no_quorum && code != errc::closed) return false;
  call.sent_before = call.sent_before || may_have_happened;
  call.sent = false;
  paused_until_[call.request->shard] = now + forward_retry_pause;
  return true;
}

bool ForwardBackoff::defer(const PendingCall& call, SteadyTime now) {
  const auto pause = paused_until_.find(call.request->shard);
  if (pause != paused_until_.end() && pause->second > now) {
    deferred_shards_.insert(call.request->shard);
    resume_at_ = std::min(resume_at_, pause->second);
  }
  if (!deferred_shards_.contains(call.request->shard)) return false;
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
  resume_at_ = reconnect_at_ = SteadyTime::never();
}

}  // namespace peerq::remote
