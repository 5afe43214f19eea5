// peerq serve: runs a single server or a peer of a cluster.

#include <signal.h>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstddef>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <functional>
#include <future>
#include <iostream>
#include <map>
#include <mutex>
#include <optional>
#include <string_view>

#include "peerq/base/credentials_file.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/secret_file.hpp"
#include "peerq/version.hpp"
#include "tools/peerq/bridge/declared_bridges.hpp"
#include "tools/peerq/cli/command_line.hpp"
#include "tools/peerq/commands/declared_queues.hpp"
#include "tools/peerq/commands/listeners.hpp"
#include "tools/peerq/commands/queue_command.hpp"
#include "tools/peerq/input/options.hpp"
#include "tools/peerq/input/values.hpp"

namespace peerq::tool {

namespace {

/// The service notification protocol of systemd; see sd_notify(3).
///
/// Sends a state such as "READY=1" to the socket named by NOTIFY_SOCKET. Does nothing if that is not set.
Result<void> notify_systemd(std::string_view state) {
  const char* variable = std::getenv("NOTIFY_SOCKET");
  const std::string_view path = variable == nullptr ? "" : variable;
  if (path.empty()) return {};
  const auto failed = [path](int number) {
    return Error(errc::unreachable,
                 fmt::format("cannot notify systemd at {}: {}", path, std::strerror(number)));
  };
  sockaddr_un address{};
  if (path.size() >= sizeof address.sun_path) return failed(ENAMETOOLONG);
  address.sun_family = AF_UNIX;
  path.copy(address.sun_path, path.size());
  if (path.front() == '@') address.sun_path[0] = '\0';  // the abstract namespace
  const int socket = ::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (socket < 0) return failed(errno);
  const auto sent =
      ::sendto(socket, state.data(), state.size(), MSG_NOSIGNAL, reinterpret_cast<const sockaddr*>(&address),
               static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + path.size()));
  const int number = errno;
  ::close(socket);
  if (sent < 0) return failed(number);
  return {};
}

using Warn = std::function<void(std::string_view)>;

/// The configuration file as it was at the start. Its path is empty if there is none.
struct StartConfig {
  ConfigFile file;
  /// The keys for which the command line counts.
  ConfigKeys overridden;
  DeclaredQueues queues;
  std::vector<DeclaredBridge> bridges;
  bool is_peer = false;
  /// The options without the file, to which a reload adds the new one.
  Serve typed;
  Common typed_common;
};

/// Writes the server's log. Stops the process when the node fails, so that a supervisor can restart it.
class ServerLog final : public Observer {
 public:
  ServerLog(const Common& common, const CLI::App& command, const std::string& level)
      : common_(common), command_(command) {
    set_level(level);
  }

  void set_level(const std::string& level) {
    const std::lock_guard lock(mutex_);
    least_ = level == "error" ? LogLevel::error : level == "warning" ? LogLevel::warning : LogLevel::info;
  }

  /// An audit line passes at every level. It is written as it is, and so is a refusal, because both quote
  /// what clients have sent.
  void log(LogLevel level, std::string_view line) noexcept override {
    const std::lock_guard lock(mutex_);
    const bool is_audit = line.starts_with("audit: ");
    if ((level < least_ && !is_audit) || detached_) return;
    const bool is_verbatim =
        is_audit || line.starts_with("SQS: refused ") || line.starts_with("HTTP: refused ");
    write_log_line(common_, level, is_verbatim ? std::string(line) : with_flag_names(line, command_));
  }

  void event(NodeEvent event, std::string_view, std::uint64_t) noexcept override {
    detail::log_silent_event(*this, event);
    // Otherwise `systemctl start` would block on the first peer, and the others might never be started.
    if (event == NodeEvent::awaiting_peers) (void)notify_systemd("READY=1");
    if (event != NodeEvent::node_failed) return;
    node_failed_ = true;
    ::kill(::getpid(), SIGTERM);
  }

  bool node_failed() const noexcept { return node_failed_; }

  /// Drops later lines. The threads of a node that was not closed can outlive the command line.
  void detach() {
    const std::lock_guard lock(mutex_);
    detached_ = true;
  }

