// Passes the batches of a bridge to a function of the application.

#include <fmt/format.h>

#include <csignal>
#include <mutex>
#include <string>
#include <utility>

#include "adapters/runtime/system_clock.hpp"
#include "bridge/destination.hpp"
#include "os/exceptions.hpp"
#include "peerq/port/signals.hpp"

namespace peerq::detail::bridging {
namespace {

Confirmation confirmation_of_verdict(BridgeVerdict verdict) {
  if (verdict.kind == Fate::stored) return {.fate = Fate::stored};
  if (verdict.kind == Fate::refused) {
    if (verdict.reason.empty()) verdict.reason = "the destination refused the message";
    return {.fate = Fate::refused, .error = {errc::message_invalid, std::move(verdict.reason)}};
  }
  if (verdict.reason.empty()) verdict.reason = "the destination asked for a retry";
  return {.fate = Fate::retry, .error = {errc::unreachable, std::move(verdict.reason)}};
}

class FunctionDestination final : public Destination {
 public:
  FunctionDestination(BridgeFunction function, const BridgeOptions& options)
      : timeout_(options.timeout),
        device_(options.device),
        creator_mask_(port::SignalsBlocked().previous()),
        function_(std::move(function)) {}

  void send(std::vector<BridgeMessage> batch, Answer answer) override {
    if (!device_.empty()) {
      for (BridgeMessage& message : batch) message.attributes.emplace(bridge_device_attribute, device_);
    }
    Confirmations confirmations;
    Error unanswered(errc::unreachable, "the destination gave no verdict for a message");
    if (auto verdicts = call(batch)) {
      for (auto& verdict : *verdicts) confirmations.push_back(confirmation_of_verdict(std::move(verdict)));
    } else {
      unanswered = verdicts.error();
    }
    confirmations.resize(batch.size(), {.error = unanswered});
    answer(std::move(confirmations));
  }

  void enforce_timeout() override {
    std::unique_lock lock(mutex_);
    if (runtime::steady_now() >= deadline_) interrupt(lock);
  }

  void abort() override {
    std::unique_lock lock(mutex_);
    is_aborted_ = true;
    interrupt(lock);
  }

  bool runs_user_code() override { return !std::unique_lock(call_mutex_, std::try_to_lock).owns_lock(); }

  void drop_user_code() override {
    const std::lock_guard calling(call_mutex_);
    function_ = {};
  }

 private:
  Result<BridgeFunction::Verdicts> call(const std::vector<BridgeMessage>& batch) {
    const std::lock_guard calling(call_mutex_);
    const std::stop_source stop;
    {
      const std::lock_guard lock(mutex_);
      if (is_aborted_) return errc::cancelled;
      stop_ = stop;
      deadline_ = runtime::steady_now() + timeout_;
    }
    try {
      // A process that the function spawns inherits the mask, and must still be able to receive SIGTERM.
      const port::SignalMask mask(creator_mask_);
      auto verdicts = function_.call(batch, stop.get_token());
      if (verdicts.size() <= batch.size()) return verdicts;
      return Error(errc::invalid_argument, fmt::format("the function returned {} verdicts for {} messages",
                                                       verdicts.size(), batch.size()));
    } catch (...) {
      return Error(errc::unreachable,
                   std::string("the function threw an exception: ") + os::current_exception_text());
    }
  }

  /// Unlocks, because stop callbacks are the application's code.
  void interrupt(std::unique_lock<std::mutex>& lock) {
    std::stop_source stop = stop_;
    lock.unlock();
    stop.request_stop();
  }

  const Milliseconds timeout_;
  const std::string device_;
  const sigset_t creator_mask_;

  /// Guards `function_`, and is held while it runs. Taken before `mutex_`.
  std::mutex call_mutex_;
  BridgeFunction function_;

  /// Guards the fields below.
  std::mutex mutex_;
  /// These two belong to the running or last call.
  std::stop_source stop_{std::nostopstate};
  SteadyTime deadline_ = SteadyTime::never();
  bool is_aborted_ = false;
};

}  // namespace

std::unique_ptr<Destination> make_function_destination(BridgeFunction function,
                                                       const BridgeOptions& options) {
  return std::make_unique<FunctionDestination>(std::move(function), options);
}

}  // namespace peerq::detail::bridging
