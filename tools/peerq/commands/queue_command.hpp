#pragma once
// Shared by the commands that work on one queue and show its messages.

#include <functional>

#include "tools/peerq/tool.hpp"

namespace peerq::tool {

struct QueueOpening {
  /// If given, it must outlive the parse, and it decides whether the queue may be opened without a quorum.
  const bool* stale = nullptr;
  LibraryWarnings warnings = LibraryWarnings::hidden;
  /// The command stores something in the queue; see `Reached::check_outlasts_command`.
  bool stores = false;
};

/// Adds the command `name QUEUE`, which connects, opens the queue and calls `action`.
CLI::App* add_queue_command(CLI::App& parent, const char* name, const char* description, const Common& common,
                            std::function<void(Reached&, const Queue&)> action, const QueueOpening& how = {});

/// Creates the data directory of --dir if that is missing or empty. One with other files is left alone, since
/// its name is more likely a mistake.
void create_directory_if_new(const Common& common);

/// "1 message", "2 messages".
std::string count_with_noun(std::uint64_t count, std::string_view noun);

/// Writes one line to standard error, but only if a person is watching the output.
void hint_on_terminal(const Common& common, std::string_view text);

/// Says how many parked groups the queue has, if any. Their messages count as ready, not as parked.
void warn_of_parked_groups(const Common& common, const Queue& queue);

/// The error's detail, or the meaning of its code if it has no detail.
std::string cause_of_error(const Error& error);

/// Sets `name` if the bytes are valid UTF-8, and otherwise `name_hex`.
void put_bytes(Json& to, const std::string& name, std::string_view bytes);
/// Sets `attributes`, and `attributes_hex` for the values that are not valid UTF-8. If one is the subject, it
/// sets `subject` too.
void put_attributes(Json& to, const Attributes& attributes);
/// Sets `name` to an RFC 3339 time and `name_ms` to the milliseconds since 1970.
void put_time_point(Json& to, const std::string& name, std::chrono::system_clock::time_point time);
/// Sets `failures` to each time that the message was dead-lettered or parked, oldest first, if there is any.
void put_failures(Json& to, const peerq::Failure& failure);

}  // namespace peerq::tool
