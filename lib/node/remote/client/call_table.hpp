#pragma once
// The calls of a client that have no answer yet.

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

struct PendingCall {
  /// Rises in the order of submission, and stays the same when the call is resent.
  std::uint64_t number = 0;
  std::shared_ptr<node::Request> request;
  /// Stored because `request` is moved out before the call is erased.
  bool is_send = false;
  /// The call is in flight on the current connection, which is therefore logged in. Only such a call accepts
  /// an answer, and it is in none of the dispatcher's queues.
  bool sent = false;
  /// An earlier attempt may have taken effect.
  bool sent_before = false;
  /// It has been sent, whatever came of that.
  bool was_tried = false;
  /// The request has a sequence number from this client's own session.
  bool has_sequence = false;
  /// A repeat would apply the change twice: the request needs a sequence number and cannot get one.
  bool is_unrepeatable = false;
  /// The server was asked to cancel this long poll, so that it can be resent to the leader.
  bool is_recalled = false;
  /// The caller already has its result. The call remains so that messages in a late answer can be released.
  /// Implies that it is a receive and is `sent`; it is never resent or failed again.
  bool is_abandoned = false;
  /// Unless ok: the server was asked to cancel the call, it is never resent, and the caller gets this code.
  errc cancel_code = errc::ok;
  /// When the call was first seen in flight by `CallDispatcher::take_blocked`.
  SteadyTime slow_since = SteadyTime::never();
  /// Of a prolonged receive: when it fails unless it is in flight, so that its caller learns of an outage.
  SteadyTime send_by = SteadyTime::never();
  /// What the call counts against the table's memory limit.
  std::uint64_t bytes = 0;
  /// Of a coalesced call: the callers' requests, whose numbers count up from `number`. `request` is then
  /// their batch, and owns them. Empty for any other call.
  std::span<const node::RequestPointer> members;

  /// How many of the callers' requests it stands for.
  std::size_t request_count() const noexcept { return std::max<std::size_t>(members.size(), 1); }
  /// Whether the answer may take long although nothing is wrong. Such a call can be cancelled at any time.
  bool is_long_poll() const noexcept {
    return request->kind == node::Kind::receive || node::is_waiting_query(*request);
  }
  /// Whether it is a receive that deletes its messages, which are lost if the answer is.
  bool is_deleting_receive() const noexcept;
  /// Whether the caller still wants the call, and resending it neither applies a change twice nor hides the
  /// loss of messages (S69).
  bool may_resend() const noexcept;
};

/// Holds each call from its submission until its answer, across connections. **Thread** one at a time.
class CallTable {
 public:
  /// `bytes_max` limits the memory of pending asynchronous sends: of this table, or of all that add to
  /// `total`.
  explicit CallTable(std::uint64_t bytes_max, node::SharedTotal total = nullptr) noexcept
      : bytes_max_(bytes_max), total_(std::move(total)) {}
  CallTable(const CallTable&) = delete;
  CallTable& operator=(const CallTable&) = delete;
  ~CallTable() { set_bytes(0); }

  /// **Errors** limit_exceeded: the request is an asynchronous send, and the limit has been reached.
  Error check_capacity(const node::Request& request) const;
  /// Gives the request the next call number. The result is valid until the call is erased.
  PendingCall& add(std::shared_ptr<node::Request> request);
  /// Returns null if there is no such call.
  PendingCall* find(std::uint64_t number) noexcept;
  void erase(const PendingCall& call);
  /// Replaces the unsent calls of `members`, which begin with `first`, by one call of `batch`.
  void join(PendingCall& first, node::RequestPointer batch, std::span<const node::RequestPointer> members);
  /// The inverse, for an unsent call that has had no effect. Does nothing unless the call is coalesced.
  void split(PendingCall& call);

  /// Completes the request, which has its result, and erases the call.
  void finish(PendingCall& call, node::Done& done);
  /// Completes the request with `error`, and erases the call unless it is a receive in flight, which is kept
  /// as abandoned. The call must not be abandoned already.
  void fail(PendingCall& call, Error error, node::Done& done);
  /// Like `fail`, but reports `outcome_unknown` instead if an attempt may have taken effect.
  void fail_unanswered(PendingCall& call, Error error, node::Done& done);
  /// Fails all calls as `fail_unanswered` does, and empties the table.
  void fail_all(const Error& error, node::Done& done);

  bool empty() const noexcept { return calls_.empty(); }
  std::size_t size() const noexcept { return calls_.size(); }
  /// How many sends the calls stand for.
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
  /// May be null.
  const node::SharedTotal total_;
  /// By `PendingCall::number`. All numbers are below `next_number_`, and none is used again.
  Calls calls_;
  /// Map nodes for reuse. One thread adds calls and another erases them, which defeats the allocator's cache.
  std::vector<Calls::node_type> spare_nodes_;
  /// The sum of `PendingCall::bytes`, which is also this table's share of `total_`.
  std::uint64_t bytes_ = 0;
  /// The sum of `PendingCall::request_count` over the calls with `is_send`.
  std::size_t send_count_ = 0;
  std::uint64_t next_number_ = 1;
};

}  // namespace peerq::remote
