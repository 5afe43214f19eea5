// peerq serve: a server without a program of one's own.

#include <signal.h>

#include <fmt/format.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <cstdlib>
#include <future>
#include <iostream>
#include <map>
#include <optional>

#include "peerq/server.hpp"
#include "tool.hpp"

namespace peerq::tool {

namespace {

struct Serve {
  std::string directory;
  std::vector<std::string> addresses;
  TlsOptions tls;
  std::vector<std::uint32_t> allowed_uids;
  bool plain_tcp = false;
  std::uint64_t max_disk_bytes = 0;
  std::uint64_t memory_budget = limits::memory_budget_default;
  std::uint64_t max_waiting_bytes = limits::max_waiting_bytes_default;
  // Of a peer of a cluster; without `peers` it is none.
  std::vector<std::string> peers;
  std::string address;
  std::vector<std::string> local_addresses;
  std::string cluster_key_file;
  std::int64_t election_timeout_ms = ClusterOptions().election_timeout.count();
  std::int64_t forming_timeout_ms = ClusterOptions().forming_timeout.count();
};

/// Lines of the library's log on standard error. A node that has failed serves nobody any more: the program
/// ends, so that whoever watches over it can start it again.
class Log final : public Observer {
 public:
  void log(LogLevel, std::string_view line) noexcept override { std::cerr << "peerq: " << line << "\n"; }
  void event(NodeEvent event, std::string_view, std::uint64_t) noexcept override {
    if (event != NodeEvent::node_failed) return;
    node_failed_ = true;
    ::kill(::getpid(), SIGTERM);
  }
  bool node_failed() const noexcept { return node_failed_; }

 private:
  std::atomic<bool> node_failed_ = false;
};

/// The first address to listen at is the peer's own: others and clients come in there.
std::optional<ClusterOptions> cluster_of(const Serve& wanted, const Common& common) {
  if (wanted.peers.empty()) {
    if (wanted.address.empty() && wanted.local_addresses.empty() && wanted.cluster_key_file.empty())
      return std::nullopt;
    throw Failure{
        {errc::invalid_argument, "--address, --local and --cluster-key-file are a peer's: add --peer"}};
  }
  const std::string& listen = wanted.addresses.front();
  std::map<std::string, std::string> local_addresses;
  for (const std::string& text : wanted.local_addresses)
    local_addresses.insert(pair_of(text, "--local is ADDRESS=LOCAL"));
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
                        .forming_timeout = Milliseconds(wanted.forming_timeout_ms)};
}

/// A new peer may wait minutes for the others. Nobody is served yet, and a directory bears an end at any
/// moment, so a signal ends the process at once.
Node open_unless_ended(const NodeOptions& options, const sigset_t& ends, const Log& log) {
  auto opening = std::async(std::launch::async, [&options] { return Node::open(options); });
  while (opening.wait_for(std::chrono::milliseconds(50)) != std::future_status::ready) {
    const timespec at_once{};
    if (sigtimedwait(&ends, nullptr, &at_once) > 0)
      std::_Exit(log.node_failed() ? EXIT_FAILURE : EXIT_SUCCESS);
  }
  return need(opening.get());
}

/// Signals are taken by this thread alone, so they must be blocked before there are others.
void serve(const Serve& wanted, const Common& common) {
  sigset_t ends;
  sigemptyset(&ends);
  sigaddset(&ends, SIGINT);
  sigaddset(&ends, SIGTERM);
  pthread_sigmask(SIG_BLOCK, &ends, nullptr);

  const auto log = std::make_shared<Log>();
  Node node = open_unless_ended({.data_dir = wanted.directory,
                                 .max_disk_bytes = wanted.max_disk_bytes,
                                 .memory_budget = wanted.memory_budget,
                                 .max_waiting_bytes = wanted.max_waiting_bytes,
                                 .observer = log,
                                 .cluster = cluster_of(wanted, common)},
                                ends, *log);
  std::vector<std::string> others = wanted.addresses;
  if (!wanted.peers.empty()) {
    say(common, "listening on " + others.front(), {{"listening", others.front()}});
    others.erase(others.begin());
  }
  std::optional<Server> server;
  if (!others.empty()) {
    server = need(Server::start(node, others,
                                {.tls = wanted.tls,
                                 .shm = {.allowed_uids = wanted.allowed_uids},
                                 .plain_tcp = wanted.plain_tcp,
                                 .insecure = common.insecure}));
    for (const std::string& address : server->addresses())
      say(common, "listening on " + address, {{"listening", address}});
  }
  std::cout.flush();
  int signal = 0;
  sigwait(&ends, &signal);
  say(common, "closing");
  if (server) server->close();
  const auto closed = node.close();
  if (log->node_failed()) throw Failure{{errc::node_failed, wanted.directory}};
  if (!closed) throw Failure{.error = closed.error(), .detail_only = closed.error() == errc::storage_full};
}

void add_cluster_options(CLI::App& command, const std::shared_ptr<Serve>& wanted) {
  take_one_each(
      command.add_option(
          "--peer", wanted->peers,
          "Be a peer of a cluster, at the first address of --listen. To begin one: the addresses of all\n"
          "its peers, this one's too, the same for each. To join one: some of its peers, without this\n"
          "one; add it there (peerq cluster add). Alone, its own address: others can be added then"))
      ->delimiter(',')
      ->group("Cluster");
  command
      .add_option("--address", wanted->address,
                  "Where others reach this peer, if that is not the first address of --listen")
      ->group("Cluster");
  take_one_each(
      command.add_option(
          "--local", wanted->local_addresses,
          "ADDRESS=LOCAL of each peer of this machine, this one too: they reach each other at LOCAL,\n"
          "such as shm:///run/app/a"))
      ->delimiter(',')
      ->group("Cluster");
  command
      .add_option("--cluster-key-file", wanted->cluster_key_file,
                  "The cluster's key, the same for each peer (peerq user key); tcp:// needs it")
      ->group("Cluster");
  take_time(command.add_option("--election-timeout", wanted->election_timeout_ms,
                               "A leader that is not heard for so long is replaced"))
      ->group("Cluster");
  take_time(command.add_option("--forming-timeout", wanted->forming_timeout_ms,
                               "How long to wait for the other peers, or to be let in"))
      ->group("Cluster");
}

}  // namespace