 private:
  const Common& common_;
  const CLI::App& command_;
  std::mutex mutex_;
  LogLevel least_ = LogLevel::info;
  bool detached_ = false;
  std::atomic<bool> node_failed_ = false;
};

/// A peer accepts other peers and clients at its first --listen address.
std::optional<ClusterOptions> cluster_of(const Serve& wanted, const Common& common, const Warn& warning) {
  if (wanted.peers.empty()) return std::nullopt;
  const std::string& listen = wanted.addresses.front();
  std::map<std::string, std::string> local_addresses;
  for (const std::string& text : wanted.local_addresses) {
    const auto [first, is_new] = local_addresses.insert(split_local_option(text));
    if (!is_new) warning(fmt::format("--local {} is given twice; the first value is used", first->first));
  }
  ClusterOptions cluster = wanted.cluster;
  cluster.address = wanted.address.empty() ? listen : wanted.address;
  if (!wanted.address.empty()) cluster.listen = listen;
  cluster.tls = wanted.tls;
  cluster.shm.allowed_uids = wanted.allowed_uids;
  cluster.plain_tcp = wanted.plain_tcp;
  cluster.insecure = common.insecure;
  cluster.credentials_file = wanted.credentials_file;
  cluster.peers = wanted.peers;
  cluster.local_addresses = std::move(local_addresses);
  return cluster;
}

NodeOptions node_options_of(const Serve& wanted, const Common& common, const Warn& warning) {
  NodeOptions options = wanted.node;
  options.data_dir = wanted.directory;
  options.cluster = cluster_of(wanted, common, warning);
  options.compact_files = !wanted.no_compact;
  return options;
}

void check_writable_directory(const std::string& directory) {
  namespace fs = std::filesystem;
  std::error_code error;
  fs::path nearest = fs::absolute(directory, error);
  while (nearest.has_relative_path() && !fs::exists(nearest, error)) nearest = nearest.parent_path();
  if (!fs::is_directory(nearest, error) || ::access(nearest.c_str(), W_OK) != 0)
    refuse_usage(fmt::format("--dir {}: {} is not a writable directory", directory, nearest.string()),
                 {"--dir"});
}

/// Throws what `Node::open` would say about the options. It opens nothing.
void check_could_open(const NodeOptions& options) {
  const Error error = Node::validate(options).error();
  if (error == errc::ok) return;
  // Without --address, a peer's address is its first --listen address.
  const bool is_about_address = std::ranges::contains(marked_serve_flags(error.detail), "--address");
  throw Failure{.error = error, .option = {is_about_address ? "--listen" : ""}};
}

/// The options have been checked, so a single server can fail only over its directory.
Node need_open(Result<Node> opened, const NodeOptions& options) {
  if (opened) return std::move(*opened);
  const bool is_about_directory = !options.cluster || opened.error() == errc::data_dir_unsupported;
  throw Failure{.error = opened.error(), .option = {is_about_directory ? "--dir" : ""}};
}

/// Lets `peerq --dir` and other processes use the directory, unless its file system cannot hold a socket.
Node open_and_share(NodeOptions options) {
  options.shared = true;
  auto shared = Node::open(options);
  if (shared.error() != errc::not_supported) return need_open(std::move(shared), options);
  options.shared = false;
  Node alone = need_open(Node::open(options), options);
  options.observer->log(LogLevel::warning, shared.error().detail);
  return alone;
}

/// A new peer may wait minutes for the others. No client is served yet and the directory survives a crash at
/// any moment, so a signal ends the process at once.
Node open_unless_stopped(const NodeOptions& options, const sigset_t& stop_signals, const ServerLog& log) {
  auto opening = std::async(std::launch::async, [&options] { return open_and_share(options); });
  for (unsigned polls = 1; opening.wait_for(Milliseconds(50)) != std::future_status::ready; ++polls) {
    const timespec at_once{};
    if (sigtimedwait(&stop_signals, nullptr, &at_once) > 0)
      std::_Exit(log.node_failed() ? EXIT_FAILURE : EXIT_SUCCESS);
    // --forming-timeout limits that wait, not the start timeout of systemd.
    if (polls % 100 == 0 && options.cluster) (void)notify_systemd("EXTEND_TIMEOUT_USEC=30000000");
  }
  return opening.get();
}

/// Every connection takes a descriptor, and the usual soft limit is only 1,024.
void raise_descriptor_limit() {
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) return;
  limit.rlim_cur = limit.rlim_max;
  ::setrlimit(RLIMIT_NOFILE, &limit);
}

