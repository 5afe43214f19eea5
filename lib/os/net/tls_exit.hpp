#pragma once
// Keeps the library's threads out of OpenSSL once its exit handler may free its global state.
//
// If peerq is the first in the process to use OpenSSL, it turns that handler off, and TLS works until the
// process ends. Otherwise it registers a handler of its own, which runs before OpenSSL's, waits for the calls
// in progress, and refuses later ones.
//
// In the second case, calls over TLS fail in the destructor of a global that was constructed before peerq
// first used TLS. That case includes an OpenSSL that is linked statically into a plugin, but never the
// archive, which has an OpenSSL of its own. C and Python close their services in time either way.

#include <dlfcn.h>
#include <openssl/crypto.h>
#include <pthread.h>
#include <sys/auxv.h>

#include <atomic>
#include <chrono>
#include <cstdlib>
#include <thread>

#include "peerq/base/result.hpp"

namespace peerq::os {

/// OpenSSL may be called only in the scope of one that converts to true. Scopes may nest. **Thread** any.
class OpenSslUse {
 public:
  OpenSslUse() noexcept {
    static const bool cleans_up = initialize();
    if (!cleans_up) return;
    ++uses_of_thread;
    ++all_uses;
    is_counted_ = true;
    is_allowed_ = !process_exits;
  }
  ~OpenSslUse() {
    if (!is_counted_) return;
    --all_uses;
    --uses_of_thread;
  }
  OpenSslUse(const OpenSslUse&) = delete;
  OpenSslUse& operator=(const OpenSslUse&) = delete;

  explicit operator bool() const noexcept { return is_allowed_; }

  /// A client does not retry after this code, so its calls and its close end at once.
  static Error refusal() {
    return {errc::invalid_argument,
            "TLS has ended because the process is exiting; close clients and servers before the exit"};
  }

 private:
  /// Returns whether OpenSSL may clean up at exit.
  static bool initialize() noexcept {
    if (is_unused() && !can_be_unloaded() && OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr) == 1)
      return false;
    // This registers OpenSSL's handler if it has none yet. Handlers run in reverse order.
    OPENSSL_init_crypto(OPENSSL_INIT_LOAD_CONFIG, nullptr);
    std::atexit(end_uses);
    ::pthread_atfork(nullptr, nullptr, [] { all_uses = uses_of_thread; });
    return true;
  }

  /// OpenSSL accepts another allocator only until its default one has been used. Null changes nothing.
  static bool is_unused() noexcept {
    CRYPTO_malloc_fn allocator = nullptr;
    CRYPTO_get_mem_functions(&allocator, nullptr, nullptr);
    return allocator == CRYPTO_malloc && CRYPTO_set_mem_functions(nullptr, nullptr, nullptr) == 1;
  }

  /// An OpenSSL that is linked statically into a plugin needs its handler at `dlclose`.
  static bool can_be_unloaded() noexcept {
    const auto object_of = [](const void* address) {
      Dl_info info{};
      return ::dladdr(address, &info) != 0 ? info.dli_fbase : nullptr;
    };
    // NOLINTNEXTLINE(performance-no-int-to-ptr): the kernel passes the address as a number
    const void* const program = object_of(reinterpret_cast<const void*>(::getauxval(AT_PHDR)));
    const void* const openssl = object_of(OpenSSL_version(OPENSSL_VERSION));
    return openssl != program && openssl == object_of(&all_uses);
  }

  /// The wait is limited, because a call may be reading a certificate from a file system that hangs.
  static void end_uses() noexcept {
    process_exits = true;
    const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(5);
    while (all_uses > uses_of_thread && std::chrono::steady_clock::now() < deadline)
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }

  static inline std::atomic<bool> process_exits{false};
  /// The scopes of all threads, and those of this one, which a signal handler that exits may have
  /// interrupted.
  static inline std::atomic<int> all_uses{0};
  static inline thread_local int uses_of_thread = 0;

  bool is_counted_ = false;
  bool is_allowed_ = true;
};

/// The deleter for an object of OpenSSL that outlives an `OpenSslUse`. It frees nothing after the cleanup.
template <auto Free>
struct OpenSslDeleter {
  template <class Object>
  void operator()(Object* object) const noexcept {
    if (const OpenSslUse openssl; openssl) Free(object);
  }
};

}  // namespace peerq::os
