#pragma once
// Three `peerq serve` processes, and their operator. Its calls run in forks, so that this process keeps one
// thread and can go on forking. All functions throw if a peer fails or hangs.

#include <sys/types.h>

#include <array>
#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "peerq/client.hpp"
#include "properties/soak/upgrade/stage.hpp"

namespace peerq::workers {

class Peers {
 public:
  static constexpr std::size_t count = 3;

  /// The first peer runs `first`, and the others `others`. Returns when clients can log in.
  Peers(const std::string& directory, const upgrade::Version& first, const upgrade::Version& others);

  Client connect() const;
  /// Waits until all peers have caught up, makes this one the leader, and returns its process.
  pid_t lead_with(std::size_t peer);
  /// Waits until the others have elected a leader in place of this killed one, and starts it again.
  void recover(std::size_t peer);
  void upgrade(std::size_t peer, const upgrade::Version& version);
  void check_that_all_run();
  /// Needs a cluster without load.
  void check_agreement();

 private:
  void launch(std::size_t peer);
  void await_catch_up() const;
  /// Polls `condition` in a fork, with a client and the cluster's status.
  void await(const std::string& what,
             const std::function<bool(Client&, const ClusterStatus&)>& condition) const;

  const upgrade::Stage stage_;
  std::array<upgrade::Version, count> versions_;
  std::vector<std::string> addresses_;
  std::array<std::optional<test::Child>, count> processes_;
};

}  // namespace peerq::workers
