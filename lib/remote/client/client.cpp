// Calls: how they begin and how they end.

#include "remote/client/client.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "node/order_gate.hpp"
#include "node/retries.hpp"
#include "remote/client/calls.hpp"

namespace peerq::remote {

namespace {

using node::Kind;
using node::Request;

/// A session that cannot be closed in this time ends 10 minutes later by itself.
constexpr auto session_close_time = std::chrono::seconds(1);
/// Of a peer, before it asks again who did not serve.
constexpr auto rest_time = std::chrono::milliseconds(20);

/// That is the last word of who serves, with its reason. Who does not serve gives none.
bool would_cost_majority(const Request& request, const Error& error) {
  return request.kind == Kind::change_members && error.code == errc::no_quorum && !error.detail.empty();
}

bool is_lost_delivery(const Request& request) {
  return request.kind == Kind::receive && static_cast<const node::ReceiveRequest&>(request).erase;
}

/// Whether it is a receive that its caller has named, by attempt id or session number, and so may repeat here
/// or at another peer to get the same leases (S21). This client's own attempt ids begin with `own_prefix`.
bool is_named_by_caller(const Request& request, const std::string& own_prefix) {
  if (!node::is_repeatable(request)) return false;
  return request.origin.session.value != 0 ||
         !static_cast<const node::ReceiveRequest&>(request).attempt_id.starts_with(own_prefix);
}

/// What a send holds in memory: a small one little more than its request. Who calls and blocks is not
/// counted: there are no more of these than threads.
std::uint64_t waiting_bytes_of(const Request& request) {
  if (request.kind != Kind::send || request.holds_caller) return 0;
  const auto& send = static_cast<const node::SendRequest&>(request);
  return sizeof(send) + send.payload_bytes + sizeof(engine::SendItem) * send.items.size();
}

}  // namespace

Client::Client(node::Surroundings surroundings, ClientConfig config)
    : Service(std::move(surroundings)), config_(std::move(config)) {
  random_.seed(static_cast<std::minstd_rand::result_type>(config_.entropy->number()));
  attempt_prefix_ = fmt::format("{:016x}-", config_.entropy->number());
  if (config_.addresses.empty()) last_error_ = {errc::unreachable, "no server has answered"};
}

void Client::submit(std::shared_ptr<Request> request) {
  Done done;
  {
    const std::lock_guard lock(mutex_);
    if (Error refused = admit(request, done); refused.code != errc::ok) {
      // It may come from here, where its answer was lost.
      if (request->may_have_happened)
        refused = {errc::outcome_unknown, refused.text() + "; an earlier attempt may have taken effect"};
      request->error = std::move(refused);
      done.push_back(std::move(request));
    }
  }
  node::complete(executor(), done);
  send_waiting();
}

/// Under the lock.
Error Client::admit(const std::shared_ptr<Request>& request, Done& done) {
  if (stage_ == Stage::closed) return errc::closed;
  if (request->cancelled) return errc::cancelled;
  if (request->kind == Kind::call_at) {
    const SteadyTime at = static_cast<const node::CallAtRequest&>(*request).at;
    if (at <= clock().steady()) return done.push_back(request), Error();
    timers_.emplace(at, request);
    arm(at);
    return {};
  }
  if (closing_) return errc::closed;
  if (Error error = check_waiting(*request); error.code != errc::ok) return error;
  begin(request);
  return {};
}

/// Under the lock. Whether another send may wait for the server.
Error Client::check_waiting(const Request& request) const {
  if (waiting_bytes_ < config_.max_waiting_bytes || waiting_bytes_of(request) == 0) return {};
  return {errc::limit_exceeded, std::to_string(waiting_bytes_) +
                                    " bytes of messages are waiting for the server, and the limit is " +
                                    std::to_string(config_.max_waiting_bytes) +
                                    "; wait for earlier calls to finish"};
}

/// Under the lock.
void Client::begin(const std::shared_ptr<Request>& request) {
  const std::uint64_t number = next_call_++;
  request->sent_number = number;
  Open& open = calls_[number];
  open.request = request;
  open.sent_before = request->may_have_happened;
  open.waiting_bytes = waiting_bytes_of(*request);
  waiting_bytes_ += open.waiting_bytes;
  enqueue(number, open);
  watch_server();
}

/// Under the lock.
Client::Calls::iterator Client::forget(Calls::iterator call) {
  waiting_bytes_ -= call->second.waiting_bytes;
  return calls_.erase(call);
}

void Client::call(const std::shared_ptr<Request>& request) {
  request->holds_caller = true;
  submit(request);
  node::await_end(executor(), *request, [this] { abandon(); });
}

void Client::await_word(std::atomic<std::uint32_t>& word) {
  while (word.load(std::memory_order_acquire) == 0) {
    executor().wait(word, 0, SteadyTime::never());
    if (word.load(std::memory_order_acquire) == 0) abandon();
  }
}

/// The server decides what was faster. Without one, what was never sent is as if it had not been asked.
void Client::cancel(std::shared_ptr<Request> target) { end(target, errc::cancelled); }

void Client::cancel(const node::CancelRequest& cancel) {
  end(cancel.target, errc::cancelled, cancel.may_ask_again);
}

void Client::end(const std::shared_ptr<Request>& target, errc code, bool may_ask_again) {
  Done done;
  {
    const std::lock_guard lock(mutex_);
    const std::uint64_t number = target->sent_number;
    const auto found = calls_.find(number);
    if (found == calls_.end()) target->cancelled = true;  // it has ended, or comes yet
    if (found == calls_.end() || found->second.given_up) return;
    Open& open = found->second;
    if (!open.sent || stage_ != Stage::ready) {
      finish(number, error_of(open, code), done);
    } else if (open.ends_with == errc::ok) {
      open.ends_with = code;
      to_cancel_.push_back({number, may_ask_again});
    }
  }
  if (!done.empty()) tell_progress();
  node::complete(executor(), done);
  send_waiting();
}

/// What a call without an answer ends with: `unsent` when it was certainly not made.
Error Client::error_of(const Open& open, Error unsent) {
  const bool may_be_made = open.sent || open.sent_before;
  if (!may_be_made || !node::may_change(*open.request)) return unsent;
  return {errc::outcome_unknown,
          std::string(name_of(unsent.code))
              .append(" before the server answered; the operation may have taken effect")};
}

/// Whether a call without an answer is made at the next connection. Its caller still wants it; and messages
/// that the lost answer brought come again, or are not lost without a word (S69).
bool Client::may_go_again(const Open& open) {
  const bool remembered = open.request->origin.session.value != 0;
  const bool is_harmless = !is_lost_delivery(*open.request) && !open.goes_once;
  return open.ends_with == errc::ok && (!open.sent || remembered || is_harmless);
}

/// Under the lock. What went out stays until its answer comes, so that messages in it can be given back.
void Client::finish(std::uint64_t number, Error error, Done& done) {
  const auto found = calls_.find(number);
  Open& open = found->second;
  open.request->error = std::move(error);
  done.push_back(open.request);
  open.given_up = true;
  const bool answer_comes = open.sent && stage_ == Stage::ready && open.request->kind == Kind::receive;
  if (!answer_comes) forget(found);
}

void Client::answered(std::uint64_t link, port::Answer&& answer) {
  Done done;
  std::shared_ptr<Request> lost;
  port::Answer unclaimed;
  bool closing = false;
  {
    const std::lock_guard lock(mutex_);
    const auto found = calls_.find(answer.number);
    if (link != link_ || found == calls_.end()) return;
    Open& open = found->second;
    heard_at_ = clock().steady();
    health_.reacted();
    health_.call_answered();
    if (way_.is_logged_in) arm(heard_at_);
    if (open.given_up) {
      lost = std::move(open.request);
      unclaimed = std::move(answer);
    } else if (!goes_again(answer.number, open, answer.error)) {
      take_answer(*open.request, std::move(answer), server_time_);
      done.push_back(std::move(open.request));
    }
    if (lost != nullptr || !done.empty()) forget(found);
    closing = closing_;
  }
  if (lost != nullptr) give_back(*lost, unclaimed);
  if (closing) tell_progress();
  node::complete(executor(), done);
  send_waiting();
}

/// S18: the session of this client has ended. A first try was not made, and goes again in a new one; of a
/// repeated one nobody knows any more.
bool Client::goes_again(std::uint64_t number, Open& open, Error& error) {
  if (open.is_recalled && open.ends_with == errc::ok && error.code == errc::cancelled) {
    open.is_recalled = open.sent = false;
    return enqueue(number, open), true;
  }
  if (!would_cost_majority(*open.request, error) && rests(number, open, error.code)) return true;
  if (open.sent_before) error = node::told_of_both_tries(*open.request, std::move(error));
  const bool was_not_made = error.code == errc::cancelled || error.code == errc::no_quorum;
  if (was_not_made && open.ends_with != errc::ok) error = open.ends_with;
  if (!open.numbered || error.code != errc::session_expired) return false;
  if (open.ends_with != errc::ok) return error = open.ends_with, false;
  if (open.request->origin.session == session_.id) session_.open = false;
  open.request->origin = {};
  open.numbered = false;
  open.sent = false;
  enqueue(number, open);
  return true;
}

/// Of a peer: whoever was asked does not serve, or no longer. What it did not make goes again, and what it
/// may have made as after a break.
bool Client::rests(std::uint64_t number, Open& open, errc code) {
  if (!config_.forwards) return false;
  if (code == errc::no_quorum && node::OrderGate::concerns(*open.request)) {
    renew_at_ = std::min(renew_at_, clock().steady() + rest_time);
    arm(renew_at_);
  }
  if (open.ends_with != errc::ok) return false;
  const bool may_be_made = code == errc::outcome_unknown || code == errc::node_failed;
  if (may_be_made ? !may_go_again(open) : code != errc::no_quorum && code != errc::closed) return false;
  open.sent_before = open.sent_before || may_be_made;
  open.sent = false;
  rest_until_[open.request->shard.value] = clock().steady() + rest_time;
  enqueue(number, open);
  return true;
}

/// Releases messages that nobody waits for any more (S23), unless a repetition may hold the same leases.
void Client::give_back(const Request& request, const port::Answer& answer) {
  if (is_named_by_caller(request, attempt_prefix_)) return;
  if (is_lost_delivery(request) || answer.proofs.size() != answer.reply.grants.size()) return;
  for (auto& release : releases_of(answer.reply.grants, answer.proofs, request.shard, clock().steady()))
    submit(std::move(release));
}

/// Under the lock.
void Client::end_all(errc code, Done& done) {
  for (auto& [number, open] : calls_) {
    if (open.given_up) continue;
    open.request->error = error_of(open, code);
    done.push_back(std::move(open.request));
  }
  calls_.clear();
  waiting_bytes_ = 0;
  for (auto& [at, timer] : timers_) {
    timer->error = errc::closed;
    done.push_back(std::move(timer));
  }
  timers_.clear();
}

Result<void> Client::close(SteadyTime deadline) {
  {
    Way way;  // it is not worth the time any more
    const std::lock_guard lock(mutex_);
    closing_ = true;
    std::swap(way, way_);
  }
  send_waiting();
  const bool all = end_calls(deadline);
  if (all) {
    close_sessions();
    await_calls(std::min(deadline, clock().steady() + session_close_time));
  }
  std::shared_ptr<port::Connection> connection;
  {
    const std::lock_guard lock(mutex_);
    connection = connection_;
  }
  if (connection != nullptr) connection->close();
  abandon();
  return all ? Result<void>() : Result<void>(errc::timeout);
}

/// Who only waits is sent away; what changes something may end. When the server has everything and says
/// nothing for a quarter of the time, what is left are senders that wait for room.
bool Client::end_calls(SteadyTime deadline) {
  send_away(false);
  const auto patience = (deadline - clock().steady()) / 4;
  for (bool stalled = false; !stalled;) {
    const std::uint32_t seen = progress_.load(std::memory_order_acquire);
    if (await_calls(std::min(deadline, clock().steady() + patience))) return true;
    if (clock().steady() >= deadline) return false;
    stalled = seen == progress_.load(std::memory_order_acquire) && has_sent_all();
  }
  send_away(true);
  return await_calls(deadline);
}

bool Client::has_sent_all() {
  const std::lock_guard lock(mutex_);
  return stage_ == Stage::ready && connection_->unsent_bytes() == 0 &&
         std::all_of(calls_.begin(), calls_.end(), [](const auto& call) { return call.second.sent; });
}

void Client::send_away(bool senders) {
  std::vector<std::shared_ptr<Request>> waiting;
  {
    const std::lock_guard lock(mutex_);
    for (const auto& [number, open] : calls_) {
      const bool waits = is_long_poll(*open.request) || (senders && open.request->kind == Kind::send);
      if (!open.given_up && waits) waiting.push_back(open.request);
    }
  }
  // The clients of a peer that closes repeat their receives at another one.
  for (const auto& request : waiting)
    end(request, errc::closed, config_.forwards && is_named_by_caller(*request, attempt_prefix_));
}

/// Calls have ended without an answer: `close` may wait for them.
void Client::tell_progress() {
  progress_.fetch_add(1, std::memory_order_release);
  executor().wake(progress_);
}

/// Whether every call had its answer by `deadline`.
bool Client::await_calls(SteadyTime deadline) {
  for (;;) {
    const std::uint32_t seen = progress_.load(std::memory_order_acquire);
    {
      const std::lock_guard lock(mutex_);
      if (calls_.empty() || stage_ == Stage::closed) return true;
    }
    if (clock().steady() >= deadline) return false;
    executor().wait(progress_, seen, deadline);
  }
}

void Client::abandon() {
  Done done;
  Way way;
  ServerSearch::Connections candidates;
  std::shared_ptr<port::Connection> connection;
  {
    const std::lock_guard lock(mutex_);
    stage_ = Stage::closed;
    candidates = search_.stop();
    link_ = ++links_;
    connection = std::move(connection_);
    std::swap(way, way_);
    end_all(errc::closed, done);
  }
  end_first_connect();
  node::complete(executor(), done);
}

/// The transports end here and not with the last pointer to this client, which one of their threads may hold.
void Client::shut() {
  abandon();
  std::vector<std::shared_ptr<port::Transport>> transports;
  const std::lock_guard lock(mutex_);
  transports.swap(config_.transports);
}

/// Told by its checksum when it is read here: the server's disk, its memory or the way between is at fault.
void Client::report_damage(ShardId, Error damage) {
  observer().log(LogLevel::error, "received a damaged message from the server: " + damage.text());
}

}  // namespace peerq::remote
