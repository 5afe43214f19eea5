#pragma once
// Injects system faults into a node of this process by interposing C library functions.

#include <atomic>
#include <chrono>

namespace peerq::test {

/// What the functions of interposed.cpp do to their callers; nothing by default. **Thread** any.
struct Faults {
  /// Threads that may still be started before `pthread_create` says EAGAIN; negative = any number.
  std::atomic<int> threads_left{-1};
  /// What `statfs` gives as type of every file system; 0 = the truth.
  std::atomic<long> file_system_type{0};
  /// How much longer `fdatasync` and `msync` take.
  std::atomic<std::chrono::milliseconds> sync_delay{std::chrono::milliseconds(0)};
  /// While this is set, they block and count in `hanging_syncs`. One that has blocked for 15 s clears it.
  std::atomic<bool> syncs_hang{false};
  std::atomic<int> hanging_syncs{0};
  /// Threads that are started while this is set count in `watched_threads`, and exit 50 ms late.
  std::atomic<bool> watches_threads{false};
  std::atomic<int> watched_threads{0};
};

Faults& faults();

/// No faults again at the end of a test.
struct FaultsUntilEnd {
  FaultsUntilEnd() = default;
  FaultsUntilEnd(const FaultsUntilEnd&) = delete;
  FaultsUntilEnd& operator=(const FaultsUntilEnd&) = delete;
  ~FaultsUntilEnd() {
    faults().threads_left = -1;
    faults().watches_threads = false;
    faults().file_system_type = 0;
    faults().syncs_hang = false;
    faults().sync_delay = std::chrono::milliseconds(0);
  }
};

}  // namespace peerq::test
