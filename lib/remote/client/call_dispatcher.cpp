#include "remote/client/call_dispatcher.hpp"

#include <fmt/format.h>

#include <chrono>

#include "call/later_number.hpp"
#include "call/reorder_buffer.hpp"
#include "call/retries.hpp"
#include "call/shard_errors.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/engine/queue/retry.hpp"
#include "remote/client/calls.hpp"
#include "remote/client/direct_requests.hpp"
#include "remote/encodings.hpp"
#include "remote/forwarding.hpp"
#include "remote/releases.hpp"

namespace peerq::remote {

namespace {

using node::Kind;
using node::Request;

/// How long a forwarding peer keeps a receive that it cannot send for lack of a leader. The time counts from
/// the end of the receive's wait for messages (`wait_until`), and is enough for an election.
constexpr auto election_patience = std::chrono::seconds(5);
/// A forwarded send that has had no answer for this long is assumed to wait for capacity in its queue.
constexpr auto blocked_after = std::chrono::seconds(3);
/// A send may linger, which means that it waits to be written together with later sends. It does so only if
/// at least `linger_behind_min` sends are in flight, and for at most `linger_max`.
constexpr std::size_t linger_behind_min = 16;
constexpr auto linger_max = std::chrono::milliseconds(1);

bool is_small_send(const Request& request) {
  const auto* send = request.as<node::SendRequest>();
  return send != nullptr && send->items.size() == 1 && send->payload_bytes <= CallBatch::small_send_bytes_max;
}

/// Returns whether a direct call gains by waiting for others. A batch of durable sends needs only one
/// sequence number, and the session stores only one reply for it.
bool is_worth_coalescing(const Request& request) {
  return !request.holds_caller && request.coalescing != node::Coalescing::never &&
         request.shard != memory_shard && is_small_send(request);
}

/// Returns whether the request needs a sequence number from the client's session, because a repeat would
/// otherwise apply the change again. Deleting a message needs no number, because it is idempotent (S34).
/// Catalog changes get no number, because the catalog has no sessions; it recognises repeats by their change
/// ids (`node::ChangeGuard`).
bool needs_sequence(const Request& request) {
  if (request.origin.session.value != 0) return false;
  switch (request.kind) {
    case Kind::send:
    case Kind::transact: return true;
    case Kind::command:
      return !node::is_for_node(request) &&
             request.get<node::CommandRequest>().traits().callers != engine::Callers::peers;
    case Kind::settle: {
      const auto& settle = request.get<node::SettleRequest>();
      return settle.verb != engine::Verb::erase || !settle.results.empty();
    }
    default: return false;
  }
}

void insert_in_order(std::deque<std::uint64_t>& queue, std::uint64_t number) {
  if (queue.empty() || queue.back() < number) {
    queue.push_back(number);  // `insert` would allocate a block whenever the queue is empty.
  } else {
    queue.insert(std::ranges::lower_bound(queue, number), number);
  }
}

/// Returns whether the client must generate an attempt id for the request. The server recognises a resent
/// receive by this id. It then returns the same messages again, or gives the receive its former position
/// among the waiting receives (S21).
bool needs_attempt_id(const Request& request) {
  if (request.kind != Kind::receive) return false;
  const auto& receive = request.get<node::ReceiveRequest>();
  const bool is_never_resent = receive.erase && receive.origin.session.value == 0;
  return receive.attempt_id.empty() && !is_never_resent && receive.several.empty();
}

/// Returns whether the receive should be resent, because a delayed earlier attempt of it caused its
/// cancellation. Call this when the server has cancelled a receive although the client did not ask for that.
///
/// When the leader gets a second receive with the same attempt id, it takes that for a retry, and cancels the
/// first receive. But if the client has resent a receive, the original may reach the leader after the retry.
/// The original then *displaces* the retry: the leader cancels the retry, for which the client is waiting.
///
/// A leader does this only if both attempts arrive on one connection, as when the same follower forwards
/// them.
bool is_displaced_by_late_copy(const PendingCall& call, const CallTable& calls, std::string_view own_prefix) {
  const auto* receive = call.request->as<node::ReceiveRequest>();
  if (receive == nullptr || receive->attempt_id.empty()) return false;
  if (receive->attempt_id.starts_with(own_prefix)) return true;
  // If this peer only forwards the receive, the caller's own client decides whether to resend it.
  const bool is_of_remote_caller = receive->call_number != 0;
  const auto is_repeat = [&](const PendingCall& other) {
    if (other.number <= call.number || other.is_abandoned) return false;
    const auto* later = other.request->as<node::ReceiveRequest>();
    return later != nullptr && later->queue == receive->queue && later->attempt_id == receive->attempt_id;
  };
  return call.sent_before && !is_of_remote_caller && !calls.any_of(is_repeat);
}

/// Returns whether the call may carry `avoided_parts` on this link. A forwarding peer does not ask for
/// `feature_avoided_parts`, but includes the field in a send with `may_relay`: the receiving shard needs it
/// to choose the part to which it relays the send.
bool takes_avoided_parts(const ClientLink& link, const Request& request) {
  return (link.features & feature_avoided_parts) != 0 || request.may_relay;
}

/// Returns whether the request is one for which a server of the last release would drop the connection.
bool needs_this_release(const Request& request) {
  const auto* const change = node::command_if<engine::ChangeGroup>(request);
  return change != nullptr && change->feature() != engine::features::none;
}

/// Returns whether the address is `tcp://` and its host may be another machine.
bool is_plain_beyond_loopback(std::string_view address) {
  constexpr std::string_view scheme = "tcp://";
  if (!address.starts_with(scheme)) return false;
  address.remove_prefix(scheme.size());
  const std::string_view host = address.substr(0, address.rfind(':'));
  const bool is_numeric = host.find_first_not_of("0123456789.") == std::string_view::npos;
  return !(host == "localhost" || host == "[::1]" || (is_numeric && host.starts_with("127.")));
}

/// Refuses a call that would send a secret unencrypted to another machine. A forwarding peer may use any
/// connection, because the secret is replicated over the same network anyway.
Error check_secrecy(const Request& request, const ClientLink& link, const ClientConfig& config) {
  if (!node::holds<engine::AddAccessKey>(request) || config.forwards || config.allows_plain_secrets ||
      !is_plain_beyond_loopback(link.address))
    return {};
  return {errc::config_insecure, "the access key's secret would be sent unencrypted to " + link.address +
                                     "; use tls://, or set `insecure`"};
}

/// Returns whether the answer is the catalog leader's report of why it cannot complete a change. Such an
/// answer is final, and the call is not retried: the retries would end in a timeout, and the caller would
/// never see the reason.
bool is_leaders_verdict(const Request& request, const port::Answer& answer, SteadyTime now) {
  // The server's timeout ends at most this long before the caller's deadline (`left_ms` in calls.cpp).
  constexpr auto deadline_margin = std::chrono::milliseconds(100);
  if (!node::is_for_node(request)) return false;
  return cause_of(request, answer) == port::ErrorCause::endangers_majority || answer.is_shard_down ||
         (answer.error == errc::outcome_unknown && request.deadline <= now + deadline_margin);
}

/// Returns whether the session no longer has a result for the call's number, which no retry can change.
bool is_forgotten(const port::Answer& answer) noexcept {
  return answer.error == errc::outcome_unknown &&
         node::LaterNumber::of(answer.reply).number == node::LaterNumber::beyond_window;
}

/// Returns the latest deadline of the members. The client gives up a coalesced call only when the deadlines
/// of all its members have passed.
SteadyTime latest_deadline_of(std::span<const node::RequestPointer> members) {
  SteadyTime latest;
  for (const node::RequestPointer& member : members) latest = std::max(latest, member->deadline);
  return latest;
}

/// Returns the error for a forwarded call whose deadline has passed.
Error forwarding_timeout(const PendingCall& call, const ClientConfig& config) {
  if (!call.sent) return {errc::no_quorum, config.no_quorum_detail};
  if (config.spread_shard == ShardId()) return errc::timeout;
  return {errc::timeout, fmt::format("shard {} did not answer in time", config.spread_shard.value)};
}

}  // namespace

CallDispatcher::CallDispatcher(const ClientConfig& config, const port::Clock& clock, ClientTimer& timer)
    : config_(config),
      clock_(clock),
      timer_(timer),
      attempt_prefix_(fmt::format("{:08x}", config.entropy->number() >> 32U)),
      calls_(config.max_waiting_bytes, config.waiting_bytes) {}

/// Returns a number that differs among the clones of this process (`ClientSession`). A peer has no clones.
/// Entropy costs a system call, so it is read once a second. Within it, the nanoseconds tell clones apart.
std::uint64_t CallDispatcher::clone_salt() noexcept {
  if (config_.forwards) return 0;
  const std::int64_t second = clock_.wall().ms / 1000;
  if (std::exchange(salt_second_, second) != second) salt_ = config_.entropy->number();
  return engine::mix(salt_ + static_cast<std::uint64_t>(clock_.steady().ns));
}

/// Returns whether the request is for a `memory` queue of the node in this process. Such a queue does not
/// outlive that node, so the request needs neither a sequence number nor an attempt id.
bool CallDispatcher::is_for_own_memory(const Request& request) const noexcept {
  return is_direct_ && request.shard == memory_shard;
}

void CallDispatcher::give_attempt_id(PendingCall& call) {
  Request& request = *call.request;
  if (!needs_attempt_id(request) || is_for_own_memory(request)) return;
  request.get<node::ReceiveRequest>().attempt_id =
      fmt::format("{}{:x}", attempt_prefix_, call.number + clone_salt());
}

void CallDispatcher::give_sequence(PendingCall& call) {
  session_.assign(call);
  if (call.request->shard == data_shard) {
    const SteadyTime now = clock_.steady();
    if (now >= std::exchange(pause_begins_at_, now + limits::session_idle_default / 2))
      first_after_pause_ = call.number;
  }
  if (!call.is_send || avoidance_.is_idle()) return;
  call.request->avoided_parts = avoidance_.parts_for(call.request->get<node::SendRequest>(), clock_.steady());
}

/// The session of a forwarding peer belongs to the node's owner (principal 0), so calls that the peer
/// forwards for other users cannot use it.
bool CallDispatcher::can_use_session(const Request& request) const noexcept {
  return config_.uses_session && request.origin.principal == PrincipalId() && !is_for_own_memory(request);
}

/// Returns whether the request is a delete that needs a sequence number only to stay behind an older send
/// (S61). Without one, it would be applied while the send waits for a session, or although the server refuses
/// the send because its session has ended in a pause.
bool CallDispatcher::must_join_session(const Request& request, std::uint64_t number) {
  if (request.kind != Kind::settle || calls_.send_count() == 0) return false;
  if (request.origin.session != SessionId() || !can_use_session(request)) return false;
  if (!unsequenced_.empty() && unsequenced_.front() < number) return true;
  return calls_.find(first_after_pause_) != nullptr && session_.can_assign(calls_);
}

/// Queues the call in the order of call numbers, so that a resent call is sent before any newer call (S61).
void CallDispatcher::enqueue(PendingCall& call) {
  PEERQ_ASSERT(!call.sent && !call.is_abandoned);
  Request& request = *call.request;
  give_attempt_id(call);
  if (const auto* receive = request.as<node::ReceiveRequest>(); receive != nullptr && receive->is_prolonged)
    call.send_by = clock_.steady() + limits::timeout_default;
  const bool lacks_sequence = !call.has_sequence && needs_sequence(request);
  const bool has_session = can_use_session(request);
  call.is_unrepeatable = lacks_sequence && !has_session;
  insert_in_order(lacks_sequence && has_session ? unsequenced_ : sendable_, call.number);
  next_expiry_ = std::min(next_expiry_, expires_at(call));
  timer_.fire_by(next_expiry_);
}

bool CallDispatcher::cancel(Request& request, errc code, bool may_ask_again, node::Done& done) {
  PendingCall* const call = calls_.find(request.sent_number);
  // Check that the call really holds this request. Another client may have had the request earlier and set
  // its `sent_number`, and in this client's table that number may belong to a different call.
  if (call == nullptr || call->request.get() != &request) {
    request.cancelled = true;  // The request has finished, or has not been submitted yet.
    return false;
  }
  if (call->is_abandoned) return false;
  if (!call->sent) {
    calls_.fail_unanswered(*call, code, done);
  } else if (call->cancel_code == errc::ok) {
    call->cancel_code = code;
    if (!call->is_direct) cancels_.push_back({call->number, may_ask_again});
  }
  return true;
}

/// Lingering works like Nagle's algorithm: while the server is busy, it loses nothing if the next sends
/// arrive slightly later. The server counts as busy if many sends are in flight. Other calls in flight are
/// not counted, because even an idle server may hold any number of long polls. At most a third of the pending
/// sends linger, so the server never runs out of work.
///
/// The lingering sends are written as soon as one of these things happens:
/// - They fill a batch, or their number reaches half the number of sends in flight.
/// - Any other call is sent, or an answer arrives.
/// - They have waited for `linger_max`.
bool CallDispatcher::may_linger(const Request& request) {
  const std::size_t unsent = unsent_count();
  const std::size_t in_flight = calls_.send_count() - std::min(unsent, calls_.send_count());
  const bool is_worth_a_write = unsent >= std::min(in_flight / 2, CallBatch::calls_max);
  if (is_direct_ && !is_worth_coalescing(request)) return false;
  if (in_flight < linger_behind_min || is_worth_a_write || request.holds_caller || !is_small_send(request))
    return false;
  if (linger_until_ == SteadyTime::never()) linger_until_ = clock_.steady() + linger_max;
  timer_.fire_by(linger_until_);
  return true;
}

bool CallDispatcher::end_linger(SteadyTime now) noexcept {
  if (linger_until_ > now) return false;
  linger_until_ = SteadyTime::never();
  return true;
}

CallBatch CallDispatcher::take_batch(const ClientLink& link, bool holds_calls, node::Done& done) {
  CallBatch batch;
  has_left_gap_ = false;
  linger_until_ = SteadyTime::never();
  holds_calls = holds_calls || coalescer_.is_skipping();
  if (!holds_calls) batch.calls.reserve(std::min(unsent_count(), CallBatch::calls_max));
  // Always take from the queue whose first call is older, so that no call overtakes a send that has lingered.
  while (!holds_calls && !batch.is_full()) {
    const bool is_older =
        !unsequenced_.empty() && (sendable_.empty() || unsequenced_.front() < sendable_.front());
    auto& queue = is_older && session_.can_assign(calls_) ? unsequenced_ : sendable_;
    if (queue.empty()) break;
    take_front(queue, link, batch, done);
  }
  batch.cancels.swap(cancels_);
  return batch;
}

void CallDispatcher::take_front(std::deque<std::uint64_t>& queue, const ClientLink& link, CallBatch& batch,
                                node::Done& done) {
  PendingCall* const call = calls_.find(queue.front());
  queue.pop_front();
  if (call == nullptr) return;
  PEERQ_ASSERT(!call->sent && !call->is_abandoned);
  if (&queue == &sendable_ && !call->sent_before && must_join_session(*call->request, call->number))
    return insert_in_order(unsequenced_, call->number);
  if (config_.forwards && backoff_.defer(*call, clock_.steady()))
    return timer_.fire_by(backoff_.next_deadline());
  if (is_paced(*call) && !call->sent_before) {
    if (pacer_.hold(*call, calls_)) return;
    pacer_.limit(call->request->get<node::ReceiveRequest>(), clock_);
  }
  if (!queue.empty() && !config_.forwards && !is_for_own_memory(*call->request))
    coalescer_.coalesce(*call, queue, clock_.steady());
  if (is_direct_ && is_refused_batch(*call)) return requeue_skipped(*call, done);
  Request& request = *call->request;
  // Mark the first attempt of a coalesced send as tentative. The server may then *skip* the send, that is,
  // answer it without executing it, and the client resends the messages as separate calls (see
  // `CallCoalescer`). A later attempt must not be split in this way: the batch may already have been applied,
  // and the server can detect that only by the batch's sequence number.
  if (call->is_send && !call->members.empty())
    request.get<node::SendRequest>().is_tentative = !call->sent_before;
  if (Error error = check_secrecy(request, link, config_); error.code != errc::ok)
    return calls_.fail_unanswered(*call, std::move(error), done);
  if (!is_direct_ && (link.features & feature_this_release) == 0 && needs_this_release(request)) {
    return calls_.fail_unanswered(
        *call, Error(errc::not_supported, "the server runs peerq 0.6.0, which lacks this call; upgrade it"),
        done);
  }
  if (&queue == &unsequenced_) {
    if (!std::exchange(has_left_gap_, true)) session_.leave_gap(clone_salt());
    give_sequence(*call);
  }
  mark_attempt(*call);
  if (is_direct_) {
    renew_for_node(*call);
    mark_direct(*call);
  } else if (!takes_avoided_parts(link, request)) {
    request.avoided_parts = 0;
  }
  if (!is_small_send(request)) ++batch.large_calls;
  batch.calls.emplace_back(call->number, call->request);
}

/// Makes the check with which a server skips the first attempt of a coalesced send.
bool CallDispatcher::is_refused_batch(const PendingCall& call) {
  if (!call.is_send || call.members.empty() || call.has_sequence) return false;
  const auto& batch = call.request->get<node::SendRequest>();
  if (accepts_coalesced_({batch.queue, batch.atomic, batch.items})) return false;
  coalescer_.note_refused(batch.queue);
  return true;
}

/// Marks the call as sent, and sets the fields by which a node tells a first attempt from a repeat.
void CallDispatcher::mark_attempt(PendingCall& call) {
  Request& request = *call.request;
  call.sent = true;
  // `is_first_try` tells the server that no shard can have seen the receive's attempt id yet. Only spread
  // queues need the flag, but any queue can be spread later.
  if (auto* receive = request.as<node::ReceiveRequest>())
    receive->is_first_try = !std::exchange(call.was_tried, true) && !is_repeatable_by_caller(request);
  if (request.kind != Kind::command) return;
  if (call.sent_before && node::is_marked_when_repeated(request)) request.condition.repeated = true;
  if (node::has_change_id(request) && request.condition.change_id == 0) {
    request.condition.change_id = config_.entropy->number() | 1U;
    // `first_sent_at` must not be later than the change's first attempt. If `repeated` is set, this is not
    // the first attempt: another peer or client has sent the change before, without a change id. The current
    // time would then be too late.
    if (!request.condition.repeated) request.condition.first_sent_at = clock_.steady();
  }
}

/// The calls are queued again, because those for `memory` queues no longer wait for a session.
void CallDispatcher::begin_direct(std::function<bool(const engine::Send&)> accepts_coalesced,
                                  node::Done& done) {
  accepts_coalesced_ = std::move(accepts_coalesced);
  is_direct_ = true;
  requeue_all(done);
}

const PendingCall* CallDispatcher::add_direct(const node::RequestPointer& request) {
  PEERQ_ASSERT(is_direct_);
  const bool lacks_sequence = needs_sequence(*request);
  if (has_unsent()) return nullptr;
  const bool takes_sequence = lacks_sequence ? !is_for_own_memory(*request) : must_join_session(*request, 0);
  if (takes_sequence && !session_.can_assign(calls_)) return nullptr;
  if (calls_.send_count() >= linger_behind_min && is_worth_coalescing(*request)) return nullptr;
  PendingCall& call = calls_.add(request);
  call.is_unrepeatable = lacks_sequence && !takes_sequence;
  if (takes_sequence) give_sequence(call);
  give_attempt_id(call);
  mark_attempt(call);
  mark_direct(call);
  return &call;
}

void CallDispatcher::mark_direct(PendingCall& call) {
  save_address(call);
  Request& request = *call.request;
  // The node keeps the order of one caller's requests, and S61 promises that for the whole client.
  if (request.caller != 0 || !call.members.empty()) request.caller = reinterpret_cast<std::uintptr_t>(this);
  if (call.is_send) request.get<node::SendRequest>().is_steerable = request.in_order;
  call.is_direct = true;
  ++direct_count_;
}

void CallDispatcher::on_direct_end(PendingCall& call, bool is_closed, node::Done& done) {
  PEERQ_ASSERT(call.is_direct && direct_count_ > 0);
  --direct_count_;
  call.is_direct = call.sent = false;
  Request& request = *call.request;
  const errc code = request.error.code;
  if (reports_node_failure(request)) is_direct_ = false;
  if (!is_direct_ && was_interrupted(call, clock_.steady())) return repeat_interrupted(call, is_closed, done);
  const auto* const send = request.as<node::SendRequest>();
  const bool has_lost_session = call.has_sequence && !call.sent_before && code == errc::session_expired;
  const bool is_steered = send != nullptr && code == errc::no_quorum && send->parts_to_avoid != 0;
  if (call.cancel_code != errc::ok) {
    if (has_lost_session || is_steered || code == errc::cancelled) request.error = call.cancel_code;
  } else if (!is_closed && (has_lost_session || (is_steered && request.in_order))) {
    restore_address(call);
    if (has_lost_session) {
      session_.on_expired(std::exchange(request.origin, {}).session);
      call.has_sequence = false;
    } else {
      avoidance_.take_refusal(call, send->parts_to_avoid, clock_.steady());
    }
    return enqueue(call);
  }
  if (send != nullptr && (code == errc::ok ? send->parts_to_pass : call.address.avoided_parts) != 0)
    avoidance_.take_suggestion(call.address.queue, code == errc::ok ? send->parts_to_pass : 0,
                               clock_.steady());
  // A shard allows for an earlier attempt, but the router may have ended the request before any shard had it.
  if (call.sent_before) request.error = node::result_of_both_attempts(request, std::move(request.error));
  calls_.finish(call, done);
}

/// Queues a call that the end of its node has interrupted for the next host, or fails it if it cannot be
/// repeated.
void CallDispatcher::repeat_interrupted(PendingCall& call, bool is_closed, node::Done& done) {
  call.sent = !was_refused_by_close(call);
  const bool repeats = call.may_resend() && !is_closed;
  if (!repeats && call.request->error == errc::ok) return calls_.finish(call, done);
  call.sent_before = std::exchange(call.sent, false) || call.sent_before;
  if (repeats) {
    restore_address(call);
    return enqueue(call);
  }
  const errc cause = is_closed ? errc::closed : errc::unreachable;
  calls_.fail_unanswered(call, call.cancel_code != errc::ok ? call.cancel_code : cause, done);
}

void CallDispatcher::reclaim_direct(bool is_closed, node::Done& done) {
  is_direct_ = false;
  calls_.for_each([&](PendingCall& call) {
    if (!call.is_direct) return;
    call.request->direct_caller = nullptr;
    call.request->meter = nullptr;
    call.request->error = errc::node_failed;
    call.request->reply = {};  // A received message could keep a read snapshot of the tables open.
    on_direct_end(call, is_closed, done);
  });
}

/// Returns whether `pacer_` applies to the call. A forwarded receive is already paced by the client that made
/// it. The client of a shared directory needs no pacing, because its server is on the same machine.
bool CallDispatcher::is_paced(const PendingCall& call) const noexcept {
  return call.request->kind == Kind::receive && !config_.forwards && config_.directory == nullptr;
}

void CallDispatcher::pace_by(const PendingCall& call, const port::Answer& answer, const ServerTime& time) {
  if (!answer.reply.grants.empty())
    pacer_.on_messages(call.request->get<node::ReceiveRequest>(), answer, time, clock_.steady());
  if (call.is_abandoned) resume_held_receives();
}

void CallDispatcher::resume_held_receives() {
  for (const std::uint64_t number : pacer_.take_held()) {
    if (PendingCall* const held = calls_.find(number)) enqueue(*held);
  }
}

std::vector<std::shared_ptr<node::SettleRequest>> CallDispatcher::on_answer(PendingCall& call,
                                                                            port::Answer&& answer,
                                                                            const ServerTime& time,
                                                                            node::Done& done) {
  PEERQ_ASSERT(call.sent);
  std::vector<std::shared_ptr<node::SettleRequest>> releases;
  if (is_paced(call)) pace_by(call, answer, time);
  // Any peer can open a session, so the answer to a session request does not show whether the server is the
  // leader.
  if (call.request->kind != Kind::session)
    was_refused_ = answer.error == errc::no_quorum || answer.error == errc::closed;
  const bool is_steered = was_refused_ && !config_.forwards && !call.is_abandoned &&
                          avoidance_.take_refusal(call, answer.parts_to_avoid, clock_.steady());
  if (call.is_abandoned) {
    // Release the messages, because nobody is waiting for them. But keep them leased if the caller can repeat
    // the receive, because the caller may already have got the same leases through such a repeat.
    const auto& grants = answer.reply.grants;
    if (!is_repeatable_by_caller(*call.request) && !call.is_deleting_receive() &&
        answer.proofs.size() == grants.size())
      releases = releases_of(grants, answer.proofs, node::shard_for_caller(*call.request), clock_.steady());
  } else if (is_steered || should_resend(call, answer)) {
    enqueue(call);
    return releases;
  } else {
    // Remember which parts the server suggests avoiding. If a send that followed a suggestion has failed, for
    // example on a full disk, clear the suggestion, so that the next sends try the other parts.
    const bool has_failed = answer.error != errc::ok;
    if (has_failed ? call.request->avoided_parts != 0 && !config_.forwards : answer.parts_to_avoid != 0)
      avoidance_.take_suggestion(call.request->queue, has_failed ? 0 : answer.parts_to_avoid,
                                 clock_.steady());
    take_answer(*call.request, std::move(answer), time);
    calls_.finish(call, done);
    return releases;
  }
  calls_.erase(call);
  return releases;
}

/// Once the server has skipped a call (answered it without executing it), it skips all later calls too, until
/// the client asks it to stop. The server confirms the stop with an answer whose number is `resume_calls`.
///
/// The skipped calls stay marked as in flight until that confirmation. They are then requeued all together,
/// and get new sequence numbers. If the connection ends first, they are all resent with their old sequence
/// numbers. Old and new numbers are thus not mixed, and the numbers keep increasing in call order.
void CallDispatcher::on_skip(std::uint64_t number, node::Done& done) {
  if (number != resume_calls) {
    if (coalescer_.note_skipped(number)) cancels_.push_back({.number = resume_calls});
    return;
  }
  for (const std::uint64_t skipped : coalescer_.take_skipped()) {
    PendingCall* const call = calls_.find(skipped);
    if (call != nullptr && call->sent) requeue_skipped(*call, done);
  }
}

/// Requeues a skipped call, and splits it if it was coalesced. The members of a split call each need a new
/// sequence number. To keep the numbers in call order, the later skipped calls get new numbers too (S61). A
/// call keeps its sequence number only if an earlier attempt of it may have taken effect.
void CallDispatcher::requeue_skipped(PendingCall& call, node::Done& done) {
  if (call.is_abandoned) {
    resume_held_receives();
    return calls_.erase(call);
  }
  call.sent = false;
  if (call.cancel_code != errc::ok) return calls_.fail_unanswered(call, call.cancel_code, done);
  if (call.sent_before) return enqueue(call);
  if (std::exchange(call.has_sequence, false)) call.request->origin = {};
  const std::uint64_t end = call.number + call.request_count();
  calls_.split(call);
  for (std::uint64_t number = call.number; number < end; ++number) enqueue(*calls_.find(number));
}

/// Leaves the session if the answer shows that a clone uses it. Returns whether the call can then be made
/// again: none of its attempts has taken effect, and no later call has been sent that it could fall behind
/// (S61).
bool CallDispatcher::yield_to_clone(const PendingCall& call, const port::Answer& answer) {
  if (!call.has_sequence || config_.forwards) return false;
  if (!call.is_send && !is_forgotten(answer)) return false;
  const auto later = node::LaterNumber::of(answer.reply);
  const bool is_last = session_.is_last(call);
  return session_.on_later_number(call.request->origin.session, later.number) && is_last &&
         !later.may_be_applied;
}

/// Returns true if the call is to be resent, and prepares it for that attempt. Otherwise returns false, and
/// replaces the answer's error by the error that the caller is to see.
bool CallDispatcher::should_resend(PendingCall& call, port::Answer& answer) {
  Error& error = answer.error;
  const bool is_cancelled = call.cancel_code != errc::ok;
  if (answer.reply.count != 0 && yield_to_clone(call, answer) && !is_cancelled) {
    call.request->origin = {};
    call.has_sequence = call.sent = call.sent_before = false;
    return true;
  }
  if (error.code == errc::ok) return false;
  if (!is_cancelled && error.code == errc::cancelled) {
    const bool is_displaced = !call.is_recalled && is_displaced_by_late_copy(call, calls_, attempt_prefix_);
    // If the callers of two clients choose the same attempt id, their resent receives could displace each
    // other for ever. Clearing `sent_before` ends that cycle: without the flag, `is_displaced_by_late_copy`
    // returns false for an attempt id that the caller chose, so the receive is not resent again.
    if (is_displaced && !call.is_deleting_receive()) call.sent_before = false;
    if (is_displaced || call.is_recalled) {
      call.is_recalled = call.sent = false;
      return true;
    }
  }
  const bool is_final = is_forgotten(answer) || is_leaders_verdict(*call.request, answer, clock_.steady());
  if (config_.forwards && !is_final) {
    const bool retries = backoff_.should_retry(call, error.code, clock_.steady());
    timer_.fire_by(backoff_.next_deadline());
    if (retries) return true;
  }
  if (call.sent_before) error = node::result_of_both_attempts(*call.request, std::move(error));
  // If the code is still `session_expired` here, no attempt of the call has taken effect, so it can be resent
  // in a new session. If an earlier attempt may have taken effect, the line above has already changed the
  // code to `outcome_unknown` (S18).
  const bool needs_new_session = call.has_sequence && error.code == errc::session_expired;
  const bool had_no_effect =
      needs_new_session || error.code == errc::cancelled || error.code == errc::no_quorum;
  if (is_cancelled && had_no_effect) error = call.cancel_code;
  if (is_cancelled || !needs_new_session) return false;
  session_.on_expired(call.request->origin.session);
  call.request->origin = {};
  call.has_sequence = call.sent = false;
  return true;
}

void CallDispatcher::recall_long_polls() {
  calls_.for_each([this](PendingCall& call) {
    if (!call.is_long_poll() || !call.sent || call.is_abandoned || call.cancel_code != errc::ok) return;
    call.is_recalled = true;
    const bool may_ask_again = node::is_repeatable(*call.request) || call.request->origin.session.value != 0;
    cancels_.push_back({call.number, may_ask_again});
  });
}

bool CallDispatcher::is_repeatable_by_caller(const Request& request) const {
  if (!node::is_repeatable(request)) return false;
  return request.origin.session.value != 0 ||
         !request.get<node::ReceiveRequest>().attempt_id.starts_with(attempt_prefix_);
}

void CallDispatcher::requeue_all(node::Done& done) {
  sendable_.clear();
  unsequenced_.clear();
  cancels_.clear();
  coalescer_.take_skipped();
  pacer_.take_held();
  backoff_.on_disconnect();
  const errc no_server = config_.forwards ? errc::no_quorum : errc::unreachable;
  calls_.for_each([&](PendingCall& call) {
    if (call.is_direct) return;
    if (call.is_abandoned && is_paced(call)) pacer_.on_answer_lost();
    if (call.is_abandoned) return calls_.erase(call);
    const bool may_resend = call.may_resend();
    call.sent_before = call.sent_before || call.sent;
    call.sent = false;
    if (may_resend) return enqueue(call);
    calls_.fail_unanswered(call, call.cancel_code != errc::ok ? call.cancel_code : no_server, done);
  });
}

/// A send that must keep its order is not failed here if it may already have reached a server. Such a send
/// can still take effect until its deadline. If it failed now, its caller would make the next send, which
/// could overtake it (S61).
void CallDispatcher::give_up(const Error& error, node::Done& done) {
  calls_.for_each([&](PendingCall& call) {
    if (call.is_abandoned || !node::fails_if_shard_is_down(*call.request)) return;
    const bool keeps_order = node::sends_messages(*call.request) && !call.request->is_unordered;
    if (keeps_order && (call.sent || call.sent_before)) return;
    call.request->is_shard_down = true;
    fail_forwarded(call, error, done);
  });
}

/// Works like `CallTable::fail_unanswered`, but keeps the error's detail, which names the shard or the peer
/// that stores the queue.
void CallDispatcher::fail_forwarded(PendingCall& call, const Error& error, node::Done& done) {
  const bool may_be_applied = (call.sent || call.sent_before) && node::may_change(*call.request);
  calls_.fail(call, may_be_applied ? node::unanswered_change(error) : error, done);
}

node::Done CallDispatcher::withdraw() {
  node::Done requests;
  calls_.fail_all(errc::closed, requests);
  for (const auto& request : requests)
    request->may_have_happened = std::exchange(request->error, {}).code == errc::outcome_unknown;
  sendable_.clear();
  unsequenced_.clear();
  session_.forget();
  return requests;
}

ClientSession::Requests CallDispatcher::maybe_open_session() {
  if (unsequenced_.empty() || session_.can_assign(calls_) || session_.is_opening()) return {};
  return session_.open(SessionId(config_.entropy->number() | 1U), calls_, clock_.steady());
}

/// Calls that need a session are never sent without one, so they fail if the server refuses to open the
/// session. If the server did not answer, they stay queued until a later attempt opens a session or their
/// deadlines pass. A delete that has only waited for its turn goes on without a session.
bool CallDispatcher::on_session_reply(SessionId id, const Error& error, node::Done& done) {
  const auto result = session_.on_reply(id, error);
  if (!result) return false;
  const errc code = result->code;
  const bool is_unanswered =
      code == errc::timeout || code == errc::unreachable || code == errc::outcome_unknown;
  if (code == errc::ok || is_unanswered) return true;
  for (const std::uint64_t number : std::exchange(unsequenced_, {})) {
    PendingCall* const call = calls_.find(number);
    if (call == nullptr || call->is_abandoned) continue;
    if (needs_sequence(*call->request)) {
      calls_.fail(*call, *result, done);
    } else {
      enqueue(*call);
    }
  }
  return true;
}

void CallDispatcher::expire(SteadyTime now, const Error& error, node::Done& done) {
  if (next_expiry_ > now) return;
  next_expiry_ = SteadyTime::never();
  calls_.for_each([&](PendingCall& call) {
    if (call.is_abandoned || call.is_direct) return;  // The node enforces the deadline of a direct call.
    if (const SteadyTime at = expires_at(call); at > now) {
      next_expiry_ = std::min(next_expiry_, at);
    } else if (config_.forwards) {
      fail_forwarded(call, forwarding_timeout(call, config_), done);
    } else {
      if (call.sent && is_paced(call)) pacer_.on_abandoned();
      calls_.fail_unanswered(call, error, done);
    }
  });
}

/// Returns the time at which the call fails if it is still unanswered. This is normally the request's
/// deadline. But if a forwarding peer cannot send a receive for lack of a leader, the receive fails earlier,
/// soon after its wait time has ended (S48).
SteadyTime CallDispatcher::expires_at(const PendingCall& call) const {
  const Request& request = *call.request;
  if (!call.members.empty()) return latest_deadline_of(call.members);
  if (!call.sent && call.send_by < request.deadline) return call.send_by;
  if (!config_.forwards || call.sent || request.kind != Kind::receive) return request.deadline;
  const SteadyTime wait_until = request.get<node::ReceiveRequest>().wait_until;
  if (wait_until == SteadyTime()) return request.deadline;
  return std::min(request.deadline, wait_until + election_patience);
}

bool CallDispatcher::resume_deferred(SteadyTime now) {
  const std::vector<std::uint64_t> numbers = backoff_.take_deferred(now);
  for (const std::uint64_t number : numbers) {
    if (PendingCall* const call = calls_.find(number)) enqueue(*call);
  }
  return !numbers.empty();
}

CallDispatcher::Blocked CallDispatcher::take_blocked(SteadyTime now) {
  Blocked out;
  calls_.for_each([&](PendingCall& call) {
    if (!call.sent || call.is_abandoned || call.request->wait_observer == nullptr) return;
    call.slow_since = std::min(call.slow_since, now);
    if (now - call.slow_since < blocked_after) return;
    out.emplace_back(std::exchange(call.request->wait_observer, nullptr), call.request->call_number);
  });
  return out;
}

}  // namespace peerq::remote
