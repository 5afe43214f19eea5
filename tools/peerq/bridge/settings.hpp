#pragma once
// The options of a bridge, which the command line and the server's configuration file share.

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "peerq/bridge.hpp"
#include "tools/peerq/tool.hpp"

namespace peerq::tool {

struct BridgeSettings {
  /// The name of the source queue.
  std::string source;
  /// The addresses of the target, and the login there.
  Common target;
  /// Those that need no conversion.
  BridgeOptions options;
  std::string command;
};

/// Adds all options but the name and the source.
void add_bridge_options(CLI::App& command, BridgeSettings& settings);

/// Checks the settings that `command` has parsed, and reads the password. Throws a `Failure`.
BridgeOptions bridge_options_of(const BridgeSettings& settings, const CLI::App& command);

/// Returns an observer for a bridge, whose lines name the tool's options instead of the library's fields.
std::shared_ptr<Observer> bridge_observer(std::function<void(LogLevel, std::string_view)> write);

}  // namespace peerq::tool
