#pragma once
// Waits that a signal can interrupt, so that destructors end the child processes and remove the files.

#include <chrono>
#include <functional>
#include <string>

namespace peerq::partition {

using Duration = std::chrono::milliseconds;

/// Not a std::exception: it must pass the handlers that turn errors into violations.
struct Interrupted {};

/// From now on SIGINT, SIGTERM, SIGHUP and SIGPIPE only make `was_signalled` true.
void catch_signals();
bool was_signalled() noexcept;

/// Throws `Interrupted` after a signal, as do the functions below.
void pause_for(Duration time);
/// Calls `test::eventually` with a pause that suits network calls.
bool holds_within(Duration limit, const std::function<bool()>& condition);
/// Calls `test::wait_until` with the same pause and a limit of one minute.
void wait_until(const std::string& what, const std::function<bool()>& condition);

}  // namespace peerq::partition
