#pragma once
// Handles a message whose payload is corrupt (S55). If other peers replicate the shard, the local replica
// stops and is rebuilt from them. Otherwise the shard takes the message out of delivery and keeps serving the
// other messages. That is safe because applying an entry never reads a payload, so the rest of the shard's
// state is correct.

#include <string>
#include <string_view>
#include <vector>

#include "call/request.hpp"
#include "peerq/port/executor.hpp"

namespace peerq::node {

class ShardRunner;

/// Returns the error for a message whose payload could not be read because of `cause`. Clients recognise this
/// error by the first word of its text (lib/remote/encodings.hpp).
Error corrupt_message_error(std::string_view queue, MessageId id, const Error& cause);

/// One of the messages that a receive or a query was about to return when a corrupt payload was found among
/// them. This message itself may be intact.
struct FetchedMessage {
  QueueId queue;
  /// The message's lease. It is set only if the request has leased the message.
  engine::LeaseRef lease = {};
  std::string group_id = {};
  /// The result of `corrupt_message_error`, or `ok` if this message is intact.
  Error error = {};
};

/// Stops the shard if other peers can rebuild it, and otherwise logs the error. Returns true if the caller
/// should now take the message out of delivery. **Thread** the shard's strand.
bool report_corrupt_message(ShardRunner& shard, const Error& error);

/// Reports the corrupt messages, and ends the leases in `messages`: corrupt messages are rejected, and intact
/// messages are released. In a FIFO queue with `Poison::park_group`, a corrupt message is released and its
/// group is parked instead. Calls `then` outside the strand when the rejects and releases have finished, or
/// at `deadline` if that comes first. **Thread** the shard's strand.
void set_corrupt_messages_aside(ShardRunner& shard, const std::vector<FetchedMessage>& messages,
                                SteadyTime deadline, Task then);

}  // namespace peerq::node
