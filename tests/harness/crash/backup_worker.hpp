#pragma once
// A process with a node that is to be killed: while it backs itself up, or while others look at it.

#include "harness/crash/process.hpp"

namespace peerq::crash {

/// Fills the queue `orders` of `store` inside the task's directory, then touches `filled`. With an argument
/// `rate` it then backs up to `backup`, so many bytes per second; else it goes on sending. The exit status.
int run_backup_task(const Task& task);

/// Messages that are there when it is `filled`.
inline constexpr std::uint64_t backup_messages = 2'000;

}  // namespace peerq::crash
