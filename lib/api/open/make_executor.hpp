#pragma once
// Chooses the executor that a node or a client runs on.

#include <memory>

#include "peerq/base/result.hpp"
#include "peerq/host_executor.hpp"
#include "peerq/port/executor.hpp"
#include "runtime/hosted_executor.hpp"
#include "runtime/thread_executor.hpp"

namespace peerq::detail {

/// Wraps the host's executor, or starts threads if `host` is null. **Errors** limit_exceeded.
inline Result<std::shared_ptr<port::Executor>> make_executor(const std::shared_ptr<HostExecutor>& host,
                                                             const std::shared_ptr<Observer>& observer) {
  if (host != nullptr) return std::shared_ptr<port::Executor>(runtime::make_hosted_executor(*host));
  auto threads = runtime::make_thread_executor(observer);
  if (!threads) return std::move(threads).error();
  return std::shared_ptr<port::Executor>(std::move(*threads));
}

}  // namespace peerq::detail
