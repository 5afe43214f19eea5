#pragma once
// The pointer from a public handle to its state. Not part of the API.
#include "peerq/base/header_begin.ipp"

#include <memory>
#include <utility>

#include "peerq/base/export.hpp"

namespace peerq::detail {

class NodeState;
struct DeliveryState;
struct QueueHandle;

// These return the state of a closed node, and of a queue and a delivery of it. The argument selects the
// type.
PEERQ_API const std::shared_ptr<NodeState>& moved_from_state(const NodeState*);
PEERQ_API const std::shared_ptr<const QueueHandle>& moved_from_state(const QueueHandle*);
PEERQ_API const std::shared_ptr<DeliveryState>& moved_from_state(const DeliveryState*);

/// A shared pointer that leads to a closed state after it was moved from, so that no call needs a check
/// (S95).
template <class State>
class HandleState {
 public:
  explicit HandleState(std::shared_ptr<State> state) noexcept : state_(std::move(state)) {}

  bool is_moved_from() const noexcept { return state_ == nullptr; }
  void reset() noexcept { state_.reset(); }

  const std::shared_ptr<State>& shared() const {
    return is_moved_from() ? moved_from_state(state_.get()) : state_;
  }
  // NOLINTNEXTLINE(google-explicit-constructor): it stands in for a shared pointer
  operator const std::shared_ptr<State>&() const { return shared(); }
  State* get() const { return shared().get(); }
  State* operator->() const { return get(); }
  State& operator*() const { return *get(); }

 private:
  std::shared_ptr<State> state_;
};

}  // namespace peerq::detail

#include "peerq/base/header_end.ipp"