/// Returns the URL at which a browser finds the dashboard of an HTTP listener.
std::string dashboard_url(const std::string& address, const ServeHttp& http) {
  std::string url = http.public_url.empty() ? address : http.public_url;
  for (const std::string_view wildcard : {"//0.0.0.0:", "//[::]:"}) {
    if (const std::size_t at = url.find(wildcard); at != std::string::npos)
      url.replace(at, wildcard.size(), "//localhost:");
  }
  return url.substr(0, url.find_last_not_of('/') + 1) + "/ui/";
}

void report_ready(const std::vector<std::string>& bound, const Serve& wanted, const Common& common,
                  ServerLog& log) {
  const auto is_tls = [](const std::string& address) {
    return folded(address).starts_with("tls:") || address.starts_with("https:");
  };
  const bool has_tls_options = !wanted.tls.certificate_file.empty() || !wanted.tls.authority_file.empty() ||
                               wanted.tls.require_client_certificate;
  if (has_tls_options && std::none_of(bound.begin(), bound.end(), is_tls))
    log.log(LogLevel::warning, "no --listen address is tls://, so no client uses the certificate options");
  log.log(LogLevel::info,
          fmt::format("peerq {} is serving {} at {}", version(), wanted.directory, fmt::join(bound, ", ")));
  std::string dashboard;
  for (const std::string& address : bound) {
    Json fields{{"listening", address}};
    if (address.starts_with("http")) {
      dashboard = dashboard_url(address, wanted.http);
      fields["dashboard"] = dashboard;
    }
    say(common, "listening on " + address, fields);
  }
  if (!dashboard.empty()) say(common, "dashboard at " + dashboard);
  std::cout.flush();
  if (const auto told = notify_systemd("READY=1"); !told) log.log(LogLevel::warning, told.error().detail);
}

void check_http_options(const ServeHttp& http) {
#ifdef PEERQ_WITHOUT_HTTP
  if (!http.addresses.empty())
    throw Failure{
        .error = {errc::not_supported, "this peerq has no --http; build it with -DPEERQ_WITH_HTTP=ON"},
        .option = {"--http"}};
#endif
  if (http.addresses.empty() && (http.plain_http || !http.public_url.empty()))
    refuse_usage("--plain-http and --http-public-url apply only to an HTTP listener; add --http",
                 {http.plain_http ? "--plain-http" : "--http-public-url"});
  if (http.addresses.empty() && http.sqs_accept_unenforced)
    refuse_usage("--sqs-accept-unenforced applies only to an HTTP listener; add --http",
                 {"--sqs-accept-unenforced"});
  if (http.addresses.empty() && http.sqs_topics)
    refuse_usage("--sqs-topics applies only to an HTTP listener; add --http", {"--sqs-topics"});
}

bool is_about_setting(const Error& error) {
  return error == errc::invalid_argument || error == errc::invalid_name || error == errc::config_insecure ||
         error == errc::not_supported || error == errc::in_use || error == errc::data_dir_unsupported;
}

/// Begins an error with the line of its option, if the configuration file sets that.
Failure with_config_line(const Failure& failure, const StartConfig& config, const CLI::App& command) {
  const Error& error = failure.error;
  ConfigSection in_effect = config.file.server;
  std::erase_if(in_effect.settings,
                [&](const ConfigSetting& one) { return config.overridden.contains(one.key); });
  const auto line = line_of_cause(failure, in_effect);
  if (!line || !is_about_setting(error)) return failure;
  const bool is_usage = error == errc::invalid_argument || error == errc::invalid_name;
  const std::string shown = is_usage ? cause_of_error(error) : error.text();
  const std::string text = failure.detail_only ? error.detail : with_flag_names(shown, command);
  return config_failure(config.file.path, *line, text, error.code);
}

/// The library binds several addresses in one call, and a peer binds its own while it opens, so their errors
/// have no option. This tries the addresses one by one, as a reload does. If one fails with the same code,
/// its own error and option replace `failure`.
Failure prefer_listener_failure(const Failure& failure, const Serve& wanted, const Common& common) {
  if (!failure.option.flag.empty()) return failure;
  if (wanted.config_file.empty() || failure.detail_only || !is_about_setting(failure.error)) return failure;
  for (const Failure& of_listener : listener_failures(wanted, common, {})) {
    if (of_listener.error == failure.error.code) return of_listener;
  }
  return failure;
}

