#pragma once
// Checks Raft's safety properties (I13) after every event, from the messages between the peers, the entries
// they have applied, and what their disks would keep after a power cut (I11).

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "harness/sim/cluster_clients.hpp"

namespace peerq::test {

/// The shards that every peer has; a shard's id is its index here.
inline constexpr std::array replicated_shards{catalog_shard, data_shard};

class ClusterConsensus {
 public:
  ClusterConsensus(ClusterWorld& world, std::size_t voters)
      : world_(world), voters_min_(voters), applied_(world.cluster().size()) {}

  /// Lowers the smallest expected number of voters.
  void expect_voters(std::size_t voters) noexcept { voters_min_ = std::min(voters_min_, voters); }
  /// A new process applies its log again.
  void note_start(std::size_t peer) { applied_[peer] = {}; }

  void hear(std::size_t from, const port::PeerEnvelope& word);
  void look();

 private:
  struct Entry {
    LogIndex index;
    /// None if the peer that applied the entry had already compacted it.
    std::optional<Term> term;
  };
  struct Group {
    std::map<Term, std::size_t> leaders;
    /// For each entry that a leader has sent: a hash of its body, and the term of the previous entry.
    std::map<std::pair<Term, LogIndex>, std::pair<std::size_t, Term>> entries;
    /// The newest entry that any peer has applied.
    Entry decided;
  };

  void check_leader(std::size_t peer, ShardId shard, Term term);
  void check_entries(ShardId shard, const port::AppendEntries& append);
  void check_promise(std::size_t peer, ShardId shard, const port::PeerMessage& message);
  void check_decided(std::size_t peer, ShardId shard, LogIndex index);
  bool keeps(std::size_t peer, ShardId shard, const Entry& entry) const;
  void violation(ShardId shard, const std::string& what);

  ClusterWorld& world_;
  std::size_t voters_min_;
  std::array<Group, replicated_shards.size()> groups_;
  /// The last applied index, by peer and shard.
  std::vector<std::array<LogIndex, replicated_shards.size()>> applied_;
  bool has_failed_ = false;
};

}  // namespace peerq::test
