#pragma once
// The Executor port on a host's threads: it brings none of its own and keeps the order that lanes promise.

#include <functional>
#include <memory>

#include "peerq/port/executor.hpp"
#include "peerq/port/host_executor.hpp"

namespace peerq::runtime {

/// `host` must outlive the executor; what it still holds afterwards does nothing.
///
/// If the host throws, a lane or the timer stands still, and `on_exception` is called from the catch block.
/// Without it, the exception is passed on, or ends the process. A refused turn of the callback lane runs on
/// the calling thread.
std::unique_ptr<port::Executor> make_hosted_executor(HostExecutor& host,
                                                     const std::function<void()>& on_exception = nullptr);

}  // namespace peerq::runtime
