#pragma once
// Decides which of a client's calls are sent, resent or failed. The code in this file does no I/O.
//
// When a connection ends, the pending calls are resent in their original order. Two things make that safe:
// - A call that changes data, such as a send, carries a sequence number of the client's session, so that the
//   server applies it only once (S18).
// - A receive carries an *attempt id*, which stays the same when the receive is resent, so that the server
//   returns the same messages again (S21).
//
// Some calls need one of these protections but cannot have it, such as a send from a client without a
// session. If such a call may have taken effect, it is not resent, and fails with `outcome_unknown`.

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "peerq/port/clock.hpp"
#include "remote/client/call_coalescer.hpp"
#include "remote/client/call_table.hpp"
#include "remote/client/client_config.hpp"
#include "remote/client/client_link.hpp"
#include "remote/client/client_session.hpp"
#include "remote/client/client_timer.hpp"
#include "remote/client/forward_backoff.hpp"
#include "remote/client/receive_pacer.hpp"
#include "remote/client/server_time.hpp"

namespace peerq::remote {

/// Decides which parts of a spread queue a client avoids when it sends messages. This applies only to
/// messages without a key (such as a group id), which may go to any part. The aim is to keep those messages
/// away from unavailable parts (S85), and to concentrate them on the part that the server prefers (S84).
///
/// A resent call must go to the same part as its first attempt, or its messages would be stored twice. Every
/// server therefore computes the part from the call alone: from its session, its sequence number and its
/// `avoided_parts`. Only the client changes `avoided_parts`, because only it knows whether an earlier attempt
/// may have been applied. A server with `feature_avoided_parts` merely suggests parts to avoid, in two kinds
/// of answers:
/// - A refusal. If a send would go to a part whose shard has no leader, the server answers `no_quorum` before
///   any shard has seen the send, and names the unavailable parts. The client resends the call so that it
///   avoids those parts. But if an earlier attempt may have been applied, the client resends the call with
///   its old `avoided_parts`. New sends avoid the named parts for 2 s.
/// - A successful answer. The server names all parts except the part that it prefers. For the next 2 s, new
///   sends of up to 16 messages avoid the named parts. The server makes this suggestion only if all other
///   peers have the feature.
///
/// After a failover, the new server may lack the feature. It would ignore the `avoided_parts` of a resent
/// call, and might choose a different part. If a call has `avoided_parts` and may have been applied, the
/// client therefore does not resend it to such a server, but fails it with `outcome_unknown`.
/// **Thread** one at a time.
class PartAvoidance {
 public:
  bool is_idle() const noexcept { return recent_.empty(); }

  /// Returns a bit mask of the parts that `send` should avoid. The mask comes from the server's recent
  /// suggestions for the queue. Call this right after the send has got its sequence number.
  std::uint64_t parts_for(const node::SendRequest& send, SteadyTime now) {
    const auto found = recent_.find(send.queue);
    if (found == recent_.end()) return 0;
    const Avoided& avoided = found->second;
    if (std::ranges::any_of(send.items, node::has_any_key)) return 0;
    const bool is_small = send.items.size() <= node::undivided_batch_max;
    return is_small && avoided.others.until > now ? avoided.others.parts
           : avoided.unavailable.until > now      ? avoided.unavailable.parts
                                                  : 0;
  }

  /// Records the parts that the server has named in a successful answer to a send. Passing 0 clears the
  /// previous suggestion.
  void take_suggestion(QueueId queue, std::uint64_t parts, SteadyTime now) {
    entry_of(queue, now).others = {parts, now + memory};
  }

  /// If a refusal of the send has named `parts` to avoid, prepares the call to be resent and returns true.
  ///
  /// The flag `in_order` tells the server that the sends arrive in the order of their sequence numbers. The
  /// method clears the flag, because the resent call will arrive after later sends. This also prevents a
  /// second refusal, because the server refuses a send for a leaderless part only if the flag is set.
  bool take_refusal(PendingCall& call, std::uint64_t parts, SteadyTime now) {
    node::Request& send = *call.request;
    if (parts == 0 || !send.in_order || call.cancel_code != errc::ok) return false;
    entry_of(send.queue, now) = {.unavailable = {parts, now + memory}};
    if (!call.sent_before) send.avoided_parts = parts;
    send.in_order = call.sent = false;
    return true;
  }

