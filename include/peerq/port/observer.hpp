#pragma once
// Log lines, events and counters that the library reports to the application. An application that names no
// observer gets the warnings and errors on standard error.
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <string_view>

namespace peerq {

enum class LogLevel : std::uint8_t { debug, info, warning, error };

/// An event that is worth an alert or a metric.
enum class NodeEvent : std::uint8_t {
  opened,
  recovered,
  checkpoint_done,
  checkpoint_failed,
  storage_full,
  storage_freed,
  clock_suspect,
  clock_confirmed,
  shard_stopped,
  node_failed,
  closed,
  message_expired,
  message_dead_lettered,
  message_parked,
  lease_lapsed,
  leading,         ///< In a cluster: this peer is the shard's active leader.
  following,       ///< In a cluster: another peer is the active leader, or there is none.
  state_received,  ///< In a cluster: the shard installed a snapshot from another peer.
  shard_rebuilt,   ///< In a cluster: a shard stopped by corruption was rebuilt from a snapshot.
  awaiting_peers,  ///< With `auto_join`: this peer sees no cluster, and an initial member has yet to start.
};

/// Returns the enumerator's name.
constexpr std::string_view name_of(LogLevel level) noexcept {
  switch (level) {
    case LogLevel::debug: return "debug";
    case LogLevel::info: return "info";
    case LogLevel::warning: return "warning";
    case LogLevel::error: return "error";
  }
  return "unknown";
}

constexpr std::string_view name_of(NodeEvent event) noexcept {
  switch (event) {
    case NodeEvent::opened: return "opened";
    case NodeEvent::recovered: return "recovered";
    case NodeEvent::checkpoint_done: return "checkpoint_done";
    case NodeEvent::checkpoint_failed: return "checkpoint_failed";
    case NodeEvent::storage_full: return "storage_full";
    case NodeEvent::storage_freed: return "storage_freed";
    case NodeEvent::clock_suspect: return "clock_suspect";
    case NodeEvent::clock_confirmed: return "clock_confirmed";
    case NodeEvent::shard_stopped: return "shard_stopped";
    case NodeEvent::node_failed: return "node_failed";
    case NodeEvent::closed: return "closed";
    case NodeEvent::message_expired: return "message_expired";
    case NodeEvent::message_dead_lettered: return "message_dead_lettered";
    case NodeEvent::message_parked: return "message_parked";
    case NodeEvent::lease_lapsed: return "lease_lapsed";
    case NodeEvent::leading: return "leading";
    case NodeEvent::following: return "following";
    case NodeEvent::state_received: return "state_received";
    case NodeEvent::shard_rebuilt: return "shard_rebuilt";
    case NodeEvent::awaiting_peers: return "awaiting_peers";
  }
  return "unknown";
}

/// Receives the library's log lines, events and counters. Every method does nothing by default.
///
/// **Thread** called concurrently from any thread; must not block and must not call the node.
/// An exception that escapes a method terminates the process, because the caller is noexcept.
class Observer {
 public:
  virtual ~Observer() = default;
  virtual void log([[maybe_unused]] LogLevel level, [[maybe_unused]] std::string_view line) noexcept {}
  /// Reports an event that affected `count` items. `subject` names the queue, shard or file, if any.
  virtual void event([[maybe_unused]] NodeEvent event, [[maybe_unused]] std::string_view subject,
                     [[maybe_unused]] std::uint64_t count) noexcept {}
  /// Reports that a counter increased by `by`. The ratio of `log.bytes` and `log.commits` shows how well
  /// writes are batched, and `disk.shrinks` counts how often the node has returned disk space.
  /// `memory_queues.configured` counts how often it has created, restored, changed or deleted a memory queue.
  virtual void counter([[maybe_unused]] std::string_view name, [[maybe_unused]] std::uint64_t by) noexcept {}
};

}  // namespace peerq

#include "peerq/base/header_end.ipp"
