#pragma once
// The body of a configuration entry (EntryType::change): who is in the cluster. The bytes are those that
// libraft 0.22 writes and reads for RAFT_CHANGE, so that a log of one peer can become a Raft peer's log as it
// is. Format: docs/internals/wire_formats.md, configuration.

#include <vector>

#include "peerq/base/bytes.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/result.hpp"
#include "peerq/port/log.hpp"
#include "peerq/port/membership.hpp"

namespace peerq::replication {

using port::Server;
using port::ServerRole;

/// The servers, in the order that the cluster agreed on: at least one, ids and addresses distinct.
SharedBytes encode_configuration(const std::vector<Server>& servers);

/// **Errors** corrupt: not what `encode_configuration` could have written, to the last byte.
Result<std::vector<Server>> decode_configuration(Bytes bytes);

/// What a shard's log says of its members, as far as it can be read.
struct LoggedConfigurations {
  /// In their order, the snapshot's first.
  std::vector<port::LogRecord> records;
  /// Of the first record that cannot be read, which may have been another one; ok: there is none.
  Error damage;
};

/// `found` is what the log says of itself. Blocks on reading all of it. **Errors** node_failed.
Result<LoggedConfigurations> configurations_in(port::Log& log, ShardId shard,
                                               const port::ShardLogState& found);

}  // namespace peerq::replication
