#pragma once
// A queue's entry in the catalog, and the options of the calls that open, list and delete queues.
#include "peerq/base/header_begin.ipp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "peerq/base/limits.hpp"
#include "peerq/base/queue_options.hpp"
#include "peerq/base/spreading.hpp"

namespace peerq {

struct DeleteOptions {
  /// Deletes the queue even if it is a dead-letter queue; its source queues lose that setting (S11).
  /// A warning names them, because a new queue of the same name does not restore it.
  bool force = false;
};

struct OpenQueueOptions {
  /// Looks the queue up on the local or connected peer, even if no leader is reachable. Use it for reads with
  /// `PeekOptions::stale_ok`.
  bool stale_ok = false;
};

/// A queue's entry in the catalog.
struct QueueDescription {
  std::string name = {};
  QueueOptions options = {};
  bool paused = false;
  /// Equal for spread queues that are `beside` each other; 0 if the queue is not spread.
  std::uint64_t family = 0;
  /// When the queue was created.
  std::chrono::system_clock::time_point created = {};
  /// Set if the queue was spread, or given more shards, after its creation.
  std::optional<SpreadStatus> spreading = {};
};

struct ListQueuesOptions {
  /// Lists only names that begin with this.
  std::string prefix = {};
  /// Lists only names after this one; use it to get the next page.
  std::string after = {};
  /// The size of the page: 1 to 1,000 (the default).
  std::size_t max_queues = limits::page_max;
};

}  // namespace peerq

#include "peerq/base/header_end.ipp"
