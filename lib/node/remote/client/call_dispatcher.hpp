#pragma once
// Decides which of a client's calls are sent, resent or failed. It does no I/O.
//
// When a connection ends, the pending calls are resent in their original order. A change carries a sequence
// number of the client's session, so that the server applies it once (S18). A receive carries an attempt id,
// so that it gets the same messages (S21). A call that can have neither, and may have taken effect, fails
// with `outcome_unknown`.

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <deque>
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

/// Steers a client's messages without a key away from the unavailable parts of a spread queue (S85), and to
/// the part on which the server gathers them (S84).
///
/// The part of such a send must be the same for all its attempts, at any server, or a retry would be stored
/// twice. It is therefore a function of the call: its session, its number and its `avoided_parts`. Only the
/// client knows whether an attempt may have been applied, so only it changes them. A server with
/// `feature_avoided_parts` suggests `parts_to_avoid` in two ways:
/// - It refuses a send that has `in_order` and would use a part without a leader, with `no_quorum` and before
///   any shard has seen it. The client resends it without `in_order`, and avoids those parts unless an
///   earlier attempt may have been applied. New sends avoid them for 2 s.
/// - With a successful answer it names all parts but the one on which it gathers, provided that all other
///   peers have the feature. New sends of up to 16 messages avoid those for 2 s.
///
/// A retry with avoided parts is not sent to a server without the feature, and ends with `outcome_unknown`.
/// **Thread** one at a time.
class PartAvoidance {
 public:
  bool is_idle() const noexcept { return recent_.empty(); }

  /// For a send that has just been numbered: the parts that the server has last named for its queue.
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

  /// For the successful answer to a send.
  void take_suggestion(QueueId queue, std::uint64_t parts, SteadyTime now) {
    entry_of(queue, now).others = {parts, now + memory};
  }

  /// If the answer is such a refusal, prepares the call to be resent and returns true. It then follows calls
  /// with higher numbers, and is not refused again.
  bool take_refusal(PendingCall& call, const port::Answer& answer, SteadyTime now) {
    node::Request& send = *call.request;
    const std::uint64_t parts = answer.parts_to_avoid;
    if (parts == 0 || !send.in_order || call.cancel_code != errc::ok) return false;
    entry_of(send.queue, now) = {.unavailable = {parts, now + memory}};
    if (!call.sent_before) send.avoided_parts = parts;
    send.in_order = call.sent = false;
    return true;
  }

 private:
  /// After this time the parts are tried again, at the cost of a refusal if they are still unavailable.
  static constexpr std::chrono::seconds memory{2};

  struct Named {
    std::uint64_t parts = 0;
    SteadyTime until = {};
  };
  struct Avoided {
    Named unavailable = {};
    /// All parts but the suggested one.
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

/// What is to be written to the connection next.
struct CallBatch {
  /// The limits keep a batch from overflowing the connection's send buffer. Every call counts as large,
  /// except a send of one message of up to `small_send_bytes_max`.
  static constexpr std::size_t calls_max = 128;
  static constexpr std::size_t large_calls_max = 4;
  static constexpr std::size_t small_send_bytes_max = 16 * 1024;

  /// Each request with its call number.
  std::vector<std::pair<std::uint64_t, std::shared_ptr<node::Request>>> calls;
  /// Each refers to a call that was sent earlier or is in `calls`.
  std::vector<port::CancelCall> cancels;
  /// How many of `calls` are large.
  std::size_t large_calls = 0;

  bool is_full() const noexcept { return calls.size() == calls_max || large_calls == large_calls_max; }
};

/// Methods append finished requests to `done`, for the owner to complete.
/// **Ownership** the constructor's arguments outlive it. **Thread** one at a time.
class CallDispatcher {
 public:
  /// Observers, each with the number under which it knows its request.
  using Blocked = std::vector<std::pair<std::shared_ptr<node::WaitObserver>, std::uint64_t>>;

  CallDispatcher(const ClientConfig& config, const port::Clock& clock, ClientTimer& timer);

  const CallTable& calls() const noexcept { return calls_; }
  /// Whether there have been calls, and all were about the server itself. The client then stays with that
  /// peer.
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
  /// Fails an unsent call with `code`. For a call in flight it queues a cancellation, and the server decides
  /// the outcome. Returns false if the request is not pending.
  bool cancel(node::Request& request, errc code, bool may_ask_again, node::Done& done);

  /// Whether the request that was just added may wait for the next ones, to be written together with them. It
  /// then leaves with the next batch, which the owner takes after any answer or when `end_linger` says so.
  bool may_linger(const node::Request& request);
  /// Returns whether the time for lingering has ended.
  bool end_linger(SteadyTime now) noexcept;
  bool has_unsent() const noexcept { return unsent_count() != 0 || !cancels_.empty(); }

