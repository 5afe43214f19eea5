#pragma once
// The Executor port on threads of the library's own: core, log writer and checkpointer from the start,
// helpers and callbacks from their first task on.

#include <memory>

#include "peerq/base/result.hpp"
#include "peerq/port/executor.hpp"
#include "peerq/port/observer.hpp"

namespace peerq::runtime {

/// Starts the threads. They are named `peerq-...` and leave the process's signals to the host's threads.
/// **Errors** limit_exceeded: the system gives no more threads.
/// `observer`, if any, is warned when a thread that starts on first use cannot be created. The checkpoint
/// thread then runs that lane too, until a later task succeeds in starting it.
Result<std::unique_ptr<port::Executor>> make_thread_executor(std::shared_ptr<Observer> observer = nullptr);

}  // namespace peerq::runtime
