#pragma once
// Adapts the user's progress callback and stop token to the hook that long storage tasks call.

#include <stop_token>

#include "peerq/backup.hpp"
#include "peerq/port/store_copy.hpp"

namespace peerq::detail {

inline port::Look progress_hook(const ProgressCallback& progress, const std::stop_token& stop) {
  return [&progress, stop](std::uint64_t done, std::uint64_t all) -> Result<void> {
    if (stop.stop_requested()) return errc::cancelled;
    if (progress) progress({.done_bytes = done, .all_bytes = all});
    return {};
  };
}

}  // namespace peerq::detail
