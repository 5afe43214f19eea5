#pragma once
// Implements the Executor port with one thread for each lane. The core, writer and checkpoint threads start
// immediately; the helper and callback threads start with their first task.

#include <memory>

#include "peerq/base/result.hpp"
#include "peerq/port/executor.hpp"
#include "peerq/port/observer.hpp"

namespace peerq::runtime {

/// Starts the threads, which are named `peerq-...` and block signals.
/// **Errors** limit_exceeded: a thread cannot be created.
/// `observer`, if any, is warned when a thread that starts on first use cannot be created. The checkpoint
/// thread then runs that lane too, until a later task succeeds in starting it.
Result<std::unique_ptr<port::Executor>> make_thread_executor(std::shared_ptr<Observer> observer = nullptr);

}  // namespace peerq::runtime
