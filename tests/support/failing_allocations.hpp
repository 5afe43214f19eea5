#pragma once
// Makes chosen calls of `operator new` throw std::bad_alloc, on whichever thread they happen.
//
// Exactly one source of the program must include "support/failing_allocations.ipp", which replaces the
// operator. It is not in the support library because it would hide mismatched deletes from the address
// sanitizer in every suite, and because the thread sanitizer does not allow the replacement.

#include <atomic>
#include <cstdint>
#include <limits>
#include <utility>

namespace peerq::test {

/// While it exists, the allocations of the whole process are counted and some fail. One may exist at a time.
class FailingAllocations {
 public:
  static constexpr std::int64_t all = std::numeric_limits<std::int64_t>::max() / 2;

  /// Lets `successes` allocations succeed, and the next `failures` fail.
  explicit FailingAllocations(std::int64_t successes, std::int64_t failures = 1) noexcept {
    counted = 0;
    first_failure = successes;
    end_of_failures = successes + failures;
  }
  ~FailingAllocations() { stop(); }
  FailingAllocations(const FailingAllocations&) = delete;
  FailingAllocations& operator=(const FailingAllocations&) = delete;

  /// No more allocations are counted or fail.
  static void stop() noexcept { end_of_failures = 0; }
  /// The allocations so far, including those that failed.
  static std::int64_t count() noexcept { return counted; }
  static bool has_failed() noexcept { return counted > first_failure; }

  /// While it exists, the calling thread's allocations are not counted and succeed. For a test's own records.
  class Exempt {
   public:
    Exempt() noexcept : was_exempt_(std::exchange(is_exempt, true)) {}
    ~Exempt() { is_exempt = was_exempt_; }
    Exempt(const Exempt&) = delete;
    Exempt& operator=(const Exempt&) = delete;

   private:
    bool was_exempt_;
  };

  /// For `operator new`: counts an allocation, and returns whether it must fail.
  static bool next_fails() noexcept {
    const std::int64_t end = end_of_failures;
    if (end == 0 || is_exempt) return false;
    const std::int64_t number = counted++;
    return number >= first_failure && number < end;
  }

 private:
  static inline std::atomic<std::int64_t> counted{0};
  static inline std::atomic<std::int64_t> first_failure{0};
  static inline std::atomic<std::int64_t> end_of_failures{0};
  static inline thread_local bool is_exempt = false;
};

}  // namespace peerq::test
