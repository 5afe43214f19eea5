#pragma once
// What a shard does about a message whose payload is corrupt (S55). If other peers have the shard, it stops
// and is rebuilt from them. Otherwise it sets the message aside and serves the others: applying an entry
// never reads a payload, so the rest of its state is sound.

#include <string>
#include <string_view>
#include <vector>

#include "call/request.hpp"
#include "peerq/port/executor.hpp"

namespace peerq::node {

class ShardRunner;

/// The error that names a message whose payload could not be read because of `cause`. Clients recognise
/// it by its first word (lib/node/remote/encodings.hpp).
Error corrupt_message_error(std::string_view queue, MessageId id, const Error& cause);

/// A message of a request that has met a corrupt payload.
struct FetchedMessage {
  QueueId queue;
  /// Set if the request has leased it.
  engine::LeaseRef lease = {};
  std::string group_id = {};
  /// From `corrupt_message_error`; `ok` if this message is intact.
  Error error = {};
};

/// Stops the shard if it can be rebuilt. Otherwise it logs the error, and returns true if the caller should
/// now set the message aside. **Thread** the shard's strand.
bool report_corrupt_message(ShardRunner& shard, const Error& error);

/// Reports the corrupt messages. Of those that are leased, it rejects the corrupt ones and releases the
/// others. Runs `then` off the strand when that has ended, at `deadline` at the latest.
/// **Thread** the shard's strand.
void set_corrupt_messages_aside(ShardRunner& shard, const std::vector<FetchedMessage>& messages,
                                SteadyTime deadline, Task then);

}  // namespace peerq::node
