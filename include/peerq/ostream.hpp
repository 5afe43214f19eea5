#pragma once
// Stream output for errors, their codes and message ids. No other header includes this one, so it cannot
// conflict with a program's own operators. Errors and ids also print without it; see peerq/message.hpp.
#include "peerq/base/header_begin.ipp"

#include <ostream>

#include "peerq/base/errc.hpp"
#include "peerq/message.hpp"

namespace peerq {

/// Writes `error.text()`.
inline std::ostream& operator<<(std::ostream& out, const Error& error) { return out << error.text(); }

/// Writes the code's name.
inline std::ostream& operator<<(std::ostream& out, errc code) { return out << name_of(code); }

/// Writes `to_string(id)`.
inline std::ostream& operator<<(std::ostream& out, const MessageId& id) { return out << to_string(id); }

}  // namespace peerq

#include "peerq/base/header_end.ipp"
