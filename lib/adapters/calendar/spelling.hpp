#pragma once
// Rewrites schedules and zones as people type them into the spellings that `port::Calendar` reads.
//
// The calendar itself stays strict: what it accepts enters the log, where a peer of an earlier version must
// be able to read it. What cannot be rewritten is left for the calendar to refuse.

#include <string>
#include <string_view>

namespace peerq::calendar {

/// `every 5 minutes` and `5m` become `every 5m`, `@midnight` becomes `@daily`, and `0/15 * ? * Monday`
/// becomes `0-59/15 * * * mon`.
std::string standard_specification(std::string_view text);

}  // namespace peerq::calendar
