#pragma once
// Cooperation with ThreadSanitizer in an application that is built with it, while peerq is not.
//
// The sanitizer then sees peerq's calls of memcpy and free, but not the atomic operations that order them. So
// it is told to ignore a thread's accesses while that thread is inside peerq, and that entering and leaving
// peerq synchronizes threads. Without the sanitizer the weak symbols are null. If peerq itself is built with
// it, these functions do nothing, so that they hide none of peerq's own races.

namespace peerq::os {

#pragma GCC visibility push(default)
[[gnu::weak]] void tsan_acquire(void* address) __asm__("__tsan_acquire");
[[gnu::weak]] void tsan_release(void* address) __asm__("__tsan_release");
// In spite of their names, these two also affect reads.
[[gnu::weak]] void tsan_begin_ignoring(const char* file, int line) __asm__("AnnotateIgnoreWritesBegin");
[[gnu::weak]] void tsan_end_ignoring(const char* file, int line) __asm__("AnnotateIgnoreWritesEnd");
#pragma GCC visibility pop

/// **Thread** any.
class ApplicationSanitizer {
 public:
  /// Orders the calling thread after all earlier calls, and before all later ones.
  static void synchronize() noexcept {
    if (!is_present()) return;
    static char point = 0;
    tsan_acquire(&point);
    tsan_release(&point);
  }
  /// Calls nest. A thread must leave as often as it has entered before it exits.
  static void enter_library() noexcept {
    if (is_present()) set_depth(depth() + 1);
  }
  static void leave_library() noexcept {
    if (is_present()) set_depth(depth() - 1);
  }

  /// While it exists, the calling thread runs the application's code, whose accesses are checked.
  class Callback {
   public:
    Callback() noexcept {
      if (!is_present()) return;
      outer_depth_ = depth();
      set_depth(0);
    }
    ~Callback() {
      if (is_present()) set_depth(outer_depth_);
    }
    Callback(const Callback&) = delete;
    Callback& operator=(const Callback&) = delete;

   private:
    int outer_depth_ = 0;
  };

 private:
#if defined(__SANITIZE_THREAD__)
  static constexpr bool is_instrumented = true;
#else
  static constexpr bool is_instrumented = false;
#endif

  static bool is_present() noexcept { return !is_instrumented && tsan_acquire != nullptr; }

  static int& depth() noexcept {
    thread_local int entered = 0;
    return entered;
  }

  [[gnu::cold]] static void set_depth(int next) noexcept {
    synchronize();
    if (depth() <= 0 && next > 0) tsan_begin_ignoring("", 0);
    if (depth() > 0 && next <= 0) tsan_end_ignoring("", 0);
    depth() = next;
  }
};

}  // namespace peerq::os
