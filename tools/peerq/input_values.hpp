#pragma once
// Reads values as people type them. Letter case, surrounding spaces, leading zeros and digit separators
// (1_000, 1,000, 1'000, 1 000) make no difference. No value is negative.
//
// Every error is `invalid_argument`. Its detail quotes the text and gives an example; the caller adds the
// name of the option.

#include <cstdint>
#include <limits>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/base/result.hpp"
#include "peerq/base/time.hpp"

namespace peerq::tool {

/// A whole number: `1000`, `1,000`, `1e3`, `10k`, `2M`, `0x10`. Leading zeros do not mean octal.
Result<std::uint64_t> read_number(std::string_view text, std::uint64_t min = 0,
                                  std::uint64_t max = std::numeric_limits<std::uint64_t>::max());

/// A number that may have a fraction: `1.5`, `1,5`, `25%`.
Result<double> read_decimal(std::string_view text);

/// `250ms`, `1.5h`, `1h30m`, `2 days`, `0`. A number without a unit counts in `bare_unit`, and is refused if
/// that is zero.
Result<Milliseconds> read_duration(std::string_view text, Milliseconds bare_unit = {});

/// Bytes: `512`, `64KB`, `1.5 GiB`, `2 megabytes`. All units are powers of 1,024.
Result<std::uint64_t> read_size(std::string_view text);

/// Events per second: `10`, `0.5`, `10/s`, `600 per minute`, `3/10s`. `none` and `unlimited` are 0.
Result<double> read_rate(std::string_view text);

/// The index of `text` in `words`, which are in lower case. `-`, `_` and a space are the same character.
Result<std::size_t> read_word(std::string_view text, const std::vector<std::string>& words);

/// Whether `text` is the word `none`.
bool is_none(std::string_view text);

/// `1h30m`: the form that `read_duration` reads back.
std::string duration_text(Milliseconds duration);
/// `16MB`, or a plain number if no unit divides it: the form that `read_size` reads back.
std::string size_text(std::uint64_t bytes);

/// `text` in lower case, without surrounding white space or a byte-order mark. Tabs and no-break spaces
/// become spaces.
std::string folded(std::string_view text);

/// The error of a reader: "'TEXT' PROBLEM".
Error unreadable(std::string_view text, std::string_view problem);

}  // namespace peerq::tool
