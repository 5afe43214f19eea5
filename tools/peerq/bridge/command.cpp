// peerq bridge: runs a bridge until a signal, or shows the bridges that are running.

#include <signal.h>

#include <fmt/format.h>
#include <malloc.h>

#include <chrono>
#include <cstdlib>
#include <ctime>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "tools/peerq/bridge/settings.hpp"
#include "tools/peerq/cli/command_line.hpp"
#include "tools/peerq/commands/queue_command.hpp"
#include "tools/peerq/input/options.hpp"

namespace peerq::tool {

namespace {

struct BridgeArguments {
  BridgeSettings settings;
  bool until_empty = false;
  bool waits_for_source = false;
  bool shows_status = false;
};

Json bridge_status_as_json(const BridgeStatus& status) {
  const auto time_or_null = [](const std::optional<std::chrono::system_clock::time_point>& time) {
    return time ? Json(text_of(*time)) : Json();
  };
  return {{"name", status.name},
          {"source", status.source},
          {"target", status.target},
          {"state", name_of(status.state)},
          {"healthy", status.is_healthy()},
          {"backlog", or_null(status.backlog)},
          {"oldest_age_ms", status.oldest_age.count()},
          {"forwarded", status.forwarded},
          {"rejected", status.rejected},
          {"possible_repeats", status.possible_repeats},
          {"last_success_at", time_or_null(status.last_success_at)},
          {"last_error_at", time_or_null(status.last_error_at)},
          {"last_error", status.last_error == errc::ok ? Json() : Json(status.last_error.text())}};
}

std::string bridge_totals_text(const BridgeStatus& status) {
  std::string text = fmt::format("forwarded {}, rejected {}, possible repeats {}", status.forwarded,
                                 status.rejected, status.possible_repeats);
  if (status.backlog) text += fmt::format(", waiting {}", *status.backlog);
  return text;
}

void show_bridges(const BridgeSettings& settings, const Common& common, const CLI::App& command) {
  for (const CLI::Option* option : options_of(command)) {
    const std::string flag = option->get_name();
    if (option->count() != 0 && !option->get_positional() && flag != "--status" && flag != "--name")
      refuse_usage(flag + " cannot be used with --status");
  }
  const Reached service = reach(common);
  std::size_t shown = 0;
  std::string problem;
  for (const BridgeStatus& status : need(list_bridges(service))) {
    if (!settings.source.empty() && status.source != settings.source) continue;
    if (!settings.options.name.empty() && status.name != settings.options.name) continue;
    if (shown != 0) say(common, "");
    print(common, bridge_status_as_json(status));
    ++shown;
    if (!status.is_healthy())
      problem = fmt::format("bridge {} of queue {} is {}", status.name, status.source, name_of(status.state));
  }
  if (shown == 0) fail_with(errc::queue_not_found, "no bridge was found");
  if (!problem.empty()) fail_with(errc::closed, problem);
}

/// Shares standard error between the log, which the bridge's threads write, and a terminal's status line.
class BridgeConsole final : public Observer {
 public:
  explicit BridgeConsole(Common common) : common_(std::move(common)) {}

  void log(LogLevel level, std::string_view line) noexcept override {
    if (level == LogLevel::debug) return;
    const std::lock_guard lock(mutex_);
    end_progress();
    write_log_line(common_, level, line);
  }

  void show(const BridgeStatus& status) {
    if (common_.json) return;
    const std::lock_guard lock(mutex_);
    show_progress(fmt::format("{}: {}", name_of(status.state), bridge_totals_text(status)));
  }

