#pragma once
// Holds the receives that wait for a message (long polling, S22). Each queue has a first-in-first-out wait
// queue of such *waiters*. A waiter's position in it is a number, the *ticket*.
//
// A receive that was proposed and got nothing returns to its old position. A receive that waits for several
// queues (S27) is in the wait queue of each of them, with the same ticket.

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <tuple>
#include <unordered_map>
#include <utility>
#include <vector>

#include "call/request.hpp"

namespace peerq::node {

/// **Thread** the shard's strand.
class Waiters {
 public:
  using Waiter = std::shared_ptr<ReceiveRequest>;

  /// Adds a waiter at the position of its ticket, or at the end if it has no ticket yet.
  void add(Waiter waiter) {
    if (waiter->ticket == 0) waiter->ticket = ++last_ticket_;
    waiter->move_to(Stage::waiting);
    by_deadline_.emplace(std::pair(waiter->wait_until, waiter->ticket), waiter.get());
    if (!waiter->attempt_id.empty())
      by_attempt_[{waiter->queue, waiter->attempt_id, waiter->ticket}] = waiter.get();
    waiter->visit_queues([&](QueueId queue) { queues_[queue].emplace(waiter->ticket, waiter); });
    ++count_;
  }

  /// Returns the queue's first waiter, or null.
  ReceiveRequest* first(QueueId queue) const {
    const auto waiting = queues_.find(queue);
    return waiting == queues_.end() ? nullptr : waiting->second.begin()->second.get();
  }

  /// Removes a waiter from all its wait queues, and returns it. Returns null if the receive is not waiting.
  Waiter remove(const ReceiveRequest& waiter) {
    Waiter out;
    waiter.visit_queues([&](QueueId queue) {
      if (Waiter found = leave(queue, waiter)) out = std::move(found);
    });
    if (out == nullptr) return nullptr;
    by_deadline_.erase(std::pair(out->wait_until, out->ticket));
    if (!out->attempt_id.empty()) by_attempt_.erase({out->queue, out->attempt_id, out->ticket});
    --count_;
    return out;
  }

  /// Moves a waiter to the free position `ticket`, or to the end if `ticket` is 0.
  void move(const ReceiveRequest& waiter, std::uint64_t ticket) {
    Waiter moved = remove(waiter);
    PEERQ_ASSERT(moved != nullptr);
    moved->ticket = ticket;
    add(std::move(moved));
  }

  /// Removes and returns one waiter whose wait has timed out. Returns null if there is none.
  Waiter expired(SteadyTime now) {
    if (by_deadline_.empty() || by_deadline_.begin()->first.first > now) return nullptr;
    return remove(*by_deadline_.begin()->second);
  }

  SteadyTime next_deadline() const noexcept {
    return by_deadline_.empty() ? SteadyTime::never() : by_deadline_.begin()->first.first;
  }

  /// Returns the waiters that have the same queue and attempt id as `receive`, in the order of their
  /// positions.
  std::vector<ReceiveRequest*> copies_of(const ReceiveRequest& receive) const {
    std::vector<ReceiveRequest*> copies;
    if (receive.attempt_id.empty() || by_attempt_.empty()) return copies;
    const std::uint64_t no_ticket = 0;
    auto next = by_attempt_.lower_bound(std::tie(receive.queue, receive.attempt_id, no_ticket));
    for (; next != by_attempt_.end(); ++next) {
      if (next->second->queue != receive.queue || next->second->attempt_id != receive.attempt_id) break;
      copies.push_back(next->second);
    }
    return copies;
  }

  /// Removes and returns all waiters of `queue`.
  std::vector<Waiter> take_all(QueueId queue) {
    std::vector<Waiter> out;
    while (ReceiveRequest* waiter = first(queue)) out.push_back(remove(*waiter));
    return out;
  }

  /// Removes and returns all waiters for which `is_it` returns true.
  template <class Predicate>
  std::vector<Waiter> take_if(Predicate is_it) {
    std::vector<const ReceiveRequest*> found;
    for (const auto& [deadline, waiter] : by_deadline_) {
      if (is_it(*waiter)) found.push_back(waiter);
    }
    std::vector<Waiter> out;
    for (const ReceiveRequest* waiter : found) out.push_back(remove(*waiter));
    return out;
  }

  /// Removes and returns the waiters of `queue` for which `is_it` returns true.
  template <class Predicate>
  std::vector<Waiter> take_if(QueueId queue, Predicate is_it) {
    const auto waiting = queues_.find(queue);
    if (waiting == queues_.end()) return {};
    std::vector<Waiter> out;
    for (const auto& [ticket, waiter] : waiting->second) {
      if (is_it(*waiter)) out.push_back(waiter);
    }
    for (const Waiter& waiter : out) remove(*waiter);
    return out;
  }

  std::vector<QueueId> queues() const {
    std::vector<QueueId> out;
    out.reserve(queues_.size());
    for (const auto& [queue, waiting] : queues_) out.push_back(queue);
    return out;
  }

  /// Returns the number of waiters of `queue`.
  std::size_t count(QueueId queue) const {
    const auto waiting = queues_.find(queue);
    return waiting == queues_.end() ? 0 : waiting->second.size();
  }

  bool waiting(QueueId queue) const { return queues_.contains(queue); }
  std::size_t count() const noexcept { return count_; }
  bool empty() const noexcept { return count_ == 0; }

 private:
  Waiter leave(QueueId queue, const ReceiveRequest& waiter) {
    const auto waiting = queues_.find(queue);
    if (waiting == queues_.end()) return nullptr;
    const auto position = waiting->second.find(waiter.ticket);
    if (position == waiting->second.end() || position->second.get() != &waiter) return nullptr;
    Waiter out = std::move(position->second);
    waiting->second.erase(position);
    if (waiting->second.empty()) queues_.erase(waiting);
    return out;
  }

  std::unordered_map<QueueId, std::map<std::uint64_t, Waiter>> queues_;
  std::map<std::pair<SteadyTime, std::uint64_t>, ReceiveRequest*> by_deadline_;
  /// The waiters that have an attempt id, by queue, attempt id and ticket.
  std::map<std::tuple<QueueId, std::string, std::uint64_t>, ReceiveRequest*, std::less<>> by_attempt_;
  std::uint64_t last_ticket_ = 0;
  std::size_t count_ = 0;
};

}  // namespace peerq::node
