#pragma once
// The configuration file of peerq serve: lines of `key = value` for the server, and then a section for each
// declared queue, topic or bridge. Every mistake throws a `Failure` that begins with the file and the line.
//
// Several values are given by repeating the key, or with commas. A comment that follows a value needs a space
// before its `#`. A value needs quotes if it has a `deceptive_character`, or the comment mark of another
// format.

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "tools/peerq/tool.hpp"

namespace peerq::tool {

struct ConfigSetting {
  /// In lower case, with `-` for `_`.
  std::string key;
  std::string value;
  bool quoted = false;
  std::uint64_t line = 0;
};

struct ConfigSection {
  /// Empty, and 0, for the server's settings.
  std::string queue;
  std::uint64_t line = 0;
  std::vector<ConfigSetting> settings;
  /// The first word of the heading, in the singular.
  std::string kind = {};
};

struct ConfigFile {
  std::string path;
  ConfigSection server;
  /// Queues and topics, which share their names.
  std::vector<ConfigSection> queues;
  std::vector<ConfigSection> bridges = {};
};

using ConfigKeys = std::set<std::string, std::less<>>;

ConfigFile read_config_file(const std::string& path);

/// The keys that the command line has set. Call it before `apply_settings`.
ConfigKeys keys_on_command_line(CLI::App& serve);

/// Sets the options of `command` from one section of the file at `path`, except those in `overridden`.
/// While the callback of an option runs, `line`, if given, is the line of its setting.
void apply_settings(CLI::App& command, const std::string& path, const ConfigSection& section,
                    const ConfigKeys& overridden = {}, std::uint64_t* line = nullptr);

/// The line that sets the option, if the section has one.
std::optional<std::uint64_t> line_of(const NamedOption& option, const ConfigSection& section);
/// The line of the first option that the error marks and the section sets, or else of `failure.option`.
std::optional<std::uint64_t> line_of_cause(const Failure& failure, const ConfigSection& section);

/// "PATH:LINE: TEXT".
Failure config_failure(const std::string& path, std::uint64_t line, std::string_view text,
                       errc code = errc::invalid_argument);

}  // namespace peerq::tool
