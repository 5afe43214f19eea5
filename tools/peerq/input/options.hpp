#pragma once
// Connects the readers in this folder to command line options. Each `take_` function replaces the typed text
// by a form that CLI11 converts correctly, or makes parsing fail with the reader's message.

#include <CLI/CLI.hpp>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/detail/parameters.hpp"
#include "tools/peerq/input/files.hpp"
#include "tools/peerq/input/values.hpp"

namespace peerq::tool {

/// A duration, into an integer of milliseconds. See `read_duration` for `bare_unit`. Clears the default that
/// the help shows, which would be a number without a unit.
CLI::Option* take_time(CLI::Option* option, Milliseconds bare_unit = {});
/// Adds an option for a duration. The help shows its default, unless that is 0.
CLI::Option* add_time(CLI::App& command, const char* name, Milliseconds& time, const char* help);

/// Adds an option for a text. `type` is its placeholder in the help, such as FILE.
CLI::Option* add_text(CLI::App& command, const char* name, std::string& text, const char* type,
                      const char* help);

/// The same for an option that can be repeated.
CLI::Option* add_texts(CLI::App& command, const char* name, std::vector<std::string>& texts, const char* type,
                       const char* help);

/// An RFC 3339 time, into an integer of milliseconds since 1970.
CLI::Option* take_timestamp(CLI::Option* option);
/// A size, into an integer of bytes.
CLI::Option* take_size(CLI::Option* option);
/// A whole number in a range. An option without a range needs no call: see `take_all_numbers`.
CLI::Option* take_number(CLI::Option* option, std::uint64_t min, std::uint64_t max);
/// A rate, into a number per second. If the variable is an integer, a fraction is refused.
CLI::Option* take_rate(CLI::Option* option);
/// One of `words`, into a string that is spelled as in `words`.
CLI::Option* take_word(CLI::Option* option, const std::vector<std::string>& words);
/// Any text but an empty one, which an unset shell variable gives, and which would look like no option.
CLI::Option* take_nonempty(CLI::Option* option);

/// Gives a reader to every numeric option of `app` and its subcommands that has none. Left to itself, CLI11
/// reads 010 as 8, -1 as 2^64-1 and an empty text as 0. Call it after all options are added.
void take_all_numbers(CLI::App& app);

/// Makes every option of the type FILE or DIR read `~/` as the home directory. A shell does not expand it in
/// `--dir=~/data`, and nothing does in a configuration file. Call it after all options are added.
void take_all_paths(CLI::App& app);

struct Common;
/// The text of `read_secret`, for a password that is about to be stored. Throws `Failure`.
std::string secret_of(const Common& common, const std::string& path, std::string_view prompt,
                      bool is_logged_in);

}  // namespace peerq::tool
