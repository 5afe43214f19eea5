#pragma once
// Rules that the fifth release has corrected (tests/compatibility/program/corrected_rules.hpp). A cluster of
// an earlier release must keep the old ones until its last peer is upgraded. All functions throw on a
// violation.

#include <string>
#include <vector>

#include "stage.hpp"

namespace peerq::upgrade {

class RuleTrial {
 public:
  RuleTrial(const Stage& stage, const Version& released, const Version& current,
            std::vector<std::string> addresses);

  /// The first call needs a cluster that runs only the release, and records the outcomes. While `oldest`, the
  /// oldest version in the cluster, is the release, the clients of both versions must get these outcomes
  /// again. After the upgrade they must change, and only then may a send have a unique key. If the release
  /// has the corrected rules already, the outcomes must never change, and a key is never refused.
  void check(const Version& oldest);

 private:
  void check_released_outcomes();
  /// The command with which the current tool sends a message with a unique key through one peer.
  std::vector<std::string> keyed_send(const std::string& address) const;
  /// Runs the client in new queues, and returns its output without their prefix.
  std::string outcomes_with(const Version& version);

  const Stage& stage_;
  const Version& released_;
  const Version& current_;
  const std::vector<std::string> addresses_;
  int runs_ = 0;
  std::string released_outcomes_;
};

}  // namespace peerq::upgrade
