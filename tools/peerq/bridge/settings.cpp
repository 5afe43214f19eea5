#include "tools/peerq/bridge/settings.hpp"

#include <fmt/format.h>

#include <utility>

#include "peerq/cluster_credentials.hpp"
#include "tools/peerq/bridge/exec.hpp"
#include "tools/peerq/cli/command_line.hpp"
#include "tools/peerq/input/options.hpp"

namespace peerq::tool {

namespace {

constexpr const char* bridge_target_group = "Target";

class BridgeObserver final : public Observer {
 public:
  explicit BridgeObserver(std::function<void(LogLevel, std::string_view)> write) : write_(std::move(write)) {}

  void log(LogLevel level, std::string_view line) noexcept override {
    if (level != LogLevel::debug) write_(level, with_target_flags(line));
  }

 private:
  const std::function<void(LogLevel, std::string_view)> write_;
};

void add_bridge_target_options(CLI::App& command, BridgeSettings& settings) {
  Common& target = settings.target;
  add_texts(command, "--to", target.servers, "ADDRESS",
            "The server to forward to. Separate the servers of a cluster with commas")
      ->delimiter(',');
  add_text(command, "--to-queue,--to-topic", settings.options.queue, "NAME",
           "The queue or topic there, which must exist (default: the name of the source)");
  add_text(command, "--to-user", target.user, "NAME",
           "Log in there as this user, who needs the right to send");
  add_text(command, "--to-password-file", target.password_file, "FILE", "That user's password");
  add_text(command, "--to-key-file", target.key_file, "FILE", "That user's private key, from peerq user key");
  add_text(command, "--to-ca-file", target.authority_file, "FILE",
           "The certificate authority that signed the target's certificate");
  add_text(command, "--to-client-cert-file", target.certificate_file, "FILE",
           "Log in as the user named in this certificate");
  add_text(command, "--to-client-cert-key-file", target.certificate_key_file, "FILE",
           "The private key of --to-client-cert-file");
  take_one_each(command.add_option("--to-server-uid", target.server_uids,
                                   "Over shm://, also trust a target run by the system user with this id"));
  command.add_flag("--to-insecure", target.insecure, "Allow sending the password unencrypted");
  command.add_option("--batches-in-flight", settings.options.batches_in_flight,
                     "The most batches that await the target's confirmation at once");
}

void check_bridge_destination(const BridgeSettings& settings, const CLI::App& command) {
  if (command.count("--exec") == 0) {
    if (settings.target.servers.empty()) refuse_usage("a bridge needs --to ADDRESS or --exec COMMAND");
    if (command.count("--to-queue") != 0 && settings.options.queue.empty())
      refuse_usage("--to-queue is empty");
    return;
  }
  if (CLI::detail::trim_copy(settings.command).empty()) refuse_usage("--exec needs a command", {"--exec"});
  for (const CLI::Option* option : options_of(command)) {
    if (option->count() == 0 || option->get_group() != bridge_target_group) continue;
    refuse_usage(option->get_name() + " cannot be used with --exec", {option->get_name()});
  }
}

Credentials bridge_credentials(const Common& target) {
  const bool has_password = !target.password_file.empty();
  const bool has_key = !target.key_file.empty();
  const std::string flag = has_key ? "--to-key-file" : "--to-password-file";
  if (has_password && has_key)
    refuse_usage("use either --to-password-file or --to-key-file, not both", {flag});
  if (target.user.empty() && (has_password || has_key)) refuse_usage(flag + " needs --to-user", {flag});
  if (!target.user.empty() && !has_password && !has_key)
    refuse_usage(fmt::format("user {} needs --to-password-file or --to-key-file to log in", target.user),
                 {"--to-user"});
  Credentials credentials{.user = target.user, .key_file = target.key_file, .insecure = target.insecure};
  if (!has_password) return credentials;
  const Result<Secret> password = read_secret(target.password_file, "Password at the target: ");
  if (!password) throw Failure{.error = password.error(), .option = {flag}};
  credentials.password = password->text;
  return credentials;
}

}  // namespace

void add_bridge_options(CLI::App& command, BridgeSettings& settings) {
  add_text(command, "--exec", settings.command, "COMMAND",
           "Run this shell command for each batch, instead of --to. It reads a line of JSON for each "
           "message, and prints {\"id\":ID,\"verdict\":\"stored\"} for each, or the verdict retry or "
           "refused with a \"reason\". A missing verdict means retry");
  add_text(command, "--device", settings.options.device, "NAME",
           "This device's name, which goes into each message's id and its attribute peerq.device");
  command.add_option("--batch-size", settings.options.batch_size, "The most messages in a batch");
  add_time(command, "--batch-timeout", settings.options.timeout,
           "How long the target or the command may take for a batch");
  add_time(command, "--max-backoff", settings.options.max_backoff, "The longest pause between two tries");
  command.option_defaults()->group(bridge_target_group);
  add_bridge_target_options(command, settings);
}

BridgeOptions bridge_options_of(const BridgeSettings& settings, const CLI::App& command) {
  check_bridge_destination(settings, command);
  if (command.count("--device") != 0 && settings.options.device.empty())
    refuse_usage("--device is empty", {"--device"});
  BridgeOptions options = settings.options;
  const Common& target = settings.target;
  for (const std::string& address : target.servers)
    options.addresses.push_back(without_password(CLI::detail::trim_copy(address)));
  options.client.credentials = bridge_credentials(target);
  options.client.tls = {.certificate_file = target.certificate_file,
                        .key_file = target.certificate_key_file,
                        .authority_file = target.authority_file};
  if (!target.credentials_file.empty())
    options.client = need(with_cluster_credentials(target.credentials_file, options.client));
  options.client.shm.allowed_uids = target.server_uids;
  options.client.keep_alive = target.keep_alive;
  if (!settings.command.empty()) {
    options.send = exec_destination(settings.command);
    if (options.name.empty()) options.name = "exec";
  }
  if (const Result<void> checked = Bridge::validate(options); !checked) {
    const Error& error = checked.error();
    fail_with(error.code, with_target_flags(error.detail));
  }
  return options;
}

std::shared_ptr<Observer> bridge_observer(std::function<void(LogLevel, std::string_view)> write) {
  return std::make_shared<BridgeObserver>(std::move(write));
}

}  // namespace peerq::tool
