// peerq help and peerq version, and the layout of all help texts.

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <iostream>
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

class HelpFormat final : public CLI::Formatter {
 public:
  HelpFormat() {
    label("Positionals", "Arguments");
    label("SUBCOMMAND", "COMMAND");
  }

  std::string make_description(const CLI::App* command) const override {
    return wrap_words(command->get_description(), width_) + "\n\n";
  }
  std::string make_option_desc(const CLI::Option* option) const override {
    return wrap_words(option->get_description(), width_ - column_width_);
  }
  /// A list of commands shows only the first sentence of each description.
  std::string make_subcommand(const CLI::App* command) const override {
    constexpr std::size_t indent = 17;
    const std::string text = command->get_description();
    const std::string summary = text.substr(0, std::min(text.find(". "), text.find(".\n")));
    std::ostringstream out;
    CLI::detail::format_help(out, command->get_name(), wrap_words(summary, width_ - indent), indent);
    return out.str();
  }
  std::string make_footer(const CLI::App* command) const override {
    if (command->get_parent() == nullptr) return command->get_footer() + "\n";
    return command->get_footer() + "\n\nSee peerq help for the global options.\n";
  }

 private:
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

std::string usage_of(const CLI::App& command) {
  const std::string usage = HelpFormat().make_usage(&command, path_of(command));
  return CLI::detail::trim_copy(usage.substr(usage.find(' ')));
}

std::string see_help(const CLI::App& command) {
  return "see peerq help" + path_of(command).substr(std::string_view("peerq").size());
}

CLI::App* examples(CLI::App* command, std::initializer_list<std::string_view> lines) {
  return command->footer(fmt::format("Examples:\n  {}", fmt::join(lines, "\n  ")));
}

void set_help_format(CLI::App& app) {
  app.formatter(std::make_shared<HelpFormat>());
  app.group("Commands");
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
