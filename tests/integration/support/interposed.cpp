// Replacements for C library functions, which a test can make fail or run slowly.

#include "integration/support/interposed.hpp"

#include <dlfcn.h>
#include <pthread.h>
#include <sys/mman.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <cerrno>
#include <memory>
#include <new>
#include <thread>

namespace peerq::test {

Faults& faults() {
  static Faults instance;
  return instance;
}

namespace {

template <class Function>
Function next(const char* name) {
  return reinterpret_cast<Function>(::dlsym(RTLD_NEXT, name));
}

void hang_in_sync() {
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(15);
  ++faults().hanging_syncs;
  while (faults().syncs_hang) {
    if (std::chrono::steady_clock::now() >= deadline) faults().syncs_hang = false;
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
  }
  --faults().hanging_syncs;
}

void delay_sync() {
  if (faults().syncs_hang) hang_in_sync();
  const auto delay = faults().sync_delay.load();
  if (delay.count() != 0) std::this_thread::sleep_for(delay);
}

bool may_start_thread() {
  auto& left = faults().threads_left;
  int seen = left.load();
  while (seen > 0 && !left.compare_exchange_weak(seen, seen - 1)) {
  }
  return seen != 0;
}

struct WatchedThread {
  void* (*start)(void*);
  void* argument;

  /// Takes ownership of `self`.
  static void* run(void* self) {
    const std::unique_ptr<WatchedThread> thread(static_cast<WatchedThread*>(self));
    void* const result = thread->start(thread->argument);
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
    --faults().watched_threads;
    return result;
  }
};

}  // namespace
}  // namespace peerq::test

// Visible to the libraries that are to call them.
#pragma GCC visibility push(default)

extern "C" {

/// The thread sanitizer's, which must know of every thread; clang links it into the program, where it is not
/// "next". Null without a sanitizer.
int sanitizers_pthread_create(pthread_t* thread, const pthread_attr_t* attributes, void* (*start)(void*),
                              void* argument) __asm__("__interceptor_pthread_create") __attribute__((weak));

int pthread_create(pthread_t* thread, const pthread_attr_t* attributes, void* (*start)(void*),
                   void* argument) noexcept {
  static const auto real = sanitizers_pthread_create != nullptr
                               ? &sanitizers_pthread_create
                               : peerq::test::next<decltype(&pthread_create)>("pthread_create");
  if (!peerq::test::may_start_thread()) return EAGAIN;
  if (!peerq::test::faults().watches_threads) return real(thread, attributes, start, argument);
  auto* const watched = new (std::nothrow) peerq::test::WatchedThread{start, argument};
  if (watched == nullptr) return EAGAIN;
  ++peerq::test::faults().watched_threads;
  return real(thread, attributes, peerq::test::WatchedThread::run, watched);
}

int statfs(const char* path, struct statfs* facts) noexcept {
  static const auto real = peerq::test::next<int (*)(const char*, struct statfs*)>("statfs");
  const int result = real(path, facts);
  const long type = peerq::test::faults().file_system_type.load();
  if (type != 0) facts->f_type = type;
  return result;
}

int fdatasync(int descriptor) {
  static const auto real = peerq::test::next<decltype(&fdatasync)>("fdatasync");
  peerq::test::delay_sync();
  return real(descriptor);
}

int msync(void* address, std::size_t size, int flags) {
  static const auto real = peerq::test::next<decltype(&msync)>("msync");
  peerq::test::delay_sync();
  return real(address, size, flags);
}

}  // extern "C"

#pragma GCC visibility pop
