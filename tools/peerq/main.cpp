// peerq: serves a directory, and works with the queues of a server, from the command line.

#include <fmt/format.h>

#include <array>
#include <iostream>

#include "tool.hpp"

namespace peerq::tool {

namespace {

constexpr std::string_view footer =
    "Exit status: 0 done; 1 refused or failed; 2 wrong usage; 3 no answer in time, or no quorum;\n"
    "4 not allowed; 5 it is unknown whether it was done; 6 there was nothing.\n"
    "TIME is a number and its unit: 250ms, 30s, 5m, 12h, 7d. SIZE may have one: 64KB, 16MB (of 1,024).\n"
    "PEERQ_SERVER names servers, PEERQ_USER a user, as the options of the same names do.";

Exit exit_for(errc code) noexcept {
  switch (code) {
    case errc::invalid_argument:
    case errc::invalid_name: return Exit::wrong_usage;
    case errc::unreachable:
    case errc::timeout:
    case errc::no_quorum: return Exit::no_server;
    case errc::auth_required:
    case errc::auth_failed:
    case errc::auth_busy:
    case errc::permission_denied:
    case errc::peer_rejected:
    case errc::config_insecure: return Exit::not_allowed;
    case errc::outcome_unknown: return Exit::unknown_outcome;
    case errc::queue_not_found:
    case errc::message_not_found:
    case errc::user_not_found: return Exit::nothing_there;
    default: return Exit::failed;
  }
}

void add_common(CLI::App& app, Common& common) {
  take_one_each(
      app.add_option(
          "-s,--server", common.servers,
          "Server: shm:///path, tcp://host:port or tls://host:port; several, with commas between them,\n"
          "are tried in turn"))
      ->delimiter(',')
      ->envname("PEERQ_SERVER")
      ->group("Connection");
  app.add_option("-d,--dir", common.directory, "Rather than a server: a data directory that nobody has open")
      ->group("Connection");
  app.add_option("-u,--user", common.user, "Log in as this user")->envname("PEERQ_USER")->group("Connection");
  app.add_option("--password-file", common.password_file,
                 "File with the user's password; - reads standard input")
      ->group("Connection");
  app.add_option("--key-file", common.key_file, "File with the user's key (peerq user key)")
      ->group("Connection");
  app.add_option("--ca-file", common.authority_file, "Authority that signed the server's certificate")
      ->group("Connection");
  app.add_option("--client-cert-file", common.certificate_file,
                 "This client's certificate; the name in it is the user")
      ->group("Connection");
  app.add_option("--client-cert-key-file", common.certificate_key_file, "Its key")->group("Connection");
  take_one_each(
      app.add_option("--server-uid", common.server_uids,
                     "Over shm://, also trust a server that the system's user with this number runs"))
      ->group("Connection");
  app.add_flag("--insecure", common.insecure,
               "Client: let a password go over a connection that others can read. serve: whoever reaches an\n"
               "address may do everything, also over plain tcp://")
      ->group("Connection");
  take_time(app.add_option_function<std::int64_t>(
                "--timeout", [&common](std::int64_t ms) { common.timeout = Milliseconds(ms); },
                "Give up if connecting or a request takes longer than this"))
      ->group("Connection");
  app.add_flag("-y,--yes", common.yes, "Do not ask for confirmation");
  app.add_flag("--json", common.json, "Print JSON, an object a line");
}

/// CLI11 takes an argument in brackets for a list, but a JSON array is a message like others. So behind a
/// closing bracket comes a byte that no argument can have, until `take_brackets` removes it. The last
/// argument comes first, as CLI11 wants it.
std::vector<std::string> arguments_of(int argc, char** argv) {
  std::vector<std::string> out;
  for (int i = argc - 1; i > 0; --i) {
    out.emplace_back(argv[i]);
    if (out.back().ends_with(']')) out.back() += '\0';
  }
  return out;
}

/// Before anything else looks at a value.
void take_brackets(CLI::App& app) {
  const auto strip = [](std::string& text) {
    if (text.ends_with('\0')) text.pop_back();
    return std::string();
  };
  for (CLI::Option* option : app.get_options()) {
    if (option->get_expected_max() != 0) option->transform(CLI::Validator(strip, ""));
  }
  for (CLI::App* command : app.get_subcommands([](CLI::App*) { return true; })) take_brackets(*command);
}

int run(int argc, char** argv) {
  Common common;
  CLI::App app("Durable message queues: a server, and what works with one.", "peerq");
  app.footer(std::string(footer));
  app.failure_message([](const CLI::App*, const CLI::Error& error) {
    return std::string("peerq: ") + error.what() + "; see peerq --help\n";
  });
  app.require_subcommand(1);
  app.fallthrough();
  app.option_defaults()->always_capture_default();
  add_common(app, common);
  add_serve(app, common);
  add_queue_commands(app, common);
  add_send(app, common);
  add_message_commands(app, common);
  add_explain(app, common);
  add_user_commands(app, common);
  add_statistics(app, common);
  add_bench(app, common);
  add_cluster_commands(app, common);
  add_copy_commands(app, common);
  add_page_commands(app);
  take_brackets(app);
  try {
    app.parse(arguments_of(argc, argv));
  } catch (const CLI::ParseError& error) {
    const int code = app.exit(error);
    return code == 0 ? 0 : static_cast<int>(Exit::wrong_usage);
  } catch (const Failure& failure) {
    end_progress();
    std::cerr << "peerq: " << (failure.detail_only ? failure.error.detail : failure.error.text()) << '\n';
    return static_cast<int>(exit_for(failure.error.code));
  }
  std::cout.flush();
  if (std::cout.good()) return 0;
  std::cerr << "peerq: the output could not be written\n";
  return static_cast<int>(Exit::failed);
}

}  // namespace
}  // namespace peerq::tool

int main(int argc, char** argv) {
  try {
    return peerq::tool::run(argc, argv);
  } catch (const std::exception& error) {
    std::cerr << "peerq: " << error.what() << '\n';
    return 1;
  }
}
