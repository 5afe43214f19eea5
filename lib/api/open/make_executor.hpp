#pragma once
// Chooses the executor that a node or a client runs on.

#include <memory>
#include <utility>

#include "adapters/runtime/hosted_executor.hpp"
#include "adapters/runtime/thread_executor.hpp"
#include "call/guard/adapters.hpp"
#include "peerq/base/result.hpp"
#include "peerq/host_executor.hpp"
#include "peerq/port/executor.hpp"

namespace peerq::detail {

/// Lanes on the threads of `host`.
inline std::shared_ptr<port::Executor> make_lanes_on(HostExecutor& host,
                                                     const std::shared_ptr<node::ExceptionGuard>& guard,
                                                     const std::shared_ptr<runtime::HostLoop>& loop) {
  const auto fail = [guard] { guard->fail(); };
  const std::shared_ptr<port::HostClosing> closing(guard, &guard->host_closing());
  return node::make_guarded_executor(guard, runtime::make_hosted_executor(host, fail, closing, loop));
}

/// The main executor of `guard`. Wraps the host's executor, or starts threads if `host` is null.
/// **Errors** limit_exceeded.
inline Result<std::shared_ptr<port::Executor>> make_executor(
    const std::shared_ptr<HostExecutor>& host, const std::shared_ptr<Observer>& observer,
    const std::shared_ptr<node::ExceptionGuard>& guard,
    const std::shared_ptr<runtime::HostLoop>& loop = std::make_shared<runtime::HostLoop>()) {
  std::shared_ptr<port::Executor> executor;
  if (host != nullptr) {
    executor = make_lanes_on(*host, guard, loop);
  } else {
    auto threads = runtime::make_thread_executor(observer);
    if (!threads) return std::move(threads).error();
    executor = node::make_guarded_executor(guard, std::move(*threads));
  }
  guard->set_executor(executor, host != nullptr);
  return executor;
}

}  // namespace peerq::detail
