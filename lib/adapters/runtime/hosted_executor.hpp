#pragma once
// Implements the Executor port on the application's executor. It starts no threads, and preserves the order
// of the tasks in each lane.

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <thread>
#include <vector>

#include "peerq/port/executor.hpp"
#include "peerq/port/host_executor.hpp"

namespace peerq::runtime {

class LaneTasks;

/// The core lanes of a node's executors. A thread that blocks in `wait` runs them meanwhile if it may be the
/// only thread of an event loop: the host last ran one of them on this thread, or has not run any yet.
struct HostLoop {
  std::atomic<std::thread::id> last_thread{};
  std::mutex mutex;
  std::vector<std::weak_ptr<LaneTasks>> lanes;
};

/// `host` must outlive the executor. Tasks that it runs after the executor is destroyed do nothing.
///
/// If `host` throws, the affected lane or timer stalls, and `on_exception` is called from the catch block.
/// Without `on_exception`, the exception propagates or terminates the process. If `host` refuses work for the
/// callback lane, that work runs on the calling thread.
///
/// A task that `host` destroys unused counts as such a refusal. Once `closing` has begun, that is only
/// recorded there, and `host` counts as refusing all further work.
std::unique_ptr<port::Executor> make_hosted_executor(
    HostExecutor& host, const std::function<void()>& on_exception = nullptr,
    const std::shared_ptr<port::HostClosing>& closing = std::make_shared<port::HostClosing>(),
    const std::shared_ptr<HostLoop>& loop = std::make_shared<HostLoop>());

/// Throws the error of a task that the application's executor has destroyed unused.
[[noreturn]] void throw_lost_task();

}  // namespace peerq::runtime
