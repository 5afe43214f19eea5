#pragma once
// The membership of a simulated cluster: peers are added, removed, and replaced when they lose their disk.
// One change runs at a time, through the current leader.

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
  /// The first `founders` machines are the initial members; the others may join.
  ClusterMembers(ClusterWorld& world, ClusterWatch& watch, std::size_t founders);

  /// The machines whose processes should run, including peers that are joining or leaving.
  const std::vector<std::size_t>& here() const noexcept { return here_; }

  bool is_changing() const noexcept { return change_.has_value(); }

  // These do nothing while another change is in progress, or if no machine is available.

  void add();
  /// At least three members remain.
  void remove(std::size_t peer);
  /// Destroys the peer's disk and replaces the peer with a new one.
  void replace(std::size_t peer);

  /// Takes the next steps of the change in progress.
  void tend();
  /// Completes the change in progress; false on timeout.
  bool settle(std::chrono::nanoseconds within);
  /// Describes the change in progress and the members in each peer's logs.
  std::string doing() const;

 private:
  struct Change {
    engine::MemberVerb verb = engine::MemberVerb::add;
    std::optional<std::size_t> comes = {};
    std::optional<std::size_t> goes = {};
    /// The joining peer is a learner until it is promoted.
    bool follows = false;
    /// The change is committed.
    bool is_told = false;
    /// The joining peer has run as a learner.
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
  /// The first machine that has never been used.
  std::size_t next_;
  std::optional<Change> change_;
};

}  // namespace peerq::test
