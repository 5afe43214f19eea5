// The library's errors and log lines mark the options that they name with backticks. A user of the tool knows
// these options as flags.

#include <algorithm>
#include <functional>

#include "tools/peerq/cli/command_line.hpp"

namespace peerq::tool {

namespace {

/// A name of the library that differs from the tool's by more than its dashes.
struct RenamedOption {
  std::string_view name;
  std::string_view of_server;
  /// For the other commands than peerq serve.
  std::string_view of_client = of_server;
};

constexpr RenamedOption renamed_options[] = {{"data_dir", "--dir"},
                                             {"max_disk_bytes", "--max-disk"},
                                             {"memory_budget", "--memory"},
                                             {"max_waiting_bytes", "--max-waiting"},
                                             {"certificate_file", "--cert-file", "--client-cert-file"},
                                             {"tls.key_file", "--cert-key-file", "--client-cert-key-file"},
                                             {"authority_file", "--client-ca-file", "--ca-file"},
                                             {"require_client_certificate", "--require-client-cert"},
                                             {"allowed_uids", "--allow-uid", "--server-uid"},
                                             {"public_url", "--http-public-url"},
                                             {"peers", "--peer"},
                                             {"local_addresses", "--local"},
                                             {"cluster.key_file", "--cluster-key-file"},
                                             {"cluster.tls.certificate_file", "--cert-file"},
                                             {"group_id", "--group"},
                                             {"deliver_at", "--at"},
                                             {"windows", "--window"},
                                             {"NodeOptions::cluster", "peerq serve --peer"},
                                             {"configure_shards", "peerq cluster shards"}};

/// The options of a bridge, and of its client for the target.
constexpr std::pair<std::string_view, std::string_view> bridge_flags[] = {
    {"queue", "--to-queue"},
    {"device", "--device"},
    {"batch_size", "--batch-size"},
    {"batches_in_flight", "--batches-in-flight"},
    {"timeout", "--batch-timeout"},
    {"max_backoff", "--max-backoff"},
    {"keep_alive", "--keep-alive"},
    {"key_file", "--to-key-file"},
    {"insecure", "--to-insecure"},
    {"certificate_file", "--to-client-cert-file"},
    {"tls.key_file", "--to-client-cert-key-file"},
    {"authority_file", "--to-ca-file"},
    {"allowed_uids", "--to-server-uid"}};

/// The flag need not exist: the tool lacks some options, and a text may also mark a command line.
std::string flag_for_mark(std::string_view name, bool serves) {
  for (const RenamedOption& renamed : renamed_options) {
    if (renamed.name == name) return std::string(serves ? renamed.of_server : renamed.of_client);
  }
  std::string flag = std::string("--").append(name);
  std::ranges::replace(flag, '_', '-');
  return flag;
}

/// Whether the flag is one of the command's, or sets up the server or the queue that the command works on.
bool is_flag_in_reach(const std::string& flag, const CLI::App& command) {
  std::vector<const CLI::App*> owners{&command};
  while (owners.back()->get_parent() != nullptr) owners.push_back(owners.back()->get_parent());
  const CLI::App& program = *owners.back();
  owners.push_back(program.get_subcommand("serve"));
  owners.push_back(program.get_subcommand("cluster")->get_subcommand("shards"));
  // For an import, the options of queues and messages are keys of its file.
  if (path_of(command) != "peerq import")
    owners.push_back(program.get_subcommand("queue")->get_subcommand("create"));
  return std::ranges::any_of(owners, [&flag](const CLI::App* owner) {
    return std::ranges::any_of(options_of(*owner),
                               [&](const auto* option) { return option->check_name(flag); });
  });
}

/// A mark stays if `rename` returns an empty string for its name.
std::string with_marks_replaced(std::string_view text,
                                const std::function<std::string(std::string_view)>& rename) {
  std::string out;
  for (;;) {
    const std::size_t open = text.find('`');
    const std::size_t close = text.find('`', open + 1);
    if (close == std::string_view::npos) return out.append(text);
    const std::string name = rename(text.substr(open + 1, close - open - 1));
    // Without a new name, the second backtick is read again, because the first may be part of a path.
    out.append(text.substr(0, name.empty() ? close : open)).append(name);
    text.remove_prefix(name.empty() ? close : close + 1);
  }
}

}  // namespace

std::vector<std::string> marked_serve_flags(std::string_view message) {
  std::vector<std::string> flags;
  with_marks_replaced(message, [&flags](std::string_view name) {
    flags.push_back(flag_for_mark(name, true));
    return std::string();
  });
  return flags;
}

std::string with_flag_names(std::string_view message, const CLI::App& command) {
  return with_marks_replaced(message, [&command](std::string_view name) {
    const std::string flag = flag_for_mark(name, path_of(command) == "peerq serve");
    return !flag.starts_with("--") || is_flag_in_reach(flag, command) ? flag : std::string();
  });
}

std::string with_target_flags(std::string_view message) {
  return with_marks_replaced(message, [](std::string_view name) {
    for (const auto& [option, flag] : bridge_flags) {
      if (option == name) return std::string(flag);
    }
    return std::string();
  });
}

}  // namespace peerq::tool
