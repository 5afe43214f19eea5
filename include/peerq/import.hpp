#pragma once
// Stores messages together with their history, to bring them over from an export or from another broker.
#include "peerq/base/header_begin.ipp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/base/result.hpp"
#include "peerq/queue.hpp"

namespace peerq {

/// What happened to a message before it is imported.
struct MessagePast {
  /// When it was first sent; if empty, now.
  std::optional<std::chrono::system_clock::time_point> sent_at = {};
  std::uint32_t receive_count = 0;
  bool parked = false;
  /// It needs a `failure.source`. A redrive can return the message there if that queue exists and the caller
  /// may send to it.
  bool is_dead_letter = false;
  Failure failure = {};
};

/// As `Queue::send_each`, with one past for each message. A user needs the rights `send` and `manage`.
/// With `keep_first` and `keep_last`, no deduplication id is derived from the bodies.
/// **Errors** as `Queue::send_each`; invalid_argument also if the two lists differ in size.
/// **Durable** as a send.
PEERQ_API Result<std::vector<Result<Sent>>> send_with_pasts(const Queue& queue,
                                                            std::span<const Message> messages,
                                                            std::span<const MessagePast> pasts,
                                                            const BatchOptions& options = {});

}  // namespace peerq

#include "peerq/base/header_end.ipp"
