// CLI11's own reader cannot name the line of an error, and silently drops repeated keys.

#include "tools/peerq/cli/config_file.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <map>
#include <memory>
#include <utility>

#include "tools/peerq/cli/command_line.hpp"

namespace peerq::tool {

namespace {

/// Removes a comment, which starts with `#` at the beginning or after a blank.
std::string without_config_comment(const std::string& text) {
  const std::string padded = " " + text;
  return CLI::detail::trim_copy(padded.substr(0, std::min(padded.find(" #"), padded.find("\t#"))));
}

ConfigSetting parse_config_setting(const std::string& line, std::uint64_t number) {
  const std::size_t equals = without_config_comment(line).find('=');
  if (equals == std::string::npos || equals == 0) refuse_usage("expected key = value, not " + line);
  std::string key = CLI::detail::to_lower(CLI::detail::trim_copy(line.substr(0, equals)));
  std::replace(key.begin(), key.end(), '_', '-');
  if (key.starts_with("--")) key.erase(0, 2);
  const std::string value = CLI::detail::trim_copy(line.substr(equals + 1));
  if (!value.starts_with('"') && !value.starts_with('\''))
    return {key, without_config_comment(value), false, number};
  const std::size_t end = value.find(value.front(), 1);
  if (end == std::string::npos) refuse_usage("the value of " + key + " has no closing quote");
  if (!without_config_comment(value.substr(end + 1)).empty())
    refuse_usage("there is text after the quoted value of " + key + "; give each value its own line");
  return {key, value.substr(1, end - 1), true, number};
}

/// Nothing is removed from such a value, because a directory with the whole name may have data already.
void refuse_doubtful_value(const ConfigSetting& setting) {
  if (setting.quoted) return;
  // A tag may be prose, with apostrophes, joined emoji or "C# jobs; urgent". Only its last character counts.
  const bool is_prose = setting.key == "tag";
  const std::size_t from = is_prose ? std::max<std::size_t>(setting.value.size(), 3) - 3 : 0;
  if (const std::string found = deceptive_character(setting.value.substr(from)); !found.empty())
    refuse_usage(
        fmt::format("the value of {} has {}; remove it, or quote the value to keep it", setting.key, found));
  for (const char* mark : {is_prose ? " ;" : ";", " //", "\t//", " /* ", is_prose ? "\t;" : "# "}) {
    if (!(" " + setting.value).contains(mark)) continue;
    refuse_usage(
        fmt::format("the value of {} seems to end in a comment; begin a comment with \" #\", "
                    "or quote the value to keep all of it",
                    setting.key));
  }
}

/// Reads `[KIND NAME]`, `[KIND "NAME"]` or `[KIND.NAME]`.
ConfigSection parse_config_heading(const std::string& line, std::uint64_t number) {
  const std::string heading = without_config_comment(line);
  const std::string inside = CLI::detail::trim_copy(heading.substr(1, heading.size() - 2));
  const std::size_t end = std::min(inside.find_first_of(" \t.:\""), inside.size());
  std::string kind = CLI::detail::to_lower(inside.substr(0, end));
  if (kind.ends_with('s')) kind.pop_back();
  std::string name = CLI::detail::trim_copy(inside.substr(std::min(end + 1, inside.size())), " \t\"'");
  if (!heading.ends_with(']') || (kind != "queue" && kind != "topic" && kind != "bridge") || name.empty())
    refuse_usage("expected key = value or [queue NAME] or [topic NAME] or [bridge NAME], not " + line);
  return {std::move(name), number, {}, std::move(kind)};
}

std::map<std::string, CLI::Option*> options_by_key(CLI::App& command) {
  std::map<std::string, CLI::Option*> options;
  for (CLI::Option* option : options_of(command)) {
    for (const std::string& name : option->get_lnames()) options[name] = option;
  }
  options.erase("help");
  options.erase("config");
  if (command.get_parent() == nullptr) return options;
  for (const std::string name : {"credentials-file", "dir", "insecure", "json"})
    options[name] = command.get_parent()->get_option("--" + name);
  return options;
}

class ConfigReader {
 public:
  ConfigReader(CLI::App& command, const ConfigSection& section, const ConfigKeys& overridden)
      : options_(options_by_key(command)),
        queue_(section.queue),
        kind_(section.kind),
        overridden_(overridden) {}

  void apply(const ConfigSetting& setting) {
    CLI::Option* option = find(setting.key);
    if (setting.value.empty()) refuse_usage(setting.key + " has no value");
    const bool is_list = option->get_expected_max() > 1;
    const auto [first, is_new] = first_lines_.emplace(option, setting.line);
    if (!is_new && !is_list)
      refuse_usage(fmt::format("{} is already set on line {}", setting.key, first->second));
    if (overridden_.contains(setting.key)) return;
    refuse_doubtful_value(setting);
    if (queue_.empty() && (setting.value.starts_with('$') || setting.value.contains("${")))
      refuse_usage(
          fmt::format("variables are not expanded in this file; write the value of {} out", setting.key));
    if (option->get_expected_max() == 0) {
      option->add_result(option->get_flag_value(setting.key, truth_of(setting)));
    } else if (is_list && !setting.quoted && queue_.empty()) {  // a window or a tag may contain commas
      for (const std::string& item : CLI::detail::split(setting.value, ','))
        option->add_result(CLI::detail::trim_copy(item));
    } else {
      option->add_result(setting.value);
    }
    try {
      option->run_callback();
    } catch (const CLI::ConversionError&) {
      refuse_usage(fmt::format("\"{}\" is not a valid value for {}", setting.value, setting.key));
    } catch (const CLI::ParseError& error) {
      refuse_usage(error.what());
    }
  }

