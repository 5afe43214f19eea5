#pragma once
// A first-in-first-out queue for code that runs for every request. Unlike `std::deque`, it allocates nothing
// while its length stays about the same.

#include <algorithm>
#include <cstddef>
#include <vector>

#include "call/inline.hpp"

namespace peerq::node {

/// Removing an element does not destroy it. Its slot is reused later, along with any memory that the element
/// owns. Before removing an element, the caller must therefore move out anything that must not stay alive.
/// Every change of the queue invalidates all references. **Thread** one at a time.
template <class T>
class SlotQueue {
 public:
  /// If the queue has more slots than this, it frees all slots when `pop_front` empties it.
  static constexpr std::size_t kept_slots_max = 16'384 / sizeof(T);

  SlotQueue() = default;
  SlotQueue(const SlotQueue&) = delete;
  SlotQueue& operator=(const SlotQueue&) = delete;

  bool empty() const noexcept { return begin_ == end_; }
  std::size_t size() const noexcept { return static_cast<std::size_t>(end_ - begin_); }
  std::size_t capacity() const noexcept { return slots_.size(); }
  const T* begin() const noexcept { return begin_; }
  const T* end() const noexcept { return end_; }
  T& operator[](std::size_t index) noexcept { return begin_[index]; }
  const T& operator[](std::size_t index) const noexcept { return begin_[index]; }
  T& front() noexcept { return *begin_; }
  const T& front() const noexcept { return *begin_; }
  T& back() noexcept { return end_[-1]; }
  const T& back() const noexcept { return end_[-1]; }

  /// Adds a slot at the end, and returns it for the caller to fill. The slot holds either a default value or
  /// an element that was removed earlier.
  PEERQ_INLINE T& append() {
    if (end_ == slots_.data() + slots_.size()) make_room();
    return *end_++;
  }
  PEERQ_INLINE void pop_front() noexcept {
    if (++begin_ != end_) return;
    begin_ = end_ = slots_.data();
    if (slots_.size() > kept_slots_max) clear();
  }
  void pop_back() noexcept { --end_; }
  /// Destroys all slots.
  [[gnu::noinline]] void clear() noexcept {
    slots_ = std::vector<T>();
    begin_ = end_ = nullptr;
  }

 private:
  /// Leaves at least half of the slots free, so `append` takes amortized constant time.
  [[gnu::noinline]] void make_room() {
    const std::size_t count = size();
    if (2 * count < slots_.size()) {
      std::swap_ranges(begin_, end_, slots_.data());
    } else {
      std::vector<T> larger(std::max<std::size_t>(2 * slots_.size(), 4));
      std::move(begin_, end_, larger.data());
      slots_.swap(larger);
    }
    begin_ = slots_.data();
    end_ = begin_ + count;
  }

  std::vector<T> slots_;
  /// The elements are this range of `slots_`.
  T* begin_ = nullptr;
  T* end_ = nullptr;
};

}  // namespace peerq::node
