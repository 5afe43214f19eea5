#pragma once
// The replacement of `operator new` for `FailingAllocations`. Include it in one source of a program.
// Every form is replaced, because the address sanitizer's own forms do not call each other.

#include <algorithm>
#include <cstddef>
#include <cstdlib>
#include <new>

#include "support/failing_allocations.hpp"

namespace peerq::test {

inline void* allocate_or_null(std::size_t size, std::align_val_t alignment = {}) noexcept {
  if (FailingAllocations::next_fails()) return nullptr;
  void* memory = nullptr;
  const std::size_t aligned_to = std::max(static_cast<std::size_t>(alignment), alignof(std::max_align_t));
  return ::posix_memalign(&memory, aligned_to, std::max<std::size_t>(size, 1)) == 0 ? memory : nullptr;
}

inline void* allocate_or_throw(std::size_t size, std::align_val_t alignment = {}) {
  if (void* const memory = allocate_or_null(size, alignment)) return memory;
  throw std::bad_alloc();
}

/// Not inlined, or g++ would warn that `free` gets a pointer from `new`.
[[gnu::noinline]] inline void deallocate(void* memory) noexcept { std::free(memory); }

}  // namespace peerq::test

void* operator new(std::size_t size) { return peerq::test::allocate_or_throw(size); }
void* operator new(std::size_t size, std::align_val_t to) { return peerq::test::allocate_or_throw(size, to); }
void* operator new(std::size_t size, const std::nothrow_t&) noexcept {
  return peerq::test::allocate_or_null(size);
}
void* operator new(std::size_t size, std::align_val_t to, const std::nothrow_t&) noexcept {
  return peerq::test::allocate_or_null(size, to);
}
void operator delete(void* memory) noexcept { peerq::test::deallocate(memory); }
void operator delete(void* memory, std::size_t) noexcept { peerq::test::deallocate(memory); }
void operator delete(void* memory, std::align_val_t) noexcept { peerq::test::deallocate(memory); }
void operator delete(void* memory, std::size_t, std::align_val_t) noexcept {
  peerq::test::deallocate(memory);
}

void* operator new[](std::size_t size) { return peerq::test::allocate_or_throw(size); }
void* operator new[](std::size_t size, std::align_val_t to) {
  return peerq::test::allocate_or_throw(size, to);
}
void* operator new[](std::size_t size, const std::nothrow_t&) noexcept {
  return peerq::test::allocate_or_null(size);
}
void* operator new[](std::size_t size, std::align_val_t to, const std::nothrow_t&) noexcept {
  return peerq::test::allocate_or_null(size, to);
}
void operator delete[](void* memory) noexcept { peerq::test::deallocate(memory); }
void operator delete[](void* memory, std::size_t) noexcept { peerq::test::deallocate(memory); }
void operator delete[](void* memory, std::align_val_t) noexcept { peerq::test::deallocate(memory); }
void operator delete[](void* memory, std::size_t, std::align_val_t) noexcept {
  peerq::test::deallocate(memory);
}
