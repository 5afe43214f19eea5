#pragma once
// The framework around the commands: global options, help and error reports.

#include <string>
#include <string_view>
#include <vector>

#include "tools/peerq/tool.hpp"

namespace peerq::tool {

/// The command's own options. Newer releases of CLI11 also list those of the commands above it.
template <class App>
auto options_of(App& command) {
  auto options = command.get_options();
  if (command.get_parent() == nullptr) return options;
  for (const auto* inherited : command.get_parent()->get_options()) std::erase(options, inherited);
  return options;
}
/// The direct subcommands, whether they were given or not.
std::vector<const CLI::App*> commands_of(const CLI::App& parent);
/// `parent` and all commands below it, each before its subcommands.
std::vector<const CLI::App*> all_commands(const CLI::App& parent);
/// The innermost command on the command line; the program itself if there is none.
const CLI::App& chosen_command(const CLI::App& app);
/// As it is typed: "peerq queue create".
std::string path_of(const CLI::App& command);
/// "peerq send [OPTIONS] queue [body...]".
std::string usage_of(const CLI::App& command);
/// What the help shows after an option's names, such as " N=4" or " TEXT ... REQUIRED".
std::string describe_value(const CLI::Option& option);
/// "see peerq help queue create".
std::string see_help(const CLI::App& command);

/// Call it before adding commands, which inherit the format.
void set_help_format(CLI::App& app);
void add_help_commands(CLI::App& app, const Common& common);
void print_version(const Common& common);

void add_global_options(CLI::App& app, Common& common);
/// Refuses global options that the chosen command would ignore, and fills in those from the environment.
void resolve_global_options(const CLI::App& app, Common& common);

/// Says in one line what is wrong with the command line, with a suggestion if there is a similar name.
std::string describe_usage_error(const CLI::App& app, const CLI::ParseError& error);
std::string describe_unknown_command(const CLI::App& parent, const std::string& word);
/// The candidate that `word` is most likely a mistyping of; empty if none is close.
std::string closest_word(std::string_view word, const std::vector<std::string>& candidates);

/// Replaces the library's marked names for options (`max_disk_bytes`) with the tool's (`--max-disk`).
std::string with_flag_names(std::string_view message, const CLI::App& command);
/// What peerq serve would call each name that the message marks, in order.
std::vector<std::string> marked_serve_flags(std::string_view message);
/// As `with_flag_names`, for a bridge. Its messages name the options for its target (`--to-ca-file`).
std::string with_target_flags(std::string_view message);
/// Writes the failure to standard error, as text or JSON, and returns the exit status.
Exit report_failure(const Common& common, const CLI::App& command, const Failure& failure);
/// Writes a line of the server's log to standard error, with time and level. Thread-safe.
void write_log_line(const Common& common, LogLevel level, std::string_view text);

}  // namespace peerq::tool
