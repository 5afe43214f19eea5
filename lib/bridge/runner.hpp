#pragma once
// The lifetime of a bridge. One thread runs its pump, and another watches it and publishes its status, so
// that a pump that hangs is reported all the same.

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <memory>
#include <mutex>
#include <thread>

#include "api/node_state.hpp"
#include "bridge/destination.hpp"
#include "bridge/mailbox.hpp"
#include "bridge/pump.hpp"
#include "bridge/report_schedule.hpp"
#include "bridge/status_board.hpp"
#include "bridge/status_log.hpp"

namespace peerq::detail {

/// **Ownership** the handle and the two threads share it. **Thread** any.
class BridgeRunner final : public NodeDependent, public std::enable_shared_from_this<BridgeRunner> {
 public:
  /// `names` has the name, the source and the target. Without an `observer`, it uses that of the source.
  BridgeRunner(const Queue& source, const BridgeStatus& names, Milliseconds timeout,
               const std::shared_ptr<Observer>& observer);

  /// `options` have their defaults filled in. If they have a `mistake`, the bridge only reports that.
  void start(const Queue& source, BridgeOptions options, const Error& mistake);
  void begin_stop() override;
  bool stop(Milliseconds timeout) override;
  /// See `Bridge::~Bridge`.
  static void destroy(std::shared_ptr<BridgeRunner> runner) noexcept;

  BridgeStatus status();
  BridgeStatus last_status() { return board_.current(); }
  bool is_stranded() const noexcept { return node_->is_stranded(); }

 private:
  enum class PumpStage : std::uint8_t { settled, running, unsettled };

  void start_pump(const Queue& source, BridgeOptions options);
  void run_pump(std::unique_ptr<bridging::Pump> pump) noexcept;
  void end_pump(PumpStage stage);
  PumpStage await_pump(Milliseconds patience);
  PumpStage halt(Milliseconds timeout);
  bool is_on_pump() const noexcept { return pump_thread_.load() == std::this_thread::get_id(); }
  void watch(Milliseconds interval) noexcept;
  void publish(bool is_last) noexcept;

  const std::shared_ptr<NodeState> node_;
  const std::shared_ptr<bridging::Mailbox> mailbox_ = std::make_shared<bridging::Mailbox>();
  bridging::StatusBoard board_;
  bridging::StatusLog log_;
  bridging::ReportSchedule schedule_;
  /// Set before the threads start. Null if the options are invalid.
  std::unique_ptr<bridging::Destination> destination_;
  std::atomic<std::thread::id> pump_thread_{};

  /// Guards the fields below.
  std::mutex mutex_;
  std::condition_variable changed_;
  PumpStage pump_stage_ = PumpStage::settled;
  /// The watcher is to publish the status once more, and end.
  bool is_stopped_ = false;
};

}  // namespace peerq::detail
