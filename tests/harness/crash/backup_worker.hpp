#pragma once
// A node process that is killed during its own backup, or while other processes inspect its directory.

#include "harness/crash/process.hpp"

namespace peerq::crash {

/// Fills the queue `orders` of `store` in the task's directory, then touches `filled`. With the argument
/// `rate` (bytes per second) it then backs up to `backup`; otherwise it keeps sending. Returns the exit
/// status.
int run_backup_task(const Task& task);

/// The number of messages in the queue when `filled` is created.
inline constexpr std::uint64_t backup_messages = 2'000;

}  // namespace peerq::crash
