#include "node/shard/peer_versions.hpp"

#include <string>

namespace peerq::node {

Error check_peers_read(ShardRunner& shard, const CommandRequest& command) {
  if (command.traits().callers != engine::Callers::clients) return {};
  Replica& replica = shard.replica;
  const Context& context = shard.services.context;
  const engine::Feature feature = context.entry_versions.feature_of(command.body);
  if (replica.may_log(feature)) return {};
  const auto refusal = [&feature](const std::string& reason) {
    return Error(errc::not_supported, std::string(feature.name) +
                                          " need a version that supports them on every peer, but " + reason);
  };
  const std::string is_older = " has reported an older one; upgrade it";
  std::string silent;
  for (const port::Server& server : replica.group->members()) {
    // In a spread shard, a member is a replica, and its `address` field holds the id of its peer.
    const std::string peer =
        "peer " + (context.is_spread() ? server.address : std::to_string(server.id.value));
    std::uint16_t version = context.entry_versions.newest;
    if (server.id != context.self) {
      const PeerReport* const report = replica.raft.peers.report_of(server.id);
      if (report == nullptr) silent = peer;
      if (report != nullptr) version = report->status.entry_version;
    }
    if (version < feature.version) return refusal(peer + is_older);
  }
  // A leader that is being removed is no longer listed as a member.
  if (silent.empty()) return refusal("the leader" + is_older);
  return refusal(silent + " has not reported its version; start or remove it");
}

}  // namespace peerq::node
