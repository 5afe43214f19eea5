#include "node/shard/intake/intake.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

namespace peerq::node {
namespace {

/// While the pending requests have at most this size, they all fit into the next commit, so even the sends to
/// a heavy queue need no backlog.
constexpr std::size_t quiet_bytes_max = std::size_t{32} << 10;
/// How long a light queue (one that is not heavy) counts as in use after its last request.
constexpr auto neighbour_time = std::chrono::seconds(1);
/// One commit may take about `commit_bytes_max` from the backlogs. While a light queue is in use, the limit
/// is `shared_commit_bytes` instead. If commits take n times as long as `fast_commit_time`, that limit is
/// multiplied by n, because a slower disk needs larger commits to use its bandwidth.
constexpr std::size_t commit_bytes_max = std::size_t{2} << 20;
constexpr std::size_t shared_commit_bytes = std::size_t{128} << 10;
constexpr auto fast_commit_time = std::chrono::microseconds(500);

bool is_continued(const Request& request) {
  const auto* settle = request.as<SettleRequest>();
  return settle != nullptr && settle->is_continued;
}

}  // namespace

[[gnu::flatten]] void Intake::push(RequestPointer request, std::size_t bytes) {
  if (request->scope == Scope::internal) request->shard = replica_.id;
  if (!replica_.serves) return context_.results.hand_back(Results::Next::forward, request);
  if (request->kind == Kind::receive) attempts.add(request);
  const bool is_shared = replica_.persistence != Persistence::memory && request->scope == Scope::queue;
  if (is_shared && is_continued(*request)) return pending.push_continued(std::move(request), bytes);
  if (is_shared && goes_to_backlog(*request, bytes)) {
    pending.push_backlog(std::move(request), bytes);
  } else {
    pending.push(std::move(request), bytes);
  }
}

bool Intake::goes_to_backlog(const Request& request, std::size_t bytes) {
  const auto* send = request.as<SendRequest>();
  const bool is_heavy = send != nullptr ? loads_.add(send->queue, send->stored_size() + send->copy_bytes)
                                        : loads_.is_heavy(request.queue);
  if (!is_heavy && request.queue != QueueId()) {
    neighbour_ = request.queue;
    neighbour_until_ = context_.now + neighbour_time;
  }
  if (send == nullptr) return false;
  if (pending.has_backlog(send->queue)) return true;
  return is_heavy &&
         (pending.has_backlogs() || pending.bytes().value() + bytes > quiet_bytes_max || awaits_checkpoint());
}

void Intake::note_applied(std::chrono::nanoseconds latency, std::size_t answered) noexcept {
  delay.note_latency(latency, context_.now < backlog_until_);
  delay.note_answered(answered);
}

bool Intake::is_contended() const { return context_.now < neighbour_until_ && !loads_.is_heavy(neighbour_); }

bool Intake::wants_small_checkpoints() const { return is_contended() && context_.now < backlog_until_; }

bool Intake::awaits_checkpoint() const {
  if (context_.life.is_closing()) return false;
  return replica_.machine->nearly_over_budget(replica_.log.bytes().value()) ||
         (wants_small_checkpoints() && replica_.reclaim_yields());
}

bool Intake::admits_backlogs() {
  if (awaits_checkpoint()) return false;
  if (replica_.persistence != Persistence::durable) return true;
  if (const std::uint64_t commit = writer_.commits_begun(); commit != std::exchange(commit_, commit))
    backlog_bytes_ = 0;
  const auto slowness =
      static_cast<std::size_t>(std::max<std::int64_t>(delay.commit_time() / fast_commit_time, 1));
  return backlog_bytes_ <
         (is_contended() ? std::min(slowness * shared_commit_bytes, commit_bytes_max) : commit_bytes_max);
}

RequestPointer Intake::take_from_backlog() {
  RequestPointer request = pending.take_next();
  backlog_bytes_ += request->pending_bytes;
  backlog_until_ = context_.now + neighbour_time;
  return request;
}

}  // namespace peerq::node