 private:
  const Common common_;
  std::mutex mutex_;
};

/// A data directory needs no login, so with --dir the usual connection options can only mean the target.
void use_login_for_target(const Common& common, const CLI::App& program, Common& target) {
  for (const auto file :
       {&Common::password_file, &Common::key_file, &Common::authority_file, &Common::certificate_file,
        &Common::certificate_key_file, &Common::credentials_file}) {
    if ((target.*file).empty()) target.*file = common.*file;
  }
  // PEERQ_USER alone may be meant for other commands.
  const bool logs_in =
      program.count("--user") != 0 || !target.password_file.empty() || !target.key_file.empty();
  if (target.user.empty() && logs_in) target.user = common.user;
  if (target.server_uids.empty()) target.server_uids = common.server_uids;
  if (common.insecure) target.insecure = true;
}

/// A batch passes through several threads. glibc would give each its own heap, and over a long backlog each
/// heap would grow to its own peak. Call it before any thread is started.
void use_one_heap() {
#ifdef M_ARENA_MAX
  ::mallopt(M_ARENA_MAX, 1);
#endif
}

/// Returns the signals that stop the bridge. The bridge's thread inherits the mask, so call it first.
sigset_t block_bridge_signals() {
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGINT);
  sigaddset(&signals, SIGTERM);
  struct sigaction hangup = {};
  ::sigaction(SIGHUP, nullptr, &hangup);
  if (hangup.sa_handler != SIG_IGN) sigaddset(&signals, SIGHUP);  // nohup ignores it
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  ::signal(SIGPIPE, SIG_IGN);  // the bridge outlives the reader of its log
  return signals;
}

/// Waits until the command is to end, and returns its result.
Result<void> watch_bridge(const Bridge& bridge, bool until_empty, const sigset_t& signals,
                          BridgeConsole& console) {
  const timespec interval = until_empty ? timespec{0, 100'000'000} : timespec{1, 0};
  do {
    BridgeStatus status = bridge.last_status();
    // The source may be behind a metered link, so it is asked only if the bridge may be about to finish.
    if (until_empty && (status.is_healthy() || status.backlog == 0U)) status = bridge.status();
    if (status.state == BridgeState::failed) return status.last_error;
    if (status.state == BridgeState::stopped) return Error(errc::closed, "the source was closed");
    if (until_empty && status.state == BridgeState::refused)
      return Error(errc::not_supported, status.last_error.detail);
    if (until_empty && status.state == BridgeState::idle) return {};
    if (until_empty && status.backlog == 0U && status.state != BridgeState::connecting) {
      // A trial run with an empty queue must still show a mistake in the target.
      if (!status.is_healthy())
        console.log(LogLevel::warning,
                    "nothing is waiting, but the bridge cannot forward: " + status.last_error.text());
      return {};
    }
    console.show(status);
  } while (sigtimedwait(&signals, nullptr, &interval) < 0);
  if (until_empty) return Error(errc::cancelled, "a signal stopped the bridge before its queue was empty");
  return {};
}

Reached reach_source(const BridgeArguments& wanted, const Common& common, std::shared_ptr<Observer> log) {
  if (!wanted.waits_for_source || !common.directory.empty() || common.servers.empty()) return reach(common);
  // Nothing needs settling yet, so a signal ends the wait at once, with the usual exit status.
  void (*on_signal)(int) = [](int) { std::_Exit(static_cast<int>(Exit::done)); };
  if (wanted.until_empty) on_signal = [](int) { std::_Exit(static_cast<int>(Exit::failed)); };
  const auto on_interrupt = ::signal(SIGINT, on_signal);
  const auto on_terminate = ::signal(SIGTERM, on_signal);
  Client client = await_server(common, std::move(log));
  ::signal(SIGINT, on_interrupt);
  ::signal(SIGTERM, on_terminate);
  return {std::move(client), common.timeout};
}

void run_bridge(BridgeArguments& wanted, Common common, const CLI::App& command) {
  BridgeSettings& settings = wanted.settings;
  // The client of a remote source saves traffic too.
  if (common.keep_alive == Milliseconds(0)) common.keep_alive = limits::keep_alive_default;
  settings.target.keep_alive = common.keep_alive;
  if (settings.source.empty())
    refuse_usage("queue is required, as in peerq bridge outbox --to tls://hub:7401");
  if (!common.directory.empty() && settings.command.empty())
    use_login_for_target(common, *command.get_parent(), settings.target);
  use_one_heap();
  BridgeOptions options = bridge_options_of(settings, command);
  const auto console = std::make_shared<BridgeConsole>(common);
  options.client.observer =
      bridge_observer([console](LogLevel level, std::string_view line) { console->log(level, line); });
  Reached service = reach_source(wanted, common, console);
  std::optional<Queue> source;
  if (!wanted.waits_for_source) source = need(service.open_queue(settings.source));

  const sigset_t signals = block_bridge_signals();
  Bridge bridge = source ? Bridge(*source, options) : Bridge(service, settings.source, options);
  const Result<void> result = watch_bridge(bridge, wanted.until_empty, signals, *console);
  console->log(LogLevel::info, "stopping");
  if (const Result<void> stopped = bridge.stop(); !stopped)
    console->log(LogLevel::warning, stopped.error().text());
  const BridgeStatus status = bridge.status();
  say(common, bridge_totals_text(status), bridge_status_as_json(status));
  need(result);
}

}  // namespace

void add_bridge(CLI::App& app, const Common& common) {
  auto* command = app.add_subcommand(
      "bridge",
      "Forward a queue to another server or to a command. A message is deleted when it is confirmed, and "
      "waits while the target is away. Options such as --user and --ca-file are for the source with "
      "--server, and for the target with --dir. It logs each change of its health to standard error, and a "
      "terminal also shows its state and totals. On SIGINT, SIGTERM or SIGHUP, it takes up to 5 s to settle "
      "its batches, prints its totals and exits with 0");
  auto wanted = std::make_shared<BridgeArguments>();
  command->add_option("queue", wanted->settings.source, "The source queue; optional with --status");
  add_text(*command, "--name", wanted->settings.options.name, "NAME",
           "The bridge's name in the log and the metrics");
  command->add_flag("--until-empty", wanted->until_empty,
                    "Stop when no message is ready or in flight, even if some were rejected. It waits for a "
                    "target that is unreachable or denies the login. Exits with 1 if a signal comes first, "
                    "or if the target is refused because it could lose or repeat messages");
  command->add_flag("--wait-for-source", wanted->waits_for_source,
                    "Wait until the source's server can be reached and has the queue, instead of failing. "
                    "A refused login still fails");
  command->add_flag("--status", wanted->shows_status,
                    "Only show the running bridges of the queue, or of all queues, and fail unless all are "
                    "healthy. That includes those of applications, and with --server, those that receive "
                    "through that server. A killed bridge keeps its last state for up to 15 s, and a remote "
                    "one until the server notices the loss of its connection");
  add_bridge_options(*command, wanted->settings);
  examples(command, {"peerq --dir data bridge outbox --to shm:///tmp/hub --to-queue readings",
                     "peerq --dir data bridge outbox --to tls://hub:7401 --to-user ann --to-key-file ann.key",
                     "peerq --dir data bridge outbox --exec ./upload --until-empty",
                     "peerq --dir data bridge --status"});
  command->callback([wanted, &common, command] {
    if (wanted->shows_status) return show_bridges(wanted->settings, common, *command);
    run_bridge(*wanted, common, *command);
  });
}

}  // namespace peerq::tool