void add_serve(CLI::App& app, const Common& common) {
  auto* command =
      app.add_subcommand("serve", "Open a data directory and serve its queues until SIGINT or SIGTERM");
  auto wanted = std::make_shared<Serve>();
  command->add_option("directory", wanted->directory, "Data directory; created when missing")->required();
  take_one_each(command->add_option("-l,--listen", wanted->addresses,
                                    "Where to listen: shm:///path, tcp://host:port, tls://host:port"))
      ->required();
  command->add_option("--cert-file", wanted->tls.certificate_file, "Certificate of tls://");
  command->add_option("--cert-key-file", wanted->tls.key_file, "Its key");
  command->add_option("--client-ca-file", wanted->tls.authority_file,
                      "Authority of clients' and peers' certificates");
  command->add_flag("--require-client-cert", wanted->tls.require_client_certificate,
                    "Refuse clients without a certificate");
  take_one_each(
      command->add_option("--allow-uid", wanted->allowed_uids,
                          "Over shm://, also let the system's user with this number connect, and log in"));
  command->add_flag("--plain-tcp", wanted->plain_tcp,
                    "Let tcp:// listen where others than this machine reach it; they log in with a key");
  take_size(
      command->add_option("--max-disk", wanted->max_disk_bytes, "Most bytes of disk; 0 = what there is"));
  take_size(
      command->add_option("--memory", wanted->memory_budget, "Memory for state that is not on disk yet"));
  take_size(command->add_option("--max-waiting", wanted->max_waiting_bytes, "Most bytes of sends that wait"));
  add_cluster_options(*command, wanted);
  command->callback([wanted, &common] { serve(*wanted, common); });
}

}  // namespace peerq::tool
