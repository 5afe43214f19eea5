#pragma once
// What Raft promises (I13), seen from outside after every event: by what the peers of a simulated cluster say
// to each other, what they have applied, and what their disks would keep in a power cut (I11).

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

/// The shards that all peers have; their numbers are their places here.
inline constexpr std::array replicated_shards{catalog_shard, data_shard};

class ClusterConsensus {
 public:
  ClusterConsensus(ClusterWorld& world, std::size_t voters)
      : world_(world), voters_min_(voters), applied_(world.cluster().size()) {}

  /// From now on there may be as few as these.
  void expect_voters(std::size_t voters) noexcept { voters_min_ = std::min(voters_min_, voters); }
  /// A new process applies its log again.
  void note_start(std::size_t peer) { applied_[peer] = {}; }

  void hear(std::size_t from, const port::PeerEnvelope& word);
  void look();

 private:
  struct Entry {
    LogIndex index;
    /// None: who applied it had forgotten it already.
    std::optional<Term> term;
  };
  struct Group {
    std::map<Term, std::size_t> leaders;
    /// Of each entry that a leader has sent: a hash of its body, and the term of the one before it.
    std::map<std::pair<Term, LogIndex>, std::pair<std::size_t, Term>> entries;
    /// The newest that anybody has applied.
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
  /// Of each shard, what the process of a peer had applied last.
  std::vector<std::array<LogIndex, replicated_shards.size()>> applied_;
  bool has_failed_ = false;
};

}  // namespace peerq::test