 private:
  /// How long a suggestion is followed. Afterwards the client tries the parts again, which costs one refusal
  /// if they are still unavailable.
  static constexpr std::chrono::seconds memory{2};

  struct Named {
    std::uint64_t parts = 0;
    SteadyTime until = {};
  };
  struct Avoided {
    Named unavailable = {};
    /// All parts except the part that the server prefers.
    Named others = {};
  };

  Avoided& entry_of(QueueId queue, SteadyTime now) {
    if (now >= sweep_at_) {
      std::erase_if(recent_, [now](const auto& one) {
        return std::max(one.second.unavailable.until, one.second.others.until) <= now;
      });
      sweep_at_ = now + memory;
    }
    return recent_[queue];
  }

  std::map<QueueId, Avoided> recent_;
  SteadyTime sweep_at_;
};

/// The calls and cancellations that the client writes to the connection next.
struct CallBatch {
  /// These limits keep a batch from overflowing the connection's send buffer. A call is small if it sends a
  /// single message of up to `small_send_bytes_max` bytes. Every other call counts as large.
  static constexpr std::size_t calls_max = 128;
  static constexpr std::size_t large_calls_max = 4;
  static constexpr std::size_t small_send_bytes_max = 16 * 1024;

  /// Each request with its call number.
  std::vector<std::pair<std::uint64_t, std::shared_ptr<node::Request>>> calls;
  /// The cancellations. Each refers to a call that was sent earlier or is in `calls`.
  std::vector<port::CancelCall> cancels;
  /// How many of `calls` are large.
  std::size_t large_calls = 0;

  bool is_full() const noexcept { return calls.size() == calls_max || large_calls == large_calls_max; }
};

/// If a method takes `done`, it appends the finished requests to that list, and the dispatcher's owner
/// (`Client`) completes them.
/// **Ownership** the constructor's arguments must outlive the dispatcher. **Thread** one at a time.
class CallDispatcher {
 public:
  /// The result of `take_blocked`. For each send that appears to wait for capacity, it holds the send's
  /// `WaitObserver` and the number by which that observer knows the send (`Request::call_number`).
  using Blocked = std::vector<std::pair<std::shared_ptr<node::WaitObserver>, std::uint64_t>>;

  CallDispatcher(const ClientConfig& config, const port::Clock& clock, ClientTimer& timer);

  const CallTable& calls() const noexcept { return calls_; }
  /// Returns whether the client has made calls, and all of them were monitoring queries about the server
  /// itself. Such a client stays with its server instead of moving to the leader.
  bool only_monitors() const noexcept { return has_monitored_ && !has_other_calls_; }
  PendingCall* find(std::uint64_t number) noexcept { return calls_.find(number); }
  void add(std::shared_ptr<node::Request> request) {
    if (node::is_for_monitor(*request)) {
      has_monitored_ = true;
    } else if (request->kind != node::Kind::session) {
      has_other_calls_ = true;
    }
    enqueue(calls_.add(std::move(request)));
  }
  /// Cancels the request. An unsent call fails at once with `code`. For a call in flight, a cancellation is
  /// queued, and the server decides the outcome. If the call is direct, the owner must pass the cancellation
  /// to the node. Returns false if the request is not pending.
  bool cancel(node::Request& request, errc code, bool may_ask_again, node::Done& done);

  /// Returns whether the request that was just added may linger, which means that it waits to be written
  /// together with the next requests. A lingering request is sent with the next batch. The owner must call
  /// `take_batch` after any answer, and when `end_linger` returns true.
  bool may_linger(const node::Request& request);
  /// Returns whether the lingering requests have waited long enough and must be sent now.
  bool end_linger(SteadyTime now) noexcept;
  bool has_unsent() const noexcept { return unsent_count() != 0 || !cancels_.empty(); }

