// The composition root of the closed node to which handles refer after they were moved from (S95).
// Its objects are never destroyed, so that the destructors of other static objects can use them.

#include <atomic>
#include <memory>
#include <utility>

#include "adapters/calendar/system_calendar.hpp"
#include "adapters/runtime/system_clock.hpp"
#include "adapters/security/body_digest.hpp"
#include "adapters/security/receipt_sealer.hpp"
#include "adapters/security/system_entropy.hpp"
#include "adapters/wire/codec.hpp"
#include "api/handles.hpp"
#include "call/completion.hpp"
#include "os/cancellation.hpp"

namespace peerq::detail {

namespace {

Error moved_from_error() { return {errc::closed, "the handle was moved from"}; }

/// Behaves like any executor after `stop`.
class AlwaysStoppedExecutor final : public port::Executor {
 public:
  void post(port::Lane, Task) override {}
  void set_timer(const void*, SteadyTime, Task) override {}
  void wait(std::atomic<std::uint32_t>&, std::uint32_t, SteadyTime) override {}
  void wake(std::atomic<std::uint32_t>&) override {}
  bool callers_may_run() const noexcept override { return false; }
  void stop() override {}
};

/// Ends every request at once, so there is never one to wait for or to cancel.
class MovedFromService final : public node::Service {
 public:
  using Service::Service;

  void submit(node::RequestPointer request) override { call(request); }
  void call(const node::RequestPointer& request) override {
    request->error = moved_from_error();
    node::complete_failed(nullptr, request);
  }
  void await_word(std::atomic<std::uint32_t>&) override {}
  void cancel(node::Cancellation) override {}
  Result<void> close(SteadyTime) override { return moved_from_error(); }
  void abandon() override {}
  bool quiet(SteadyTime) override { return true; }
  void shut() override {}
  void confirm_clock() override {}
  void report_damage(ShardId, Error) override {}
};

struct MovedFromStates {
  MovedFromStates() {
    const os::CancellationDisabled no_cancellation;
    const auto executor = std::make_shared<AlwaysStoppedExecutor>();
    node::Environment environment{.clock = runtime::make_system_clock(),
                                  .executor = executor,
                                  .codec = wire::make_codec(),
                                  .digest = security::make_body_digest(),
                                  .calendar = calendar::make_calendar(),
                                  .observer = std::make_shared<Observer>()};
    service = std::make_shared<NodeState>(
        NodeStateDependencies{.core = std::make_shared<MovedFromService>(std::move(environment)),
                              .executor = executor,
                              .sealer = security::make_carried_receipts(),
                              .entropy = security::make_system_entropy(),
                              .keep_alive = nullptr});
    service->abandon();
    queue = Access::handle(handle_of(service, {}));
    delivery->queue = queue;
  }

  std::shared_ptr<NodeState> service;
  HandlePointer queue;
  std::shared_ptr<DeliveryState> delivery = std::make_shared<DeliveryState>();
};

const MovedFromStates& moved_from_states() {
  static const auto* const states = new MovedFromStates();
  return *states;
}

}  // namespace

const std::shared_ptr<NodeState>& moved_from_state(const NodeState*) { return moved_from_states().service; }
const HandlePointer& moved_from_state(const QueueHandle*) { return moved_from_states().queue; }
const std::shared_ptr<DeliveryState>& moved_from_state(const DeliveryState*) {
  return moved_from_states().delivery;
}

Error check_not_moved_from(const NodeState& node) {
  const bool is_moved_from = node.ended() && dynamic_cast<const MovedFromService*>(&node.core()) != nullptr;
  return is_moved_from ? moved_from_error() : Error();
}

}  // namespace peerq::detail