/// The variable counts only for a peer that could not start without it.
std::string credentials_file_of(const Serve& wanted, const Common& common) {
  const char* const variable = std::getenv("PEERQ_CREDENTIALS_FILE");
  const bool needs_file =
      wanted.cluster.auto_join && wanted.cluster.key_file.empty() && common.credentials_file.empty();
  return needs_file && variable != nullptr ? CLI::detail::trim_copy(variable) : common.credentials_file;
}

/// Gives the certificate of the credentials file to all listeners, and makes the peer's listener the first.
void add_credentials_file(Serve& wanted, const Common& common) {
  wanted.credentials_file = credentials_file_of(wanted, common);
  if (wanted.credentials_file.empty()) return;
  if (wanted.peers.empty())
    refuse_usage("--credentials-file applies only to a peer of a cluster; add --peer",
                 {"--credentials-file"});
  for (std::string* file : {&wanted.tls.certificate_file, &wanted.tls.key_file, &wanted.tls.authority_file}) {
    if (file->empty()) *file = wanted.credentials_file;
  }
  std::vector<std::string>& listeners = wanted.addresses;
  const auto own = std::ranges::find_if(listeners, [](const std::string& address) {
    return standard_address(address, true).starts_with("tls://");
  });
  if (own != listeners.end()) {
    std::rotate(listeners.begin(), own, own + 1);
  } else if (!wanted.address.empty()) {
    listeners.insert(listeners.begin(),
                     detail::default_listen_address(standard_address(wanted.address, true)));
  } else {
    refuse_usage("--credentials-file needs this peer's address, as in --address tls://a.example:7400",
                 {"--credentials-file"});
  }
}

/// Checks what neither the command line nor the configuration file can require alone.
void check_serve_options(const Serve& wanted, const StartConfig& config, const CLI::App& command,
                         const Warn& warning) {
  const auto or_key = [&wanted](const char* line) {
    return wanted.config_file.empty() ? "" : fmt::format(", or \"{}\" in {}", line, wanted.config_file);
  };
  if (wanted.directory.empty())
    refuse_usage("a data directory is required, as in peerq serve data" + or_key("dir = /var/lib/peerq"));
  check_http_options(wanted.http);
  for (const std::string& address : wanted.addresses) {
    if (address.starts_with("http://") || address.starts_with("https://"))
      refuse_usage("--listen is for peerq's own protocol; use --http for an HTTP address such as " + address,
                   {"--listen", address});
  }
  if (wanted.addresses.empty() && (wanted.http.addresses.empty() || !wanted.peers.empty()))
    refuse_usage("--listen is required, as in --listen shm:///tmp/peerq.sock" + or_key("listen = ADDRESS"));
  for (const CLI::Option* option : command.get_options()) {
    if (!wanted.peers.empty() || option->get_group() != "Cluster") continue;
    if (option->count() == 0 && !config.overridden.contains(option->get_lnames().front())) continue;
    const std::string text = option->get_name() + " applies only to a peer of a cluster; add --peer";
    if (!option->get_name().ends_with("-timeout")) refuse_usage(text, {option->get_name()});
    warning(text);
  }
}

void add_serve_options(CLI::App& command, Serve& wanted);

/// The keys whose values differ and take effect only at the next start.
std::vector<std::string> keys_needing_restart(const StartConfig& start, const ConfigSection& now) {
  std::map<std::string, std::pair<std::string, std::string>> values;
  for (const ConfigSetting& setting : start.file.server.settings)
    values[setting.key].first += setting.value + ',';
  for (const ConfigSetting& setting : now.settings) values[setting.key].second += setting.value + ',';
  std::vector<std::string> keys;
  for (const auto& [key, both] : values) {
    if (both.first != both.second && key != "log-level" && !start.overridden.contains(key))
      keys.push_back(key);
  }
  return keys;
}

/// A running server, as a reload needs it.
struct Running {
  /// Where it listens, as configured and as bound.
  std::vector<std::string> addresses;
  ServerLog& log;
  ServerBridges& bridges;
};

