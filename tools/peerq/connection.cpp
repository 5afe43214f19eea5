// Opens the queues that a command works on.

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <thread>

#include "tool.hpp"

namespace peerq::tool {

namespace {

Reached open_data_directory(const Common& common) {
  std::error_code error;
  if (!std::filesystem::exists(common.directory + "/FORMAT", error) && !error) {
    const bool is_backup = std::filesystem::exists(common.directory + "/BACKUP", error);
    refuse_usage(fmt::format("there is no data directory at {}; {}", common.directory,
                             is_backup ? "this is a backup, which needs peerq restore first"
                                       : "peerq queue create or peerq serve creates one"));
  }
  // The queue may be meant for a server, which keeps its messages.
  const NodeOptions options{.data_dir = common.directory,
                            .call_timeout = common.timeout.value_or(limits::timeout_default),
                            .allow_memory_queues = true};
  auto client = Client::open(options);
  // Without a host, root can still use another user's directory, and anyone a file system without sockets.
  const bool needs_node = client.error() == errc::not_supported ||
                          (client.error() == errc::permission_denied && ::geteuid() == 0);
  if (needs_node) return need(Node::open(options));
  return need(std::move(client));
}

/// Empty if the user does not log in with a password.
Secret login_password(const Common& common) {
  const bool has_password = !common.password_file.empty();
  const bool has_key = !common.key_file.empty();
  if (has_password && has_key) refuse_usage("use either --password-file or --key-file, not both");
  if (common.user.empty() && (has_password || has_key))
    refuse_usage(fmt::format("{} needs --user or PEERQ_USER", has_key ? "--key-file" : "--password-file"));
  if (common.user.empty() || has_key) return {};
  if (!has_password && ::isatty(STDIN_FILENO) != 1)
    refuse_usage(fmt::format("user {} needs --password-file or --key-file to log in", common.user));
  return need(read_secret(has_password ? common.password_file : "-"));
}

/// Retries, because a server that has just been started may not listen yet.
Result<Client> connect_with_retries(const Common& common, ClientOptions options) {
  using Clock = std::chrono::steady_clock;
  const auto began = Clock::now();
  const Milliseconds limit = options.connect_timeout;
  const Milliseconds patience = common.timeout.value_or(std::chrono::seconds(5));
  constexpr Milliseconds pause{50};
  for (;;) {
    auto client = Client::connect(common.servers, options);
    const auto spent = std::chrono::duration_cast<Milliseconds>(Clock::now() - began) + pause;
    if (client || client.error().code != errc::unreachable || spent + pause >= patience) return client;
    std::this_thread::sleep_for(pause);
    options.connect_timeout = std::max(limit - spent, std::min<Milliseconds>(limit, std::chrono::seconds(1)));
  }
}

}  // namespace

Reached reach(const Common& common) {
  if (!common.directory.empty()) return open_data_directory(common);
  if (common.servers.empty())
    refuse_usage("name a server with --server or PEERQ_SERVER, or a data directory with --dir");
  return {connect_to_server(common), common.timeout};
}

Client connect_to_server(const Common& common, std::shared_ptr<Observer> observer) {
  // A command may connect several times, but a pipe or a prompt gives the password only once.
  static const Secret password = login_password(common);
  ClientOptions options{.credentials = {.user = common.user,
                                        .password = password.text,
                                        .key_file = common.key_file,
                                        .insecure = common.insecure}};
  options.tls = {.certificate_file = common.certificate_file,
                 .key_file = common.certificate_key_file,
                 .authority_file = common.authority_file};
  options.observer = std::move(observer);
  options.shm.allowed_uids = common.server_uids;
  if (common.timeout) options.connect_timeout = options.call_timeout = *common.timeout;
  auto client = connect_with_retries(common, options);
  if (!client && client.error() == errc::auth_failed && password.verbatim != password.text) {
    options.credentials.password = password.verbatim;
    client = connect_with_retries(common, options);
  }
  return need(std::move(client));
}

}  // namespace peerq::tool
