#pragma once
// The main loop of a bridge: opens both ends, runs a transfer until it fails, pauses, and starts over.

#include <cstdint>

#include "bridge/status_log.hpp"
#include "bridge/transfer.hpp"

namespace peerq::detail::bridging {

/// The longest pause after so many `failures` in a row, which have gone on for `age` (S105).
Milliseconds pause_after(std::uint64_t failures, Milliseconds age, Milliseconds max_backoff) noexcept;

/// **Thread** one, which `run` occupies.
class Pump {
 public:
  Pump(Queue source, const BridgeOptions& options, TransferContext context, const StatusLog& log);

  /// Runs until the mailbox gets a stop or the source's node ends. Returns whether all messages are settled.
  bool run();

 private:
  bool is_ending() const;
  Result<Source> open_ends();
  void warn_of_losses(const QueueOptions& source);
  TransferResult try_once();
  Error offer_without_lease(const Source& source);
  void back_off();
  void extend_kept(Milliseconds pause);
  void release_kept();

  const Queue original_;
  const bool is_for_function_;
  const Milliseconds max_backoff_;
  /// A transfer that has waited this long for messages shows that the earlier failures are over.
  const Milliseconds steady_wait_;
  TransferContext context_;
  const StatusLog& log_;
  /// The tries since a message was last forwarded, and how many of them the destination has turned down.
  std::uint64_t failures_ = 0;
  std::uint64_t turndowns_ = 0;
  /// When the first of those tries failed.
  SteadyTime failing_since_;
  bool has_warned_of_attempts_ = false;
  bool has_warned_of_drops_ = false;
};

}  // namespace peerq::detail::bridging
