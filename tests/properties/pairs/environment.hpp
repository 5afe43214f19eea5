#pragma once
// Where a trial runs: in the test kit, or on a real node.

#include <memory>
#include <string>

#include "properties/pairs/features.hpp"

namespace peerq::test::pairs {

class Environment {
 public:
  virtual ~Environment() = default;

  virtual QueueService& service() = 0;
  virtual Time now() = 0;
  virtual void wait(Milliseconds time) = 0;
  /// Pauses the leader until another one is elected, if there are several peers.
  virtual void pause_leader() {}
  /// The address of a real node's server.
  virtual std::string address() { return {}; }
};

/// Returns the simplest environment that supports the setup.
std::unique_ptr<Environment> make_environment(const Setup& setup, std::uint64_t seed);

}  // namespace peerq::test::pairs
