#pragma once
// Reads values as people type them. The library and the command line tool share these functions; they are not
// part of the stable API.
//
// Letter case, surrounding spaces and leading zeros make no difference. A number has only decimal digits and
// at most one point.
//
// Every error is `invalid_argument`. Its detail quotes the text and gives an example; the caller adds the
// name of the option.
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <limits>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/time.hpp"

namespace peerq::detail::input {

/// A whole number: `1000`, `10k`. Leading zeros do not mean octal.
PEERQ_API Result<std::uint64_t> read_number(std::string_view text, std::uint64_t min = 0,
                                            std::uint64_t max = std::numeric_limits<std::uint64_t>::max());

/// A number that may have a fraction: `1.5`, `25%`.
PEERQ_API Result<double> read_decimal(std::string_view text);

/// `250ms`, `1.5h`, `1h30m`, `2 days`, `0`. A number without a unit counts in `bare_unit`, and is refused if
/// that is zero.
PEERQ_API Result<Milliseconds> read_duration(std::string_view text, Milliseconds bare_unit = {});

/// Bytes: `512`, `64KB`, `1.5 GiB`. All units are powers of 1,024.
PEERQ_API Result<std::uint64_t> read_size(std::string_view text);

/// Events per second: `10`, `0.5`, `10/s`, `600/m`, `3/10s`. `none` and `unlimited` are 0.
PEERQ_API Result<double> read_rate(std::string_view text);
/// The same, if it comes to a whole number per second.
PEERQ_API Result<std::uint32_t> read_whole_rate(std::string_view text);

/// The index of `text` in `words`, which are in lower case. `-`, `_` and a space are the same character.
PEERQ_API Result<std::size_t> read_word(std::string_view text, const std::vector<std::string>& words);

/// Whether `text` is the word `none`.
PEERQ_API bool is_none(std::string_view text);

/// The form of an address that transports take and clusters store. Spaces around it, the letter case of a
/// built-in scheme and a slash after the port do not matter. `/path` is `shm:///path`. `host:port` is
/// `tls://host:port` if the caller `uses_tls`, and otherwise `tcp://host:port`. Anything else is left as it
/// is.
PEERQ_API std::string standard_address(std::string_view text, bool uses_tls);

/// Whether a file with these permission bits may hold a secret. Its group may read it if this process cannot
/// write it, which is how containers and systemd provide secrets (0440).
constexpr bool is_private_mode(unsigned mode, bool is_own_file) {
  const bool group_may_read = !is_own_file || (mode & 0200U) == 0;
  return (mode & (group_may_read ? 037U : 077U)) == 0;
}

/// `16MB`, or a plain number if no unit divides it: the form that `read_size` reads back.
PEERQ_API std::string size_text(std::uint64_t bytes);

/// `text` in lower case, without surrounding white space. Tabs and line ends become spaces.
PEERQ_API std::string folded(std::string_view text);

/// Reads the path of a file or directory. A leading `~` is the home directory, and an address such as
/// `tls://host` or `host:7400` is refused. A path that exists as it is written is kept, because it may hold
/// data.
PEERQ_API Result<std::string> read_path(std::string_view text);

/// The error of a reader: "'TEXT' PROBLEM".
PEERQ_API Error unreadable(std::string_view text, std::string_view problem);

}  // namespace peerq::detail::input

#include "peerq/base/header_end.ipp"