/// Reads the configuration file again into `config`, and throws if a restart would refuse its server
/// settings. It parses into new options, because other threads read `command`.
Serve reread_config(StartConfig& config, const CLI::App& command, const Running& server) {
  Common common = config.typed_common;
  Serve wanted = config.typed;
  CLI::App program;
  add_global_options(program, common);
  CLI::App& options = *program.add_subcommand("serve");
  add_serve_options(options, wanted);
  take_all_numbers(program);
  take_all_paths(program);
  config.file = read_config_file(config.file.path);
  apply_settings(options, config.file.path, config.file.server, config.overridden);
  config.queues = read_declared_queues(config.file, command);
  config.bridges = read_declared_bridges(config.file);
  if (wanted.directory.empty()) wanted.directory = common.directory;
  const Warn warning = [&server](std::string_view text) { server.log.log(LogLevel::warning, text); };
  try {
    add_credentials_file(wanted, common);
    check_serve_options(wanted, config, options, warning);
    check_writable_directory(wanted.directory);
    check_could_open(node_options_of(wanted, common, warning));
    const std::vector<Failure> failures = listener_failures(wanted, common, server.addresses);
    if (!failures.empty()) throw Failure(failures.front());
  } catch (const Failure& failure) {
    throw with_config_line(failure, config, command);
  }
  return wanted;
}

void reload(const StartConfig& start, const CLI::App& command, const Running& server,
            QueueDeclarer& declarer) {
  ServerLog& log = server.log;
  if (start.file.path.empty()) return log.log(LogLevel::info, "SIGHUP: there is no --config file to reload");
  try {
    StartConfig now = start;
    const Serve wanted = reread_config(now, command, server);
    DeclaredQueues queues = std::move(now.queues);
    const auto finish = [&start, &log, &bridges = server.bridges, declared = now.bridges,
                         level = wanted.log_level, keys = keys_needing_restart(start, now.file.server)] {
      if (!start.overridden.contains("log-level")) log.set_level(level);
      bridges.apply(declared);
      if (!keys.empty())
        log.log(LogLevel::warning, fmt::format("{}: restart the server to apply the change of {}",
                                               start.file.path, fmt::join(keys, ", ")));
      log.log(LogLevel::info, "reloaded " + start.file.path);
    };
    if (start.is_peer) {  // it may have to wait for a quorum to learn whether the file is valid
      queues.finish_reload = finish;
      declarer.apply_later(std::move(queues));
    } else {
      declarer.apply_now(std::move(queues));
      finish();
    }
  } catch (const Failure& failure) {
    log.log(LogLevel::error, failure.error.detail + "; the file was not reloaded");
  }
}

void serve(const Serve& wanted, const StartConfig& config, const Common& common, const CLI::App& command) {
  // Only this thread takes the signals, so they are blocked before other threads start. A SIGHUP stays
  // pending until the server is ready.
  sigset_t stop_signals;
  sigemptyset(&stop_signals);
  sigaddset(&stop_signals, SIGINT);
  sigaddset(&stop_signals, SIGTERM);
  sigset_t all_signals = stop_signals;
  sigaddset(&all_signals, SIGHUP);
  pthread_sigmask(SIG_BLOCK, &all_signals, nullptr);
  ::signal(SIGPIPE, SIG_IGN);  // the server outlives the reader of its log
  if (!wanted.http.addresses.empty()) raise_descriptor_limit();

  const auto log = std::make_shared<ServerLog>(common, command, wanted.log_level);
  const std::unique_ptr<ServerLog, void (*)(ServerLog*)> detach_at_end(log.get(),
                                                                       [](ServerLog* of) { of->detach(); });
  for (const std::string& file :
       {wanted.tls.key_file, wanted.cluster.key_file, wanted.cluster.second_key_file}) {
    if (const std::string text = secret_file_warning(file); !text.empty()) log->log(LogLevel::warning, text);
  }
  NodeOptions options = node_options_of(wanted, common, [&](std::string_view text) { warn(common, text); });
  check_could_open(options);
  std::optional<Node> node;
  std::optional<Listeners> listeners(std::in_place, wanted, common);
  // A peer may wait for long, and must answer health probes meanwhile. A single server must know that its
  // addresses work before it changes a queue.
  if (config.is_peer || !config.queues.queues.empty()) listeners->bind_http();
  options.observer = log;
  if (options.cluster)
    options.cluster->on_waiting = [&listeners](const Readiness& now) { listeners->set_readiness(now); };
  node = open_unless_stopped(options, stop_signals, *log);
  listeners->bind(*node);
  ServerBridges bridges(*node, log);
  // A single server has its queues before its first client. A peer may have to wait for a quorum.
  QueueDeclarer declarer(*node, *log, command);
  if (!config.is_peer) declarer.apply_now(config.queues);
  Running server{listeners->serve(*node), *log, bridges};
  report_ready(server.addresses, wanted, common, *log);
  server.addresses.insert(server.addresses.end(), wanted.http.addresses.begin(), wanted.http.addresses.end());
  if (const std::string local = own_local_address(wanted); !local.empty())
    server.addresses.push_back(standard_address(local, !wanted.tls.certificate_file.empty()));
  if (config.is_peer) declarer.apply_later(config.queues);
  bridges.apply(config.bridges);
  int signal = 0;
  while (sigwait(&all_signals, &signal) == 0 && signal == SIGHUP) reload(config, command, server, declarer);
  (void)notify_systemd("STOPPING=1");
  if (!log->node_failed())
    log->log(LogLevel::info, signal == SIGINT ? "stopping on SIGINT" : "stopping on SIGTERM");
  say(common, "closing");
  bridges.stop();
  listeners.reset();  // closes them
  const auto closed = node->close();
  if (log->node_failed())
    throw Failure{
        {errc::node_failed, wanted.directory + " has stopped after a failure; the log has the cause"}};
  if (!closed) throw Failure{.error = closed.error(), .detail_only = closed.error() == errc::storage_full};
  log->log(LogLevel::info, "stopped");
}

