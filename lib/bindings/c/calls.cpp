#include "bindings/c/calls.hpp"
#include "os/cancellation.hpp"

#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <system_error>

#include "os/descriptors.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::c {

CallState::CallState(Kind kind) : kind_(kind) {
  if (kind != Kind::settlement && kind != Kind::change) stop_ = std::stop_source();
}

CallState::~CallState() {
  if (descriptor_ >= 0) ::close(descriptor_);
}

Result<void> CallState::open_descriptor() {
  const std::lock_guard lock(mutex_);
  PEERQ_ASSERT(descriptor_ < 0);
  os::reserve_standard_descriptors();
  descriptor_ = ::eventfd(has_ended_ ? 1 : 0, EFD_CLOEXEC | EFD_NONBLOCK);
  if (descriptor_ >= 0) return {};
  return Error(errc::limit_exceeded,
               "the descriptor of a call cannot be created: " + std::generic_category().message(errno));
}

/// Returns false if the call had ended before. The outcome then releases its messages, after the lock.
bool CallState::end(Result<Items> outcome, bool is_answer) {
  std::unique_lock lock(mutex_);
  if (std::exchange(has_ended_, true)) return false;
  outcome_.emplace(std::move(outcome));
  is_answered_ = is_answer;
  const int polled = descriptor_;
  lock.unlock();
  if (polled >= 0) ::eventfd_write(polled, 1);
  changed_.notify_all();
  return true;
}

void CallState::note_answer() {
  const std::lock_guard lock(mutex_);
  is_answered_ = true;
  changed_.notify_all();
}

void CallState::limit_wait() {
  const std::lock_guard lock(mutex_);
  if (is_answered_ || give_up_at_) return;
  give_up_at_ = Clock::now() + limits::settlement_patience;
  changed_.notify_all();
}

bool CallState::await_answer(Clock::time_point deadline) {
  std::unique_lock lock(mutex_);
  if (!changed_.wait_until(lock, deadline, [this] { return is_answered_ || give_up_at_; })) return false;
  if (give_up_at_)
    changed_.wait_until(lock, std::min(*give_up_at_, deadline), [this] { return is_answered_; });
  return true;
}

void CallState::cancel() {
  {
    const std::lock_guard lock(mutex_);
    if (is_answered_ && !outcome_) return;
  }
  limit_wait();
  if (kind_ == Kind::receive || kind_ == Kind::wait) {
    end(errc::cancelled);
  } else if (kind_ != Kind::backup) {
    end(Error(errc::outcome_unknown,
              "the call was cancelled after it had started, and may still take effect"));
  }
  stop_.request_stop();
  if (kind_ != Kind::receive) return;
  std::optional<Result<Items>> arrived;
  const std::lock_guard lock(mutex_);
  if (!outcome_) return;
  arrived.emplace(std::move(*outcome_));
  outcome_.emplace(errc::cancelled);
}

bool CallState::wait(int timeout_ms) const noexcept {
  const os::CancellationDisabled no_cancellation;
  pollfd readable{.fd = descriptor_, .events = POLLIN, .revents = 0};
  return ::poll(&readable, 1, timeout_ms) > 0;
}

bool CallState::ends_within(Milliseconds time) {
  std::unique_lock lock(mutex_);
  return changed_.wait_for(lock, time, [this] { return has_ended_; });
}

Result<Items> CallState::take() {
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [this] { return has_ended_; });
  if (!outcome_) refuse_argument("call", "was finished already");
  Result<Items> outcome = std::move(*outcome_);
  outcome_.reset();
  return outcome;
}

CallHandle::CallHandle(SharedService of, CallState::Kind kind)
    : service(std::move(of)), state(std::make_shared<CallState>(kind)) {
  using Kind = CallState::Kind;
  if (kind == Kind::receive || kind == Kind::settlement || kind == Kind::backup)
    service->add_awaited_call(state);
}

CallHandle::~CallHandle() {
  guarded(nullptr, [this] { state->cancel(); });
  if (!thread.joinable()) return;
  // A backup notices its cancellation only between blocks, and the server may have stopped answering.
  if (state->ends_within(limits::settlement_patience)) {
    thread.join();
  } else {
    thread.detach();
  }
}

void CallHandle::stop() const {
  state->limit_wait();
  if (state->kind() == CallState::Kind::waiting_commit) state->request_stop();
  detail::NodeState& node = *detail::Access::state(service->queues());
  const auto cancel = [weak = std::weak_ptr<CallState>(state)] {
    const SharedCall call = weak.lock();
    // Cancelling a receive that has ended would release its messages.
    if (call != nullptr && !call->ends_within(Milliseconds(0))) call->cancel();
  };
  node.call_at(node.core().clock().steady() + limits::settlement_patience, cancel);
}

std::unique_ptr<CallHandle> make_pollable_call(SharedService service, CallState::Kind kind) {
  auto call = std::make_unique<CallHandle>(std::move(service), kind);
  call->state->open_descriptor().value();
  return call;
}

QuickCall::QuickCall(SharedService service, CallState::Kind kind, int wait_ms, bool may_end_at_once)
    : wait_(wait_ms) {
  if (wait_ms < 0) refuse_argument("wait_ms", "is negative");
  call_ = std::make_unique<CallHandle>(std::move(service), kind);
  if (wait_ms == 0 && !may_end_at_once) call_->state->open_descriptor().value();
}

std::optional<Items> QuickCall::finish(peerq_call*& pending) {
  CallState& state = *call_->state;
  if (state.descriptor() < 0 && !state.ends_within(wait_)) {
    const Result<void> opened = state.open_descriptor();
    // Only a receive can be cancelled without an effect.
    if (state.kind() == CallState::Kind::receive) opened.value();
  }
  if (state.descriptor() >= 0) {
    pending = hand_over(std::move(call_));
    return std::nullopt;
  }
  Items items = state.take().value();
  for (const Item& item : items.list) {
    if (item.error.code != errc::ok) throw BadResult(item.error);
  }
  return items;
}

}  // namespace peerq::c

using namespace peerq::c;

namespace {

/// Null unless `call` is a call of this process.
CallState* own_call(const peerq_call* call) noexcept {
  const auto* const found = find_handle<CallHandle>(call);
  return found == nullptr || found->is_inherited() ? nullptr : found->state.get();
}

}  // namespace

int peerq_call_fd(const peerq_call* call) {
  const CallState* const state = own_call(call);
  return state == nullptr ? -1 : state->descriptor();
}

int peerq_call_wait(const peerq_call* call, int timeout_ms) {
  const CallState* const state = own_call(call);
  if (state == nullptr) return -1;
  return state->wait(timeout_ms) ? 1 : 0;
}

int peerq_call_finish(peerq_call* call, peerq_results** results, peerq_error** error) {
  clear_optional(results);
  return guarded(error, [&] {
    const auto& running = use_handle<CallHandle>(call, "call");
    if (running.state->kind() == CallState::Kind::receive) output(results, "results");
    deliver(running.service, running.state->take(), results);
  });
}

void peerq_call_cancel(peerq_call* call) {
  if (CallState* const state = own_call(call)) guarded(nullptr, [&] { state->cancel(); });
}

void peerq_call_stop(peerq_call* call) {
  guarded(nullptr, [&] { use_handle<CallHandle>(call, "call").stop(); });
}

void peerq_call_free(peerq_call* call) { free_handle<CallHandle>(call); }
