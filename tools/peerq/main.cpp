// The command line tool: runs a server, or works with the queues of one.

#include <malloc.h>
#include <sys/resource.h>

#include <iostream>

#include "tools/peerq/cli/command_line.hpp"
#include "tools/peerq/input/interrupts.hpp"

namespace peerq::tool {

namespace {

constexpr std::string_view footer =
    "Run peerq help COMMAND for the options and examples of a command.\n"
    "TIME needs a unit: 250ms, 30s, 1h30m, 7d. SIZE is in bytes, or 64KB, 1.5GB\n"
    "(powers of 1,024).\n"
    "Exit status: 0 success; 1 refused or failed; 2 wrong usage; 3 no server, timeout\n"
    "or no quorum; 4 not allowed; 5 unknown outcome; 6 nothing found; 7 the copy was\n"
    "written, but lacks something.";

/// CLI11 takes an argument in brackets for a list, and `++` for the end of a command, but both can be message
/// bodies. A NUL, which no argument contains, hides them until `restore_arguments` removes it. CLI11 wants
/// the arguments in reverse order.
std::vector<std::string> arguments_of(int argc, char** argv) {
  std::vector<std::string> out;
  for (int i = argc - 1; i > 0; --i) {
    out.emplace_back(argv[i]);
    if (out.back().ends_with(']') || out.back() == "++") out.back() += '\0';
  }
  return out;
}

/// Call it last: the transform that is added last runs first.
void restore_arguments(CLI::App& app) {
  const auto strip = [](std::string& text) {
    if (text.ends_with('\0')) text.pop_back();
    return std::string();
  };
  for (CLI::Option* option : options_of(app)) {
    if (option->get_expected_max() != 0) option->transform(CLI::Validator(strip, ""));
  }
  for (CLI::App* command : app.get_subcommands([](CLI::App*) { return true; })) restore_arguments(*command);
}

/// Newer releases of CLI11 check what is required before they store any option. But --json applies to those
/// errors too, and backup's --output changes what is required.
template <class App>
void store_options_first(App& app) {
  for (auto* option : options_of(app)) {
    if constexpr (requires { option->get_callback_priority(); }) {
      using Priority = decltype(option->get_callback_priority());
      if (option != app.get_help_ptr()) option->callback_priority(Priority::PreRequirementsCheckPreHelp);
    }
  }
  for (App* command : app.get_subcommands([](App*) { return true; })) store_options_first(*command);
}

/// Parsing also runs the command.
Exit parse_and_run(CLI::App& app, Common& common, std::vector<std::string> arguments) {
  try {
    app.parse(std::move(arguments));
  } catch (const CLI::CallForVersion&) {
    print_version(common);
  } catch (const CLI::Success& help) {
    app.exit(help);
  } catch (const CLI::ParseError& error) {
    if (dynamic_cast<const CLI::ArgumentMismatch*>(&error) != nullptr) common.json = app.count("--json") != 0;
    return report_failure(common, app, {{errc::invalid_argument, describe_usage_error(app, error)}, true});
  } catch (const Failure& failure) {
    return report_failure(common, chosen_command(app), failure);
  }
  if (std::cout.flush()) return Exit::done;
  return report_failure(common, app, {{errc::storage_full, "cannot write to standard output"}, true});
}

void add_commands(CLI::App& app, const Common& common) {
  add_serve(app, common);
  add_queue_commands(app, common);
  add_topic_commands(app, common);
  add_send(app, common);
  add_publish(app, common);
  add_receive(app, common);
  add_settle_commands(app, common);
  add_message_commands(app, common);
  add_explain(app, common);
  add_redrive(app, common);
  add_dead_letter_commands(app, common);
  add_bridge(app, common);
  add_group_commands(app, common);
  add_schedule_commands(app, common);
  add_user_commands(app, common);
  add_statistics(app, common);
  add_health(app, common);
  add_bench(app, common);
  add_cluster_commands(app, common);
  add_copy_commands(app, common);
  add_export(app, common);
  add_import(app, common);
  add_page_commands(app);
  add_help_commands(app, common);
}

Exit run(int argc, char** argv) {
  Common common;
  CLI::App app("Run a server of durable message queues, or work with the queues of one.", "peerq");
  set_help_format(app);
  app.require_subcommand(1);
  app.fallthrough();
  app.option_defaults()->always_capture_default();
  add_global_options(app, common);
  app.set_version_flag("-V,--version", "", "Show the version");
  // Hidden: it lets the tests check the examples in the help without running them.
  const CLI::Option* parse_only = app.add_flag("--parse-only")->group("");
  add_commands(app, common);
  app.footer(std::string(footer));  // after the commands, which would inherit it
  take_all_numbers(app);
  take_all_paths(app);
  restore_arguments(app);
  store_options_first(app);
  app.parse_complete_callback([&] {
    resolve_global_options(app, common);
    if (parse_only->count() != 0) throw CLI::Success();
  });
  if (argc > 1) return parse_and_run(app, common, arguments_of(argc, argv));
  std::cerr << app.help();
  return Exit::wrong_usage;
}

/// glibc reserves 64 MiB for the heap of each thread, which can use up all that `ulimit -v` allows.
void use_one_heap_if_address_space_is_limited() {
#ifdef M_ARENA_MAX
  constexpr rlim_t ample_bytes = rlim_t{4} << 30;
  rlimit limit{};
  if (::getrlimit(RLIMIT_AS, &limit) == 0 && limit.rlim_cur < ample_bytes) ::mallopt(M_ARENA_MAX, 1);
#endif
}

}  // namespace
}  // namespace peerq::tool

int main(int argc, char** argv) {
  peerq::tool::let_interrupts_end_process();
  peerq::tool::use_one_heap_if_address_space_is_limited();
  try {
    return static_cast<int>(peerq::tool::run(argc, argv));
  } catch (const std::exception& error) {
    std::cerr << "peerq: " << peerq::tool::printable(error.what()) << '\n';
    return 1;
  }
}
