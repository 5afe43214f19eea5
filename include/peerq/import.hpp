#pragma once
// Stores messages together with their history, to bring them over from an export or from another broker.
#include "peerq/base/header_begin.ipp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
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

/// As `Queue::park_group`, but the group counts as parked by the failure of its first message, which may
/// arrive later (S63). With a server or a peer of 0.6.0, it is the same as `Queue::park_group`.
PEERQ_API Result<void> park_failed_group(const Queue& queue, std::string_view group_id);

}  // namespace peerq

#include "peerq/base/header_end.ipp"
