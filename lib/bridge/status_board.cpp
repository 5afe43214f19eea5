#include "bridge/status_board.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "adapters/runtime/system_clock.hpp"
#include "api/monitoring/bridge_reports.hpp"
#include "api/node_state.hpp"

namespace peerq::detail::bridging {
namespace {

/// A receive that has not failed after this long is assumed to wait for messages.
constexpr Milliseconds receive_trial_time{1'000};
/// This many rejections in a row point to the destination, and not to single messages.
constexpr std::uint64_t rejections_until_blocked = 3;

}  // namespace

BridgeState state_after(const Error& failure) noexcept {
  switch (failure.code) {
    case errc::unreachable:
    case errc::timeout:
    case errc::no_quorum:
    case errc::outcome_unknown:
    case errc::node_failed:
    case errc::closed: return BridgeState::offline;
    case errc::not_supported: return BridgeState::refused;
    default: return BridgeState::blocked;
  }
}

StatusBoard::StatusBoard(BridgeStatus names, Queue source, Milliseconds timeout)
    : stall_time_(std::min(timeout, bridge_stall_time)),
      source_(std::move(source)),
      status_(std::move(names)) {}

BridgeStatus StatusBoard::read() {
  const Milliseconds patience = source_patience();
  std::unique_lock lock(mutex_);
  const Queue source = source_.within(patience);
  if (Access::handle(source)->id == QueueId()) return evaluate();
  lock.unlock();
  Result<QueueStatistics> statistics = source.statistics();
  lock.lock();
  statistics_ = std::move(statistics);
  return evaluate();
}

BridgeStatus StatusBoard::current() {
  const std::lock_guard lock(mutex_);
  return evaluate();
}

Milliseconds StatusBoard::round_trip() {
  const std::lock_guard lock(mutex_);
  return round_trip_;
}

/// The answer of a connected source is late if a batch is ahead of it. A dead connection is ended by its
/// client, and the error is then another.
bool StatusBoard::is_downloading() const {
  return statistics_ && statistics_->error() == errc::timeout && Access::handle(source_)->node->is_remote();
}

BridgeStatus StatusBoard::evaluate() {
  const Result<QueueStatistics> statistics = statistics_.value_or(errc::queue_not_found);
  status_.backlog.reset();
  status_.oldest_age = {};
  if (statistics) status_.backlog = statistics->ready + statistics->in_flight;
  if (status_.backlog > 0U) status_.oldest_age = statistics->oldest_age.value_or(Milliseconds(0));
  if (has_ended() || (!statistics_ && !problem_)) return status_;
  const SteadyTime now = runtime::steady_now();
  track_waiting(now);
  status_.state = judge(statistics, now);
  return status_;
}

void StatusBoard::track_waiting(SteadyTime now) {
  if (is_holding_ || status_.backlog > 0U || is_downloading()) {
    waiting_since_ = std::min(waiting_since_, now);
    if (is_downloading()) link_busy_until_ = std::max(link_busy_until_, waiting_since_ + longest_download_);
    return;
  }
  waiting_since_ = SteadyTime::never();
  if (ready_since_ > now) return;
  const bool is_receiving = now - ready_since_ >= receive_trial_time + 2 * round_trip_;
  if (is_receiving) problem_.reset();
  if (is_receiving || status_.backlog) is_proven_ = true;
}

BridgeState StatusBoard::judge(const Result<QueueStatistics>& statistics, SteadyTime now) {
  if (problem_) {
    status_.last_error = problem_->error;
    return state_after(problem_->error);
  }
  // A user may have the right to receive, but not to see the statistics.
  if (!statistics && statistics.error() != errc::permission_denied && !is_downloading()) {
    record_error({statistics.error().code, "the source cannot be read: " + statistics.error().text()});
    return state_after(statistics.error());
  }
  const bool is_waiting = waiting_since_ != SteadyTime::never();
  const bool is_overdue = is_waiting && now - waiting_since_ >= stall_time_ + 4 * round_trip_;
  if (ready_since_ <= now && is_overdue && now >= link_busy_until_) {
    if (is_downloading()) {
      record_error({errc::timeout, "the source does not answer"});
      return BridgeState::offline;
    }
    record_error(stall_error(statistics.value_or(QueueStatistics()), is_holding_));
    return BridgeState::stalled;
  }
  if (rejected_in_a_row_ >= rejections_until_blocked) {
    status_.last_error = last_rejection_;
    return BridgeState::blocked;
  }
  if (!is_proven_) return BridgeState::connecting;
  return is_waiting ? BridgeState::forwarding : BridgeState::idle;
}

bool StatusBoard::has_ended() const noexcept {
  return status_.state == BridgeState::stopped || status_.state == BridgeState::failed;
}

void StatusBoard::record_error(const Error& error) {
  status_.last_error = {error.code, error.detail.substr(0, limits::reason_size_max)};
  status_.last_error_at = std::chrono::system_clock::now();
}

void StatusBoard::set_source(Queue source, Milliseconds round_trip, Milliseconds longest_download) {
  const std::lock_guard lock(mutex_);
  source_ = std::move(source);
  round_trip_ = round_trip;
  longest_download_ = longest_download;
}

void StatusBoard::note_upload(Milliseconds longest) {
  const std::lock_guard lock(mutex_);
  link_busy_until_ = std::max(link_busy_until_, runtime::steady_now() + longest);
}

void StatusBoard::note_ready() {
  const std::lock_guard lock(mutex_);
  ready_since_ = runtime::steady_now();
  if (problem_ && problem_->cure == Cure::progress) return;
  problem_.reset();
  waiting_since_ = SteadyTime::never();
  is_proven_ = false;
}

void StatusBoard::note_failure(const Error& error, Cure cure) {
  const std::lock_guard lock(mutex_);
  record_error(error);
  problem_ = Problem{status_.last_error, cure};
  ready_since_ = SteadyTime::never();
}

void StatusBoard::note_holding(bool is_holding) {
  const std::lock_guard lock(mutex_);
  if (is_holding_ && !is_holding) link_busy_until_ = {};
  is_holding_ = is_holding;
}

void StatusBoard::note_forwarded(std::uint64_t count, bool is_cured) {
  const std::lock_guard lock(mutex_);
  status_.forwarded += count;
  rejected_in_a_row_ = 0;
  status_.last_success_at = std::chrono::system_clock::now();
  waiting_since_ = SteadyTime::never();
  is_proven_ = true;
  if (is_cured) problem_.reset();
}

void StatusBoard::note_rejected(const Error& reason) {
  const std::lock_guard lock(mutex_);
  ++status_.rejected;
  ++rejected_in_a_row_;
  record_error(reason);
  last_rejection_ = status_.last_error;
}

void StatusBoard::note_possible_repeats(std::uint64_t count) {
  const std::lock_guard lock(mutex_);
  status_.possible_repeats += count;
}

void StatusBoard::note_end(const Error& error) {
  const std::lock_guard lock(mutex_);
  if (has_ended()) return;
  status_.state = error == errc::ok ? BridgeState::stopped : BridgeState::failed;
  if (error != errc::ok) record_error(error);
}

}  // namespace peerq::detail::bridging