/// Adds the configuration file to the command line.
StartConfig read_start_config(Serve& wanted, const Common& common, CLI::App& command) {
  if (!wanted.directory.empty() && !common.directory.empty() && wanted.directory != common.directory)
    refuse_usage(
        fmt::format("two data directories were given: {} and --dir {}", wanted.directory, common.directory));
  StartConfig config;
  config.typed = wanted;
  config.typed_common = common;
  if (command.count("--config") != 0) {
    config.file = read_config_file(wanted.config_file);
    config.overridden = keys_on_command_line(command);
    if (!wanted.directory.empty()) config.overridden.insert("dir");
    apply_settings(command, config.file.path, config.file.server, config.overridden);
    config.queues = read_declared_queues(config.file, command);
    config.bridges = read_declared_bridges(config.file);
  }
  if (wanted.directory.empty()) wanted.directory = common.directory;
  config.is_peer = !wanted.peers.empty();
  return config;
}

void add_cluster_options(CLI::App& command, Serve& wanted) {
  command.option_defaults()->group("Cluster");
  add_texts(command, "--peer", wanted.peers, "ADDRESS",
            "Run as a peer, at the first --listen address. To form a cluster, list all initial "
            "members, including this one. To join one, list some of its members and run peerq "
            "cluster add. To convert a single server, list only its own address")
      ->delimiter(',');
  add_text(command, "--address", wanted.address, "ADDRESS",
           "The address that others connect to, if it differs from the first --listen address");
  add_texts(command, "--local", wanted.local_addresses, "ADDRESS=LOCAL",
            "For each peer on this machine, including this one: a local address, such "
            "as shm:///run/app/a, that these peers use between them. It must not also "
            "be in --listen")
      ->delimiter(',');
  add_text(command, "--cluster-key-file", wanted.cluster.key_file, "FILE",
           "The key that all peers share, from peerq user key; required for tcp://");
  add_text(command, "--second-key-file", wanted.cluster.second_key_file, "FILE",
           "Another cluster key to accept from peers, while the key is being rotated");
  add_text(command, "--zone", wanted.cluster.zone, "NAME",
           "This peer's failure domain; replicas and voters are spread over zones");
  command.add_flag(
      "--auto-join", wanted.cluster.auto_join,
      "Let every instance use the same options: a new one joins by itself, one with an empty "
      "directory replaces its former self, and all may share a certificate. Needs "
      "--credentials-file (see peerq help cluster credentials) or --cluster-key-file, and at "
      "least three initial members in --peer. A later instance may list only a service name that "
      "leads to a member");
  add_time(command, "--election-timeout", wanted.cluster.election_timeout,
           "Elect a new leader if the current one is silent for this long");
  add_time(command, "--forming-timeout", wanted.cluster.forming_timeout,
           "How long a new peer waits for the other initial members, or to be added");
}

