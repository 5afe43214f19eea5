#pragma once
// Limits a `Cancel` to parked messages (S108).

#include "peerq/engine/commands/command.hpp"

namespace peerq::node {

/// As the first id of a `Cancel`, it asks the leader to blank the ids of the messages that are not parked,
/// before it logs the command. It is no id that a queue issues or that a program gets by default, and the
/// engine takes it, like a blank id, for a message that is already gone.
inline constexpr MessageId only_parked{QueueId(), Sequence{0x7061'726b'6564}};

inline bool is_only_of_parked(const engine::Cancel& cancel) noexcept {
  return !cancel.ids.empty() && cancel.ids.front() == only_parked;
}

}  // namespace peerq::node
