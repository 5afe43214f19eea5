#pragma once
// Decides when a yielding host gives its directory to an ordinary process (S88, `NodeOptions::yield_host`).
//
// An ordinary process marks the directory as a candidate while it is a client. A yielding host hands over
// when such a process logs in, and yielding processes then give the candidates a head start at the lock. The
// mark alone causes no handover, because its process may be stopped.

#include <chrono>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>

#include "peerq/node.hpp"

namespace peerq::detail {

class DirectCalls;

/// **Thread** one at a time.
class HostSuccession {
 public:
  using Clock = std::chrono::steady_clock;

  HostSuccession(std::string directory, bool yields);

  /// Another process is the host, or is about to be.
  void note_other_host();
  void note_hosting();
  /// This process cannot run the node. It is no candidate until it has done so again.
  void note_failure() noexcept;
  /// This process is no longer the host, or is closing.
  void withdraw() noexcept;

  /// While there is no host: whether to leave the lock to a candidate for now.
  bool should_defer();
  /// For the host. If it returns true, `node` no longer serves any client, and must be closed.
  bool begin_handover(Node& node, DirectCalls& own_calls, bool has_ordinary_login);
  /// Whether a handover waits for `memory` queues. `begin_handover` must then be called from time to time.
  bool is_postponed() const noexcept { return is_postponed_; }

 private:
  const std::string directory_;
  const bool yields_;
  /// The offer of a yielding host, or the candidacy of an ordinary client.
  std::shared_ptr<void> mark_;
  bool has_failed_ = false;
  bool is_postponed_ = false;
  /// The end of the candidates' head start, once this process has seen that there is no host.
  std::optional<Clock::time_point> defers_until_;
};

/// For an ordinary process that has just logged in: waits until a yielding host has left or declined, so
/// that the handover interrupts none of the first calls.
void await_handover(const std::string& directory, std::chrono::milliseconds time_max,
                    const std::stop_token& stop);

}  // namespace peerq::detail
