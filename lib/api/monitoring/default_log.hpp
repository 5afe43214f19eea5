#pragma once
// The log of a program that has named no observer (S125).

#include <memory>
#include <string_view>

#include "peerq/port/observer.hpp"

namespace peerq::detail {

/// Returns `given`, or if that is null, an observer that passes warnings and errors to `print_log_entry`.
std::shared_ptr<Observer> observer_or_default(std::shared_ptr<Observer> given);

/// Writes a warning or an error to standard error, or else counts it for a later line. It keeps the line ends
/// of `text`, and escapes other control characters. **Thread** any; never waits for a reader.
void print_log_entry(LogLevel level, std::string_view text) noexcept;

}  // namespace peerq::detail
