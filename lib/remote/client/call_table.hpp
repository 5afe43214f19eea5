#pragma once
// The table of a client's calls that have not been answered yet.

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "call/completion.hpp"
#include "call/node_budgets.hpp"
#include "call/request.hpp"

namespace peerq::remote {

/// The fields of a request that a node's router overwrites if the queue is spread.
struct SavedAddress {
  QueueId queue;
  ShardId shard;
  std::uint64_t avoided_parts = 0;
  /// The queue ids of a transaction's parts, and the receipt epochs, if the router may change them.
  std::vector<std::uint64_t> of_items;
};

struct PendingCall {
  /// The call's number. Numbers increase in the order of submission, and a resent call keeps its number.
  std::uint64_t number = 0;
  std::shared_ptr<node::Request> request;
  /// Whether the request is a send. This is stored here because `request` is moved out before the call is
  /// erased.
  bool is_send = false;
  /// Whether the call is in flight. Unless it `is_direct`, it is then on the current connection, which is
  /// logged in. The client accepts answers only for such calls. A call in flight is in none of the
  /// dispatcher's queues.
  bool sent = false;
  /// Whether the node in this process has the request itself (`OwnNode`). Only that node can then end the
  /// call, and the client may read only the fields of the request that no node changes.
  bool is_direct = false;
  /// Whether an earlier attempt of this call may have taken effect.
  bool sent_before = false;
  /// Whether this receive has been sent at least once, with any result. The flag is used only to compute
  /// `ReceiveRequest::is_first_try`, which only spread queues need. It stays false if the queue is not spread
  /// and the server cannot spread it later.
  bool was_tried = false;
  /// Whether the request has a sequence number from this client's own session.
  bool has_sequence = false;
  /// With `has_sequence`: how many calls of the session came before it.
  std::uint64_t position_in_session = 0;
  /// Whether the request needs a sequence number but cannot get one, so that resending it could apply the
  /// change twice.
  bool is_unrepeatable = false;
  /// Whether the client has asked the server to cancel this long poll, in order to resend it to the leader.
  bool is_recalled = false;
  /// Whether the call is a receive that has failed for its caller, for example by a timeout, while it was in
  /// flight. `sent` stays set. The call stays in the table only so that the client can release any messages
  /// that a late answer brings. It is never resent, and never failed a second time.
  bool is_abandoned = false;
  /// If the call was cancelled while in flight, this is the error code of the cancellation. Otherwise it is
  /// `ok`. The client passes the cancellation on to the server, and never resends a cancelled call. If the
  /// call turns out to have had no effect, its caller gets this code.
  errc cancel_code = errc::ok;
  /// The time at which `CallDispatcher::take_blocked` first found the call in flight. That method uses it to
  /// measure how long the call has been unanswered.
  SteadyTime slow_since = SteadyTime::never();
  /// The time at which the call fails if it is still unsent. It is set only for a receive that an idle client
  /// has extended by an hour to save traffic (`ReceiveRequest::is_prolonged`). Without `send_by`, the caller
  /// would not learn of an outage until the extended deadline.
  SteadyTime send_by = SteadyTime::never();
  /// The bytes that the call counts against the table's memory limit.
  std::uint64_t bytes = 0;
  /// If this call combines several requests into one (`CallCoalescer`), this span holds those requests,
  /// called its members. Otherwise it is empty. The members had consecutive call numbers, starting at
  /// `number`. `request` is then the combined request, called the batch, which owns the members.
  std::span<const node::RequestPointer> members;
  /// With `is_direct`: how the request was addressed before the node got it.
  SavedAddress address;

  /// Returns how many of the callers' requests this call represents.
  std::size_t request_count() const noexcept { return std::max<std::size_t>(members.size(), 1); }
  /// Returns whether the call is a long poll, which may wait at the server for a long time although nothing
  /// is wrong. A long poll can be cancelled at any time.
  bool is_long_poll() const noexcept {
    return request->kind == node::Kind::receive || node::is_waiting_query(*request);
  }
  /// Returns whether the call is a receive that deletes its messages. If its answer is lost, the messages are
  /// lost too.
  bool is_deleting_receive() const noexcept;
  /// Returns whether the call may be resent. A cancelled call is never resent. A call in flight that has no
  /// sequence number is not resent if a repeat would do harm in one of these ways (S69):
  /// - A change could be applied twice.
  /// - A deleting receive would get new messages, so its caller would never learn that the messages in the
  ///   first answer were lost.
  bool may_resend() const noexcept;
};

/// Holds each call from its submission until its answer, across connections. **Thread** one at a time.
class CallTable {
 public:
  /// `bytes_max` limits the memory of pending asynchronous sends. If `total` is null, the limit applies to
  /// this table alone. Otherwise it applies to the sum over all tables that share `total`.
  explicit CallTable(std::uint64_t bytes_max, node::SharedTotal total = nullptr) noexcept
      : bytes_max_(bytes_max), total_(std::move(total)) {}
  CallTable(const CallTable&) = delete;
  CallTable& operator=(const CallTable&) = delete;
  ~CallTable() { set_bytes(0); }