  /// Marks the next calls as sent, and returns them with all cancellations. Requires a connection that is
  /// logged in. With `holds_calls`, returns only cancellations.
  CallBatch take_batch(const ClientLink& link, bool holds_calls, node::Done& done);
  /// Finishes or requeues the call, which must be `sent`. If it was abandoned, returns the requests that
  /// release the messages in the answer (S23).
  std::vector<std::shared_ptr<node::SettleRequest>> on_answer(PendingCall& call, port::Answer&& answer,
                                                              const ServerTime& time, node::Done& done);
  /// For an answer that `is_skip`. Once the server has resumed, requeues the calls that it has skipped.
  void on_skip(std::uint64_t number, node::Done& done);
  /// Asks the server to cancel the long polls in flight, which are then requeued. Messages that are granted
  /// meanwhile stay leased if the resent call can find them by its sequence number or attempt id.
  void recall_long_polls();
  /// Whether the caller gave this receive an attempt id or a sequence number. It may then repeat the receive,
  /// here or at another peer, to get the same leases (S21).
  bool is_repeatable_by_caller(const node::Request& request) const;

  /// The connection has ended: queues all calls for the next one, and fails those that cannot be resent.
  void requeue_all(node::Done& done);
  void fail_all(const Error& error, node::Done& done) { calls_.fail_all(error, done); }
  /// Fails the calls that need not wait for a shard that is down.
  void give_up(const Error& error, node::Done& done);
  /// Whether the last forwarded call was refused by a server that is not the leader.
  bool was_refused() const noexcept { return was_refused_; }
  /// Removes all requests without finishing them, after `requeue_all`. They keep their sequence numbers.
  node::Done withdraw();

  /// Returns the requests that open a new session if calls are waiting for one. The owner must `add` them,
  /// and report each result to `on_session_reply`.
  ClientSession::Requests maybe_open_session();
  ClientSession::Requests close_sessions() { return session_.close(calls_, clock_.steady()); }
  /// Returns whether the attempt to open the session has ended.
  bool on_session_reply(SessionId id, const Error& error, node::Done& done);

  /// Fails the calls whose deadline has passed. `error` is reported unless the client forwards.
  void expire(SteadyTime now, const Error& error, node::Done& done);
  /// Requeues the calls whose backoff has ended, and returns whether there were any.
  bool resume_deferred(SteadyTime now);
  ForwardBackoff& backoff() noexcept { return backoff_; }
  /// Servers do not report that a send waits for capacity in its queue, so a slow one is assumed to. Returns
  /// the observer of each such send, once. When notified it reads further calls, which may free the capacity.
  Blocked take_blocked(SteadyTime now);
  SteadyTime next_deadline() const noexcept {
    return std::min({next_expiry_, linger_until_, backoff_.next_deadline()});
  }

 private:
  std::size_t unsent_count() const noexcept { return sendable_.size() + unsequenced_.size(); }
  void enqueue(PendingCall& call);
  void take_front(std::deque<std::uint64_t>& queue, const ClientLink& link, CallBatch& batch,
                  node::Done& done);
  void requeue_skipped(PendingCall& call, node::Done& done);
  Error check_features(const PendingCall& call, const ClientLink& link) const;
  bool is_paced(const PendingCall& call) const noexcept;
  void pace_by(const PendingCall& call, const port::Answer& answer, const ServerTime& time);
  void resume_held_receives();
  bool should_resend(PendingCall& call, port::Answer& answer);
  void fail_forwarded(PendingCall& call, const Error& error, node::Done& done);
  SteadyTime expires_at(const PendingCall& call) const;

  const ClientConfig& config_;
  const port::Clock& clock_;
  ClientTimer& timer_;
  /// The prefix of the attempt ids that this client generates.
  const std::string attempt_prefix_;
  CallTable calls_;
  CallCoalescer coalescer_{calls_};
  ClientSession session_{config_.spread_shard != ShardId()};
  ForwardBackoff backoff_{config_.spread_shard != ShardId(),
                          config_.forwards ? config_.entropy->number() : 0};
  PartAvoidance avoidance_;
  ReceivePacer pacer_;
  bool was_refused_ = false;
  bool has_monitored_ = false;
  bool has_other_calls_ = false;
  /// The numbers of unsent calls in ascending order: those that can be sent as they are, and those that need
  /// a sequence number first. Both may contain calls that have finished meanwhile. An unsent call appears
  /// once: in one of the two, or among the deferred calls of `backoff_` or `pacer_`.
  std::deque<std::uint64_t> sendable_;
  std::deque<std::uint64_t> unsequenced_;
  std::vector<port::CancelCall> cancels_;
  /// No call expires before this time.
  SteadyTime next_expiry_ = SteadyTime::never();
  /// When the calls that linger must be sent; never if none has since the last batch.
  SteadyTime linger_until_ = SteadyTime::never();
};

}  // namespace peerq::remote
