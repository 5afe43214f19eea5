#pragma once
// The admitted requests of a shard, on their way into its next entry.

#include <algorithm>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "call/gauge.hpp"
#include "call/request.hpp"
#include "shard/replica.hpp"

namespace peerq::node {

/// The pending and proposed receives that have an attempt id. A repeat under that id is answered with what
/// they get (S21). Every receive that finds nothing looks here, so it must not cost a walk over all entries.
/// **Thread** the strand.
class AttemptsInFlight {
 public:
  void add(const std::shared_ptr<Request>& request) {
    if (request == nullptr || request->kind != Kind::receive) return;
    const auto& receive = request->get<ReceiveRequest>();
    if (receive.attempt_id.empty() || !receive.several.empty()) return;
    const auto [first, last] = attempts_.equal_range({receive.queue, receive.attempt_id});
    // A receive that found nothing waits, and is proposed again.
    if (std::any_of(first, last, [&](const auto& entry) { return entry.second.lock() == request; })) return;
    if (attempts_.size() >= sweep_at_) sweep();
    attempts_.emplace(std::pair(receive.queue, receive.attempt_id), request);
  }

  /// It can stay true for a moment after the entry was applied, but is never false too early.
  bool has(QueueId queue, const std::string& attempt_id) const {
    const auto [first, last] = attempts_.equal_range({queue, attempt_id});
    return std::any_of(first, last, [](const auto& entry) { return is_in_flight(entry.second); });
  }

  std::size_t size() const noexcept { return attempts_.size(); }

 private:
  static constexpr std::size_t sweep_at_least = 1'024;

  /// Entries hold their requests until they are applied, even if the caller has gone.
  static bool is_in_flight(const std::weak_ptr<Request>& request) {
    const auto held = request.lock();
    return held != nullptr && held->stage != Stage::waiting;
  }
  void sweep() {
    std::erase_if(attempts_, [](const auto& entry) { return !is_in_flight(entry.second); });
    sweep_at_ = std::max(sweep_at_least, 2 * attempts_.size());
  }

  /// A repeat may end before what it repeats.
  std::multimap<std::pair<QueueId, std::string>, std::weak_ptr<Request>> attempts_;
  std::size_t sweep_at_ = sweep_at_least;
};

/// The requests that wait to become part of an entry, in order of arrival. A removed request leaves an empty
/// slot, so that a cancellation takes constant time.
/// **Thread** the strand.
class Pending {
 public:
  /// `bytes` is its approximate size in an entry.
  void push(std::shared_ptr<Request> request, std::size_t bytes) {
    request->move_to(Stage::pending);
    request->pending_bytes = bytes;
    request->pending_position = passed_ + slots_.size();
    bytes_ += bytes;
    slots_.push_back(std::move(request));
  }

  /// The oldest; there must be one.
  const Request& first() const { return *slots_.front(); }
  std::shared_ptr<Request> take_first() { return take(passed_); }
  void remove(const Request& request) {
    PEERQ_ASSERT(request.pending_position - passed_ < slots_.size());
    const auto taken = take(request.pending_position);
    PEERQ_ASSERT(taken.get() == &request);
  }
  void clear() {
    passed_ += slots_.size();
    slots_.clear();
    bytes_.set(0);
  }

  bool empty() const noexcept { return slots_.empty(); }
  const Gauge& bytes() const noexcept { return bytes_; }
  /// The number of slots, including empty ones.
  std::size_t size() const noexcept { return slots_.size(); }
  /// Every slot; null where a request was removed.
  auto begin() const noexcept { return slots_.begin(); }
  auto end() const noexcept { return slots_.end(); }

 private:
  /// Keeps the first slot occupied.
  std::shared_ptr<Request> take(std::uint64_t position) {
    auto out = std::move(slots_[position - passed_]);
    bytes_ -= out->pending_bytes;
    for (; !slots_.empty() && slots_.front() == nullptr; ++passed_) slots_.pop_front();
    return out;
  }

  std::deque<std::shared_ptr<Request>> slots_;
  /// How many slots were removed at the front.
  std::uint64_t passed_ = 0;
  Gauge bytes_;
};

/// **Thread** the strand.
struct Intake {
  Intake(const Replica& replica, Results& results) : replica_(replica), results_(results) {}

  /// `bytes` is the request's approximate size in an entry. It is handed back if the shard is not served
  /// here.
  void push(RequestPointer request, std::size_t bytes = command_bytes) {
    if (request->scope == Scope::internal) request->shard = replica_.id;
    if (!replica_.serves) return results_.hand_back(Results::Next::forward, request);
    attempts.add(request);
    pending.push(std::move(request), bytes);
  }

  Pending pending;
  AttemptsInFlight attempts;
  /// No entry is built before the next step, so that other shards and new requests get a turn.
  bool yields = false;

 private:
  const Replica& replica_;
  Results& results_;
};

}  // namespace peerq::node
