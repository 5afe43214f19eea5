// peerq serve: runs a single server or a peer of a cluster.

#include <signal.h>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdlib>
#include <future>
#include <iostream>
#include <map>
#include <mutex>
#include <optional>

#include "peerq/http.hpp"
#include "peerq/server.hpp"
#include "peerq/version.hpp"
#include "tools/peerq/cli/command_line.hpp"
#include "tools/peerq/commands/systemd.hpp"

namespace peerq::tool {

namespace {

struct ServeHttp {
  std::vector<std::string> addresses;
  std::string public_url;
  bool plain_http = false;
};

struct Serve {
  std::string config_file;
  std::string log_level = "info";
  std::string directory;
  std::vector<std::string> addresses;
  TlsOptions tls;
  std::vector<std::uint32_t> allowed_uids;
  bool plain_tcp = false;
  ServeHttp http;
  std::uint64_t max_disk_bytes = 0;
  std::uint64_t memory_budget = limits::memory_budget_default;
  std::uint64_t max_waiting_bytes = limits::max_waiting_bytes_default;
  bool no_compact = false;
  // Only for a peer of a cluster, which `peers` makes it.
  std::vector<std::string> peers;
  std::string address;
  std::vector<std::string> local_addresses;
  std::string cluster_key_file;
  std::int64_t election_timeout_ms = ClusterOptions().election_timeout.count();
  std::int64_t forming_timeout_ms = ClusterOptions().forming_timeout.count();
  std::string zone;
  bool auto_join = false;
};

/// Writes the server's log. Stops the process when the node fails, so that a supervisor can restart it.
class ServerLog final : public Observer {
 public:
  ServerLog(const Common& common, const CLI::App& command, const std::string& level)
      : common_(common),
        command_(command),
        least_(level == "error"     ? LogLevel::error
               : level == "warning" ? LogLevel::warning
                                    : LogLevel::info) {}

  void log(LogLevel level, std::string_view line) noexcept override {
    const std::lock_guard lock(mutex_);
    if (level >= least_ && !detached_) write_log_line(common_, level, with_flag_names(line, command_));
  }

