#pragma once
// A redrive that moves nothing. It replaces the last redrive in those parts of a spread queue that have no
// share of a new one, so that all parts report on the same redrive.
#include "peerq/base/header_begin.ipp"

#include <cstdint>

#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/spread_ids.hpp"

namespace peerq::engine {
inline namespace v1 {

/// Selects only `FailureCause::none`, which no dead letter has.
inline constexpr std::uint32_t empty_redrive_causes = 1;

inline bool is_empty_redrive(const StartRedrive& command) noexcept {
  return command.causes == empty_redrive_causes && is_spread(command.queue);
}

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
