#pragma once
// What the host sees of the inside: log lines, events and counters. The library never writes to stdout or
// stderr (except a failed assertion).

#include <cstdint>
#include <string_view>

namespace peerq {

enum class LogLevel : std::uint8_t { debug, info, warning, error };

/// Something worth an alarm or a metric.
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
  leading,         ///< in a cluster: this peer serves the shard
  following,       ///< another one does, or nobody
  state_received,  ///< in a cluster: the shard goes on from another peer's state
  shard_rebuilt,   ///< in a cluster: so does one that had stopped for damage
};

/// Returns the enumerator's name. These are templates so that a program's own overload takes precedence.
template <class = void>
constexpr std::string_view name_of(LogLevel level) noexcept {
  switch (level) {
    case LogLevel::debug: return "debug";
    case LogLevel::info: return "info";
    case LogLevel::warning: return "warning";
    case LogLevel::error: return "error";
  }
  return "unknown";
}

template <class = void>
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
  }
  return "unknown";
}

/// Receives what the library has to tell. Every member does nothing by default.
///
/// **Thread** called from any thread, several at once; must not block and must not call the node.
/// An exception that leaves a member ends the process (they are called from noexcept code).
class Observer {
 public:
  virtual ~Observer() = default;
  virtual void log(LogLevel level, std::string_view line) noexcept { (void)level, (void)line; }
  /// `count` is how many things; `subject` names the queue, shard or file, if any.
  virtual void event(NodeEvent event, std::string_view subject, std::uint64_t count) noexcept {
    (void)event, (void)subject, (void)count;
  }
  /// A counter grew by `by`. Names are listed in docs/operations.md.
  virtual void counter(std::string_view name, std::uint64_t by) noexcept { (void)name, (void)by; }
};

}  // namespace peerq