  /// The library reports these events without a log line.
  void event(NodeEvent event, std::string_view, std::uint64_t) noexcept override {
    switch (event) {
      case NodeEvent::storage_full:
        return log(LogLevel::error, "storage_full: the disk or --max-disk is full, so sends are refused");
      case NodeEvent::storage_freed: return log(LogLevel::info, "storage_freed: sends are accepted again");
      case NodeEvent::clock_suspect:
        return log(LogLevel::error,
                   "clock_suspect: the wall clock jumped more than a day ahead, so expiry is suspended");
      case NodeEvent::clock_confirmed: return log(LogLevel::info, "clock_confirmed: expiry has resumed");
      case NodeEvent::node_failed:
        node_failed_ = true;
        ::kill(::getpid(), SIGTERM);
        return;
      default: return;
    }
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
  const LogLevel least_;
  std::mutex mutex_;
  bool detached_ = false;
  std::atomic<bool> node_failed_ = false;
};

/// Each is set if it has an address.
struct Servers {
  std::optional<Server> native;
#ifndef PEERQ_WITHOUT_HTTP
  std::optional<HttpServer> http;
#endif
};

#ifndef PEERQ_WITHOUT_HTTP
HttpOptions http_options_of(const Serve& wanted, const Common& common) {
  return {.tls = wanted.tls,
          .plain_http = wanted.http.plain_http,
          .insecure = common.insecure,
          .public_url = wanted.http.public_url};
}
#endif

/// While a peer waits for its cluster, tells supervisors whether to start the next instance.
void report_waiting([[maybe_unused]] Servers& servers, const Readiness& readiness) {
#ifndef PEERQ_WITHOUT_HTTP
  if (servers.http) servers.http->set_readiness(readiness);
#endif
  if (readiness.ready) (void)notify_systemd("READY=1");
}

/// A peer accepts other peers and clients at its first --listen address.
std::optional<ClusterOptions> cluster_of(const Serve& wanted, const Common& common, Servers& servers) {
  if (wanted.peers.empty()) return std::nullopt;
  const std::string& listen = wanted.addresses.front();
  std::map<std::string, std::string> local_addresses;
  for (const std::string& text : wanted.local_addresses)
    local_addresses.insert(pair_of(text, "--local must be ADDRESS=LOCAL"));
  return ClusterOptions{.address = wanted.address.empty() ? listen : wanted.address,
                        .listen = wanted.address.empty() ? std::string() : listen,
                        .peers = wanted.peers,
                        .local_addresses = std::move(local_addresses),
                        .key_file = wanted.cluster_key_file,
                        .tls = wanted.tls,
                        .shm = {.allowed_uids = wanted.allowed_uids},
                        .plain_tcp = wanted.plain_tcp,
                        .insecure = common.insecure,
                        .election_timeout = Milliseconds(wanted.election_timeout_ms),
                        .forming_timeout = Milliseconds(wanted.forming_timeout_ms),
                        .zone = wanted.zone,
                        .auto_join = wanted.auto_join,
                        .on_waiting = [&servers](const Readiness& now) { report_waiting(servers, now); }};
}

/// Lets `peerq --dir` and other processes use the directory, unless its file system cannot hold a socket.
Node open_and_share(NodeOptions options) {
  options.shared = true;
  auto shared = Node::open(options);
  if (shared.error() != errc::not_supported) return need(std::move(shared));
  options.shared = false;
  Node alone = need(Node::open(options));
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

/// Listens at the addresses where the node does not listen itself, then reports that the server is ready.
void start_listening(Servers& servers, const Node& node, const Serve& wanted, const Common& common,
                     ServerLog& log) {
  const auto first_other = wanted.addresses.begin() + (wanted.peers.empty() ? 0 : 1);
  std::vector<std::string> bound(wanted.addresses.begin(), first_other);
  for (std::string& address : bound)
    address = standard_address(address, !wanted.tls.certificate_file.empty());
  if (first_other != wanted.addresses.end()) {
    servers.native = need(Server::start(node, {first_other, wanted.addresses.end()},
                                        {.tls = wanted.tls,
                                         .shm = {.allowed_uids = wanted.allowed_uids},
                                         .plain_tcp = wanted.plain_tcp,
                                         .insecure = common.insecure}));
    bound.insert(bound.end(), servers.native->addresses().begin(), servers.native->addresses().end());
  }
#ifndef PEERQ_WITHOUT_HTTP
  if (!wanted.http.addresses.empty()) {
    if (servers.http) {
      need(servers.http->serve(node));
    } else {
      servers.http = need(HttpServer::start(node, wanted.http.addresses, http_options_of(wanted, common)));
    }
    bound.insert(bound.end(), servers.http->addresses().begin(), servers.http->addresses().end());
  }
#endif
  const auto is_tls = [](const std::string& address) {
    return folded(address).starts_with("tls:") || address.starts_with("https:");
  };
  const bool has_tls_options = !wanted.tls.certificate_file.empty() || !wanted.tls.authority_file.empty() ||
                               wanted.tls.require_client_certificate;
  if (has_tls_options && std::none_of(bound.begin(), bound.end(), is_tls))
    log.log(LogLevel::warning, "no --listen address is tls://, so no client uses the certificate options");
  log.log(LogLevel::info,
          fmt::format("peerq {} is serving {} at {}", version(), wanted.directory, fmt::join(bound, ", ")));
  for (const std::string& address : bound) say(common, "listening on " + address, {{"listening", address}});
  std::cout.flush();
  if (const auto told = notify_systemd("READY=1"); !told) log.log(LogLevel::warning, told.error().detail);
}

void serve(const Serve& wanted, const Common& common, const CLI::App& command) {
  // Only this thread takes the signals, so they are blocked before other threads start.
  sigset_t stop_signals;
  sigemptyset(&stop_signals);
  sigaddset(&stop_signals, SIGINT);
  sigaddset(&stop_signals, SIGTERM);
  pthread_sigmask(SIG_BLOCK, &stop_signals, nullptr);
  ::signal(SIGPIPE, SIG_IGN);  // the server outlives the reader of its log
  if (!wanted.http.addresses.empty()) raise_descriptor_limit();

  const auto log = std::make_shared<ServerLog>(common, command, wanted.log_level);
  const std::unique_ptr<ServerLog, void (*)(ServerLog*)> detach_at_end(log.get(),
                                                                       [](ServerLog* of) { of->detach(); });
  std::optional<Node> node;
  std::optional<Servers> servers = Servers();
#ifndef PEERQ_WITHOUT_HTTP
  // A peer may wait for long, and must answer health probes meanwhile.
  if (!wanted.peers.empty() && !wanted.http.addresses.empty())
    servers->http = need(HttpServer::listen(wanted.http.addresses, http_options_of(wanted, common)));
#endif
  node = open_unless_stopped({.data_dir = wanted.directory,
                              .max_disk_bytes = wanted.max_disk_bytes,
                              .memory_budget = wanted.memory_budget,
                              .max_waiting_bytes = wanted.max_waiting_bytes,
                              .observer = log,
                              .cluster = cluster_of(wanted, common, *servers),
                              .trim_heap = true,
                              .compact_files = !wanted.no_compact},
                             stop_signals, *log);
  start_listening(*servers, *node, wanted, common, *log);
  int signal = 0;
  sigwait(&stop_signals, &signal);
  (void)notify_systemd("STOPPING=1");
  if (!log->node_failed())
    log->log(LogLevel::info, signal == SIGINT ? "stopping on SIGINT" : "stopping on SIGTERM");
  say(common, "closing");
  servers.reset();  // closes them
  const auto closed = node->close();
  if (log->node_failed())
    throw Failure{
        {errc::node_failed, wanted.directory + " has stopped after a failure; the log has the cause"}};
  if (!closed) throw Failure{.error = closed.error(), .detail_only = closed.error() == errc::storage_full};
  log->log(LogLevel::info, "stopped");
}

void check_http_options(const ServeHttp& http) {
#ifdef PEERQ_WITHOUT_HTTP
  if (!http.addresses.empty())
    throw Failure{{errc::not_supported, "this peerq has no --http; build it with -DPEERQ_WITH_HTTP=ON"}};
#endif
  if (http.addresses.empty() && (http.plain_http || !http.public_url.empty()))
    refuse_usage("--plain-http and --http-public-url apply only to an HTTP listener; add --http");
}

/// Adds the configuration file to the command line, and checks what neither can require alone.
void complete_serve_options(Serve& wanted, const Common& common, CLI::App& command) {
  if (!wanted.directory.empty() && !common.directory.empty() && wanted.directory != common.directory)
    refuse_usage(
        fmt::format("two data directories were given: {} and --dir {}", wanted.directory, common.directory));
  if (command.count("--config") != 0) apply_config_file(command, wanted.config_file);
  if (wanted.directory.empty()) wanted.directory = common.directory;
  const auto or_key = [&wanted](const char* line) {
    return wanted.config_file.empty() ? "" : fmt::format(", or \"{}\" in {}", line, wanted.config_file);
  };
  if (wanted.directory.empty())
    refuse_usage("a data directory is required, as in peerq serve data" + or_key("dir = /var/lib/peerq"));
  check_http_options(wanted.http);
  for (const std::string& address : wanted.addresses) {
    if (address.starts_with("http://") || address.starts_with("https://"))
      refuse_usage("--listen is for peerq's own protocol; use --http for an HTTP address");
  }
  if (wanted.addresses.empty() && (wanted.http.addresses.empty() || !wanted.peers.empty()))
    refuse_usage("--listen is required, as in --listen shm:///tmp/peerq.sock" + or_key("listen = ADDRESS"));
  for (const CLI::Option* option : command.get_options()) {
    if (!wanted.peers.empty() || option->get_group() != "Cluster" || option->count() == 0) continue;
    const std::string text = option->get_name() + " applies only to a peer of a cluster; add --peer";
    if (!option->get_name().ends_with("-timeout")) refuse_usage(text);
    warn(common, text);
  }
}

void add_cluster_options(CLI::App& command, Serve& wanted) {
  command.option_defaults()->group("Cluster");
  take_one_each(
      command.add_option("--peer", wanted.peers,
                         "Run as a peer, at the first --listen address. To form a cluster, list all initial "
                         "members, including this one. To join one, list some of its members and run peerq "
                         "cluster add. To convert a single server, list only its own address"))
      ->delimiter(',')
      ->type_name("ADDRESS");
  command
      .add_option("--address", wanted.address,
                  "The address that others connect to, if it differs from the first --listen address")
      ->type_name("ADDRESS");
  take_one_each(command.add_option("--local", wanted.local_addresses,
                                   "For each peer on this machine, including this one: a local address, such "
                                   "as shm:///run/app/a, that these peers use between them"))
      ->delimiter(',')
      ->type_name("ADDRESS=LOCAL");
  command
      .add_option("--cluster-key-file", wanted.cluster_key_file,
                  "The key that all peers share, from peerq user key; required for tcp://")
      ->type_name("FILE");
  command
      .add_option("--zone", wanted.zone,
                  "This peer's failure domain; replicas and voters are spread over zones")
      ->type_name("NAME");
  command.add_flag("--auto-join", wanted.auto_join,
                   "Let every instance use the same options: a new one joins by itself, one with an empty "
                   "directory replaces its former self, and all may share a certificate. Needs "
                   "--cluster-key-file, and at least three initial members in --peer");
  take_time(command.add_option("--election-timeout", wanted.election_timeout_ms,
                               "Elect a new leader if the current one is silent for this long"))
      ->default_str(duration_text(Milliseconds(wanted.election_timeout_ms)));
  take_time(command.add_option("--forming-timeout", wanted.forming_timeout_ms,
                               "How long a new peer waits for the other initial members, or to be added"))
      ->default_str(duration_text(Milliseconds(wanted.forming_timeout_ms)));
}

void add_listener_options(CLI::App& command, Serve& wanted) {
  take_one_each(command.add_option("-l,--listen", wanted.addresses,
                                   "Listen at shm:///path, tcp://host:port or tls://host:port; repeat it "
                                   "for several addresses. Required, except for a single server with --http"))
      ->type_name("ADDRESS");
  const auto add_file = [&command](const char* name, std::string& path, const char* description) {
    command.add_option(name, path, description)->type_name("FILE");
  };
  add_file("--cert-file", wanted.tls.certificate_file, "The server's certificate, for tls:// and https://");
  add_file("--cert-key-file", wanted.tls.key_file, "The private key of --cert-file");
  add_file("--client-ca-file", wanted.tls.authority_file,
           "The certificate authority that signs the certificates of clients and peers");
  command.add_flag("--require-client-cert", wanted.tls.require_client_certificate,
                   "Refuse tls:// and https:// clients without a certificate");
  take_one_each(command.add_option("--allow-uid", wanted.allowed_uids,
                                   "Over shm://, also let the system user with this id connect and log in"));
  command.add_flag("--plain-tcp", wanted.plain_tcp,
                   "Allow unencrypted tcp:// beyond this machine. Clients log in with a key");
}

void add_http_options(CLI::App& command, ServeHttp& http) {
  take_one_each(command.add_option("--http", http.addresses,
                                   "Serve the SQS API, /metrics and the dashboard at http://host:port or "
                                   "https://host:port; repeat it for several addresses"))
      ->type_name("URL");
  command
      .add_option("--http-public-url", http.public_url,
                  "The beginning of queue URLs, if clients come through a proxy")
      ->type_name("URL");
  command.add_flag("--plain-http", http.plain_http,
                   "Allow unencrypted http:// beyond this machine. Credentials are still checked");
}

}  // namespace

void add_serve(CLI::App& app, const Common& common) {
  auto* command = app.add_subcommand(
      "serve",
      "Run a server or a peer of a cluster. It stops on SIGINT or SIGTERM, and logs to standard error");
  auto wanted = std::make_shared<Serve>();
  command->add_option("directory", wanted->directory, "The data directory, created if missing; or use --dir");
  command
      ->add_option("-c,--config", wanted->config_file,
                   "Read options from lines such as \"max-disk = 10GB\". The keys are the options below, and "
                   "dir, insecure and json. The command line overrides the file")
      ->type_name("FILE");
  add_listener_options(*command, *wanted);
  add_http_options(*command, wanted->http);
  take_size(command->add_option("--max-disk", wanted->max_disk_bytes,
                                "Limit the size of the data files; 0 means the whole disk"));
  take_size(command->add_option("--memory", wanted->memory_budget, "Memory for state not yet checkpointed"));
  take_size(command->add_option("--max-waiting", wanted->max_waiting_bytes, "Memory for pending sends"));
  command->add_flag("--no-compact", wanted->no_compact, "Do not compact the data files after a backlog");
  take_word(command->add_option("--log-level", wanted->log_level, "Log nothing less severe than this"),
            {"info", "warning", "error"});
  add_cluster_options(*command, *wanted);
  examples(command,
           {"peerq serve data --listen shm:///tmp/peerq.sock", "peerq serve --config /etc/peerq/peerq.conf",
            "peerq serve data -l tls://0.0.0.0:7401 --cert-file a.crt --cert-key-file a.key",
            "peerq serve data --http http://127.0.0.1:9324 --insecure",
            "peerq serve data.a -l shm:///tmp/a --peer shm:///tmp/a,shm:///tmp/b,shm:///tmp/c"});
  command->callback([wanted, &common, command] {
    complete_serve_options(*wanted, common, *command);
    serve(*wanted, common, *command);
  });
}

}  // namespace peerq::tool
