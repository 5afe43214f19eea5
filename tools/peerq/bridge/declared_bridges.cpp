#include "tools/peerq/bridge/declared_bridges.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "peerq/engine/commands/validate.hpp"
#include "tools/peerq/bridge/settings.hpp"
#include "tools/peerq/commands/queue_command.hpp"

namespace peerq::tool {

namespace {

DeclaredBridge read_declared_bridge(const std::string& path, const ConfigSection& section) {
  BridgeSettings settings;
  settings.options.name = section.queue;
  settings.source = settings.options.name;
  CLI::App keys;
  keys.add_option("--queue,--from", settings.source);
  add_bridge_options(keys, settings);
  take_time(keys.add_option_function<std::int64_t>(
      "--keep-alive", [&settings](std::int64_t ms) { settings.target.keep_alive = Milliseconds(ms); }));
  take_all_numbers(keys);
  take_all_paths(keys);
  apply_settings(keys, path, section);
  try {
    if (const Error error = engine::validate_name(settings.source); error.code != errc::ok)
      throw Failure{.error = error, .option = {"--queue"}};
    if (settings.target.password_file == "-")
      refuse_usage("a server cannot read a password from standard input", {"--to-password-file"});
    DeclaredBridge bridge{settings.source, bridge_options_of(settings, keys), settings.options.name + '\n'};
    for (const ConfigSetting& setting : section.settings)
      bridge.identity += fmt::format("{}={}\n", setting.key, setting.value);
    bridge.identity += bridge.options.client.credentials.password;
    return bridge;
  } catch (const Failure& failure) {
    const std::string text =
        fmt::format("bridge {}: {}", settings.options.name, cause_of_error(failure.error));
    throw config_failure(path, line_of(failure.option, section).value_or(section.line), text,
                         failure.error.code);
  }
}

}  // namespace

std::vector<DeclaredBridge> read_declared_bridges(const ConfigFile& file) {
  std::vector<DeclaredBridge> declared;
  for (const ConfigSection& section : file.bridges)
    declared.push_back(read_declared_bridge(file.path, section));
  return declared;
}

ServerBridges::ServerBridges(QueueService& service, std::shared_ptr<Observer> log)
    : service_(service), log_(bridge_observer([to = std::move(log)](LogLevel level, std::string_view line) {
        to->log(level, line);
      })) {}

void ServerBridges::apply(const std::vector<DeclaredBridge>& declared) {
  const std::lock_guard lock(mutex_);
  if (is_stopped_) return;
  stop_all_but(declared);
  for (DeclaredBridge bridge : declared) {
    if (std::ranges::contains(running_, bridge.identity, &RunningBridge::identity)) continue;
    bridge.options.client.observer = log_;
    running_.push_back({bridge.identity, Bridge(service_, bridge.source, bridge.options)});
  }
}

void ServerBridges::stop() {
  const std::lock_guard lock(mutex_);
  is_stopped_ = true;
  stop_all_but({});
}

void ServerBridges::stop_all_but(const std::vector<DeclaredBridge>& declared) {
  const auto is_obsolete = [&declared](const RunningBridge& bridge) {
    return !std::ranges::contains(declared, bridge.identity, &DeclaredBridge::identity);
  };
  for (RunningBridge& running : running_) {
    if (is_obsolete(running)) running.bridge.request_stop();  // so that they settle at the same time
  }
  for (RunningBridge& running : running_) {
    if (!is_obsolete(running)) continue;
    const Result<void> stopped = running.bridge.stop();
    if (!stopped) log_->log(LogLevel::warning, stopped.error().text());
  }
  running_.remove_if(is_obsolete);
}

}  // namespace peerq::tool
