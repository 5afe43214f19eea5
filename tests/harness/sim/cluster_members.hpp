#pragma once
// Who belongs to a simulated cluster, and how that changes while it lives: peers are added, removed, and
// replaced when they lose their disk. One change at a time, carried through whoever leads by then.

#include <chrono>
#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "harness/sim/cluster_clients.hpp"
#include "harness/sim/cluster_watch.hpp"

namespace peerq::test {

class ClusterMembers {
 public:
  /// The first so many machines begin the cluster; the others are there for who is to come.
  ClusterMembers(ClusterWorld& world, ClusterWatch& watch, std::size_t founders);

  /// The machines whose processes are to run: members, who is to become one, and who has yet to leave.
  const std::vector<std::size_t>& here() const noexcept { return here_; }

  bool is_changing() const noexcept { return change_.has_value(); }

  // They do nothing while another change is under way, or when there is nobody for it.

  void add();
  /// Three stay at least.
  void remove(std::size_t peer);
  /// The disk of this peer is lost. It never comes back as it was; another one takes its place.
  void replace(std::size_t peer);

  /// Does the next things for the change that is under way.
  void tend();
  /// Sees it through; false when that takes longer.
  bool settle(std::chrono::nanoseconds within);
  /// Where the change stands: who is in the logs of each peer.
  std::string doing() const;

 private:
  struct Change {
    engine::MemberVerb verb = engine::MemberVerb::add;
    std::optional<std::size_t> comes = {};
    std::optional<std::size_t> goes = {};
    /// Who comes has no vote until it is promoted.
    bool follows = false;
    /// The cluster has decided on it.
    bool is_told = false;
    /// Who comes has been there without a vote.
    bool has_followed = false;
  };

  void begin(const Change& change);
  Error ask(std::size_t leader, engine::MemberVerb verb, PeerId peer, const std::string& address);
  bool is_told(std::size_t leader);
  bool has_come(std::size_t leader);
  bool is_promoted(std::size_t leader);
  bool is_as_wanted(std::size_t leader) const;
  bool is_committed(std::size_t leader);
  void finish();
  void leaves(std::size_t peer);

  ClusterWorld& world_;
  ClusterWatch& watch_;
  std::vector<std::size_t> here_;
  /// The next machine that nobody has used.
  std::size_t next_;
  std::optional<Change> change_;
};

}  // namespace peerq::test
