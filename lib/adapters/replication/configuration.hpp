#pragma once
// The body of a configuration entry (EntryType::change): the cluster's members. The bytes are those that
// libraft 0.22 writes and reads for RAFT_CHANGE, so that a log of one peer can become a Raft peer's log as it
// is.
//
//   | format 1 =1 | number of servers 8 | server ... | zeros up to a multiple of 8 |
//   server  | id 8 | address, NUL | role 1 |
//
// The roles are 0 standby (learner), 1 voter and 2 spare. There is at least one server, ids are non-zero, and
// ids and addresses are distinct. Only zero padding may follow. libraft does not check the bounds of its
// input, so every configuration is validated first.

#include <algorithm>
#include <vector>

#include "os/testkit_api.hpp"
#include "peerq/base/bytes.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/result.hpp"
#include "peerq/port/log.hpp"
#include "peerq/port/membership.hpp"

namespace peerq::replication {

using port::Server;
using port::ServerRole;

inline bool is_voter(const Server& server) noexcept { return server.role == ServerRole::voter; }

/// Null if no server has this id.
inline const Server* find_server(const std::vector<Server>& servers, PeerId id) noexcept {
  const auto found = std::ranges::find(servers, id, &Server::id);
  return found == servers.end() ? nullptr : &*found;
}

inline bool has_voter(const std::vector<Server>& servers, PeerId id) noexcept {
  const Server* const server = find_server(servers, id);
  return server != nullptr && is_voter(*server);
}

/// The snapshot's configuration as a record. It has the snapshot's term.
inline port::LogRecord configuration_of(const port::SnapshotMeta& snapshot) {
  return {snapshot.configuration_index, snapshot.term, port::EntryType::change,
          SharedBytes::copy(as_bytes(snapshot.configuration))};
}

/// Whether there is a server, ids and addresses are distinct, no id is 0, and no address has a NUL character.
bool is_valid_configuration(const std::vector<Server>& servers);

/// The servers, in the order that the cluster agreed on. Requires `is_valid_configuration`.
PEERQ_TESTKIT_API SharedBytes encode_configuration(const std::vector<Server>& servers);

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