 private:
  CLI::Option* find(const std::string& key) const {
    if (const auto found = options_.find(key); found != options_.end()) return found->second;
    std::vector<std::string> keys;
    for (const auto& [name, option] : options_) keys.push_back(name);
    const bool means_dir = queue_.empty() && (key.starts_with("dir") || key == "data-dir");
    const std::string closest = means_dir ? "dir" : closest_word(key, keys);
    const std::string unknown =
        fmt::format("unknown key \"{}\"", key) + (queue_.empty() ? "" : " for a " + kind_);
    if (!closest.empty()) refuse_usage(fmt::format("{}; did you mean \"{}\"?", unknown, closest));
    if (queue_.empty()) refuse_usage(unknown + "; see peerq help serve");
    const std::string command = kind_ == "bridge" ? kind_ : kind_ + " create";
    refuse_usage(fmt::format("{}; see peerq help {}. The server's settings come before the first {}", unknown,
                             command, kind_));
  }

  static std::string truth_of(const ConfigSetting& setting) {
    const std::string word = CLI::detail::to_lower(setting.value);
    if (word == "true" || word == "yes" || word == "on" || word == "1") return "true";
    if (word == "false" || word == "no" || word == "off" || word == "0") return "false";
    refuse_usage(fmt::format("{} must be true or false, not \"{}\"", setting.key, setting.value));
  }

  const std::map<std::string, CLI::Option*> options_;
  const std::string& queue_;
  const std::string& kind_;
  const ConfigKeys& overridden_;
  std::map<const CLI::Option*, std::uint64_t> first_lines_;
};

/// Splits a value, such as a list of addresses or a window, into its items.
std::vector<std::string_view> config_words(std::string_view text) {
  std::vector<std::string_view> words;
  while (!text.empty()) {
    std::string_view word = text.substr(0, text.find_first_of(" \t,="));
    text.remove_prefix(std::min(word.size() + 1, text.size()));
    if (!word.empty()) words.push_back(word);
  }
  return words;
}

}  // namespace

Failure config_failure(const std::string& path, std::uint64_t line, std::string_view text, errc code) {
  if (text.starts_with("--")) text.remove_prefix(2);
  return {.error = {code, fmt::format("{}:{}: {}", path, line, text)}, .detail_only = true};
}

ConfigFile read_config_file(const std::string& path) {
  const std::unique_ptr<std::FILE, int (*)(std::FILE*)> file(std::fopen(path.c_str(), "re"), std::fclose);
  if (!file) refuse_usage(fmt::format("cannot read --config {}: {}", path, std::strerror(errno)));
  ConfigFile out{.path = path, .server = {}, .queues = {}};
  LineReader lines(::fileno(file.get()), path, std::size_t{64} << 10);
  ConfigSection* section = &out.server;
  for (;;) {
    auto next = lines.next();
    if (!next) refuse_usage(next.error().detail);
    if (!next->has_value()) return out;
    const std::string line = CLI::detail::trim_copy(**next);
    if (line.empty() || line.starts_with('#') || line.starts_with(';')) continue;
    try {
      if (!line.starts_with('[')) {
        section->settings.push_back(parse_config_setting(line, lines.number()));
        continue;
      }
      const ConfigSection heading = parse_config_heading(line, lines.number());
      std::vector<ConfigSection>& sections = heading.kind == "bridge" ? out.bridges : out.queues;
      const auto first = std::ranges::find(sections, heading.queue, &ConfigSection::queue);
      if (first != sections.end())
        refuse_usage(
            fmt::format("{} {} is already declared on line {}", first->kind, first->queue, first->line));
      section = &sections.emplace_back(heading);
    } catch (const Failure& failure) {
      throw config_failure(path, lines.number(), failure.error.detail);
    }
  }
}

ConfigKeys keys_on_command_line(CLI::App& serve) {
  ConfigKeys keys;
  for (const auto& [key, option] : options_by_key(serve)) {
    if (option->count() != 0) keys.insert(key);
  }
  return keys;
}

void apply_settings(CLI::App& command, const std::string& path, const ConfigSection& section,
                    const ConfigKeys& overridden, std::uint64_t* line) {
  ConfigReader reader(command, section, overridden);
  for (const ConfigSetting& setting : section.settings) {
    if (line != nullptr) *line = setting.line;
    try {
      reader.apply(setting);
    } catch (const Failure& failure) {
      throw config_failure(path, setting.line, failure.error.detail);
    }
  }
}

std::optional<std::uint64_t> line_of(const NamedOption& option, const ConfigSection& section) {
  for (const ConfigSetting& setting : section.settings) {
    if (option.flag != "--" + setting.key) continue;
    if (option.value.empty() || option.value == setting.value) return setting.line;
    if (std::ranges::contains(config_words(setting.value), option.value)) return setting.line;
  }
  return std::nullopt;
}

std::optional<std::uint64_t> line_of_cause(const Failure& failure, const ConfigSection& section) {
  const std::string& detail = failure.error.detail;
  for (const std::string& flag : marked_serve_flags(detail)) {
    // If the key is repeated, the error quotes the wrong value. A shorter one may be part of that.
    std::string_view quoted;
    for (const ConfigSetting& setting : section.settings) {
      if (flag != "--" + setting.key) continue;
      for (const std::string_view word : config_words(setting.value)) {
        if (word.size() > quoted.size() && detail.contains(word)) quoted = word;
      }
    }
    if (const auto line = line_of({flag, std::string(quoted)}, section)) return line;
  }
  return line_of(failure.option, section);
}

}  // namespace peerq::tool
