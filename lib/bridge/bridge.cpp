// Bridge: the handle, and the checks of its options.

#include "peerq/bridge.hpp"

#include <string_view>

#include "api/handles.hpp"
#include "api/open/client_dependencies.hpp"
#include "bridge/runner.hpp"
#include "os/cancellation.hpp"
#include "peerq/engine/commands/validate.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq {
namespace {

Error check_bridge_name(std::string_view field, const std::string& name) {
  if (name.empty()) return {};
  const Error error = engine::validate_name(name);
  return error == errc::ok ? error : engine::about_option(field, error);
}

Error check_bridge_source(const detail::QueueHandle& source) {
  if (Error error = detail::check_not_moved_from(*source.node); error != errc::ok) return error;
  if (source.node->is_simulated()) return {errc::not_supported, "a bridge cannot run in a simulation"};
  if (Error error = engine::validate_any_name(source.name); error != errc::ok)
    return detail::bridging::at_source(error);
  if (source.origin == engine::Origin{}) return {};
  return {errc::invalid_argument, "a bridge cannot use a handle made for a single request of a session"};
}

std::string bridge_target_text(const BridgeOptions& options) {
  if (options.addresses.empty()) return "function";
  std::string text = options.queue + " at " + options.addresses.front();
  if (options.addresses.size() > 1) text += " and " + std::to_string(options.addresses.size() - 1) + " more";
  return text;
}

}  // namespace

Result<void> Bridge::check_over(const BridgeOptions& options) {
  const os::CancellationDisabled no_cancellation;
  if (options.send && !(options.addresses.empty() && options.queue.empty()))
    return Error(errc::invalid_argument,
                 "`send` is set, and so is `addresses` or `queue`; use only one destination");
  if (!options.send && options.addresses.empty())
    return Error(errc::invalid_argument, "the bridge has no destination; set `addresses` or `send`");
  if (Error error = check_bridge_name("queue", options.queue); error != errc::ok) return error;
  if (Error error = check_bridge_name("name", options.name); error != errc::ok) return error;
  if (Error error = check_bridge_name("device", options.device); error != errc::ok) return error;
  if (options.batch_size < 1 || options.batch_size > limits::batch_max)
    return engine::out_of_range("`batch_size`", options.batch_size, 1, limits::batch_max);
  if (options.batches_in_flight < 1 || options.batches_in_flight > limits::bridge_batches_max)
    return engine::out_of_range("`batches_in_flight`", options.batches_in_flight, 1,
                                limits::bridge_batches_max);
  if (options.timeout < limits::bridge_timeout_min || options.timeout > limits::bridge_wait_max)
    return engine::out_of_range("`timeout`", options.timeout, limits::bridge_timeout_min,
                                limits::bridge_wait_max);
  if (options.max_backoff < Milliseconds(1) || options.max_backoff > limits::bridge_wait_max)
    return engine::out_of_range("`max_backoff`", options.max_backoff, Milliseconds(1),
                                limits::bridge_wait_max);
  if (options.send) return {};
  return detail::check_client_options(options.addresses, options.client);
}

/// The handle has no id. The pump opens its source by name in any case.
Queue Bridge::unopened(const QueueService& service, std::string_view name) {
  engine::QueueConfig config;
  config.name = name;
  return detail::handle_of(detail::Access::state(service), config);
}

void Bridge::start(const Queue& source, BridgeOptions options) {
  const os::CancellationDisabled no_cancellation;
  Error mistake = check_bridge_source(*detail::Access::handle(source));
  if (mistake == errc::ok) mistake = check_over(options).error();
  if (!options.send && options.queue.empty()) options.queue = source.name();
  if (options.name.empty()) options.name = options.send ? "function" : options.queue;
  const BridgeStatus names{
      .name = options.name, .source = source.name(), .target = bridge_target_text(options)};
  runner_ = std::make_shared<detail::BridgeRunner>(source, names, options.timeout, options.client.observer);
  try {
    runner_->start(source, std::move(options), mistake);
  } catch (...) {
    detail::BridgeRunner::destroy(std::move(runner_));
    throw;
  }
}

Bridge::Bridge(Bridge&&) noexcept = default;

Bridge& Bridge::operator=(Bridge&& other) noexcept {
  const os::CancellationDisabled no_cancellation;
  if (this != &other) {
    detail::BridgeRunner::destroy(runner_);
    runner_ = std::move(other.runner_);
  }
  return *this;
}

// The handle stays valid meanwhile, because the function may still call it.
Bridge::~Bridge() {
  const os::CancellationDisabled no_cancellation;
  detail::BridgeRunner::destroy(runner_);
  runner_.reset();
}

void Bridge::request_stop() {
  const os::CancellationDisabled no_cancellation;
  if (runner_ != nullptr && !runner_->is_stranded()) runner_->begin_stop();
}

Result<void> Bridge::stop(Milliseconds timeout) {
  const os::CancellationDisabled no_cancellation;
  if (runner_ == nullptr) return errc::closed;
  if (runner_->is_stranded()) return errc::forked;
  if (runner_->stop(timeout)) return {};
  return Error(errc::timeout,
               "the bridge has stopped, but its function is still running or its source has not answered");
}

BridgeStatus Bridge::status() const {
  const os::CancellationDisabled no_cancellation;
  if (runner_ == nullptr) return {.state = BridgeState::stopped, .last_error = errc::closed};
  return runner_->status();
}

BridgeStatus Bridge::last_status() const {
  const os::CancellationDisabled no_cancellation;
  if (runner_ == nullptr || runner_->is_stranded()) return status();
  return runner_->last_status();
}

}  // namespace peerq
