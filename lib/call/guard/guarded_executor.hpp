#pragma once
// Where an executor's threads enter the `ExceptionGuard`.

#include <memory>

#include "call/guard/exception_guard.hpp"

namespace peerq::node {

/// Runs the tasks of `inner` inside the guard, and drops them after a failure. Only the callback lane goes
/// on: it runs user code outside the guard, and an exception there is reported. `discard` stops `inner`.
std::shared_ptr<port::Executor> make_guarded_executor(std::shared_ptr<ExceptionGuard> guard,
                                                      std::shared_ptr<port::Executor> inner);

}  // namespace peerq::node
