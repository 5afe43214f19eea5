#pragma once
// The requests that wait to become part of an entry, in order of arrival. A removed request leaves an empty
// slot, so that a cancellation takes constant time.

#include <cstdint>
#include <deque>
#include <memory>

#include "call/gauge.hpp"
#include "call/request.hpp"

namespace peerq::node {

/// **Thread** the strand.
class Pending {
 public:
  /// `bytes` is its approximate size in an entry.
  void push(std::shared_ptr<Request> request, std::size_t bytes) {
    request->stage = Stage::pending;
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

}  // namespace peerq::node
