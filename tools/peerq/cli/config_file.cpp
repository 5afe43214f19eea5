// The configuration file of peerq serve. CLI11's own reader cannot name the line of an error, and silently
// drops repeated keys.

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <map>
#include <set>

#include "tools/peerq/cli/command_line.hpp"

namespace peerq::tool {

namespace {

struct ConfigSetting {
  std::string key;
  std::string value;
  bool quoted = false;
};

/// Removes a comment, which starts with `#` at the beginning or after a blank.
std::string without_config_comment(const std::string& text) {
  const std::string padded = " " + text;
  return CLI::detail::trim_copy(padded.substr(0, std::min(padded.find(" #"), padded.find("\t#"))));
}

ConfigSetting parse_config_setting(const std::string& line) {
  const std::size_t equals = without_config_comment(line).find('=');
  if (equals == std::string::npos || equals == 0) refuse_usage("expected key = value, not " + line);
  std::string key = CLI::detail::to_lower(CLI::detail::trim_copy(line.substr(0, equals)));
  std::replace(key.begin(), key.end(), '_', '-');
  if (key.starts_with("--")) key.erase(0, 2);
  const std::string value = CLI::detail::trim_copy(line.substr(equals + 1));
  if (!value.starts_with('"') && !value.starts_with('\'')) return {key, without_config_comment(value)};
  const std::size_t end = value.find(value.front(), 1);
  if (end == std::string::npos) refuse_usage("the value of " + key + " has no closing quote");
  if (!without_config_comment(value.substr(end + 1)).empty())
    refuse_usage("there is text after the quoted value of " + key + "; give each value its own line");
  return {key, value.substr(1, end - 1), true};
}

class ConfigReader {
 public:
  explicit ConfigReader(CLI::App& command) {
    for (CLI::Option* option : options_of(command)) {
      for (const std::string& name : option->get_lnames()) options_[name] = option;
    }
    options_.erase("help");
    options_.erase("config");
    for (const std::string name : {"dir", "insecure", "json"})
      options_[name] = command.get_parent()->get_option("--" + name);
    for (const auto& [name, option] : options_) {
      if (option->count() != 0) on_command_line_.insert(option);
    }
  }

  void apply(const ConfigSetting& setting, std::size_t line) {
    CLI::Option* option = find(setting.key);
    if (setting.value.empty()) refuse_usage(setting.key + " has no value");
    const bool is_list = option->get_expected_max() > 1;
    const auto [first, is_new] = first_lines_.emplace(option, line);
    if (!is_new && !is_list)
      refuse_usage(fmt::format("{} is already set on line {}", setting.key, first->second));
    if (on_command_line_.contains(option)) return;
    if (option->get_expected_max() == 0) {
      option->add_result(truth_of(setting));
    } else if (is_list && !setting.quoted) {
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
      const std::string_view text = error.what();
      refuse_usage(std::string(text.substr(text.starts_with("--") ? 2 : 0)));
    }
  }

 private:
  CLI::Option* find(const std::string& key) const {
    if (const auto found = options_.find(key); found != options_.end()) return found->second;
    std::vector<std::string> keys;
    for (const auto& [name, option] : options_) keys.push_back(name);
    const std::string closest = key.starts_with("dir") || key == "data-dir" ? "dir" : closest_word(key, keys);
    refuse_usage(fmt::format("unknown key \"{}\"; {}", key,
                             closest.empty() ? "see peerq help serve" : "did you mean \"" + closest + "\"?"));
  }

  static std::string truth_of(const ConfigSetting& setting) {
    const std::string word = CLI::detail::to_lower(setting.value);
    if (word == "true" || word == "yes" || word == "on" || word == "1") return "true";
    if (word == "false" || word == "no" || word == "off" || word == "0") return "false";
    refuse_usage(fmt::format("{} must be true or false, not \"{}\"", setting.key, setting.value));
  }

  std::map<std::string, CLI::Option*> options_;
  std::set<const CLI::Option*> on_command_line_;
  std::map<const CLI::Option*, std::size_t> first_lines_;
};

}  // namespace

void apply_config_file(CLI::App& command, const std::string& path) {
  const int file = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (file < 0) refuse_usage(fmt::format("cannot read --config {}: {}", path, std::strerror(errno)));
  ConfigReader reader(command);
  LineReader lines(file, path, std::size_t{64} << 10);
  for (;;) {
    auto next = lines.next();
    if (!next) refuse_usage(next.error().detail);
    if (!next->has_value()) break;
    const std::string line = CLI::detail::trim_copy(**next);
    if (line.empty() || line.starts_with('#') || line.starts_with(';')) continue;
    try {
      reader.apply(parse_config_setting(line), lines.number());
    } catch (const Failure& failure) {
      refuse_usage(fmt::format("{}:{}: {}", path, lines.number(), failure.error.detail));
    }
  }
  ::close(file);
}

}  // namespace peerq::tool
