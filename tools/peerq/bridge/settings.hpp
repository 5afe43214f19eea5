#pragma once
// The options of a bridge, which the command line and the server's configuration file share.

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "peerq/bridge.hpp"
#include "tools/peerq/tool.hpp"

namespace peerq::tool {

struct BridgeSettings {
  std::string name;
  /// The name of the source queue.
  std::string source;
  /// The addresses of the target, and the login there.
  Common target;
  std::string target_queue;
  std::string command;
  std::string device;
  std::uint32_t batch_size = BridgeOptions().batch_size;
  std::uint32_t batches_in_flight = BridgeOptions().batches_in_flight;
  Milliseconds batch_timeout = BridgeOptions().timeout;
  Milliseconds max_backoff = BridgeOptions().max_backoff;
};

/// Adds all options but the name and the source.
void add_bridge_options(CLI::App& command, BridgeSettings& settings);

/// Checks the settings that `command` has parsed, and reads the password. Throws a `Failure`.
BridgeOptions bridge_options_of(const BridgeSettings& settings, const CLI::App& command);

/// Returns an observer for a bridge, whose lines name the tool's options instead of the library's fields.
std::shared_ptr<Observer> bridge_observer(std::function<void(LogLevel, std::string_view)> write);

}  // namespace peerq::tool
