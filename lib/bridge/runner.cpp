#include "bridge/runner.hpp"

#include <algorithm>
#include <new>
#include <string>
#include <system_error>
#include <utility>

#include "adapters/runtime/system_clock.hpp"
#include "api/monitoring/monitor_calls.hpp"
#include "api/thread_registry.hpp"
#include "os/exceptions.hpp"

namespace peerq::detail {
namespace {

constexpr Milliseconds bridge_report_interval{1'000};
/// The timeout of a stop that the application has not asked for by name.
constexpr Milliseconds implicit_bridge_stop{2'000};

}  // namespace

BridgeRunner::BridgeRunner(const Queue& source, const BridgeStatus& names, Milliseconds timeout,
                           const std::shared_ptr<Observer>& observer)
    : node_(Access::handle(source)->node),
      board_(names, source, timeout),
      log_(observer != nullptr ? observer : node_->core().environment().observer, names) {}

void BridgeRunner::start(const Queue& source, BridgeOptions options, const Error& mistake) {
  if (node_->is_stranded()) return;
  if (mistake != errc::ok) board_.note_end(mistake);
  if (node_->ended() || node_->is_simulated()) {
    board_.note_end(errc::closed);
    return log_.update(board_.read());
  }
  ThreadRegistry& threads = *node_->consumer_threads();
  threads.join(ThreadRegistry::all_groups, {});  // frees the stacks that earlier bridges have left
  try {
    Milliseconds interval = bridge_report_interval;
    if (mistake == errc::ok) {
      interval = std::min(interval, options.timeout / 2);
      start_pump(source, std::move(options));
    }
    threads.start(this, "peerq-watcher", [self = shared_from_this(), interval] { self->watch(interval); });
  } catch (const std::system_error& failure) {
    board_.note_end({errc::limit_exceeded, std::string("cannot start a thread: ") + failure.what()});
    begin_stop();
    log_.update(board_.read());
  }
  node_->add_dependent(weak_from_this());
}

void BridgeRunner::start_pump(const Queue& source, BridgeOptions options) {
  using SizerKind = bridging::BatchSizer::Kind;
  const SizerKind kind = options.send ? SizerKind::function : SizerKind::link;
  if (options.send) {
    destination_ = bridging::make_function_destination(std::exchange(options.send, {}), options);
  } else {
    destination_ = bridging::make_server_destination(options);
  }
  bridging::TransferContext context{.mailbox = mailbox_,
                                    .destination = *destination_,
                                    .board = board_,
                                    .sizer = bridging::BatchSizer(kind, options),
                                    .downloads = bridging::BatchSizer(SizerKind::link, options),
                                    .attempts = bridging::Attempts(node_->core().digest(), options.device)};
  auto run = [self = shared_from_this(),
              pump = std::make_unique<bridging::Pump>(source, options, std::move(context), log_)]() mutable {
    self->run_pump(std::move(pump));
  };
  const std::lock_guard lock(mutex_);
  node_->consumer_threads()->start(this, "peerq-bridge", std::move(run));
  pump_stage_ = PumpStage::running;
}

void BridgeRunner::run_pump(std::unique_ptr<bridging::Pump> pump) noexcept {
  pump_thread_ = std::this_thread::get_id();
  PumpStage stage = PumpStage::unsettled;
  try {
    if (pump->run()) stage = PumpStage::settled;
    destination_->close();
    board_.note_end({});
  } catch (...) {
    // The text for `std::bad_alloc` is short enough to need no allocation.
    board_.note_end({errc::limit_exceeded, os::current_exception_text()});
    destination_->abort();
  }
  pump_thread_ = std::thread::id();
  end_pump(stage);
}

void BridgeRunner::end_pump(PumpStage stage) {
  const std::lock_guard lock(mutex_);
  pump_stage_ = stage;
  if (mailbox_->is_stopping()) is_stopped_ = true;
  changed_.notify_all();
}

BridgeRunner::PumpStage BridgeRunner::await_pump(Milliseconds patience) {
  std::unique_lock lock(mutex_);
  changed_.wait_for(lock, patience, [this] { return pump_stage_ != PumpStage::running; });
  return pump_stage_;
}

void BridgeRunner::watch(Milliseconds interval) noexcept {
  for (;;) {
    publish(false);
    std::unique_lock lock(mutex_);
    if (changed_.wait_for(lock, interval, [this] { return is_stopped_; })) break;
    lock.unlock();
    if (destination_ != nullptr) destination_->enforce_timeout();
    if (node_->has_failed()) board_.note_end(errc::node_failed);
    // A node that is destroyed without `close` tells nobody.
    if (node_->ended() || node_->has_failed()) halt(implicit_bridge_stop);
  }
  publish(true);
}

/// A report that fails is replaced by the next. The last one takes the bridge off the node's list.
void BridgeRunner::publish(bool is_last) noexcept {
  try {
    const std::uint64_t connection = node_->server_link().connection;
    if (node_->is_remote() && !is_last) {
      const BridgeStatus known = board_.current();
      if (!schedule_.is_due(known, connection, board_.round_trip(), runtime::steady_now()))
        return log_.update(known);
    }
    BridgeStatus current = board_.read();
    log_.update(current);
    if (is_last) current.state = BridgeState::stopped;
    ReportValidity validity = ReportValidity::none;
    if (!node_->is_remote() || connection != 0)
      validity = report_bridge(*node_, current, board_.source_patience());
    schedule_.note_report(current, connection, validity, runtime::steady_now());
  } catch (...) {
    os::log_exception(node_->core().observer(), "the report of a bridge");
  }
}

void BridgeRunner::begin_stop() { mailbox_->request_stop(SteadyTime::never()); }

/// Ends the pump, and tells the watcher to end. It allocates nothing.
BridgeRunner::PumpStage BridgeRunner::halt(Milliseconds timeout) {
  mailbox_->request_stop(runtime::steady_now() + timeout);
  if (is_on_pump()) return PumpStage::settled;
  if (await_pump(timeout / 2) == PumpStage::running) destination_->abort();
  const PumpStage stage = await_pump(timeout / 2);
  board_.note_end({});
  const std::lock_guard lock(mutex_);
  is_stopped_ = true;
  changed_.notify_all();
  return stage;
}

bool BridgeRunner::stop(Milliseconds timeout) {
  timeout = std::clamp(timeout, Milliseconds(0), limits::expiry_max);
  const SteadyTime deadline = runtime::steady_now() + timeout;
  const PumpStage stage = halt(timeout);
  if (!is_on_pump()) node_->consumer_threads()->join(this, deadline - runtime::steady_now());
  return stage == PumpStage::settled;
}

void BridgeRunner::destroy(std::shared_ptr<BridgeRunner> runner) noexcept {
  if (runner == nullptr) return;
  if (runner->is_stranded()) {
    // The threads belong to the parent and may have left locks held, so the state is leaked.
    new (std::nothrow) std::shared_ptr<BridgeRunner>(std::move(runner));
    return;
  }
  runner->stop(implicit_bridge_stop);
  if (runner->destination_ == nullptr || runner->is_on_pump()) return;
  if (runner->destination_->runs_user_code()) {
    runner->node_->contain([&runner] {
      runner->log_.write(LogLevel::warning,
                         "it cannot be destroyed until its function returns; the function must obey its "
                         "stop token, above all if it waits for the destroying thread");
    });
  }
  runner->destination_->drop_user_code();
}

BridgeStatus BridgeRunner::status() {
  if (is_stranded()) return {.state = BridgeState::failed, .last_error = errc::forked};
  return board_.read();
}

}  // namespace peerq::detail
