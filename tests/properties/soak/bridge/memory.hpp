#pragma once
// The memory that a device needs to forward a backlog.

#include <cstdint>
#include <string>

namespace peerq::bridge_soak {

/// Fills a queue below `parent`, and lets peerq bridge forward all of it to a server that starts later.
/// Returns the highest sample of the tool's anonymous memory, in KiB. That includes the node, because the
/// tool hosts the directory. Mapped data files are left out, since the kernel can reclaim their pages.
std::uint64_t peak_memory_kib(const std::string& parent, std::uint64_t backlog);

}  // namespace peerq::bridge_soak
