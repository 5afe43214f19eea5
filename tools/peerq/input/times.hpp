#pragma once
// Reads points in time, weekdays and delivery windows. Errors are as in peerq/base/input.hpp.

#include <cstdint>
#include <string>
#include <string_view>

#include "peerq/base/queue_options.hpp"
#include "peerq/base/result.hpp"

namespace peerq::tool {

/// An RFC 3339 time, `2030-01-31T09:00:00+01:00`, as the time since 1970. A space may replace the `T`, and
/// the seconds may be left out. A time without `Z`, `UTC` or an offset is refused as ambiguous.
Result<Milliseconds> read_time(std::string_view text);

/// `mon-fri`, `Sat, Sun`, `friday-monday`, `weekdays`, `weekends` or `daily`, as `DeliveryWindow::days`.
Result<std::uint8_t> read_weekdays(std::string_view text);

/// `22:00-06:00 Europe/Berlin mon-fri`. The zone and the days are optional, and may be in either order.
Result<DeliveryWindow> read_window(std::string_view text);

/// The form that `read_window` reads back.
std::string window_text(const DeliveryWindow& window);

}  // namespace peerq::tool
