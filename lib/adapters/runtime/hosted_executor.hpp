#pragma once
// Implements the Executor port on the application's executor. It starts no threads, and preserves the order
// of the tasks in each lane.

#include <functional>
#include <memory>

#include "peerq/port/executor.hpp"
#include "peerq/port/host_executor.hpp"

namespace peerq::runtime {

/// `host` must outlive the executor. Tasks that it runs after the executor is destroyed do nothing.
///
/// If `host` throws, the affected lane or timer stalls, and `on_exception` is called from the catch block.
/// Without `on_exception`, the exception propagates or terminates the process. If `host` refuses work for the
/// callback lane, that work runs on the calling thread.
std::unique_ptr<port::Executor> make_hosted_executor(HostExecutor& host,
                                                     const std::function<void()>& on_exception = nullptr);

}  // namespace peerq::runtime
