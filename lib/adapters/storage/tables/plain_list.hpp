#pragma once
// A growing array with insertion and removal by index. OrderedTable is instantiated for about fifty row
// types, where std::vector and the standard algorithms add thousands of functions to each state machine's
// build.

#include <cstddef>
#include <cstring>
#include <type_traits>
#include <utility>

namespace peerq::storage {

/// Moves `count` items. The ranges are either disjoint or one item apart.
template <class T>
void move_items(T* from, std::size_t count, T* to) noexcept {
  if (count == 0) return;
  if constexpr (std::is_trivially_copyable_v<T>) {
    std::memmove(static_cast<void*>(to), static_cast<const void*>(from), count * sizeof(T));
  } else {
    for (std::size_t i = 0; i < count; ++i) {
      const std::size_t at = to == from + 1 ? count - 1 - i : i;
      to[at] = std::move(from[at]);
    }
  }
}

/// `T` must be default-constructible and move without throwing. **Thread** like a standard container.
template <class T>
class PlainList {
 public:
  PlainList() = default;
  PlainList(const PlainList&) = delete;
  PlainList& operator=(const PlainList&) = delete;
  ~PlainList() { delete[] items_; }

  std::size_t size() const noexcept { return size_; }
  bool empty() const noexcept { return size_ == 0; }
  const T* begin() const noexcept { return items_; }
  const T* end() const noexcept { return items_ + size_; }
  const T& operator[](std::size_t index) const noexcept { return items_[index]; }

  void insert(std::size_t index, T item) {
    if (size_ == capacity_) grow();
    move_items(items_ + index, size_++ - index, items_ + index + 1);
    items_[index] = std::move(item);
  }

  void erase(std::size_t index) noexcept {
    move_items(items_ + index + 1, --size_ - index, items_ + index);
    items_[size_] = T{};
  }

 private:
  void grow() {
    T* const larger = new T[2 * capacity_ + 1]();
    move_items(items_, size_, larger);
    delete[] items_;
    items_ = larger;
    capacity_ = 2 * capacity_ + 1;
  }

  T* items_ = nullptr;
  std::size_t size_ = 0;
  std::size_t capacity_ = 0;
};

}  // namespace peerq::storage
