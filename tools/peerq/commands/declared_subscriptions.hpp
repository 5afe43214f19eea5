#pragma once
// The `subscribe` lines in a `[topic NAME]` section of the server's configuration file.

#include <cstdint>
#include <string>
#include <vector>

#include "tools/peerq/cli/config_file.hpp"

namespace peerq::tool {

struct DeclaredSubscription {
  std::string queue;
  /// Empty for all messages.
  std::vector<std::string> subjects;
  /// The first line that names the queue.
  std::uint64_t line = 0;
};

/// Reads `subscribe = QUEUE` and `subscribe = QUEUE: PREFIX, PREFIX`. The prefixes of several lines for one
/// queue add up. The whole value must be quoted if a prefix contains a blank. A prefix that looks like a
/// part of a list, as in `[a, b]`, gets a warning with the line to write instead. Each warning that it
/// appends, and a `Failure` that it throws, names the line.
std::vector<DeclaredSubscription> read_subscriptions(const std::string& path, const ConfigSection& topic,
                                                     std::vector<std::string>& warnings);

}  // namespace peerq::tool
