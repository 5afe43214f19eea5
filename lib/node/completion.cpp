#include "node/completion.hpp"

#include <utility>

#include "node/certain_task.hpp"
#include "node/completion_batch.hpp"
#include "node/monitoring/meters.hpp"
#include "node/send_pool.hpp"

namespace peerq::node {
namespace {

class HandlerScope;
thread_local const HandlerScope* innermost = nullptr;

/// Marks the calling thread as inside a completion handler. Scopes nest.
class HandlerScope {
 public:
  explicit HandlerScope(const port::Executor& executor) noexcept
      : executor_(&executor.owner()), outer_(std::exchange(innermost, this)) {}
  ~HandlerScope() { innermost = outer_; }
  HandlerScope(const HandlerScope&) = delete;
  HandlerScope& operator=(const HandlerScope&) = delete;

  static bool is_open(const port::Executor& executor) noexcept {
    const HandlerScope* scope = innermost;
    while (scope != nullptr && scope->executor_ != &executor.owner()) scope = scope->outer_;
    return scope != nullptr;
  }

 private:
  const port::Executor* const executor_;
  const HandlerScope* const outer_;
};

}  // namespace

void complete(port::Executor& executor, Done& done, SteadyTime now) {
  count_finished(done, now);
  CompletionBatch batch;
  Done callbacks;
  for (auto& request : done) {
    if (request->on_done && !request->inline_done) {
      callbacks.push_back(std::move(request));
      continue;
    }
    // The handler is moved out first: it may own the request, and a blocked caller may continue at once.
    auto on_done = std::move(request->on_done);
    if (request->done.exchange(Request::ended, std::memory_order_acq_rel) == Request::awaited) {
      executor.wake(request->done);
    }
    if (!on_done) continue;
    const HandlerScope scope(executor);
    on_done(*request);
    if (request->pool != nullptr) request->pool->put(request);
  }
  done.clear();
  if (callbacks.empty()) return;
  executor.post(port::Lane::callback, CertainTask([requests = std::move(callbacks)](bool) mutable {
                  for (auto& request : requests) {
                    auto on_done = std::move(request->on_done);
                    request->done.store(Request::ended, std::memory_order_release);
                    on_done(*request);
                    if (request->pool != nullptr) request->pool->put(request);
                  }
                }));
}

bool completes_here(const port::Executor& executor) noexcept { return HandlerScope::is_open(executor); }

}  // namespace peerq::node