void add_listener_options(CLI::App& command, Serve& wanted) {
  add_texts(command, "-l,--listen", wanted.addresses, "ADDRESS",
            "Listen at shm:///path, tcp://host:port or tls://host:port; repeat it "
            "for several addresses. Required, except with --credentials-file, "
            "or for a single server with --http");
  add_text(command, "--cert-file", wanted.tls.certificate_file, "FILE",
           "The server's certificate, for tls:// and https://");
  add_text(command, "--cert-key-file", wanted.tls.key_file, "FILE", "The private key of --cert-file");
  add_text(command, "--client-ca-file", wanted.tls.authority_file, "FILE",
           "The certificate authority that signs the certificates of clients and peers");
  command.add_flag("--require-client-cert", wanted.tls.require_client_certificate,
                   "Refuse tls:// and https:// clients without a certificate");
  take_one_each(command.add_option("--allow-uid", wanted.allowed_uids,
                                   "Over shm://, also let the system user with this id connect and log in"));
  command.add_flag("--plain-tcp", wanted.plain_tcp,
                   "Allow unencrypted tcp:// beyond this machine. Clients log in with a key");
}

void add_http_options(CLI::App& command, ServeHttp& http) {
  add_texts(command, "--http", http.addresses, "URL",
            "Serve the SQS API, /metrics and the dashboard at http://host:port or "
            "https://host:port; repeat it for several addresses");
  add_text(command, "--http-public-url", http.public_url, "URL",
           "The beginning of queue URLs, if clients come through a proxy");
  command.add_flag("--plain-http", http.plain_http,
                   "Allow unencrypted http:// beyond this machine. Credentials are still checked");
  command.add_flag("--sqs-accept-unenforced", http.sqs_accept_unenforced,
                   "Let SQS clients set policies and encryption, which peerq stores but does not enforce");
  command.add_flag("--sqs-topics", http.sqs_topics,
                   "Let SQS clients publish by sending to the name of a topic");
}

void add_serve_options(CLI::App& command, Serve& wanted) {
  add_text(command, "directory", wanted.directory, "DIR",
           "The data directory, created if missing; or use --dir");
  add_text(command, "-c,--config", wanted.config_file, "FILE",
           "Read options from lines such as \"max-disk = 10GB\". The keys are the options below, and "
           "credentials-file, dir, insecure and json. "
           "The command line overrides the file. A section [queue NAME] "
           "declares a queue, with the options of peerq queue create. [topic NAME] declares a topic,\n"
           "with lines subscribe = QUEUE or subscribe = QUEUE: PREFIX. [bridge NAME] runs a "
           "bridge, with the key queue and the options of peerq bridge. SIGHUP reloads the file");
  add_listener_options(command, wanted);
  add_http_options(command, wanted.http);
  take_size(command.add_option("--max-disk", wanted.node.max_disk_bytes,
                               "Limit the size of the data files; 0 means the whole disk"));
  take_size(
      command.add_option("--memory", wanted.node.memory_budget, "Memory for state not yet checkpointed"));
  take_size(command.add_option("--max-waiting", wanted.node.max_waiting_bytes, "Memory for pending sends"));
  command.add_flag("--no-compact", wanted.no_compact, "Do not compact the data files after a backlog");
  take_word(
      command.add_option("--log-level", wanted.log_level, "Log nothing less severe, except audit lines"),
      {"info", "warning", "error"});
  add_cluster_options(command, wanted);
}

}  // namespace

void add_serve(CLI::App& app, const Common& common) {
  auto* command = app.add_subcommand(
      "serve",
      "Run a server or a peer of a cluster. It stops on SIGINT or SIGTERM, and logs to standard error");
  auto wanted = std::make_shared<Serve>();
  add_serve_options(*command, *wanted);
  const char* const secure_peer =
      "peerq serve data --auto-join --credentials-file cluster.pem --address a:7400 "
      "--peer a:7400,b:7400,c:7400";
  examples(command,
           {"peerq serve data --listen shm:///tmp/peerq.sock", "peerq serve --config /etc/peerq/peerq.conf",
            "peerq serve data -l tls://0.0.0.0:7401 --cert-file a.crt --cert-key-file a.key", secure_peer,
            "peerq serve data --http http://127.0.0.1:9324 --insecure",
            "peerq serve data.a -l shm:///tmp/a --peer shm:///tmp/a,shm:///tmp/b,shm:///tmp/c"});
  command->callback([wanted, &common, command] {
    const StartConfig config = read_start_config(*wanted, common, *command);
    try {
      add_credentials_file(*wanted, common);
      check_serve_options(*wanted, config, *command, [&](std::string_view text) { warn(common, text); });
      serve(*wanted, config, common, *command);
    } catch (const Failure& failure) {
      throw with_config_line(prefer_listener_failure(failure, *wanted, common), config, *command);
    }
  });
}

}  // namespace peerq::tool
