#pragma once
// Gives a bridge's messages their stable ids, and tells from their earlier attempts which may be repeats.

#include <chrono>
#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "bridge/destination.hpp"
#include "peerq/port/digest.hpp"

namespace peerq::detail::bridging {

/// **Thread** the pump's.
class Attempts {
 public:
  explicit Attempts(const port::Digest& digest, std::string device = {}) noexcept
      : digest_(digest), device_(std::move(device)) {}

  BridgeMessage message_of(const Delivery& delivery);
  BridgeMessage message_of(MessageSummary summary);

  /// Records the result of a send that began at `began`. Returns whether the destination may now have the
  /// message twice, if it recognizes repeats for `window`.
  bool note(const Delivery& delivery, const Confirmation& result, SteadyTime began, Milliseconds window);
  /// A function has not taken a message that was offered without a lease.
  void note_offer(const MessageSummary& message, SteadyTime began);

 private:
  /// What is known of a message that has returned to the source.
  struct Earlier {
    /// The send time from which the id was computed. The source reports another time after its clock has been
    /// set (S64).
    std::chrono::system_clock::time_point sent_at;
    /// The start of the first attempt that may have stored it; never if none has.
    SteadyTime maybe_stored_at = SteadyTime::never();
    /// The last lease that this bridge has had.
    std::uint32_t attempt = 0;
  };

  Earlier& record_of(const MessageId& id, std::chrono::system_clock::time_point sent_at);
  BridgeMessage identified(const MessageId& id, BridgeMessage message);

  const port::Digest& digest_;
  /// See `BridgeOptions::device`.
  const std::string device_;
  std::map<MessageId, Earlier> returned_;
  /// The input of the digest, kept for its memory.
  std::string input_;
};

}  // namespace peerq::detail::bridging
