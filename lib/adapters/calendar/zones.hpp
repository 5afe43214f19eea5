#pragma once
// The time zones of the system's tzdata.zi, and local times in them.
//
// zones.cpp has a private copy of libstdc++'s zone database (see private_zones.sh). A zone belongs to that
// copy, so pass it to these functions instead of calling its `get_info`. **Thread** any.

#include <chrono>
#include <string>
#include <string_view>

#include "peerq/base/result.hpp"
#include "peerq/base/time.hpp"

namespace peerq::calendar {

using Zone = std::chrono::time_zone;
using SysTime = std::chrono::sys_time<Milliseconds>;
using LocalTime = std::chrono::local_time<Milliseconds>;
using LocalMinutes = std::chrono::local_time<std::chrono::minutes>;

/// The year 10000. Before it, neither milliseconds nor `std::chrono::year` overflow.
inline constexpr WallTime end_of_times{253'402'300'800'000};

inline SysTime to_sys(WallTime time) { return SysTime(Milliseconds(time.ms)); }
inline WallTime to_wall(SysTime time) { return {time.time_since_epoch().count()}; }

/// Returns the zone that has exactly this name or link. It lives as long as the library. The first call that
/// succeeds reads the database.
/// **Errors** `invalid_argument` for an unknown name, with `field` in front; `not_supported` without a usable
/// database; `limit_exceeded` when there is no file descriptor to read it with.
Result<const Zone*> find_zone(std::string_view field, std::string_view name);

/// The database's spelling of a name that differs from it only in letter case or spaces, as `utc` and
/// `america/new york` do. Any other name is returned as it is.
std::string standard_zone(std::string_view name);

/// How the clocks of a zone are set at a time.
std::chrono::sys_info info_at(const Zone& zone, SysTime time);

/// What the clocks show while they are set so.
inline LocalTime to_local(SysTime time, const std::chrono::sys_info& info) {
  return LocalTime((time + info.offset).time_since_epoch());
}

/// The instant of a local time; of two the first or the last; of none the first after the gap.
SysTime first_instant(const Zone& zone, LocalMinutes time);
SysTime last_instant(const Zone& zone, LocalMinutes time);

}  // namespace peerq::calendar