  /// Marks the next calls as sent, and returns them together with all queued cancellations. `link` must be
  /// logged in. If `holds_calls` is set, returns only the cancellations.
  CallBatch take_batch(const ClientLink& link, bool holds_calls, node::Done& done);
  /// Finishes or requeues the answered call, which must be `sent`. Normally returns an empty list. But the
  /// call may be a receive that has already failed for its caller (`PendingCall::is_abandoned`), so that
  /// nobody will process its messages. The method then returns the requests that release those messages
  /// (S23).
  std::vector<std::shared_ptr<node::SettleRequest>> on_answer(PendingCall& call, port::Answer&& answer,
                                                              const ServerTime& time, node::Done& done);
  /// Handles an answer which says that the server has *skipped* call `number`, that is, has not executed it
  /// (see `CallCoalescer`). The server then skips all later calls too, until the client asks it to resume.
  /// The server confirms that request with an answer whose number is `resume_calls`. When this method gets
  /// that number, it requeues all skipped calls.
  void on_skip(std::uint64_t number, node::Done& done);
  /// Asks the server to cancel the long polls in flight, so that they can be resent to the leader. Each is
  /// requeued when the server confirms its cancellation. The server may have leased messages to a receive
  /// just before it is cancelled. Those messages stay leased if the receive has a sequence number or an
  /// attempt id, because the resent receive then gets them.
  void recall_long_polls();
  /// Returns whether the request is a receive to which the caller gave an attempt id or a sequence number.
  /// The caller may then repeat the receive, here or at another peer, to get the same leases (S21).
  bool is_repeatable_by_caller(const node::Request& request) const;

  /// Whether calls go straight to the node in this process. `take_batch` then marks its calls as direct.
  bool is_direct() const noexcept { return is_direct_; }
  /// No call may be in flight on a connection. `accepts_coalesced` is that of the node's `Service`.
  void begin_direct(std::function<bool(const engine::Send&)> accepts_coalesced, node::Done& done);
  void end_direct() noexcept { is_direct_ = false; }
  /// Returns how many calls the node in this process has.
  std::size_t direct_count() const noexcept { return direct_count_; }
  /// Adds the request as a direct call that is already in flight. Returns null instead if the request has to
  /// wait for earlier calls, for a session or for sends to coalesce with. `is_direct` must be true.
  const PendingCall* add_direct(const node::RequestPointer& request);
  /// Finishes or requeues a direct call that the node has ended. No call is requeued if `is_closed` is set.
  void on_direct_end(PendingCall& call, bool is_closed, node::Done& done);
  /// Ends all direct calls with `node_failed`, after an exception has stopped their node.
  void reclaim_direct(bool is_closed, node::Done& done);

  /// Queues all calls for the next connection, and fails the calls that cannot be resent. Call it when the
  /// current connection has ended. Direct calls stay in flight.
  void requeue_all(node::Done& done);
  void fail_all(const Error& error, node::Done& done) { calls_.fail_all(error, done); }
  /// Fails the pending calls with `error` because their shard is down. Two kinds of calls keep waiting:
  /// - calls for which `node::fails_if_shard_is_down` is false;
  /// - sends that must keep their order and may already have reached a server.
  void give_up(const Error& error, node::Done& done);
  /// Returns whether the latest answer was `no_quorum` or `closed`, which for a forwarded call means that the
  /// server is not the active leader. Answers to session requests are not considered.
  bool was_refused() const noexcept { return was_refused_; }
  /// Removes and returns all requests without finishing them. They keep their sequence numbers. Call
  /// `requeue_all` first.
  node::Done withdraw();

  /// If calls are waiting for a session, returns the requests that open a new session. The owner must `add`
  /// these requests, and report each result to `on_session_reply`.
  ClientSession::Requests maybe_open_session();
  ClientSession::Requests close_sessions() { return session_.close(calls_, clock_.steady()); }
  /// Records the result of a session request. Opening a session takes one request for each shard. Returns
  /// true if this result was the last of those, so that the session is now open or has failed to open.
  bool on_session_reply(SessionId id, const Error& error, node::Done& done);

