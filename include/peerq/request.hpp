#pragma once
// Request and reply: waiting for the outcome of a message (S77).
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <optional>
#include <stop_token>
#include <string>

#include "peerq/base/limits.hpp"
#include "peerq/delivery.hpp"
#include "peerq/message.hpp"

namespace peerq {

struct RequestOptions {
  /// Options of the message. Its time-to-live is capped at `timeout`, and its own `timeout` is ignored. With
  /// a deduplication id the request can be repeated, even after a restart: the message is sent once, and the
  /// repeat gets the same outcome.
  SendOptions message = {};
  /// How long the message lives, how long to wait for its outcome, and how long that is kept: 1 ms to 7 days,
  /// and longer than the message's delay. `send_request` requires it; `request` defaults to the handle's.
  std::optional<Milliseconds> timeout = {};
  /// Ends the call. Before the message is stored, including while it waits at a full queue, the call gets
  /// `cancelled` and nothing is sent. After that it gets `outcome_unknown`, and the message is still
  /// processed.
  std::stop_token stop = {};
};

/// Options for waiting for the outcome of an earlier request.
struct OutcomeOptions {
  /// How long to wait, at least 1 ms. Defaults to the handle's timeout.
  std::optional<Milliseconds> timeout = {};
  /// Ends the wait with `cancelled`.
  std::stop_token stop = {};
};

enum class OutcomeKind : std::uint8_t {
  done,      ///< The worker deleted the message; `result` is what it passed to `Delivery::done`.
  failed,    ///< The message was dead-lettered or parked; see `cause` and `error`.
  expired,   ///< The message expired.
  cancelled  ///< The message was cancelled, purged or dropped, or its queue was deleted.
};

struct RequestOutcome {
  MessageId id = {};
  OutcomeKind kind = OutcomeKind::done;
  std::string result = {};
  Attributes attributes = {};
  FailureCause cause = FailureCause::none;
  /// The last reason that a worker gave.
  std::string error = {};

  bool ok() const noexcept { return kind == OutcomeKind::done; }
};

}  // namespace peerq

#include "peerq/base/header_end.ipp"
