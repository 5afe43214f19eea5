#pragma once
// Requests that wait to become part of an entry, in the order in which they came. One that is taken out
// leaves an empty place behind, so that whoever gives up costs the same however many wait.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <utility>

#include "node/request.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::node {

/// **Thread** the core.
class Pending {
 public:
  /// `bytes` is what it will take in an entry, roughly.
  void push(std::shared_ptr<Request> request, std::size_t bytes) {
    request->stage = Stage::pending;
    request->pending_bytes = bytes;
    request->pending_place = passed_ + places_.size();
    bytes_ += bytes;
    places_.push_back(std::move(request));
  }

  /// The oldest; there must be one.
  const Request& first() const { return *places_.front(); }
  std::shared_ptr<Request> take_first() { return take(passed_); }
  void remove(const Request& request) {
    PEERQ_ASSERT(request.pending_place - passed_ < places_.size());
    const auto taken = take(request.pending_place);
    PEERQ_ASSERT(taken.get() == &request);
  }
  void clear() {
    passed_ += places_.size();
    places_.clear();
    bytes_ = 0;
  }

  bool empty() const noexcept { return places_.empty(); }
  std::size_t bytes() const noexcept { return bytes_; }
  /// Places, empty ones too.
  std::size_t size() const noexcept { return places_.size(); }
  /// Every place; null where a request was taken out.
  auto begin() const noexcept { return places_.begin(); }
  auto end() const noexcept { return places_.end(); }

 private:
  /// The first place is never an empty one.
  std::shared_ptr<Request> take(std::uint64_t place) {
    auto out = std::move(places_[place - passed_]);
    bytes_ -= out->pending_bytes;
    for (; !places_.empty() && places_.front() == nullptr; ++passed_) places_.pop_front();
    return out;
  }

  std::deque<std::shared_ptr<Request>> places_;
  /// How many places were given up at the front.
  std::uint64_t passed_ = 0;
  std::size_t bytes_ = 0;
};

}  // namespace peerq::node
