#pragma once
// Two releases that simulated peers can play, so that a rolling upgrade has a new feature to hold back even
// while this release has none. The newer one adds early retries, with entry version 10.

#include <variant>

#include "peerq/engine/commands/command.hpp"

namespace peerq::test {

inline engine::Feature feature_of_played_release(const engine::CommandBody& body) noexcept {
  return std::holds_alternative<engine::RetryNow>(body) ? engine::Feature{"early retries", 10}
                                                        : engine::features::none;
}

inline constexpr engine::EntryVersions older_release{
    .newest = 9, .floor = 9, .feature_of = feature_of_played_release};
inline constexpr engine::EntryVersions newer_release{
    .newest = 10, .floor = 9, .feature_of = feature_of_played_release};

}  // namespace peerq::test
