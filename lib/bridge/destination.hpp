#pragma once
// Where a bridge sends its batches: a queue or topic of a server, or a function of the application.

#include <chrono>
#include <cstdint>
#include <memory>
#include <stop_token>
#include <vector>

#include "peerq/base/unique_function.hpp"
#include "peerq/bridge.hpp"

namespace peerq::detail::bridging {

using Fate = BridgeVerdict::Kind;

/// What became of one message of a batch.
struct Confirmation {
  Fate fate = Fate::retry;
  /// Why it was not stored.
  Error error = {};
  /// The destination had it already.
  bool deduplicated = false;
  /// False if the bridge stopped before it gave the message to the destination.
  bool was_sent = true;

  /// `window` is that of `DestinationLimits`. A function that asks for a retry may have passed the message on
  /// all the same.
  bool may_have_arrived(Milliseconds window) const {
    if (!was_sent) return false;
    return fate == Fate::stored || window == Milliseconds(0) || error.happened() != Happened::no;
  }
};
using Confirmations = std::vector<Confirmation>;

struct DestinationLimits {
  /// How long the destination recognizes a repeat; zero for a function.
  Milliseconds window{0};
  /// The most that it can take at once.
  std::uint64_t messages = limits::batch_max;
  std::uint64_t bytes = limits::send_bytes_max;
  /// When it is full, it drops messages that it has confirmed.
  bool drops_oldest = false;
};

/// **Thread** the pump's, unless a method says otherwise.
class Destination {
 public:
  /// Gets one confirmation for each message, on any thread.
  using Answer = UniqueFunction<void(Confirmations)>;

  virtual ~Destination() = default;

  /// Connects if necessary, and checks that the messages of `source` are safe there. Blocks.
  virtual Error prepare(const Queue& /*source*/, const std::stop_token& /*stop*/) { return {}; }
  /// Returns an error if the connection has ended. It sends nothing.
  virtual Error check_connection() const { return {}; }
  /// How long a call without messages took in the last `prepare`; zero for a function.
  virtual std::chrono::nanoseconds round_trip() const { return {}; }
  virtual DestinationLimits current_limits() const { return {}; }
  /// May block.
  virtual void send(std::vector<BridgeMessage> batch, Answer answer) = 0;
  /// Drops the connection if a new one could cure `failure`. That ends the batches in flight.
  virtual void recover_from(const Error& /*failure*/) {}
  /// The pump has ended.
  virtual void close() {}

  /// Interrupts a batch that has taken too long. **Thread** any.
  virtual void enforce_timeout() {}
  /// Ends the batches in flight as soon as possible, and fails all later ones. **Thread** any.
  virtual void abort() = 0;
  /// Whether `drop_user_code` would wait.
  virtual bool runs_user_code() { return false; }
  /// After `abort`: waits for the application's code, and destroys it. **Thread** any but the pump's.
  virtual void drop_user_code() {}
};

/// `options` must be valid, and have their defaults filled in.
std::unique_ptr<Destination> make_server_destination(const BridgeOptions& options);
/// The function will run with the signal mask of the calling thread.
std::unique_ptr<Destination> make_function_destination(BridgeFunction function, const BridgeOptions& options);

}  // namespace peerq::detail::bridging
