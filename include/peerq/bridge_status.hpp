#pragma once
// What a bridge reports about itself, and the bridges that a node knows of.
#include "peerq/base/header_begin.ipp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/time.hpp"

namespace peerq {

class NodeAccess;
class QueueService;
struct UserIdentity;

/// Only `idle` and `forwarding` are healthy. A bridge keeps trying unless it is `stopped` or has `failed`.
/// The numbers are part of the protocol: append only.
enum class BridgeState : std::uint8_t {
  connecting,  ///< It has started or reconnected, and has not forwarded anything since.
  idle,        ///< No message is waiting.
  forwarding,  ///< Messages are leaving the source.
  offline,     ///< The target or a remote source cannot be reached, or the function asks for a retry.
  blocked,     ///< The target is full, a queue is missing, or a login or right is denied.
  refused,     ///< The target cannot keep the guarantee (S105).
  stalled,     ///< No call has failed, but messages are waiting and none has left for 10 s.
  stopped,     ///< It was stopped, or the node or client of its source was closed.
  failed,      ///< It cannot run, usually because an option is invalid.
  silent,      ///< Only in `list_bridges`: it has been out of touch for 15 s, so its process may have died.
};

/// Returns the enumerator's name.
constexpr std::string_view name_of(BridgeState state) noexcept {
  switch (state) {
    case BridgeState::connecting: return "connecting";
    case BridgeState::idle: return "idle";
    case BridgeState::forwarding: return "forwarding";
    case BridgeState::offline: return "offline";
    case BridgeState::blocked: return "blocked";
    case BridgeState::refused: return "refused";
    case BridgeState::stalled: return "stalled";
    case BridgeState::stopped: return "stopped";
    case BridgeState::failed: return "failed";
    case BridgeState::silent: return "silent";
  }
  return "unknown";
}

/// The status of a bridge (S106). The totals count from its start.
struct BridgeStatus {
  /// `BridgeOptions::name`, or its default.
  std::string name = {};
  /// The name of the source queue.
  std::string source = {};
  /// The destination, as in "readings at tls://hub:7401", or "function".
  std::string target = {};
  BridgeState state = BridgeState::connecting;
  /// Why the bridge is not healthy, or else the last error or rejection; `errc::ok` if there was none.
  Error last_error = {};
  std::optional<std::chrono::system_clock::time_point> last_error_at = {};
  /// When a confirmed message was last deleted from the source.
  std::optional<std::chrono::system_clock::time_point> last_success_at = {};
  /// The source's messages that are ready or in flight. Empty if its statistics cannot be read.
  std::optional<std::uint64_t> backlog = {};
  /// The source's `QueueStatistics::oldest_age`; zero without a backlog.
  Milliseconds oldest_age{0};
  /// Messages that the destination has confirmed, and that were then deleted from the source.
  std::uint64_t forwarded = 0;
  /// Messages that were dead-lettered or parked at the source, because the destination can never take them.
  std::uint64_t rejected = 0;
  /// Messages that the destination may have got twice.
  std::uint64_t possible_repeats = 0;

  bool is_healthy() const noexcept { return state == BridgeState::idle || state == BridgeState::forwarding; }
};

/// Returns the bridges that receive through this node, or through the server or directory of this client, in
/// whichever process they run. They report every second, or through `Client::connect` when their status
/// changes. The list is sorted by source and name, and has the sources on which the user has the `monitor` or
/// `look` right.
///
/// A bridge that stops is taken off the list. One that uses `Client::connect` counts as running while its
/// connection lasts. A single node lists a silent bridge until the node restarts or a day has passed. A peer
/// of a cluster forgets it instead, because its client may have moved to another peer.
/// **Errors** as `Client::metrics`. **Thread** any; it blocks.
PEERQ_API Result<std::vector<BridgeStatus>> list_bridges(const QueueService& service);
/// The same for a user of this node. It does not block, and returns none if the node is closed.
PEERQ_API std::vector<BridgeStatus> list_bridges(const NodeAccess& node, const UserIdentity& user);

}  // namespace peerq

#include "peerq/base/header_end.ipp"
