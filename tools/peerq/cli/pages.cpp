// The manual page and the completion for bash, both generated from the commands and their options.

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <iostream>
#include <set>

#include "peerq/version.hpp"
#include "tools/peerq/cli/command_line.hpp"

namespace peerq::tool {

namespace {

/// Escapes what troff interprets: a dot that begins a line, and characters that it would replace.
std::string escaped(std::string_view text) {
  std::string out;
  for (const char c : text) {
    if (c == '\\')
      out += "\\e";
    else if (c == '~')
      out += "\\(ti";
    else if (c == '\'')
      out += "\\(aq";
    else if (c == '-')
      out += "\\-";
    else if (c == '.' && (out.empty() || out.back() == '\n'))
      out += std::string("\\&") + c;
    else
      out += c;
  }
  return out;
}

void print_options(const CLI::App& command, bool with_help) {
  for (const CLI::Option* option : options_of(command)) {
    if (option->get_group().empty() || (option == command.get_help_ptr() && !with_help)) continue;
    std::cout << ".TP\n\\fB" << escaped(option->get_name(true, true)) << "\\fR"
              << escaped(describe_value(*option)) << '\n'
              << escaped(option->get_description()) << '\n';
  }
}

void print_manual(const CLI::App& app) {
  std::cout << ".TH PEERQ 1 \"\" \"peerq " << version() << "\"\n.SH NAME\npeerq \\- "
            << escaped(app.get_description()) << '\n'
            << ".SH SYNOPSIS\n.B peerq\n[OPTIONS] COMMAND [OPTIONS]\n.SH OPTIONS\n";
  print_options(app, true);
  std::cout << ".SH COMMANDS\n";
  for (const CLI::App* command : all_commands(app)) {
    if (command == &app) continue;
    std::cout << ".SS " << escaped(path_of(*command)) << '\n'
              << escaped(command->get_description()) << "\n.PP\n.B " << escaped(usage_of(*command)) << '\n';
    print_options(*command, false);
    std::cout << ".PP\n.nf\n" << escaped(command->get_footer()) << "\n.fi\n";
  }
  std::cout << ".SH NOTES\n" << escaped(app.get_footer()) << '\n';
}

/// What may follow a command: its subcommands, its options, and the global options.
std::string completions_of(const CLI::App& app, const CLI::App& command) {
  std::set<std::string> words;
  for (const CLI::App* sub : commands_of(command)) words.insert(sub->get_name());
  for (const CLI::App* owner : {&app, &command}) {
    for (const CLI::Option* option : owner->get_options()) {
      if (option->get_group().empty()) continue;
      for (const std::string& name : option->get_lnames()) words.insert("--" + name);
    }
  }
  return fmt::format("{}", fmt::join(words, " "));
}

/// The script offers the words of the innermost command on the line. It skips `help`, so that the commands
/// are offered after it.
void print_completion(const CLI::App& app) {
  std::cout << "_peerq() {\n"
               "  local path=peerq word i\n"
               "  local -A words=(\n";
  for (const CLI::App* command : all_commands(app)) {
    if (command->get_name() != "help")
      std::cout << fmt::format("    ['{}']='{}'\n", path_of(*command), completions_of(app, *command));
  }
  std::cout << "  )\n"
               "  for ((i = 1; i < COMP_CWORD; i++)); do\n"
               "    word=${COMP_WORDS[i]}\n"
               "    [[ -n ${words[\"$path $word\"]+x} ]] && path=\"$path $word\"\n"
               "  done\n"
               "  COMPREPLY=($(compgen -W \"${words[$path]}\" -- \"${COMP_WORDS[COMP_CWORD]}\"))\n"
               "}\n"
               "complete -o default -F _peerq peerq\n";
}

}  // namespace

void add_page_commands(CLI::App& app) {
  examples(app.add_subcommand("man", "Print the manual page"), {"peerq man | man -l -"})->callback([&app] {
    print_manual(app);
  });
  examples(app.add_subcommand("completion", "Print the completion script for bash"),
           {"peerq completion > ~/.local/share/bash-completion/completions/peerq"})
      ->callback([&app] { print_completion(app); });
}

}  // namespace peerq::tool
