#include "remote/server/call_handler.hpp"

#include <algorithm>
#include <vector>

#include "call/batches.hpp"
#include "call/meters.hpp"
#include "call/own_payloads.hpp"
#include "call/reorder_buffer.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/port/framing.hpp"
#include "remote/encodings.hpp"
#include "remote/forwarding.hpp"
#include "remote/releases.hpp"

namespace peerq::remote {

namespace {

/// While the connection has more unsent bytes than this, the server reads no calls, and holds back the
/// answers to receives and queries.
constexpr std::size_t answers_unsent_max = 16 * 1024 * 1024;
/// The limit on the bytes of the answers that are held back. Above it, the client is disconnected. The limit
/// is twice the byte budget that `OpenCalls` gives to a client's receives, because a receive always gets at
/// least one message, and so can exceed that budget.
constexpr std::size_t held_bytes_max = 512 * 1024 * 1024;
/// The list of finished calls keeps its memory for the next batch, up to this many entries.
constexpr std::size_t finished_capacity_max = 1024;

bool changes_user(const node::Request& request) { return node::holds<engine::PutUser>(request); }

std::size_t granted_bytes(const node::Request& receive) {
  if (receive.error.code != errc::ok) return 0;  // The answer to a failed receive has no messages.
  std::size_t bytes = 0;
  for (const auto& grant : receive.reply.grants) bytes += grant.payload.bytes.size();
  return bytes;
}

}  // namespace

CallContext CallHandler::context(PrincipalId principal, bool is_forwarded) const {
  return {.codec = channel_->service().codec(),
          .calendar = channel_->service().calendar(),
          .sealer = *channel_->config().sealer,
          .principal = principal,
          .is_forwarded = is_forwarded,
          .request_pool = channel_->context().request_pool.get()};
}

void CallHandler::on_call(const port::Call& call, const SharedBytes& frame, PrincipalId principal,
                          PeerId forwarder) {
  if (skips(call)) return channel_->send(make_skip(call.number));
  const SteadyTime now = channel_->now();
  const bool is_forwarded = forwarder != PeerId();
  auto made = make_request(call, frame, now, context(principal, is_forwarded));
  if (!made) return send_error(call.number, std::move(made).error());
  const auto& request = *made;
  request->call_number = call.number;
  request->caller = reinterpret_cast<std::uintptr_t>(this);
  if (auto* send = request->as<node::SendRequest>();
      send != nullptr && (features_ & feature_avoided_parts) != 0) {
    send->avoided_parts = call.avoided_parts;
    send->is_steerable = send->in_order;
  }
  if (node::holds<engine::UpdateQueue, engine::Subscribe>(*request))
    request->condition.expected_version = call.expected_version;
  if (request->may_relay) request->avoided_parts = call.avoided_parts;
  if (!is_forwarded) {
    if (meter_ == nullptr) meter_ = node::meter_of(channel_->service().environment().meters.get(), principal);
    node::start_metering(*request, meter_, now);
  }
  if (is_forwarded && node::sends_messages(*request)) {
    if (forwarded_sends_ == nullptr) forwarded_sends_ = std::make_shared<node::ForwardingConnection>();
    request->forwarded_on = forwarded_sends_;
  }
  if (request->is_forwarded && engine::is_spread(call.shard) && relays(forwarder, call.shard))
    request->is_forwarded = false;
  request->inline_done = true;
  request->on_done = [self = shared_from_this()](node::Request& ended) { self->on_finished(ended); };
  // `wait_observer` is notified when a request begins to wait for capacity in a full queue.
  //
  // `ReportBridge` never waits, and uses the field for another purpose: the node keeps a weak reference to
  // this handler, to detect when the bridge disconnects.
  if (node::may_wait_for_room(*request) || node::asks<node::ReportBridge>(*request))
    request->wait_observer = shared_from_this();
  const bool is_long_poll =
      (request->kind == node::Kind::receive && call.wait_ms > 0) || node::is_waiting_query(*request);
  // A long poll has copied all that it needs from its frame. Free the frame, because many long polls may be
  // open at once.
  if (is_long_poll) request->source = {};
  if (open(request, is_long_poll, is_forwarded)) received_.push_back(std::move(*made));
}

/// Converts the call to a request. A client that retries a large send may omit the payload. In that case,
/// this method fills in the payload that `refused_` has kept from the refused send.
Result<node::RequestPointer> CallHandler::make_request(const port::Call& call, const SharedBytes& frame,
                                                       SteadyTime now, const CallContext& caller) {
  const auto* command = std::get_if<engine::Command>(&call.body);
  const auto* send = command != nullptr ? std::get_if<engine::Send>(&command->body) : nullptr;
  if (send == nullptr || send->items.size() != 1 || !send->items.front().payload.empty() ||
      send->items.front().deduplication_id.empty())
    return request_of(call, frame, now, caller);
  engine::SendItem item = send->items.front();
  std::unique_lock lock(mutex_);
  const auto payload = refused_.find(as_text(item.deduplication_id));
  lock.unlock();
  if (!payload) return Error(errc::message_not_found, "the server has not kept the message; send all of it");
  item.own = &payload->bytes;
  item.counted_bytes = payload->counted_bytes;
  port::Call completed = call;
  completed.body = engine::Command{command->origin, engine::Send{send->queue, send->atomic, {&item, 1}}};
  // Pass an empty frame, so that `request_of` copies the strings of `item`.
  return request_of(completed, SharedBytes(), now, caller);
}

/// Returns whether the call must be skipped, that is, answered without being executed. Skipping begins when
/// the client has coalesced several sends into one call, and the queue's options forbid that. All later calls
/// are skipped too, so that none overtakes those sends, until the client asks the server to resume
/// (docs/contributing/protocol.md, coalescing).
bool CallHandler::skips(const port::Call& call) {
  if (is_skipping_) return true;
  if (!call.is_first_try) return false;
  const auto* command = std::get_if<engine::Command>(&call.body);
  const auto* send = command != nullptr ? std::get_if<engine::Send>(&command->body) : nullptr;
  if (send == nullptr || channel_->service().accepts_coalesced(*send)) return false;
  is_skipping_ = true;
  return true;
}

/// Adds the request to the open calls, and returns true. Returns false if the request is refused or the
/// connection has ended.
bool CallHandler::open(const node::RequestPointer& request, bool is_long_poll, bool is_forwarded) {
  Error refused;
  {
    const std::lock_guard lock(mutex_);
    // `check_login` can call `on_end` on another thread. If the call were added now, nothing would cancel it.
    if (has_ended_) return false;
    serves_client_ = !is_forwarded;
    if (request->kind == node::Kind::send && !is_forwarded)
      refused_.on_send(request->get<node::SendRequest>());
    refused = calls_.add(request, is_long_poll);
    if (refused == errc::ok && changes_user(*request)) ++user_changes_;
    update_flow_control_locked();
  }
  if (refused.code == errc::ok) return true;
  if (refused.code == errc::limit_exceeded) {
    send_error(request->call_number, std::move(refused));
  } else {
    channel_->refuse(std::move(refused));
  }
  return false;
}

/// Returns whether this follower relays the calls from the peer `forwarder` to the shard's leader, instead of
/// refusing them. One decision covers the whole connection, because a peer uses a separate connection for
/// each spread shard.
bool CallHandler::relays(PeerId forwarder, ShardId shard) {
  if (!relays_until_) relays_until_ = channel_->service().admit_relay(forwarder, shard);
  return *relays_until_ != SteadyTime() && channel_->now() < *relays_until_;
}

std::optional<port::Server> CallHandler::better_peer() {
  std::unique_lock lock(mutex_);
  const auto tally = tally_;
  lock.unlock();
  return tally ? tally->better_peer(channel_->service()) : channel_->service().leader();
}

void CallHandler::submit_received() {
  if (received_.empty()) return;
  channel_->service().submit_all(received_);
  received_.clear();
}

void CallHandler::on_cancel(const port::CancelCall& cancel) {
  submit_received();
  if (cancel.number == restart_forwarding) {
    forwarded_sends_ = nullptr;
    relays_until_.reset();
  }
  if (cancel.number == resume_calls && std::exchange(is_skipping_, false))
    channel_->send(make_skip(resume_calls));
  std::unique_lock lock(mutex_);
  auto target = calls_.find(cancel.number);
  lock.unlock();
  if (target != nullptr) channel_->service().cancel({std::move(target), cancel.may_ask_again});
}

void CallHandler::waits(std::uint64_t call_number, bool is_forwarded) {
  {
    const std::lock_guard lock(mutex_);
    calls_.mark_waiting(call_number, is_forwarded);
  }
  update_flow_control();
}

void CallHandler::on_finished(node::Request& request) {
  // A call that has waited can finish between a change of the secret and `check_login`.
  const bool is_withheld =
      (request.kind == node::Kind::receive || node::is_waiting_query(request)) && channel_->has_login_ended();
  std::unique_lock lock(mutex_);
  auto call = calls_.remove(request.call_number);
  PEERQ_ASSERT(call.get() == &request);
  refused_.on_finished(request);
  if (!tally_ && serves_client_ && engine::is_spread(request.shard.load())) tally_.emplace();
  if (tally_) tally_->add(request);
  if (has_ended_ || is_withheld) {
    lock.unlock();
    if (request.kind == node::Kind::receive) release(request);
    return;
  }
  if (request.kind != node::Kind::receive) {
    finished_.push_back(std::move(call));
    const bool is_first = finished_.size() == 1;
    lock.unlock();
    if (is_first) node::CompletionBatch::at_end([self = shared_from_this()] { self->send_finished(); });
    return;
  }
  // A payload may point into the buffer of a log entry. If the answer has to wait for the client, copy the
  // small payloads. Otherwise they would keep whole entries in memory, and `delivery_bytes_` would not count
  // that memory.
  if (!deliveries_.empty() || channel_->connection().unsent_bytes() != 0) {
    for (auto& grant : call->reply.grants) node::detach_from_entry(grant.payload);
  }
  delivery_bytes_ += granted_bytes(*call);
  deliveries_.push_back(std::move(call));
  if (drop_if_slow(std::move(lock))) return;
  node::CompletionBatch::at_end([self = shared_from_this()] { self->on_writable(); });
}

/// Ends the connection and returns true if too many bytes are held back for it. Releases `lock`.
bool CallHandler::drop_if_slow(std::unique_lock<std::mutex> lock) {
  if (delivery_bytes_ + query_answer_bytes_ <= held_bytes_max) return false;
  lock.unlock();
  channel_->drop({errc::slow_consumer, "the client is not reading the messages that it requested"});
  return true;
}

/// Sends the answers together. Those to queries are held back once the connection has enough to send, because
/// each may have several MiB.
void CallHandler::send_answers(std::span<const node::RequestPointer> requests) {
  std::vector<Frame> frames;
  frames.reserve(requests.size());
  std::size_t unsent_bytes = channel_->connection().unsent_bytes();
  for (const auto& request : requests) {
    Frame frame = encode_answer(*request);
    const std::size_t bytes = port::size_of(frame);
    if (request->kind != node::Kind::query || unsent_bytes <= answers_unsent_max) {
      unsent_bytes += bytes;
      frames.push_back(std::move(frame));
      continue;
    }
    std::unique_lock lock(mutex_);
    if (has_ended_) return;
    query_answers_.push_back(std::move(frame));
    query_answer_bytes_ += bytes;
    if (drop_if_slow(std::move(lock))) return;
  }
  (void)channel_->connection().send_all(frames);  // A failure is reported by the end of the connection.
  if (frames.size() != requests.size()) send_held_answers();
}

void CallHandler::send_finished() {
  std::unique_lock lock(mutex_);
  auto requests = std::exchange(finished_, {});
  lock.unlock();
  send_answers(requests);
  const auto is_user_change = [](const auto& request) { return changes_user(*request); };
  if (const auto changes = std::ranges::count_if(requests, is_user_change); changes != 0) {
    lock.lock();
    user_changes_ -= static_cast<std::size_t>(changes);
    lock.unlock();
    check_login();
  }
  channel_->context().request_pool->recycle(requests);
  PEERQ_ASSERT(requests.empty());
  lock.lock();
  if (finished_.empty() && requests.capacity() <= finished_capacity_max) finished_.swap(requests);
  update_flow_control_locked();
}

/// Sends the answers that are held back one at a time. It sends only as fast as the client reads, because the
/// client may have requested more than the connection can buffer. Queries go first, so that none waits for
/// hundreds of MiB of received messages.
void CallHandler::send_held_answers() {
  std::unique_lock lock(mutex_);
  if (is_sending_held_) return;
  while ((!query_answers_.empty() || !deliveries_.empty()) &&
         channel_->connection().unsent_bytes() <= answers_unsent_max) {
    Frame frame;
    node::RequestPointer receive;
    if (!query_answers_.empty()) {
      frame = std::move(query_answers_.front());
      query_answers_.pop_front();
      query_answer_bytes_ -= port::size_of(frame);
    } else {
      receive = std::move(deliveries_.front());
      deliveries_.pop_front();
      const std::size_t bytes = granted_bytes(*receive);
      PEERQ_ASSERT(delivery_bytes_ >= bytes);
      delivery_bytes_ -= bytes;
    }
    PEERQ_ASSERT(query_answers_.empty() == (query_answer_bytes_ == 0));
    is_sending_held_ = true;
    lock.unlock();
    if (receive != nullptr) frame = encode_answer(*receive);
    (void)channel_->connection().send(frame);
    lock.lock();
    is_sending_held_ = false;
  }
}

CallHandler::Frame CallHandler::encode_answer(node::Request& request) const {
  return channel_->config().protocol->encode(
      answer_of(request, request.call_number, context(request.origin.principal, request.is_forwarded)));
}

void CallHandler::send_error(std::uint64_t number, Error error) const {
  port::Answer answer;
  answer.number = number;
  answer.error = std::move(error);
  channel_->send(answer);
}

bool CallHandler::may_repeat(const node::Request& request) {
  return node::is_repeatable(request) && !channel_->has_login_ended();
}

/// Gives the messages of a receive back to their queue, because the answer cannot be sent. If the client may
/// repeat the receive, the messages stay leased instead, so that the repeated receive gets them (S23).
void CallHandler::release(const node::Request& receive) {
  const auto& request = receive.get<node::ReceiveRequest>();
  if (request.erase || request.error.code != errc::ok || may_repeat(request)) return;
  const auto& grants = request.reply.grants;
  std::vector<port::LeaseProof> proofs;
  for (std::size_t i = 0; i < grants.size(); ++i) proofs.push_back({request.epoch_of(i), request.seal_of(i)});
  for (auto& settle : releases_of(grants, proofs, node::shard_for_caller(request), channel_->now()))
    channel_->service().submit(std::move(settle));
}

void CallHandler::update_flow_control() {
  const std::lock_guard lock(mutex_);
  update_flow_control_locked();
}

/// Pauses reading while the client has too many open calls or unread answers, and resumes it afterwards. The
/// caller holds `mutex_` across both the decision and the action. Otherwise one thread's resume could run
/// before another thread's earlier pause, and the connection would stay paused.
void CallHandler::update_flow_control_locked() {
  const bool is_backlogged = channel_->connection().unsent_bytes() + query_answer_bytes_ > answers_unsent_max;
  if (is_paused_) {
    if (!is_backlogged && calls_.has_drained()) set_paused(false);
  } else if (!has_ended_ && (is_backlogged || calls_.is_overloaded())) {
    set_paused(true);
  }
}

/// The caller must hold `mutex_`.
void CallHandler::set_paused(bool is_paused) {
  is_paused_ = is_paused;
  if (is_paused) {
    channel_->connection().pause_reading();
  } else {
    channel_->connection().resume_reading();
  }
}

bool CallHandler::is_throttled(std::size_t unsent_bytes) {
  const std::lock_guard lock(mutex_);
  return is_paused_ && !calls_.has_drained() && unsent_bytes + query_answer_bytes_ <= answers_unsent_max;
}

void CallHandler::on_writable() {
  send_held_answers();
  update_flow_control();
}

void CallHandler::check_login() {
  if (!channel_->has_login_ended()) return;
  {
    const std::lock_guard lock(mutex_);
    if (has_ended_ || user_changes_ != 0) return;
  }
  on_end();  // now, because the transport reports the end only after the client has reacted
  channel_->close();
}

void CallHandler::on_end() {
  std::vector<std::shared_ptr<node::Request>> waiting;
  std::deque<std::shared_ptr<node::Request>> undelivered;
  {
    const std::lock_guard lock(mutex_);
    has_ended_ = true;
    waiting = calls_.to_cancel_on_disconnect();
    undelivered.swap(deliveries_);
    delivery_bytes_ = 0;
    query_answers_.clear();
    query_answer_bytes_ = 0;
  }
  // Cancel the newest call first. Otherwise a waiting send could proceed as soon as the older sends are
  // cancelled. It would then be stored before the client has retried those older sends (S61).
  std::reverse(waiting.begin(), waiting.end());
  for (const auto& request : waiting) channel_->service().cancel({request, may_repeat(*request)});
  for (const auto& request : undelivered) release(*request);
}

}  // namespace peerq::remote
