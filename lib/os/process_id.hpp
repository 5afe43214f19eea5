#pragma once
// The id of this process without a system call, for detecting a fork in every API call.

#include <pthread.h>
#include <sys/mman.h>
#include <unistd.h>

#include <atomic>
#include <new>

namespace peerq::os {

/// Returns what `getpid` would. **Thread** any.
///
/// The id is cached in a page that the kernel zeroes in a child, even one made by `_Fork` or `clone`. Some
/// emulators accept that request and ignore it, so a handler of `fork` clears the cache too.
inline pid_t process_id() noexcept {
  using Cache = std::atomic<pid_t>;
  static Cache* const cache = []() -> Cache* {
    // Never unmapped: a node may outlive the static objects.
    void* const page =
        ::mmap(nullptr, sizeof(Cache), PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (page == MAP_FAILED || ::madvise(page, sizeof(Cache), MADV_WIPEONFORK) != 0) return nullptr;
    static Cache* const created = new (page) Cache(0);
    ::pthread_atfork(nullptr, nullptr, [] { created->store(0, std::memory_order_relaxed); });
    return created;
  }();
  if (cache == nullptr) return ::getpid();
  pid_t id = cache->load(std::memory_order_relaxed);
  if (id == 0) cache->store(id = ::getpid(), std::memory_order_relaxed);
  return id;
}

/// Whether this is the first thread of the process. After a fork, that is the thread that has forked.
inline bool is_main_thread() noexcept {
  thread_local pid_t asked_in = 0;
  thread_local bool is_main = false;
  if (const pid_t process = process_id(); process != asked_in) {
    is_main = ::gettid() == process;
    asked_in = process;
  }
  return is_main;
}

}  // namespace peerq::os
