#pragma once
// The bridges of the server's configuration file, one for each section [bridge NAME].
//
// The keys are the options of peerq bridge, except `name`, `status`, `until-empty` and `wait-for-source`.
// `queue` defaults to the section's name, and the bridge is `blocked` until that queue exists. An `exec`
// command runs as the server's system user.

#include <list>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "peerq/bridge.hpp"
#include "tools/peerq/cli/config_file.hpp"

namespace peerq::tool {

struct DeclaredBridge {
  /// The name of the source queue.
  std::string source;
  BridgeOptions options;
  /// The name, the settings and the password. A reload restarts the bridge only if they have changed.
  std::string identity;
};

/// Checks all that needs no node. Throws a `Failure` that names the line.
std::vector<DeclaredBridge> read_declared_bridges(const ConfigFile& file);

/// Runs the declared bridges on a node. **Thread** any.
class ServerBridges {
 public:
  /// The service must outlive it.
  ServerBridges(QueueService& service, std::shared_ptr<Observer> log);

  /// Stops the bridges that are no longer declared in the same way, and starts the new ones.
  void apply(const std::vector<DeclaredBridge>& declared);
  /// Stops all bridges for good. Call it while the node is open, so that they can settle their messages.
  void stop();

 private:
  struct RunningBridge {
    std::string identity;
    Bridge bridge;
  };

  void stop_all_but(const std::vector<DeclaredBridge>& declared);

  QueueService& service_;
  const std::shared_ptr<Observer> log_;
  /// Guards the fields below.
  std::mutex mutex_;
  std::list<RunningBridge> running_;
  bool is_stopped_ = false;
};

}  // namespace peerq::tool
