#pragma once
// What `stderr_observer`, the tool and the C interface share to write a log. It is not part of the stable
// API.
#include "peerq/base/header_begin.ipp"

#include <chrono>
#include <string>
#include <string_view>

#include "peerq/base/export.hpp"
#include "peerq/port/observer.hpp"

namespace peerq::detail {

/// Escapes control characters and invalid UTF-8 (`\n`, `\x1b`). Applying it twice changes nothing more.
PEERQ_API std::string printable(std::string_view text);
/// In UTC, with milliseconds.
PEERQ_API std::string rfc3339_text(std::chrono::system_clock::time_point time);
/// Returns the current time, the level and the printable text.
PEERQ_API std::string format_log_line(LogLevel level, std::string_view text);
/// Returns the prefix from which systemd's journal takes a line's priority, or "" if standard error does not
/// lead there.
PEERQ_API std::string journal_prefix(LogLevel level);
/// Writes the line and a newline, or drops them if that fails. **Thread** any; lines never mix.
PEERQ_API void write_stderr_line(std::string line);
/// Gives `observer` a log line for the event, if it matters to an operator and the library logs none itself.
PEERQ_API void log_silent_event(Observer& observer, NodeEvent event) noexcept;

}  // namespace peerq::detail

#include "peerq/base/header_end.ipp"
