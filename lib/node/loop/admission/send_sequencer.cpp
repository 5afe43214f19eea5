#include "node/loop/admission/send_sequencer.hpp"

#include <memory>
#include <utility>

#include "call/reorder_buffer.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::node {

SendSequencer::SendSequencer(const ShardRunner& shard, const ForwardQueue& forwards)
    : context_(shard.services.context), shard_(shard), forwards_(forwards) {
  for (const ReorderBuffer* buffer : buffers())
    shard.services.storage.waiting_bytes.watch(shard.replica.id, buffer->bytes());
}

bool SendSequencer::hold_or_refuse(const RequestPointer& request) {
  if (!sends_messages(*request)) {
    if (!must_wait(*request)) return false;
    hold(request);
    return true;
  }
  if (request->forwarded_on != nullptr && request->forwarded_on->is_broken) {
    context_.results.finish(request, errc::no_quorum);
  } else if (must_wait(*request)) {
    hold(request);
  } else {
    if (request->arrival == 0) request->arrival = next_arrival();
    return false;
  }
  return true;
}

/// If older requests are still held in the send's buffer, the send must wait behind them, even if the next
/// step is going to release them. So must a caller's settlement, because the result of its job may be among
/// them, or among the sends that may yet come back.
bool SendSequencer::must_wait(const Request& request) {
  const ReorderBuffer& buffer = buffer_of(request);
  if (!sends_messages(request)) {
    if ((request.kind != Kind::settle && request.kind != Kind::transact) || request.caller == 0) return false;
    return !buffer.empty() || (&buffer == &own_ && (has_undecided_ || returns_awaited_ > 0));
  }
  const bool may_overtake =
      returned_on_detour_ != 0 && &buffer == &own_ && request.origin.session == SessionId();
  return !buffer.empty() || is_closed(buffer) || may_overtake;
}

void SendSequencer::hold(const RequestPointer& request) {
  if (request->arrival == 0) {
    request->arrival = next_arrival();
    if (sends_messages(*request) && context_.results.refuse(request, check_waiting(*request))) return;
  }
  context_.note_deadline(request->deadline);
  buffer_of(*request).add(request);
}

void SendSequencer::cancel(const RequestPointer& request) {
  context_.results.finish(buffer_of(*request).remove(*request), errc::cancelled);
}

/// The limit does not apply to a send that blocks its calling thread, because the number of threads already
/// limits such sends.
Error SendSequencer::check_waiting(const Request& send) const {
  if (send.holds_caller) return {};
  const std::uint64_t bytes = shard_.services.storage.waiting_bytes.value();
  if (bytes < context_.max_waiting_bytes) return {};
  return {errc::limit_exceeded,
          "sends of " + engine::size_text(bytes) + " are already pending, and `max_waiting_bytes` is " +
              engine::size_text(context_.max_waiting_bytes) + "; let some complete first"};
}

ReorderBuffer& SendSequencer::buffer_of(const Request& request) noexcept {
  if (shard_.replica.group == nullptr) return early_;
  return request.is_forwarded ? forwarded_ : own_;
}

/// Returns whether the requests in the buffer must keep waiting. While the node closes, no request waits,
/// because each will be refused anyway.
bool SendSequencer::is_closed(const ReorderBuffer& buffer) const {
  if (context_.life.is_closing()) return false;
  if (&buffer == &early_) return !has_progressed_ || pauses_ != 0;
  const Replica& data = shard_.replica;
  if (data.serves ? pauses_ != 0 : data.is_raft_leader()) return true;
  const bool serves_data_only =
      data.serves && !shard_.view.serves_both() && !PEERQ_PLANTED(user_send_overtakes);
  const bool has_relayed = relayed_ != 0 && !data.serves;
  return &buffer == &own_ && (returns_awaited_ > 0 || has_undecided_ || has_relayed || serves_data_only);
}

bool SendSequencer::find_undecided() const {
  bool found = false;
  shard_.replica.log.visit_open([&found](const RequestPointer& request) {
    found = found || (!request->is_forwarded && sends_messages(*request));
  });
  return found;
}

bool SendSequencer::can_release(const ReorderBuffer& buffer) {
  if (buffer.empty() || (&buffer == &own_ && returned_on_detour_ != 0)) return false;
  has_undecided_ = has_undecided_ && find_undecided();
  return !is_closed(buffer);
}

bool SendSequencer::can_release() {
  return can_release(own_) || can_release(forwarded_) || can_release(early_);
}

std::vector<RequestPointer> SendSequencer::take_released() {
  std::vector<RequestPointer> released;
  for (ReorderBuffer* buffer : buffers()) {
    if (!can_release(*buffer)) continue;
    if (buffer == &early_) has_progressed_ = false;
    for (auto& request : buffer->take_all()) released.push_back(std::move(request));
  }
  return released;
}

std::size_t SendSequencer::expire() {
  std::size_t examined = 0;
  for (ReorderBuffer* buffer : buffers()) {
    examined += buffer->size();
    for (const auto& request : buffer->take_late(context_.now, context_.next_deadline))
      context_.results.finish(request, errc::no_quorum);
  }
  return examined;
}

void SendSequencer::end_all(const Error& error) {
  for (ReorderBuffer* buffer : buffers()) {
    for (const auto& request : buffer->take_all()) context_.results.finish(request, error);
  }
}

void SendSequencer::resume() noexcept {
  PEERQ_ASSERT(pauses_ > 0);
  --pauses_;
  has_progressed_ = true;
}

void SendSequencer::note_relay_ended() noexcept {
  PEERQ_ASSERT(relayed_ > 0);
  --relayed_;
}

void SendSequencer::note_detour_ended(const Request& request) noexcept {
  if (!is_returned(request)) return;
  PEERQ_ASSERT(returned_on_detour_ > 0);
  --returned_on_detour_;
}

void SendSequencer::note_sends_returned() noexcept {
  PEERQ_ASSERT(returns_awaited_ > 0);
  --returns_awaited_;
}

void SendSequencer::announce_leader() {
  const NodeView& view = shard_.view;
  const ShardStatus& catalog = view[view.led_together().front()];
  const Announcement now{view.active_leader(), shard_.replica.serves, catalog.role.serves_both,
                         catalog.activations, view.catalog().members_version};
  if (std::exchange(announced_, now) == now) return;
  is_active_leader_.store(view.serves_both() && now.is_known_to_catalog, std::memory_order_relaxed);
  if (!forwards_.has_forwarder()) return;
  Task done = [] {};
  if (now.is_here) {
    ++returns_awaited_;
    Strand& strand = shard_.services.strand;
    done = [this, &strand, weak = std::weak_ptr(strand.keep_alive())] {
      if (const auto alive = weak.lock()) strand.post(Task([this] { note_sends_returned(); }));
    };
  }
  context_.forwards.emplace_back(LeaderChange{now.leader, now.is_here, std::move(done)});
}

}  // namespace peerq::node
