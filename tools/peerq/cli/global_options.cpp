// The options that come before or after any command, and which commands can use them.

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <set>

#include "peerq/base/secret_file.hpp"
#include "tools/peerq/cli/command_line.hpp"
#include "tools/peerq/input/options.hpp"

namespace peerq::tool {

namespace {

constexpr const char* connection_group = "Connection";

bool prints_a_document(const std::string& path) {
  return path == "peerq help" || path == "peerq man" || path == "peerq completion";
}

bool works_on_local_files(const std::string& path) {
  static const std::set<std::string> paths{
      "peerq backup",          "peerq restore",  "peerq inspect", "peerq cluster id",
      "peerq cluster recover", "peerq user key", "peerq salvage", "peerq cluster credentials"};
  return paths.contains(path);
}

/// Why the command has no use for a connection option; empty if it has.
std::string why_option_is_unused(const std::string& option, const CLI::App& command, const Common& common) {
  std::string path = path_of(command);
  if (path == "peerq backup" && command.count("--output") != 0)
    return option == "--dir" ? "--output, which backs up a server; use peerq backup DIRECTORY TO" : "";
  if (works_on_local_files(path))
    return fmt::format("{}, which works on local files; usage: {}", path, usage_of(command));
  if (prints_a_document(path) || path == "peerq version") return path;
  if (path == "peerq serve") {
    if (option == "--dir" || option == "--insecure" || option == "--credentials-file") return {};
    return fmt::format("{}; it is an option for clients, {}", path, see_help(command));
  }
  if (common.directory.empty() || option == "--dir" || option == "--timeout") return {};
  const bool has_target = path == "peerq bridge" && command.count("--to") != 0;
  if (has_target && option != "--server") return {};  // it is the login at the target
  return "--dir, which opens a data directory instead of connecting to a server";
}

/// Whether ignoring the option would make the command work on other data than its user meant. Other unused
/// options get a warning, because a script may pass the same ones to every command.
bool names_other_data(const std::string& option, const std::string& path) {
  const bool uses_no_data = prints_a_document(path) || path == "peerq version" || path == "peerq user key" ||
                            path == "peerq cluster credentials";
  return (option == "--server" || option == "--dir") && !uses_no_data && path != "peerq serve";
}

std::string environment_variable(const char* name) {
  const char* value = std::getenv(name);
  return value == nullptr ? "" : CLI::detail::trim_copy(value);
}

/// These are only warnings, because a script may pass the same options whatever PEERQ_SERVER holds.
void warn_of_other_transports(const CLI::App& app, const Common& common) {
  const auto only = [&common](std::string_view one, std::string_view other) {
    return std::all_of(common.servers.begin(), common.servers.end(), [&](const std::string& address) {
      return address.starts_with(one) || address.starts_with(other);
    });
  };
  if (common.servers.empty() || !common.directory.empty()) return;
  for (const char* name : {"--ca-file", "--client-cert-file", "--client-cert-key-file"}) {
    if (app.count(name) != 0 && only("shm:", "tcp:"))
      return warn(common, fmt::format("{} has no effect, because no server address is tls://", name));
  }
  if (!common.server_uids.empty() && only("tls:", "tcp:"))
    warn(common, "--server-uid has no effect, because no server address is shm://");
}

/// The variable is ignored with any other login, and with an address at which the file would be refused.
bool can_use_credentials_variable(const CLI::App& command, const Common& common) {
  if (path_of(command) == "peerq serve" || !common.directory.empty()) return false;
  for (const std::string* login : {&common.credentials_file, &common.user, &common.password_file,
                                   &common.key_file, &common.certificate_file, &common.authority_file}) {
    if (!login->empty()) return false;
  }
  return std::ranges::all_of(common.servers, [](const std::string& address) {
    return standard_address(address, true).starts_with("tls://");
  });
}

void add_connection_options(CLI::App& app, Common& common) {
  add_texts(app, "-s,--server", common.servers, "ADDRESS",
            "The server: shm:///path, tcp://host:port or tls://host:port. Separate the "
            "servers of a cluster with commas. Default: $PEERQ_SERVER")
      ->delimiter(',');
  take_nonempty(app.add_option("-d,--dir", common.directory,
                               "Use this data directory instead of a server, also while "
                               "peerq serve or an application has it open"))
      ->type_name("DIR");
  add_text(app, "-u,--user", common.user, "NAME", "Log in as this user. Default: $PEERQ_USER");
  add_text(app, "--password-file", common.password_file, "FILE",
           "The user's password; - reads it from standard input. Without it, a terminal prompts");
  add_text(app, "--key-file", common.key_file, "FILE", "The user's private key, from peerq user key");
  add_text(app, "--ca-file", common.authority_file, "FILE",
           "The certificate authority that signed the server's certificate");
  add_text(app, "--client-cert-file", common.certificate_file, "FILE",
           "Log in as the user named in this certificate");
  add_text(app, "--client-cert-key-file", common.certificate_key_file, "FILE",
           "The private key of --client-cert-file");
  add_text(app, "--credentials-file", common.credentials_file, "FILE",
           "Log in as the owner, with the private file from peerq cluster credentials. With serve: run an "
           "encrypted peer with that file. Default: $PEERQ_CREDENTIALS_FILE, except with a user or another "
           "login, --ca-file, --dir, or an address that is not tls://. serve reads that variable only with "
           "--auto-join and without --cluster-key-file");
  take_one_each(app.add_option("--server-uid", common.server_uids,
                               "Over shm://, also trust a server run by the system user with this id"));
  app.add_flag("--insecure", common.insecure,
               "Allow sending a password unencrypted. With serve: give everyone who can connect all rights, "
               "even over tcp://");
  const auto set_timeout = [&common](std::int64_t ms) {
    if (ms < 1) refuse_usage("--timeout must be at least 1ms");
    common.timeout = Milliseconds(ms);
  };
  take_time(app.add_option_function<std::int64_t>(
      "--timeout", set_timeout, "Give up if connecting or a request takes longer, not counting --wait"));
  add_time(app, "--keep-alive", common.keep_alive,
           "The longest interval between the pings of an idle connection; set it on a metered link");
}

}  // namespace

void add_global_options(CLI::App& app, Common& common) {
  app.add_flag("--json", common.json, "Print results and errors as JSON, one object per line");
  app.add_flag("-y,--yes", common.yes,
               "Do not ask for confirmation. Only a terminal is asked; without one, "
               "dead-letter retry and dead-letter delete need this option");
  app.option_defaults()->group(connection_group);
  add_connection_options(app, common);
  app.option_defaults()->group("Options");
}

// CLI11 could read the environment, but its values would then look like options that were typed.
void resolve_global_options(const CLI::App& app, Common& common) {
  const CLI::App& command = chosen_command(app);
  const std::string path = path_of(command);
  if (common.json && prints_a_document(path)) warn(common, "--json has no effect with " + path);
  for (const CLI::Option* option : app.get_options()) {
    if (option->count() == 0 || option->get_group() != connection_group) continue;
    const std::string reason = why_option_is_unused(option->get_name(), command, common);
    if (reason.empty()) continue;
    if (names_other_data(option->get_name(), path))
      refuse_usage(fmt::format("{} cannot be used with {}", option->get_name(), reason));
    warn(common, fmt::format("{} has no effect with {}", option->get_name(), reason));
  }
  if (app.count("--user") == 0 && common.credentials_file.empty())
    common.user = environment_variable("PEERQ_USER");
  if (app.count("--server") == 0)
    common.servers = CLI::detail::split(environment_variable("PEERQ_SERVER"), ',');
  for (std::string& address : common.servers) address = without_password(CLI::detail::trim_copy(address));
  std::erase(common.servers, "");
  if (can_use_credentials_variable(command, common))
    common.credentials_file = environment_variable("PEERQ_CREDENTIALS_FILE");
  std::vector secret_files{&common.password_file, &common.key_file, &common.certificate_key_file};
  if (path != "peerq serve")
    secret_files.push_back(&common.credentials_file);  // a server logs its own warning
  for (const std::string* file : secret_files) {
    if (const std::string text = secret_file_warning(*file); !text.empty()) warn(common, text);
  }
  // `cluster replace` also connects to the peer's own address.
  if (path != "peerq cluster replace") warn_of_other_transports(app, common);
}

}  // namespace peerq::tool
