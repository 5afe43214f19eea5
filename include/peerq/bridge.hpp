#pragma once
// A bridge moves the messages of a queue to another server, or to a function of the application.
#include "peerq/base/header_begin.ipp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/bridge_status.hpp"
#include "peerq/client.hpp"
#include "peerq/queue.hpp"

namespace peerq {

namespace detail {
class BridgeRunner;
}  // namespace detail

/// The attribute in which a forwarded message carries the time of its first send, as decimal milliseconds
/// since 1970. A further bridge keeps it. It is left out if the message would not fit the target with it.
inline constexpr const char* bridge_sent_at_attribute = "peerq.sent_at";
/// The attribute that carries `BridgeOptions::device`. It is kept and left out in the same way.
inline constexpr const char* bridge_device_attribute = "peerq.device";

/// A message as the function of a bridge gets it.
struct BridgeMessage {
  /// 32 hex digits that are the same in each attempt, also after a restart. Use them to detect repeats.
  std::string id = {};
  std::string body = {};
  Attributes attributes = {};
  std::string group_id = {};
  std::string correlation_id = {};
  /// Empty unless the message was published to a topic with a subject.
  std::string subject = {};
  std::uint8_t priority = limits::priority_default;
  /// When the message was sent to the source.
  std::chrono::system_clock::time_point sent_at = {};
  /// What remains of its time-to-live, at least 1 ms. Pass it on if the destination can expire messages.
  std::optional<Milliseconds> time_to_live = {};
};

/// What the destination did with one message.
struct BridgeVerdict {
  enum class Kind : std::uint8_t { retry, stored, refused };

  /// The destination has the message for good, so the bridge deletes it.
  static BridgeVerdict stored() { return {Kind::stored, {}}; }
  /// The destination cannot take messages now. This one is offered again after a pause, and so are the later
  /// messages of its FIFO group, whatever their verdicts. It uses up no attempt.
  static BridgeVerdict retry(std::string why = {}) { return {Kind::retry, std::move(why)}; }
  /// The destination can never take the message, so the bridge dead-letters or parks it with this reason.
  static BridgeVerdict refused(std::string why) { return {Kind::refused, std::move(why)}; }

  Kind kind = Kind::retry;
  std::string reason = {};
};

/// Holds a copyable function that takes a batch, and optionally a `std::stop_token`, and returns a verdict
/// for each message, in order. The batch is a `std::span<const BridgeMessage>` or a `const std::vector&`. A
/// missing verdict means retry. So do an exception and too many verdicts, for the whole batch. A failing
/// function still gets a whole message on each try, because nothing less can show that it works again.
///
/// The token is stopped after `BridgeOptions::timeout`, and when a stopping bridge can wait no longer.
/// **Thread** the bridge's, one call at a time, with the signal mask of the thread that created the bridge.
class BridgeFunction {
 public:
  using Batch = const std::vector<BridgeMessage>&;
  using Verdicts = std::vector<BridgeVerdict>;

  BridgeFunction() = default;
  template <class F>
    requires std::is_invocable_r_v<Verdicts, F&, Batch, std::stop_token>
  BridgeFunction(F function) : function_(std::move(function)) {}  // NOLINT(google-explicit-constructor)
  template <class F>
    requires(!std::is_invocable_v<F&, Batch, std::stop_token> && std::is_invocable_r_v<Verdicts, F&, Batch>)
  BridgeFunction(F function) {  // NOLINT(google-explicit-constructor)
    std::function<Verdicts(Batch)> plain = std::move(function);
    if (!plain) return;
    function_ = [inner = std::move(plain)](Batch batch, const std::stop_token&) { return inner(batch); };
  }

  explicit operator bool() const noexcept { return static_cast<bool>(function_); }
  Verdicts call(Batch batch, std::stop_token stop) const { return function_(batch, std::move(stop)); }