  /// Fails the expired calls with `error`. If the client forwards calls for a peer, it reports `no_quorum`
  /// or `timeout` instead.
  void expire(SteadyTime now, const Error& error, node::Done& done);
  /// Requeues the calls whose backoff has ended, and returns whether there were any.
  bool resume_deferred(SteadyTime now);
  ForwardBackoff& backoff() noexcept { return backoff_; }
  /// Returns the `WaitObserver` of each send that appears to be waiting for capacity in its queue. Servers do
  /// not report such a wait, so it is assumed for any send that stays unanswered for a few seconds. Each
  /// observer is returned only once.
  ///
  /// Only the sends of a forwarding peer have observers. The observer is the server connection on which the
  /// send arrived at this peer. That connection may have stopped reading while the send is unanswered. Once
  /// notified, it reads further calls, which may be the very calls that free the capacity.
  Blocked take_blocked(SteadyTime now);
  SteadyTime next_deadline() const noexcept {
    return std::min({next_expiry_, linger_until_, backoff_.next_deadline()});
  }

 private:
  std::size_t unsent_count() const noexcept { return sendable_.size() + unsequenced_.size(); }
  void enqueue(PendingCall& call);
  void take_front(std::deque<std::uint64_t>& queue, const ClientLink& link, CallBatch& batch,
                  node::Done& done);
  bool is_for_own_memory(const node::Request& request) const noexcept;
  bool can_use_session(const node::Request& request) const noexcept;
  bool must_join_session(const node::Request& request, std::uint64_t number);
  void give_attempt_id(PendingCall& call);
  void give_sequence(PendingCall& call);
  void mark_attempt(PendingCall& call);
  void mark_direct(PendingCall& call);
  void repeat_interrupted(PendingCall& call, bool is_closed, node::Done& done);
  bool is_refused_batch(const PendingCall& call);
  void requeue_skipped(PendingCall& call, node::Done& done);
  bool is_paced(const PendingCall& call) const noexcept;
  void pace_by(const PendingCall& call, const port::Answer& answer, const ServerTime& time);
  void resume_held_receives();
  std::uint64_t clone_salt() noexcept;
  bool yield_to_clone(const PendingCall& call, const port::Answer& answer);
  bool should_resend(PendingCall& call, port::Answer& answer);
  void fail_forwarded(PendingCall& call, const Error& error, node::Done& done);
  SteadyTime expires_at(const PendingCall& call) const;

  const ClientConfig& config_;
  const port::Clock& clock_;
  ClientTimer& timer_;
  /// The prefix of the attempt ids that this client generates.
  const std::string attempt_prefix_;
  /// Whether the batch that is being taken has left a gap in the sequence numbers (`ClientSession`).
  bool has_left_gap_ = false;
  /// The entropy in `clone_salt`, and the second of wall time in which it was read.
  std::uint64_t salt_ = 0;
  std::int64_t salt_second_ = -1;
  CallTable calls_;
  CallCoalescer coalescer_{calls_};
  ClientSession session_{config_.spread_shard != ShardId()};
  /// From this time on, the data shard may have ended the session for lack of use.
  SteadyTime pause_begins_at_;
  /// The first call that used the session after such a pause. Its answer shows whether the session has ended.
  std::uint64_t first_after_pause_ = 0;
  ForwardBackoff backoff_{config_.spread_shard != ShardId(),
                          config_.forwards ? config_.entropy->number() : 0};
  PartAvoidance avoidance_;
  ReceivePacer pacer_;
  bool is_direct_ = false;
  /// Valid while `is_direct_` is set.
  std::function<bool(const engine::Send&)> accepts_coalesced_;
  /// The number of calls with `PendingCall::is_direct`.
  std::size_t direct_count_ = 0;
  bool was_refused_ = false;
  bool has_monitored_ = false;
  bool has_other_calls_ = false;
  /// The numbers of the unsent calls, in ascending order. The calls in `sendable_` can be sent as they are,
  /// and the calls in `unsequenced_` need a sequence number first. Both queues may still list calls that have
  /// finished. Each unsent call is in exactly one place: in one of these queues, or held back by `backoff_`
  /// or `pacer_`.
  std::deque<std::uint64_t> sendable_;
  std::deque<std::uint64_t> unsequenced_;
  std::vector<port::CancelCall> cancels_;
  /// A lower bound of the times at which the pending calls expire.
  SteadyTime next_expiry_ = SteadyTime::never();
  /// When the lingering calls must be sent, or `never` if no call has lingered since the last batch.
  SteadyTime linger_until_ = SteadyTime::never();
};

}  // namespace peerq::remote
