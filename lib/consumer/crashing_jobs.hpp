#pragma once
// What consumers do with a job whose leases keep expiring, as they do if it kills its process (S71). A bridge
// runs no jobs, so it does not ask.

#include <cstdint>
#include <string>

#include "api/node_state.hpp"

namespace peerq::detail {

/// A crash ends the leases of all jobs in the process. From this many in a row, each of them runs alone, so
/// that only the guilty one goes on counting.
inline constexpr std::uint8_t expired_leases_to_isolate = 3;
inline constexpr std::uint8_t expired_leases_to_give_up = 10;

inline bool is_crash_suspect(const Delivery& delivery) noexcept {
  return Access::state(delivery)->expired_leases >= expired_leases_to_isolate;
}

/// The job is rejected instead of run, unless the process is still running an earlier attempt of it.
inline bool keeps_crashing(const Delivery& delivery) noexcept {
  return Access::state(delivery)->expired_leases >= expired_leases_to_give_up;
}

/// The reason for that reject.
inline std::string crash_reason(const Delivery& delivery) {
  return std::to_string(Access::state(delivery)->expired_leases) +
         " leases in a row have expired, so this job may be crashing its consumer";
}

}  // namespace peerq::detail
