#include "remote/client/client.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <utility>
#include <variant>

#include "call/batches.hpp"
#include "call/completion.hpp"
#include "call/guard/adapters.hpp"
#include "os/process_id.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/port/signals.hpp"
#include "remote/client/calls.hpp"
#include "remote/client/direct_requests.hpp"
#include "remote/encodings.hpp"
#include "remote/forwarding.hpp"
#include "remote/frame_limits.hpp"
#include "remote/transport_for.hpp"

namespace peerq::remote {

namespace {

using node::Kind;
using node::Request;

/// How long `close` waits for the server to close the client's sessions. A session that stays open expires 10
/// minutes later.
constexpr auto session_close_time = std::chrono::seconds(1);
/// The client holds calls back while the connection has more than this many unsent bytes, so that the
/// connection's own limit on unsent bytes is never reached.
constexpr std::size_t calls_unsent_max = 16 * 1024 * 1024;
static_assert(calls_unsent_max + CallBatch::large_calls_max * peer_frame_bytes_max +
                  CallBatch::calls_max * 2 * CallBatch::small_send_bytes_max <
              port::ConnectionLimits().unsent_bytes_max);
/// The size limit for an answer. It leaves room for the most data that a receive may ask for.
constexpr std::size_t answer_bytes_max = limits::receive_bytes_max + 8 * 1024 * 1024;

/// Extends the wait of a receive. Use this only if the caller would repeat the receive until it gets a
/// message. The longer wait avoids those repeats, each of which costs as much traffic as two pings.
void prolong_wait(node::ReceiveRequest& receive) {
  constexpr auto extension = std::chrono::hours(1);
  receive.wait_until = receive.wait_until + extension;
  receive.deadline = receive.deadline + extension;
  receive.is_prolonged = true;
}

/// Returns whether `close` must wait for the call. `close` does not wait for the request that opens this
/// client's own session, because that request matters only to the calls that need the session, and `close`
/// waits for those calls.
bool is_awaited_at_close(const PendingCall& call) {
  const Request& request = *call.request;
  if (request.is_of_consumer && !request.holds_caller) return false;
  const auto* session = request.as<node::SessionRequest>();
  if (session != nullptr && request.caller == 0 && session->verb == node::SessionRequest::Verb::open)
    return false;
  return call.is_abandoned || !request.is_background;
}

}  // namespace

Client::Client(node::Environment environment, ClientConfig config)
    : Service(std::move(environment)),
      config_(std::move(config)),
      timer_([this](SteadyTime at) {
        executor().set_timer(this, at, [weak = weak_from_this()] {
          if (const auto self = weak.lock()) self->on_timer();
        });
      }),
      random_(static_cast<std::minstd_rand::result_type>(config_.entropy->number())),
      dispatcher_(config_, clock(), timer_),
      connections_(config_, clock(), timer_, random_, dispatcher_,
                   [this](const ClientLink& link, Milliseconds timeout) { return dial(link, timeout); }) {}

template <class Change>
void Client::update(Change change) {
  ClientEffects effects;
  {
    const std::lock_guard lock(mutex_);
    change(effects);
  }
  perform(effects);
}

void Client::perform(ClientEffects& effects) {
  for (const auto& connection : effects.cancel) {
    if (connection != nullptr) connection->cancel();
  }
  if (effects.ends_first_connect) {
    first_connect_ended_.store(1, std::memory_order_release);
    executor().wake(first_connect_ended_);
  }
  if (effects.made_progress) {
    progress_.fetch_add(1, std::memory_order_release);
    executor().wake(progress_);
  }
  node::complete(executor(), effects.done);
  if (effects.flushes) flush();
}

// Calls.

void Client::submit(std::shared_ptr<Request> request) {
  if (config_.directory != nullptr && submit_direct(request)) return;
  const bool is_batched = node::SubmitBatch::is_open() && !request->holds_caller;
  bool flushes = false;
  update([&](ClientEffects& effects) {
    Error error = admit(request, effects.done);
    if (error.code == errc::ok) {
      flushes = !dispatcher_.may_linger(*request);
      return;
    }
    // The request may be a resubmission: `withdraw` returns requests that were sent but never answered.
    if (request->may_have_happened)
      error = {errc::outcome_unknown, error.text() + "; an earlier attempt may have taken effect"};
    request->error = std::move(error);
    effects.done.push_back(std::move(request));
  });
  if (!flushes) return;
  if (is_batched) {
    node::SubmitBatch::defer(this, [self = shared_from_this()](bool) { self->flush(); });
  } else {
    flush();
  }
}

Error Client::admit(const std::shared_ptr<Request>& request, node::Done& done) {
  if (is_closed()) return errc::closed;
  if (request->cancelled) return errc::cancelled;
  if (request->kind == Kind::notification) {
    done.push_back(request);
    return {};
  }
  if (is_closing_) return errc::closed;
  if (Error error = dispatcher_.calls().check_capacity(*request); error.code != errc::ok) return error;
  auto* const receive = request->as<node::ReceiveRequest>();
  if (receive != nullptr && receive->may_wait_longer && connections_.is_dormant()) prolong_wait(*receive);
  dispatcher_.add(request);
  if (receive != nullptr) {
    connections_.on_long_poll_added(receive->wait_until);
  } else {
    connections_.on_call_added();
  }
  return {};
}

void Client::add_session_calls(const ClientSession::Requests& requests) {
  for (const auto& request : requests) {
    request->inline_done = true;
    request->on_done = [weak = weak_from_this(), id = request->session](Request& ended) {
      const auto self = weak.lock();
      if (self == nullptr) return;
      self->update([&](ClientEffects& effects) {
        effects.flushes = self->dispatcher_.on_session_reply(id, ended.error, effects.done);
        effects.made_progress = !effects.done.empty();
      });
    };
    dispatcher_.add(request);
    connections_.on_call_added();
  }
}

void Client::call(const std::shared_ptr<Request>& request) {
  request->holds_caller = true;
  if (has_own_node_ && request->shard == memory_shard) {
    // Blocking signals, as below, would take a third of the time of a direct call to a `memory` queue.
    if (send_to_memory(request)) return;
    submit(request);
  } else if (config_.directory == nullptr || !os::is_main_thread()) {
    submit(request);
  } else {
    // Block signals during `submit`. If a signal handler called `exit` here, the exit would close the client
    // and wait forever for the locks that `submit` holds. Only the main thread blocks signals, because
    // blocking costs two system calls, and Linux prefers the main thread when it delivers a process's
    // signals.
    const port::SignalsBlocked blocked;
    submit(request);
  }
  node::await_end(executor(), *request, [this] { abandon(); });
}

void Client::await_word(std::atomic<std::uint32_t>& word) {
  while (word.load(std::memory_order_acquire) == 0) {
    executor().wait(word, 0, SteadyTime::never());
    if (word.load(std::memory_order_acquire) == 0) abandon();
  }
}

void Client::end_call(Request& request, errc code, bool may_ask_again) {
  std::shared_ptr<OwnNode> own;
  node::RequestPointer direct;
  update([&](ClientEffects& effects) {
    const bool is_pending = dispatcher_.cancel(request, code, may_ask_again, effects.done);
    const PendingCall* const call = is_pending ? dispatcher_.find(request.sent_number) : nullptr;
    if (call != nullptr && call->is_direct) {
      own = own_node_;
      direct = call->request;
      return;
    }
    effects.flushes = is_pending;
    effects.made_progress = !effects.done.empty();
    // The server now owes an answer to the cancellation, so the client must detect a dead connection as
    // quickly as it does after a new call.
    if (effects.flushes && effects.done.empty()) connections_.on_call_added();
  });
  if (own != nullptr) own->cancel({std::move(direct), may_ask_again});
}

void Client::flush() {
  {
    const std::lock_guard lock(mutex_);
    if (std::exchange(is_flushing_, true)) return;
  }
  send_unsent();
}

/// Sends calls until none is left, and clears `is_flushing_`, which the calling thread must have set.
void Client::send_unsent() {
  std::unique_lock encoding(encode_mutex_, std::defer_lock);
  if (config_.forwards) encoding.lock();
  ClientEffects effects;
  for (Outgoing next = next_outgoing(effects.done); next.connection != nullptr || next.own_node != nullptr;
       next = next_outgoing(effects.done)) {
    send(next);
  }
  if (encoding) encoding.unlock();
  effects.made_progress = !effects.done.empty();
  if (effects.made_progress) perform(effects);
}

void Client::send(const Outgoing& outgoing) {
  const CallBatch& batch = outgoing.batch;
  if (outgoing.own_node != nullptr) return outgoing.own_node->submit_all(batch);
  const SteadyTime now = clock().steady();
  std::vector<std::vector<SharedBytes>> frames;
  frames.reserve(batch.calls.size() + batch.cancels.size());
  for (const auto& [number, request] : batch.calls) {
    port::Call call = call_of(*request, number, now, outgoing.server_time, proofs_);
    if (config_.forwards) call.principal = request->origin.principal;
    if (config_.spread_shard != ShardId()) call.shard = config_.spread_shard;
    frames.push_back(config_.protocol->encode(call));
  }
  for (const port::CancelCall& cancel : batch.cancels) frames.push_back(config_.protocol->encode(cancel));
  // A failed write can be ignored, because the connection then ends, and its calls are requeued.
  (void)outgoing.connection->send_all(frames);
}

/// Returns the next batch to send. If nothing can be sent, clears `is_flushing_` and returns an empty
/// `Outgoing`.
Client::Outgoing Client::next_outgoing(node::Done& refused) {
  const std::lock_guard lock(mutex_);
  PEERQ_ASSERT(is_flushing_);
  const bool is_direct = dispatcher_.is_direct();
  if (dispatcher_.has_unsent() && (is_direct || connections_.connector().is_ready())) {
    const ClientLink& link = connections_.connector().link();
    add_session_calls(dispatcher_.maybe_open_session());
    // Calls that are held back here are not forgotten: `flush` runs again in `on_writable`, when the client's
    // attempt to switch to the leader ends, and when a node that this process has closed returns a call. The
    // calls that such a node still has may have to be resent, and no newer call may overtake them (S61).
    const bool holds_calls =
        !is_direct && (dispatcher_.direct_count() != 0 || link.id == closed_link_ ||
                       connections_.holds_calls() || link.connection->unsent_bytes() > calls_unsent_max);
    CallBatch batch = dispatcher_.take_batch(link, holds_calls, refused);
    if (is_direct && !batch.calls.empty()) {
      own_node_->expect(batch.calls.size());
      return {std::move(batch), nullptr, {}, own_node_};
    }
    if (!batch.calls.empty() || !batch.cancels.empty())
      return {std::move(batch), link.connection, link.server_time, nullptr};
  }
  is_flushing_ = false;
  return {};
}

/// Handles one answer. Normally the answered request is completed at once. During a burst (answers that
/// arrived together), it is added to `answered_` instead, and `on_burst_end` completes the whole list.
void Client::on_answer(std::uint64_t link, port::Answer& answer) {
  ClientEffects effects;
  // If the call was abandoned, it may be the last owner of its request. This pointer keeps the request from
  // being destroyed under the lock.
  std::shared_ptr<Request> abandoned;
  {
    std::unique_lock lock(mutex_);
    const ClientLink& current = connections_.connector().link();
    PendingCall* const call = dispatcher_.find(answer.number);
    // Ignore answers from an old link. Also ignore a second answer to a call, and an answer to a call that
    // was not sent on this connection; only a faulty server sends those.
    if (link != current.id || call == nullptr || !call->sent || call->is_direct) return;
    // The directory's host has failed and is about to release the directory's lock. Disconnect, so that the
    // calls are resent to the next host. Do not disconnect if the call is a backup, which can report
    // `node_failed` although the node still works.
    if (config_.directory != nullptr && answer.error == errc::node_failed &&
        !node::asks<node::RunBackupStep>(*call->request)) {
      lock.unlock();
      return on_end(link, answer.error);
    }
    // A bridge regularly reports its status with `ReportBridge`. If that query gets `auth_required`, the
    // server has removed the user that the client is logged in as. Disconnect and log in again, because a
    // user with the same name may be created later, and only a new login would find that user.
    if (answer.error == errc::auth_required && node::asks<node::ReportBridge>(*call->request)) {
      lock.unlock();
      return on_end(link, answer.error);
    }
    // The server is still running, but its node has closed. Treat this like a timeout, so that the calls are
    // resent to the next address.
    if (answer.error == errc::closed && !config_.forwards && connections_.connector().has_other_address() &&
        !node::is_for_monitor(*call->request)) {
      lock.unlock();
      return on_end(link, {errc::timeout, "the server's node has closed"});
    }
    if (call->is_abandoned) abandoned = call->request;
    const bool is_of_consumer = call->request->is_of_consumer;
    const bool is_in_burst = link == burst_link_;
    // Tell the connection manager that the server has answered. Skip that for a successful answer in a burst,
    // because `on_burst_end` tells it once for the whole burst.
    if (!is_in_burst || call->is_abandoned || answer.error.code != errc::ok) connections_.on_answer();
    const auto releases = dispatcher_.on_answer(*call, std::move(answer), current.server_time,
                                                is_in_burst ? answered_ : effects.done);
    if (is_in_burst && releases.empty()) return;
    // The requests in `releases` return the messages of an abandoned receive to their queue. Add them while
    // still holding the lock, so that a `close` that was waiting for the receive waits for the releases too.
    for (const auto& release : releases) {
      release->is_of_consumer = is_of_consumer;
      dispatcher_.add(release);
      connections_.on_call_added();
    }
    effects.made_progress = is_closing_;
  }
  effects.flushes = true;
  perform(effects);
}

void Client::on_skip(std::uint64_t link, std::uint64_t number) {
  update([&](ClientEffects& effects) {
    if (link != connections_.connector().link().id) return;
    dispatcher_.on_skip(number, effects.done);
    connections_.on_answer();
    effects.flushes = true;
    effects.made_progress = is_closing_;
  });
}

void Client::on_burst_begin(std::uint64_t link) {
  const std::lock_guard lock(mutex_);
  if (link == connections_.connector().link().id) burst_link_ = link;
}

void Client::on_burst_end(std::uint64_t link) {
  update([&](ClientEffects& effects) {
    if (link != burst_link_) return;
    burst_link_ = 0;
    effects.done.swap(answered_);
    if (!effects.done.empty() && link == connections_.connector().link().id) connections_.on_answer();
    effects.made_progress = is_closing_;
    effects.flushes = dispatcher_.has_unsent();
  });
}

// Direct calls.

/// A second receive would hide a round trip, which a direct call does not have.
std::size_t Client::standing_receives() const noexcept { return has_own_node_ ? 1 : 2; }

/// Returns whether a new request may go to the node in this process at once, and overtakes no call.
bool Client::may_skip_queues() const noexcept {
  return dispatcher_.is_direct() && !is_flushing_ && !is_closing_ && !dispatcher_.has_unsent();
}

/// Makes a blocking send to a `memory` queue of the node in this process. The call needs no place in the
/// table if it cannot be cancelled, because its messages would not outlive the node. Returns false if the
/// request is of another kind or has had no effect, and must take the usual way.
bool Client::send_to_memory(const node::RequestPointer& request) {
  if (request->kind != Kind::send || request->coalescing == node::Coalescing::never ||
      request->origin.session != SessionId())
    return false;
  std::unique_lock lock(mutex_);
  if (!may_skip_queues()) return false;
  const auto own = own_node_;
  ++memory_senders_;
  lock.unlock();
  const bool has_ended = own->call(request);
  --memory_senders_;
  return has_ended;
}

/// Passes the request to the node in this process, and returns true. Returns false if the request has to take
/// its turn in the dispatcher's queues, or must be refused.
bool Client::submit_direct(node::RequestPointer& request) {
  std::unique_lock lock(mutex_);
  if (!may_skip_queues() || request->cancelled || request->kind == Kind::notification ||
      dispatcher_.calls().check_capacity(*request) != errc::ok)
    return false;
  const PendingCall* const call = dispatcher_.add_direct(request);
  if (call == nullptr) return false;
  // The node refuses a send that a higher sequence number has overtaken.
  const bool keeps_turn = is_flushing_ = call->has_sequence;
  const auto own = own_node_;
  own->expect(1);
  lock.unlock();
  own->submit(std::move(request));
  if (keeps_turn) send_unsent();
  return true;
}

/// Starts direct calls if this process is the host. It is called at a login, when no call is on a connection.
/// Returns false if the login comes too early, because a node of this process is still closing.
bool Client::find_own_node(node::Done& done) {
  if (connections_.connector().link().id == closed_link_) return false;
  HostedNode hosted = config_.directory->hosted_node();
  if (hosted.service == nullptr) return true;
  if (own_node_ == nullptr) own_node_ = OwnNode::make(shared_from_this(), hosted);
  if (own_node_ == nullptr) return true;
  if (!own_node_->is(hosted)) return false;
  has_own_node_ = true;
  own_link_ = connections_.connector().link().id;
  dispatcher_.begin_direct(
      [&service = *hosted.service](const engine::Send& send) { return service.accepts_coalesced(send); },
      done);
  return true;
}

/// The result must be destroyed after the lock is released.
std::shared_ptr<OwnNode> Client::take_unused_node() noexcept {
  if (dispatcher_.is_direct() || dispatcher_.direct_count() != 0) return nullptr;
  has_own_node_ = false;
  return std::move(own_node_);
}

bool Client::end_direct_calls() {
  std::shared_ptr<OwnNode> unused;
  const std::lock_guard lock(mutex_);
  dispatcher_.end_direct();
  // The node's server ends its connections, but the client may notice that only later. A call that it sent
  // there would count as unanswered, and fail if it cannot be repeated.
  const Connector& connector = connections_.connector();
  if (connector.link().id == own_link_ || !connector.is_ready()) closed_link_ = connector.link().id;
  unused = take_unused_node();
  return memory_senders_ != 0 || dispatcher_.calls().any_of(may_fill_memory_queue);
}

/// Takes the requests of `own` out of `finished`, and completes or requeues them.
void Client::on_direct_end(node::Done& finished, const OwnNode& own) {
  std::shared_ptr<OwnNode> unused;
  update([&](ClientEffects& effects) {
    effects.done.reserve(finished.size());
    for (node::RequestPointer& request : finished) {
      if (request->direct_caller != &own) continue;
      request->direct_caller = nullptr;
      PendingCall* const call = dispatcher_.find(std::exchange(request, nullptr)->sent_number);
      PEERQ_ASSERT(call != nullptr);
      dispatcher_.on_direct_end(*call, is_closed(), effects.done);
    }
    effects.made_progress = is_closing_;
    effects.flushes = dispatcher_.has_unsent();
    unused = take_unused_node();
  });
}

/// Takes back all calls of `own`, which an exception has stopped.
void Client::on_node_failure(const OwnNode& own) {
  {
    // This must happen even if the client has failed too, so that the node gets no call that never returns.
    const std::lock_guard lock(mutex_);
    if (own_node_.get() != &own) return;
    dispatcher_.end_direct();
  }
  node::guarded(environment().guard.get(), [&] {
    std::shared_ptr<OwnNode> unused;
    update([&](ClientEffects& effects) {
      if (own_node_.get() != &own) return;
      dispatcher_.reclaim_direct(is_closed(), effects.done);
      effects.made_progress = effects.flushes = true;
      unused = take_unused_node();
    });
  });
}

// Timers.

void Client::on_timer() {
  ClientEffects effects;
  std::shared_ptr<port::Connection> replaced;
  ConnectionManager::Actions actions;
  CallDispatcher::Blocked blocked;
  bool flushes = false;
  {
    const std::lock_guard lock(mutex_);
    if (is_closed()) return;
    const SteadyTime now = clock().steady();
    timer_.fired();
    dispatcher_.expire(now, connections_.timeout_error(), effects.done);
    replaced = connections_.maybe_switch(now, effects.done);
    flushes = dispatcher_.resume_deferred(now) || replaced != nullptr;
    flushes = dispatcher_.end_linger(now) || flushes;
    actions = connections_.poll(now);
    // Look for sends that appear to wait for capacity. Only a forwarding peer has observers to notify of such
    // sends. The search is not urgent, so it runs only when a ping is due.
    if (config_.forwards && !actions.ping.empty()) blocked = dispatcher_.take_blocked(now);
    timer_.fire_by(std::min(dispatcher_.next_deadline(), connections_.next_deadline()));
  }
  if (config_.directory != nullptr && !effects.done.empty()) {
    const std::string host = config_.directory->describe_host();
    for (const auto& expired : effects.done) expired->error.detail.append("; ").append(host);
  }
  if (replaced != nullptr) replaced->cancel();
  if (actions.silent_link != 0)
    on_end(actions.silent_link, Error(errc::timeout, "the server is not responding"));
  for (const auto& connection : actions.cancel) connection->cancel();
  for (const std::uint64_t link : actions.ping)
    send_on(link, config_.protocol->encode(
                      port::Ping{static_cast<std::uint64_t>(clock().steady().ns), actions.keep_alive_ms}));
  effects.made_progress = !effects.done.empty();
  perform(effects);
  for (const auto& [wait_observer, number] : blocked) wait_observer->waits(number, true);
  if (flushes) flush();
}

// Connections.

Result<void> Client::connect(SteadyTime deadline) {
  for (const std::string& address : config_.addresses) {
    if (transport_for(config_.transports, address) == nullptr)
      return Error(errc::invalid_argument, no_transport_text(address));
  }
  if (config_.addresses.empty()) return Error(errc::invalid_argument, "no server address was given");
  {
    const std::lock_guard lock(mutex_);
    if (is_closed()) return errc::closed;
    connections_.connect();
  }
  if (config_.directory != nullptr) return await_host(deadline);
  while (first_connect_ended_.load(std::memory_order_acquire) == 0 && clock().steady() < deadline)
    executor().wait(first_connect_ended_, 0, deadline);
  const std::lock_guard lock(mutex_);
  if (connections_.connector().is_ready()) return {};
  const Error& last = connections_.connector().last_error();
  return last.code == errc::ok ? Error(errc::timeout, "no server answered in time") : last;
}

Result<void> Client::await_host(SteadyTime deadline) {
  for (;;) {
    const std::uint32_t seen = progress_.load(std::memory_order_acquire);
    std::unique_lock lock(mutex_);
    if (connections_.connector().is_ready()) return {};
    if (is_closed()) return errc::closed;
    const Error last = connections_.connector().last_error();
    lock.unlock();
    const bool is_final = is_refusal(last.code) || last.code == errc::limit_exceeded;
    const bool is_late = clock().steady() >= deadline;
    if (Error error = config_.directory->failure(is_final || is_late); error.code != errc::ok) return error;
    if (is_final) return last;
    if (is_late) return Error(errc::timeout, config_.directory->describe_host());
    executor().wait(progress_, seen, deadline);
  }
}

void Client::redirect(std::vector<std::string> addresses) {
  update([&](ClientEffects& effects) {
    std::erase_if(addresses,
                  [this](const auto& one) { return transport_for(config_.transports, one) == nullptr; });
    if (is_closed() || std::ranges::is_permutation(addresses, connections_.connector().addresses())) return;
    effects.cancel.push_back(connections_.redirect(std::move(addresses), effects.done));
    effects.made_progress = true;
  });
}

std::vector<std::shared_ptr<Request>> Client::withdraw() {
  ClientEffects effects;
  node::Done requests;
  std::shared_ptr<port::Connection> connection;
  {
    const std::lock_guard lock(mutex_);
    if (is_closed()) return requests;
    connection = connections_.redirect({}, effects.done);
    requests = dispatcher_.withdraw();
  }
  if (connection != nullptr) connection->cancel();
  {
    const std::lock_guard encoding(encode_mutex_);
  }
  effects.made_progress = true;
  perform(effects);
  return requests;
}

ClusterId Client::cluster_id() const {
  const std::lock_guard lock(mutex_);
  return connections_.connector().link().cluster;
}

bool Client::is_connected() const {
  const std::lock_guard lock(mutex_);
  return connections_.connector().is_ready();
}

std::uint64_t Client::connection_id() const {
  const std::lock_guard lock(mutex_);
  return connections_.connector().is_ready() ? connections_.connector().link().id : 0;
}

bool Client::is_stalled() const {
  const std::lock_guard lock(mutex_);
  return connections_.is_stalled();
}

bool Client::finds_no_leader() const {
  const std::lock_guard lock(mutex_);
  return !dispatcher_.calls().empty() && (connections_.is_stalled() || dispatcher_.was_refused());
}

bool Client::has_ordered_call_of(std::uint64_t caller) const {
  const std::lock_guard lock(mutex_);
  return dispatcher_.calls().any_of(
      [caller](const PendingCall& call) { return !call.is_long_poll() && call.request->caller == caller; });
}

void Client::give_up(const Error& error) {
  update([&](ClientEffects& effects) {
    dispatcher_.give_up(error, effects.done);
    effects.made_progress = !effects.done.empty();
  });
}

void Client::connect_if_idle() {
  const std::lock_guard lock(mutex_);
  connections_.connect_if_idle();
}

/// Implements `Connector::Dial`, and runs under the lock. Holding the lock is safe, because a transport never
/// calls the connection's handler from within `dial` or `send`.
///
/// If `link` is already logged in, it is an old connection that is being reused (`SpareLinks`). Instead of
/// dialling, the function sends `restart_forwarding`, which makes the server treat the connection as new. The
/// lock keeps calls from overtaking that frame.
std::shared_ptr<port::Connection> Client::dial(const ClientLink& link, Milliseconds timeout) {
  if (link.is_logged_in) {
    const std::array frames{
        config_.protocol->encode(port::CancelCall{.number = restart_forwarding}),
        config_.protocol->encode(port::Ping{static_cast<std::uint64_t>(clock().steady().ns)})};
    (void)link.connection->send_all(frames);  // If the write fails, the connection ends.
    return link.connection;
  }
  DialHandler::Config handler{
      .link = link.id,
      .hello = {.features = config_.forwards ? 0 : feature_avoided_parts | feature_lone_server,
                .cluster = {}},
      .identification = config_.identification,
      .clock = environment().clock,
      .frame_bytes_max = answer_bytes_max};
  auto dialling = std::make_shared<DialHandler>(weak_from_this(), std::move(handler), *config_.protocol,
                                                *config_.entropy);
  // A client's address may be the name of a whole service, so each new link begins at another of its records.
  const port::DialOptions options{.timeout = timeout,
                                  .observer = environment().observer,
                                  .handshake_timeout = timeout,
                                  .rotation = config_.forwards ? 0 : link.id - 1};
  return transport_for(config_.transports, link.address)
      ->dial(link.address, options,
             std::make_shared<node::GuardedHandler>(environment().guard, std::move(dialling)));
}

std::shared_ptr<port::Connection> Client::connection_of(std::uint64_t link) {
  const std::lock_guard lock(mutex_);
  const ClientLink* const found = connections_.find(link);
  return found == nullptr ? nullptr : found->connection;
}

void Client::on_open(std::uint64_t link) {
  const std::lock_guard lock(mutex_);
  connections_.on_open(link);
}

Error Client::on_greeting(std::uint64_t link, const port::Greeting& greeting) {
  std::unique_lock lock(mutex_);
  const auto result = connections_.on_greeting(link, greeting);
  const std::string address = connections_.connector().link().address;
  lock.unlock();
  if (result == ConnectionManager::GreetingResult::unexpected)
    return {errc::peer_rejected, "a different server than expected answered at this address"};
  if (result == ConnectionManager::GreetingResult::cluster_changed) {
    observer().log(LogLevel::warning,
                   address +
                       " belongs to a different cluster than the previous server; check the "
                       "addresses, unless the cluster was restored or recovered");
  }
  return {};
}

void Client::on_welcome(std::uint64_t link, port::Welcome& welcome, SteadyTime login_sent_at) {
  if (config_.directory != nullptr) config_.directory->on_login();
  bool is_too_early = false;
  update([&](ClientEffects& effects) {
    const Connector& connector = connections_.connector();
    if (config_.directory != nullptr && link == connector.link().id && !connector.is_ready() && !is_closed())
      is_too_early = !find_own_node(effects.done);
    if (!is_too_early) connections_.on_welcome(link, welcome, login_sent_at, effects);
  });
  if (is_too_early) on_end(link, {errc::unreachable, "the previous node of this process is still closing"});
}

Error Client::on_message(std::uint64_t link, port::ProtocolMessage& message) {
  if (auto* answer = std::get_if<port::Answer>(&message)) {
    if (is_skip(*answer)) {
      on_skip(link, answer->number);
    } else {
      on_answer(link, *answer);
    }
  } else if (const auto* pong = std::get_if<port::Pong>(&message)) {
    update([&](ClientEffects& effects) { connections_.on_pong(link, *pong, effects); });
  } else if (std::holds_alternative<port::Ping>(message)) {
    update([&](ClientEffects&) { connections_.on_ping(link); });
  } else {
    return {errc::frame_invalid, "the other side sent a frame that a peerq server never sends"};
  }
  return {};
}

void Client::on_end(std::uint64_t link, const Error& why) {
  bool needs_server = false;
  update([&](ClientEffects& effects) {
    connections_.on_end(link, why, effects);
    needs_server = !is_closed() && !(is_closing_ && dispatcher_.calls().empty());
  });
  if (needs_server && config_.directory != nullptr) config_.directory->on_disconnect();
}

// Closing.

Result<void> Client::close(SteadyTime deadline) {
  update([this](ClientEffects& effects) {
    is_closing_ = effects.flushes = true;
    effects.cancel.push_back(connections_.stop_following_leader());
  });
  const bool is_drained = drain(deadline);
  if (is_drained) {
    // Close the client's sessions. A server holds only a limited number of sessions, and would otherwise keep
    // each of them for 10 minutes after its last call.
    update([this](ClientEffects& effects) {
      // Consumers have stopped by now, and each waited for its own calls while it stopped. If a consumer's
      // call is still unanswered, the server is not responding, so do not ask it to close the sessions.
      const auto is_overdue = [](const PendingCall& call) { return call.request->is_of_consumer; };
      effects.flushes = connections_.connector().is_ready() && !dispatcher_.calls().any_of(is_overdue);
      if (effects.flushes) add_session_calls(dispatcher_.close_sessions());
    });
    await_calls(std::min(deadline, clock().steady() + session_close_time));
  }
  std::unique_lock lock(mutex_);
  const auto connection = connections_.connector().link().connection;
  lock.unlock();
  abandon();  // Abandon first. Otherwise the end of the connection would cause a new dial.
  if (connection != nullptr) connection->close();
  return is_drained ? Result<void>() : Result<void>(errc::timeout);
}

/// Cancels the long polls, and waits for the other calls to finish. Returns whether all calls finished by
/// `deadline`.
///
/// A send that waits for capacity in its queue might never finish, and the server does not report such a
/// wait. The client assumes such a wait if all calls have been sent, and no answer has arrived for a quarter
/// of the total time allowed for draining. It then cancels the remaining sends too.
bool Client::drain(SteadyTime deadline) {
  end_waiting_calls(false);
  const auto patience = (deadline - clock().steady()) / 4;
  for (bool is_stuck = false; !is_stuck;) {
    const std::uint32_t seen = progress_.load(std::memory_order_acquire);
    if (await_calls(std::min(deadline, clock().steady() + patience))) return true;
    if (clock().steady() >= deadline) return false;
    const std::lock_guard lock(mutex_);
    const Connector& connector = connections_.connector();
    is_stuck = seen == progress_.load(std::memory_order_acquire) && connector.is_ready() &&
               connector.link().connection->unsent_bytes() == 0 &&
               !dispatcher_.calls().any_of([](const PendingCall& call) { return !call.sent; });
  }
  end_waiting_calls(true);
  return await_calls(deadline);
}

void Client::end_waiting_calls(bool includes_sends) {
  std::vector<std::pair<std::shared_ptr<Request>, bool>> waiting;
  {
    const std::lock_guard lock(mutex_);
    dispatcher_.calls().for_each([&](const PendingCall& call) {
      const bool waits = call.is_long_poll() || (includes_sends && node::may_wait_for_room(*call.request));
      if (call.is_abandoned || !waits) return;
      // When a forwarding peer closes, its clients repeat their receives at another peer. Tell the leader to
      // keep the leases of such a receive, so that the repeat gets the same messages.
      waiting.emplace_back(call.request,
                           config_.forwards && dispatcher_.is_repeatable_by_caller(*call.request));
    });
  }
  for (const auto& [request, may_ask_again] : waiting) end_call(*request, errc::closed, may_ask_again);
}

/// Waits for the calls that `is_awaited_at_close` selects. Returns whether they finished by `deadline`.
bool Client::await_calls(SteadyTime deadline) {
  for (;;) {
    const std::uint32_t seen = progress_.load(std::memory_order_acquire);
    {
      const std::lock_guard lock(mutex_);
      if (!dispatcher_.calls().any_of(is_awaited_at_close) || is_closed()) return true;
    }
    if (clock().steady() >= deadline) return false;
    executor().wait(progress_, seen, deadline);
  }
}

void Client::abandon() {
  Connections released;  // Releasing the last pointer to a connection cancels it.
  std::shared_ptr<OwnNode> unused;
  update([&](ClientEffects& effects) {
    timer_.stop();
    // The host closes its node next, which ends the direct calls.
    dispatcher_.end_direct();
    unused = take_unused_node();
    released = connections_.close();
    // Complete the requests of an unfinished burst now, because the client may be destroyed before the burst
    // ends.
    effects.done.swap(answered_);
    dispatcher_.fail_all(errc::closed, effects.done);
    effects.ends_first_connect = effects.made_progress = true;
  });
}

/// Releases the transports. This cannot be left to the destructor, which may run on a transport's own thread,
/// where that transport must not be destroyed.
void Client::shut() {
  if (!node::guarded(environment().guard.get(), [this] { abandon(); })) {
    Connections released;  // The exception guard has already ended the calls.
    std::shared_ptr<OwnNode> unused;
    const std::lock_guard lock(mutex_);
    if (own_node_ != nullptr && own_node_->is_idle()) unused = std::move(own_node_);
    released = connections_.close();
  }
  std::vector<std::shared_ptr<port::Transport>> transports;
  const std::lock_guard lock(mutex_);
  transports.swap(config_.transports);
}

/// Called when a message that was received from a queue has a wrong checksum. The client only logs the error.
/// It has nothing to repair, because the fault is in the server's disk or memory, or in the network.
void Client::report_damage(ShardId, Error damage) {
  observer().log(LogLevel::error, "received a damaged message from the server: " + damage.text());
}

}  // namespace peerq::remote