  /// **Errors** limit_exceeded: the request is an asynchronous send, and the limit has been reached.
  Error check_capacity(const node::Request& request) const;
  /// Adds a call for the request, with the next call number. The reference is valid until the call is erased.
  PendingCall& add(std::shared_ptr<node::Request> request);
  /// Returns null if there is no such call.
  PendingCall* find(std::uint64_t number) noexcept;
  void erase(const PendingCall& call);
  /// Replaces the calls of `members` by one coalesced call whose request is `batch`. The members' calls must
  /// be unsent and consecutive. `first` is the first of them, and becomes the coalesced call.
  void join(PendingCall& first, node::RequestPointer batch, std::span<const node::RequestPointer> members);
  /// Reverses `join`, so that each member has its own call again. The call must be unsent and must not have
  /// taken effect. Does nothing if the call is not coalesced.
  void split(PendingCall& call);

  /// Appends the call's request, or the members of a coalesced call, to `done`, and erases the call. The
  /// request must already hold its result.
  void finish(PendingCall& call, node::Done& done);
  /// Finishes the request with `error`, and erases the call. A receive in flight is not erased, but stays in
  /// the table as an abandoned call. The call must not be abandoned already.
  void fail(PendingCall& call, Error error, node::Done& done);
  /// Like `fail`, but reports `outcome_unknown` instead if an attempt may have taken effect.
  void fail_unanswered(PendingCall& call, Error error, node::Done& done);
  /// Fails all calls as `fail_unanswered` does, and erases them. Direct calls stay.
  void fail_all(const Error& error, node::Done& done);

  bool empty() const noexcept { return calls_.empty(); }
  std::size_t size() const noexcept { return calls_.size(); }
  /// Returns the number of pending sends. Each member of a coalesced call counts as one send.
  std::size_t send_count() const noexcept { return send_count_; }
  /// The number that the next call will get.
  std::uint64_t next_number() const noexcept { return next_number_; }

  /// Visits the calls in the order of their numbers. `visit` may erase the call that it is given.
  template <class Visit>
  void for_each(Visit visit) {
    for (auto next = calls_.begin(); next != calls_.end();) visit((next++)->second);
  }
  template <class Visit>
  void for_each(Visit visit) const {
    for (const auto& [number, call] : calls_) visit(call);
  }
  /// Returns the oldest call that matches, or null.
  template <class Predicate>
  const PendingCall* find_if(Predicate matches) const {
    const auto found =
        std::find_if(calls_.begin(), calls_.end(), [&](const auto& entry) { return matches(entry.second); });
    return found == calls_.end() ? nullptr : &found->second;
  }
  template <class Predicate>
  bool any_of(Predicate matches) const {
    return find_if(matches) != nullptr;
  }

 private:
  using Calls = std::map<std::uint64_t, PendingCall>;

  Calls::iterator locate(std::uint64_t number) noexcept;
  PendingCall& append(std::uint64_t number);
  void recycle(Calls::node_type spare);
  void set_bytes(std::uint64_t bytes) noexcept;

  const std::uint64_t bytes_max_;
  /// The total that this table shares with other tables, or null.
  const node::SharedTotal total_;
  /// The calls, keyed by `PendingCall::number`. All numbers are below `next_number_`, and a number is never
  /// given to a second request.
  Calls calls_;
  /// Map nodes that are kept for reuse. The allocator's per-thread cache does not help here, because one
  /// thread adds calls and another thread erases them.
  std::vector<Calls::node_type> spare_nodes_;
  /// The sum of `PendingCall::bytes`, which is also this table's share of `total_`.
  std::uint64_t bytes_ = 0;
  /// The sum of `PendingCall::request_count` over the calls with `is_send`.
  std::size_t send_count_ = 0;
  std::uint64_t next_number_ = 1;
};

}  // namespace peerq::remote
