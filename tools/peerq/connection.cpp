// Opens the queues that a command works on.

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <thread>

#include "peerq/backup.hpp"
#include "peerq/cluster_credentials.hpp"
#include "tool.hpp"
#include "tools/peerq/commands/queue_command.hpp"
#include "tools/peerq/input/values.hpp"

namespace peerq::tool {

namespace {

class LibraryLog : public Observer {
 public:
  LibraryLog(const Common& common, LibraryWarnings warnings) : common_(common), warnings_(warnings) {}

  void log(LogLevel level, std::string_view line) noexcept override {
    if (warnings_ == LibraryWarnings::shown && level >= LogLevel::warning) warn(common_, line);
  }

 private:
  const Common& common_;
  const LibraryWarnings warnings_;
};

/// Learns whether the node runs in this process, or in another one that shares the directory.
struct HostObserver final : LibraryLog {
  using LibraryLog::LibraryLog;

  void event(NodeEvent event, std::string_view, std::uint64_t) noexcept override {
    if (event == NodeEvent::opened) is_host = true;
    if (event == NodeEvent::closed) is_host = false;
  }
  void counter(std::string_view name, std::uint64_t) noexcept override {
    if (name == "memory_queues.configured") has_memory_queues = true;
  }
  std::atomic<bool> is_host = false;
  /// Without any, the command need not list the queues when it ends.
  std::atomic<bool> has_memory_queues = false;
};

/// What the queue holds, such as "2 messages and 1 schedule"; empty if nothing.
std::string contents_of(const Queue& queue) {
  std::vector<std::string> parts;
  if (const auto now = queue.statistics()) {
    const std::uint64_t messages = now->ready + now->delayed + now->in_flight + now->parked;
    if (messages != 0) parts.push_back(count_with_noun(messages, "message"));
  }
  if (const auto groups = queue.list_groups({.max_groups = 1});
      parts.empty() && groups && !groups->groups.empty())
    parts.emplace_back("the state of its groups");
  if (const auto schedules = queue.schedules(); schedules && !schedules->empty())
    parts.push_back(count_with_noun(schedules->size(), "schedule"));
  return fmt::format("{}", fmt::join(parts, " and "));
}

/// It looks at the queues, not at the command, because messages also arrive by imports and from schedules.
void warn_of_memory_queues(const Common& common, QueueService& service) {
  (void)for_each_queue(service, {}, [&](const QueueDescription& one) {
    if (one.options.durability != Durability::memory) return;
    const auto queue = service.open_queue(one.name);
    const std::string contents = queue ? contents_of(*queue) : "";
    if (contents.empty()) return;
    warn(common, fmt::format("queue {} has durability memory, so it loses {} when this command ends; run "
                             "peerq serve on the directory first",
                             one.name, contents));
  });
}

Reached open_data_directory(const Common& common, LibraryWarnings warnings) {
  if (!has_data_directory(common.directory)) {
    std::error_code error;
    const bool is_backup = std::filesystem::exists(common.directory + "/BACKUP", error);
    refuse_usage(fmt::format("there is no data directory at {}; {}", common.directory,
                             is_backup ? "this is a backup, which needs peerq restore first"
                                       : "peerq queue create or peerq serve creates one"));
  }
  const auto observer = std::make_shared<HostObserver>(common, warnings);
  const auto before_close = [&common, observer](QueueService& service) {
    if (observer->is_host && observer->has_memory_queues) warn_of_memory_queues(common, service);
  };
  const auto is_host = [observer] { return observer->is_host.load(); };
  // The queue may be meant for a server, which keeps its messages.
  NodeOptions options{.data_dir = common.directory,
                      .call_timeout = common.timeout.value_or(limits::timeout_default),
                      .allow_memory_queues = true,
                      .yield_host = true};
  options.observer = observer;
  auto client = Client::open(options);
  // A node of its own needs no socket or shared memory, and lets root use a directory that it may not host.
  const bool needs_node = client.error() == errc::not_supported ||
                          (client.error() == errc::permission_denied && ::geteuid() == 0);
  if (needs_node) return {need(Node::open(options)), {}, before_close, is_host};
  return {need(std::move(client)), {}, before_close, is_host};
}

/// Empty if the user does not log in with a password.
Secret login_password(const Common& common) {
  const bool has_password = !common.password_file.empty();
  const bool has_key = !common.key_file.empty();
  if (!common.credentials_file.empty() && (has_password || has_key || !common.user.empty())) {
    refuse_usage(
        "--credentials-file logs in as the owner; to log in as a user, give the public file as "
        "--ca-file instead");
  }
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

Result<void> Reached::close(std::optional<Milliseconds> timeout) {
  if (const auto last_look = std::exchange(before_close_, nullptr)) last_look(*this);
  return timeout ? QueueService::close(*timeout) : QueueService::close();
}

bool Reached::ends_with_command(const std::string& queue) {
  if (!is_host_ || !is_host_()) return false;
  const auto found = describe_queue(queue);  // the command reports a missing queue
  return found && found->options.durability == Durability::memory;
}

void Reached::check_outlasts_command(const std::string& queue) {
  if (!ends_with_command(queue)) return;
  refuse_usage(
      fmt::format("queue {} has durability memory, so it would lose its contents when this command "
                  "ends; run peerq serve on the directory first",
                  queue));
}

void Reached::check_targets_outlast_command(const Queue& dead, const std::string& target,
                                            const std::string& source) {
  if (!target.empty()) return check_outlasts_command(target);
  if (!source.empty()) return check_outlasts_command(source);
  if (!is_host_ || !is_host_()) return;
  need(for_each_queue(*this, {}, [&](const QueueDescription& queue) {
    if (queue.options.dead_letter_queue == dead.name()) check_outlasts_command(queue.name);
  }));
}

Reached reach(const Common& common, LibraryWarnings warnings) {
  if (!common.directory.empty()) return open_data_directory(common, warnings);
  if (common.servers.empty())
    refuse_usage("name a server with --server or PEERQ_SERVER, or a data directory with --dir");
  return {connect_to_server(common, std::make_shared<LibraryLog>(common, warnings)), common.timeout};
}

namespace {

Result<Client> connect_without_limit(const Common& common, ClientOptions options) {
  return Client::connect_when_ready(common.servers, std::move(options));
}

Client log_in_at_server(const Common& common, std::shared_ptr<Observer> observer,
                        Result<Client> (*connect)(const Common&, ClientOptions)) {
  for (const std::string& address : common.servers) {
    if (!folded(address).starts_with("http://") && !folded(address).starts_with("https://")) continue;
    refuse_usage(
        fmt::format("{} is for SQS clients and the dashboard; use --dir with the server's data "
                    "directory, or start the server with --listen and give that address to --server",
                    address));
  }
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
  options.keep_alive = common.keep_alive;
  if (common.timeout) options.connect_timeout = options.call_timeout = *common.timeout;
  if (!common.credentials_file.empty())
    options = need(with_cluster_credentials(common.credentials_file, options));
  auto client = connect(common, options);
  if (client.error() == errc::auth_failed && !common.credentials_file.empty()) {
    throw Failure{{errc::auth_failed,
                   "the server refused the credentials file, which works only at the own address of a peer "
                   "that has the same --credentials-file"}};
  }
  if (!client && client.error() == errc::auth_failed && password.verbatim != password.text) {
    options.credentials.password = password.verbatim;
    client = connect(common, options);
  }
  if (const std::string problem = password_problem(password);
      client.error() == errc::auth_failed && !problem.empty())
    throw Failure{{errc::auth_failed, cause_of_error(client.error()) + "; in the password file, " + problem}};
  return need(std::move(client));
}

}  // namespace

Client connect_to_server(const Common& common, std::shared_ptr<Observer> observer) {
  return log_in_at_server(common, std::move(observer), connect_with_retries);
}

Client await_server(const Common& common, std::shared_ptr<Observer> observer) {
  return log_in_at_server(common, std::move(observer), connect_without_limit);
}

}  // namespace peerq::tool
