// peerq help and peerq version, and the layout of all help texts.

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <iostream>
#include <set>
#include <sstream>

#include "peerq/version.hpp"
#include "tools/peerq/cli/command_line.hpp"

namespace peerq::tool {

namespace {

/// Breaks `text` between words. Its own line breaks count as spaces.
std::string wrap_words(const std::string& text, std::size_t width) {
  std::istringstream words(text);
  std::string out;
  std::size_t column = 0;
  for (std::string word; words >> word;) {
    if (column != 0) {
      const bool fits = column + 1 + word.size() <= width;
      out += fits ? ' ' : '\n';
      column = fits ? column + 1 : 0;
    }
    out += word;
    column += word.size();
  }
  return out;
}

bool is_repeatable(const CLI::Option& option) {
  return option.get_expected_max() >= CLI::detail::expected_max_vector_size;
}

std::string list_related(std::string_view label, const std::set<CLI::Option*>& options) {
  std::set<std::string> names;
  for (const CLI::Option* option : options) names.insert(option->get_name());
  return names.empty() ? "" : fmt::format(" {}: {}", label, fmt::join(names, " "));
}

std::string usage_line(const CLI::App& command, std::string line) {
  line += " [OPTIONS]";
  for (const CLI::Option* option : options_of(command)) {
    if (!option->get_positional()) continue;
    const std::string word = option->get_name(true) + (is_repeatable(*option) ? "..." : "");
    line += option->get_required() ? " " + word : " [" + word + "]";
  }
  if (commands_of(command).empty()) return line;
  return line + (command.get_require_subcommand_min() == 0 ? " [COMMAND]" : " COMMAND");
}

/// The whole layout is made here, because CLI11's own differs between its releases.
class HelpFormat final : public CLI::FormatterBase {
 public:
  std::string make_help(const CLI::App* command, std::string path, CLI::AppFormatMode) const override {
    return fmt::format("{}\n\nUsage: {}\n{}{}\n{}\n{}", wrap_words(command->get_description(), width_),
                       usage_line(*command, std::move(path)), list_options(*command), list_commands(*command),
                       command->get_footer(),
                       command->get_parent() == nullptr ? "" : "\nSee peerq help for the global options.\n");
  }

 private:
  /// A name, and beside it a text that begins in column `indent`.
  std::string row(const std::string& name, const std::string& text, std::size_t indent) const {
    const std::string next_line = "\n" + std::string(indent, ' ');
    std::string out = fmt::format("  {:{}}", name, indent - 2);
    if (name.size() + 2 >= indent && !text.empty()) out += next_line;
    for (const char c : wrap_words(text, width_ - indent)) out += c == '\n' ? next_line : std::string(1, c);
    return out + "\n";
  }

  std::string list_options(const CLI::App& command) const {
    std::string arguments;
    std::vector<std::pair<std::string, std::string>> sections;  // title and rows, in order of appearance
    for (const CLI::Option* option : options_of(command)) {
      const std::string title = option->get_group() == "OPTIONS" ? "Options" : option->get_group();
      if (title.empty()) continue;
      const bool is_argument = option->get_positional();
      const std::string text = row(option->get_name(is_argument, !is_argument) + describe_value(*option),
                                   option->get_description(), 30);
      if (is_argument) {
        arguments += text;
        continue;
      }
      auto section = std::ranges::find(sections, title, [](const auto& entry) { return entry.first; });
      if (section == sections.end()) section = sections.emplace(section, title, "");
      section->second += text;
    }
    std::string out = arguments.empty() ? "" : "\nArguments:\n" + arguments;
    for (const auto& [title, rows] : sections) out += fmt::format("\n{}:\n{}", title, rows);
    return out;
  }

  /// Shows only the first sentence of each description.
  std::string list_commands(const CLI::App& parent) const {
    std::string rows;
    for (const CLI::App* command : commands_of(parent)) {
      const std::string text = command->get_description();
      rows += row(command->get_name(), text.substr(0, std::min(text.find(". "), text.find(".\n"))), 17);
    }
    return rows.empty() ? "" : "\nCommands:\n" + rows;
  }

  std::size_t width_ = std::clamp<std::size_t>(terminal_columns(STDOUT_FILENO), 60, 110) - 1;
};

void print_help(const CLI::App& app, const std::vector<std::string>& words) {
  const CLI::App* command = &app;
  for (const std::string& word : words) {
    const auto found = command->get_subcommands([&](const CLI::App* sub) { return sub->check_name(word); });
    if (found.empty()) refuse_usage(describe_unknown_command(*command, word));
    command = found.front();
  }
  std::cout << command->get_formatter()->make_help(command, path_of(*command), CLI::AppFormatMode::Normal);
}

}  // namespace

std::vector<const CLI::App*> commands_of(const CLI::App& parent) {
  return parent.get_subcommands([](const CLI::App* command) { return !command->get_name().empty(); });
}

std::vector<const CLI::App*> all_commands(const CLI::App& parent) {
  std::vector<const CLI::App*> all{&parent};
  for (const CLI::App* command : commands_of(parent)) {
    const auto below = all_commands(*command);
    all.insert(all.end(), below.begin(), below.end());
  }
  return all;
}

const CLI::App& chosen_command(const CLI::App& app) {
  const auto given = app.get_subcommands();
  return given.empty() ? app : chosen_command(*given.front());
}

std::string path_of(const CLI::App& command) {
  const CLI::App* parent = command.get_parent();
  return parent == nullptr ? command.get_name() : path_of(*parent) + " " + command.get_name();
}

std::string usage_of(const CLI::App& command) { return usage_line(command, path_of(command)); }

std::string describe_value(const CLI::Option& option) {
  std::string text;
  if (option.get_type_size() != 0) {
    if (!option.get_type_name().empty()) text += " " + option.get_type_name();
    if (!option.get_default_str().empty()) text += "=" + option.get_default_str();
    if (is_repeatable(option)) text += " ...";
    if (option.get_required()) text += " REQUIRED";
  }
  return text + list_related("Needs", option.get_needs()) + list_related("Excludes", option.get_excludes());
}

std::string see_help(const CLI::App& command) {
  return "see peerq help" + path_of(command).substr(std::string_view("peerq").size());
}

CLI::App* examples(CLI::App* command, std::initializer_list<std::string_view> lines) {
  return command->footer(fmt::format("Examples:\n  {}", fmt::join(lines.begin(), lines.end(), "\n  ")));
}

void set_help_format(CLI::App& app) {
  app.formatter(std::make_shared<HelpFormat>());
  app.set_help_flag("-h,--help", "Show this help");
}

void print_version(const Common& common) {
  say(common, fmt::format("peerq {}", version()), {{"version", version()}});
}

void add_help_commands(CLI::App& app, const Common& common) {
  auto* help = app.add_subcommand("help", "Show the options and examples of a command");
  auto words = std::make_shared<std::vector<std::string>>();
  help->add_option("command", *words, "The command; without it, all commands are listed")->default_str("");
  examples(help, {"peerq help", "peerq help queue create"});
  help->callback([&app, words] { print_help(app, *words); });
  examples(app.add_subcommand("version", "Show the version of this tool"), {"peerq version"})
      ->callback([&common] { print_version(common); });
}

}  // namespace peerq::tool
