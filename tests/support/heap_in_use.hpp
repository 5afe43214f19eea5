#pragma once
// The bytes that this process has allocated and not freed.

#include <dlfcn.h>
#include <malloc.h>

#include <cstddef>

namespace peerq::test {

/// The sanitizers replace the allocator, and have their own count.
inline std::size_t heap_in_use() {
  static void* const count = ::dlsym(RTLD_DEFAULT, "__sanitizer_get_current_allocated_bytes");
  return count != nullptr ? reinterpret_cast<std::size_t (*)()>(count)() : ::mallinfo2().uordblks;
}

}  // namespace peerq::test
