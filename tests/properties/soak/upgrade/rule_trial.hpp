#pragma once
// Rules that depend on the entry version (tests/release/compatibility/program/corrected_rules.hpp). Their
// outcomes must not depend on which version leads. All functions throw on a violation.

#include <string>
#include <vector>

#include "stage.hpp"

namespace peerq::upgrade {

class RuleTrial {
 public:
  RuleTrial(const Stage& stage, const Version& released, const Version& current,
            std::vector<std::string> addresses);

  /// The first call needs a cluster that runs only the release, and records the outcomes.
  /// The clients of both versions must always get these outcomes again, and each peer must take a unique key.
  void check();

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