 private:
  std::function<Verdicts(Batch, std::stop_token)> function_;
};

/// The destination of a bridge is either `addresses` and `queue`, or `send`.
struct BridgeOptions {
  /// The target's server, or peers of its cluster, as for `Client::connect`.
  std::vector<std::string> addresses = {};
  /// The name of the target queue or topic; by default, that of the source. The bridge does not create it.
  std::string queue = {};
  /// The login and the TLS options for the target, on which the user needs the `send` right. The bridge logs
  /// to the `observer` if there is one, and otherwise to that of the source's node or client.
  ClientOptions client = {};
  /// A function that takes the messages instead.
  BridgeFunction send = {};
  /// Identifies the bridge among those of its source, in the log and the metrics. It follows the rules for
  /// queue names, and defaults to the target's name or "function".
  std::string name = {};
  /// The most messages in a batch: 1 to 1,000. Batches are smaller on a slow link and after a failure.
  std::uint32_t batch_size = 500;
  /// The most batches that await confirmation at once: 1 to 64. A function always gets one at a time.
  std::uint32_t batches_in_flight = 4;
  /// How long the destination may take for a batch: 100 ms to 12 h. A server gets another second for each
  /// 2 KiB of the batch's largest message.
  Milliseconds timeout = limits::timeout_default;
  /// The longest pause between two tries: 1 ms to 12 h. Pauses double up to 5 s, and are then a fifth of the
  /// time for which the bridge has been failing. The default is therefore reached after ten minutes.
  Milliseconds max_backoff = std::chrono::minutes(2);
  /// The name of this device, such as its serial number. It follows the rules for queue names, goes into each
  /// message's id, and travels in `bridge_device_attribute`. Changing it can repeat the unconfirmed messages.
  std::string device = {};
};

/// Forwards the messages of a queue, and deletes each when the destination has confirmed it (S104). While the
/// destination cannot take them, they stay in the source, and the bridge keeps trying. Either queue may be
/// deleted and created again meanwhile. Closing the source's node or client stops the bridge.
///
/// A backlog stays on the disk, and only the batches in flight are in memory. Each batch takes one commit at
/// the source for its delete, and one for its lease unless the bridge was already waiting.
/// **Thread** any.
class PEERQ_API Bridge {
 public:
  /// Starts at once, without waiting for the network. The source may belong to a `Node` or a `Client`, but
  /// not to the test kit. If an option is invalid, that is logged, and `status` is `failed` from the start.
  [[nodiscard]] Bridge(const Queue& source, BridgeOptions options) {
    add_transports(options);
    start(source, std::move(options));
  }
  /// The same for a source that need not exist yet. The bridge is `blocked` until it does.
  [[nodiscard]] Bridge(const QueueService& service, std::string_view source, BridgeOptions options)
      : Bridge(unopened(service, source), std::move(options)) {}
  /// Stops the bridge within 2 s. Beyond that it waits only for a call of `BridgeOptions::send` that ignores
  /// its stop token, because the function may use the caller's data. It does nothing in a forked process.
  ~Bridge();
  Bridge(Bridge&&) noexcept;
  Bridge& operator=(Bridge&&) noexcept;

  /// Returns the error with which a bridge with these options would fail. It reads the key and certificate
  /// files, but does not connect. **Errors** invalid_argument, invalid_name, config_insecure.
  static Result<void> validate(BridgeOptions options) {
    add_transports(options);
    return check_over(options);
  }

  /// Stops receiving, and returns at once. The bridge ends when its batches in flight have.
  void request_stop();
  /// Stops receiving, and gives the batches in flight half of `timeout` to be confirmed. It then releases the
  /// remaining messages, and returns by `timeout`. It may be called repeatedly. In the bridge's own function
  /// it returns at once.
  /// **Errors** forked; timeout: the function is still running, or the source does not answer.
  Result<void> stop(Milliseconds timeout = std::chrono::seconds(5));

  /// Returns the current status. It asks the source for its statistics, and waits for them up to 2 s and two
  /// round trips.
  BridgeStatus status() const;
  /// Returns the status at once, with the backlog that the bridge has last read. Poll this one if the source
  /// is behind a metered link.
  BridgeStatus last_status() const;

 private:
  static void add_transports(BridgeOptions& options) {
    ClientOptions& client = options.client;
    if (!options.addresses.empty() && client.transports.empty())
      client.transports = all_transports({.tls = client.tls}, client.shm);
  }
  static Result<void> check_over(const BridgeOptions& options);
  static Queue unopened(const QueueService& service, std::string_view name);
  void start(const Queue& source, BridgeOptions options);

  std::shared_ptr<detail::BridgeRunner> runner_;
};

}  // namespace peerq

#include "peerq/base/header_end.ipp"
