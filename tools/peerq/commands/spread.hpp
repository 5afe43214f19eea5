#pragma once
// peerq queue spread, and its progress as the other commands print it.

#include <string>

#include "tools/peerq/tool.hpp"

namespace peerq::tool {

void add_spread_command(CLI::App& parent, const Common& common);

/// Such as "queue orders is being spread over 6 shards: draining, 12 messages and 3 groups left".
std::string spreading_text(const SpreadStatus& status);
Json spreading_json(const SpreadStatus& status);

}  // namespace peerq::tool
