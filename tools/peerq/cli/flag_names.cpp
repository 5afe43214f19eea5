// The library's messages name its option fields. A user of the tool knows them as flags.
//
// This has to work on text: a message may come from a server of any release or from a log line, and its
// advice often names other options than the one that is wrong.

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <charconv>
#include <map>

#include "peerq/base/queue_option_table.hpp"
#include "tools/peerq/cli/command_line.hpp"
#include "tools/peerq/commands/parameters.hpp"

namespace peerq::tool {

namespace {

/// Advice that takes more than a new name.
constexpr std::pair<std::string_view, std::string_view> advice_in_flags[] = {
    {"open it with NodeOptions::cluster to", "restart it with peerq serve --peer to"},
    {"open it with NodeOptions::cluster", "start it with peerq serve --peer"},
    {"certificate_file on every peer", "--cert-file on every peer"},
    {"ClusterOptions::listen, and keep the name in address", "--listen, and give the name to --address"},
    {"delete with force", "delete with --force"},
    {"set shards to 1", "use --shards 1"},
    {"raise replicas_per_peer", "raise --replicas-per-peer with peerq cluster shards"},
    {"set insecure", "set --insecure"},
    {" (TcpOptions::insecure for your own transport)", ""},
    {" (recover_from_lost_majority)", ""},
    {"tls.authority_file (--client-ca-file)", "--client-ca-file"},
    {"max_disk_bytes (--max-disk)", "--max-disk"}};

/// A field whose flag differs from it by more than its dashes.
struct RenamedField {
  std::string_view field;
  std::string_view of_server;
  /// For the other commands than peerq serve.
  std::string_view of_client = of_server;
};

constexpr RenamedField renamed_fields[] = {{"data_dir", "--dir"},
                                           {"credentials_file", "--credentials-file"},
                                           {"max_disk_bytes", "--max-disk"},
                                           {"memory_budget", "--memory"},
                                           {"max_waiting_bytes", "--max-waiting"},
                                           {"certificate_file", "--cert-file", "--client-cert-file"},
                                           {"key_file", "--cert-key-file", "--client-cert-key-file"},
                                           {"authority_file", "--client-ca-file", "--ca-file"},
                                           {"require_client_certificate", "--require-client-cert"},
                                           {"keep_alive", "--keep-alive"},
                                           {"allowed_uids", "--allow-uid", "--server-uid"},
                                           {"public_url", "--http-public-url"},
                                           {"cluster.peers", "--peer"},
                                           {"cluster.local_addresses", "--local"},
                                           {"cluster.key_file", "--cluster-key-file"},
                                           {"cluster.tls.certificate_file", "--cert-file"}};

std::string dashed_flag(std::string_view name) {
  std::string flag = fmt::format("--{}", name);
  std::ranges::replace(flag, '_', '-');
  return flag;
}

bool is_field_character(char c) { return std::isalnum(static_cast<unsigned char>(c)) != 0 || c == '_'; }

/// Whether the word at `at` belongs to something that a user has named: it is quoted, is in a path, or
/// follows a noun such as "queue".
bool is_in_given_name(std::string_view text, std::size_t at) {
  std::string_view before = text.substr(0, at);
  if (std::ranges::count(before, '"') % 2 != 0 || before.ends_with('-')) return true;
  while (!before.empty() &&
         (is_field_character(before.back()) || before.back() == '.' || before.back() == '-'))
    before.remove_suffix(1);
  if (before.ends_with('\'') || before.ends_with('/')) return true;
  if (!before.ends_with(' ')) return false;
  before.remove_suffix(1);
  const std::string_view noun = before.substr(before.find_last_of(" (") + 1);
  return noun == "queue" || noun == "user" || noun == "schedule" || noun == "group" || noun == "zone" ||
         noun == "topic" || noun == "--tag";
}

/// Rewrites "retry.factor_thousandths is 1500, not 2000" as "--retry-factor is 1.5, not 2".
void rename_nested_field(std::string& text) {
  for (const detail::QueueOption& option : detail::queue_option_table()) {
    const std::string_view field = option.field.path;
    if (field == option.name) continue;
    std::size_t at = text.find(fmt::format("{} is ", field));
    if (at == std::string::npos || is_in_given_name(text, at)) continue;
    if (at != 0 && is_field_character(text[at - 1])) continue;  // the end of a longer name
    text.replace(at, field.size(), flag_of(option));
    while (field.ends_with("_thousandths") && (at = text.find_first_of("0123456789", at)) != text.npos) {
      std::uint64_t thousandths = 0;
      const char* const digits = text.data() + at;
      const auto [end, error] = std::from_chars(digits, text.data() + text.size(), thousandths);
      if (error != std::errc()) break;
      const auto length = static_cast<std::size_t>(end - digits);
      const std::string number = fmt::format("{}", static_cast<double>(thousandths) / 1'000);
      text.replace(at, length, number);
      at += number.size();
    }
  }
}

class FlagNames {
 public:
  FlagNames(const CLI::App& command, std::string_view text) : command_(command), text_(text) {
    for (const CLI::App* owner = &command; owner != nullptr; owner = owner->get_parent()) {
      for (const CLI::Option* option : owner->get_options()) {
        for (const std::string& value : option->results()) typed_.emplace(value, option->get_name());
      }
      program_ = owner;
    }
  }

  /// The flag for the word at `at`, or the word itself.
  std::string replacement(std::size_t at, const std::string& word) const {
    if (is_in_given_name(text_, at) || was_typed(word)) return word;
    if (word == "key_file") return key_file_flag();
    if (std::string flag = renamed_flag(word); !flag.empty()) return flag;
    // A plain word such as "rate" names an option only as the subject of "rate must be ...".
    const std::string_view rest = text_.substr(at + word.size());
    const bool is_subject =
        text_.substr(0, at) == "invalid_argument: " &&
        (rest.starts_with(" is ") || rest.starts_with(" must ") || rest.starts_with(" has "));
    if (word.find('_') == std::string::npos && !is_subject) return word;
    if (path_of(command_) == "peerq import") return word;  // a key of the file
    const std::string flag = dashed_flag(word);
    const CLI::App* queue_options = program_->get_subcommand("queue")->get_subcommand("create");
    return has(command_, flag) || has(*queue_options, flag) ? flag : word;
  }

 private:
  static bool has(const CLI::App& command, const std::string& flag) {
    return std::ranges::any_of(options_of(command),
                               [&](const auto* option) { return option->check_name(flag); });
  }
  bool serves() const { return path_of(command_) == "peerq serve"; }

  /// A queue or a file may be named like a field.
  bool was_typed(const std::string& word) const {
    return std::any_of(typed_.begin(), typed_.end(), [&](const auto& value) {
      return value.first.find(word) != std::string::npos && text_.find(value.first) != std::string_view::npos;
    });
  }

  /// Credentials, TLS and the cluster each have a `key_file`.
  std::string key_file_flag() const {
    for (const auto& [value, flag] : typed_) {
      if (flag.ends_with("key-file") && text_.find("key_file " + value) != std::string_view::npos)
        return flag;
    }
    if (text_.find("certificate_file") != std::string_view::npos) return renamed_flag("key_file");
    return serves() || text_.find("peer") != std::string_view::npos ? "--cluster-key-file" : "--key-file";
  }

  /// Empty unless the flag differs from the field by more than its dashes.
  std::string renamed_flag(const std::string& field) const {
    for (const RenamedField& renamed : renamed_fields) {
      if (renamed.field == field) return std::string(serves() ? renamed.of_server : renamed.of_client);
    }
    if (field == "group_id" && has(command_, "--group")) return "--group";
    if (field == "deliver_at" && has(command_, "--at")) return "--at";
    const bool is_count = field == "max_messages" && text_.starts_with("invalid_argument");
    return is_count && has(command_, "--count") ? "--count" : "";
  }

  const CLI::App& command_;
  const CLI::App* program_ = nullptr;
  std::string_view text_;
  /// Each value on the command line or in the configuration file, and its option.
  std::multimap<std::string, std::string> typed_;
};

/// The flags of a bridge. Those for its target are a client's, after "--to".
struct TargetFlagNames {
  /// As in `FlagNames`.
  std::string replacement(std::size_t at, const std::string& word) const {
    if (at == 0) {
      if (word == "batch_size" || word == "batches_in_flight" || word == "max_backoff")
        return dashed_flag(word);
      if (text.starts_with("timeout ")) return "--batch-timeout";
      if (word == "keep_alive") return dashed_flag(word);
      if (text.starts_with("device:")) return "--device";
      if (text.starts_with("queue:")) return "--to-queue";
    } else if (text[at - 1] != ' ' || is_in_given_name(text, at)) {
      return word;
    }
    if (word == "insecure" && text.substr(0, at).ends_with("set ")) return "--to-insecure";
    const bool is_tls = text.find("certificate") != text.npos || text.find("TLS") != text.npos;
    if (word == "key_file" && !is_tls) return "--to-key-file";
    for (const RenamedField& renamed : renamed_fields) {
      if (renamed.field == word && renamed.of_client != renamed.of_server)
        return fmt::format("--to{}", renamed.of_client.substr(1));
    }
    return word;
  }

  std::string_view text;
};

template <class Names>
std::string with_words_replaced(std::string_view text, const Names& names) {
  std::string out;
  for (std::size_t at = 0; at < text.size();) {
    std::size_t end = at;
    while (end < text.size() && is_field_character(text[end])) ++end;
    if (end == at) {
      out += text[at++];
      continue;
    }
    out += names.replacement(at, std::string(text.substr(at, end - at)));
    at = end;
  }
  return out;
}

}  // namespace

std::string serve_flag_of(std::string_view field) {
  for (const RenamedField& renamed : renamed_fields) {
    if (renamed.field == field) return std::string(renamed.of_server);
  }
  return dashed_flag(field.substr(field.rfind('.') + 1));
}

std::string with_flag_names(std::string_view message, const CLI::App& command) {
  std::string text(message);
  for (const auto& [library, flags] : advice_in_flags) {
    if (const std::size_t at = text.find(library); at != std::string::npos)
      text.replace(at, library.size(), flags);
  }
  rename_nested_field(text);
  return with_words_replaced(text, FlagNames(command, text));
}

std::string with_target_flags(std::string_view message) {
  return with_words_replaced(message, TargetFlagNames{message});
}

std::string detail_with_flag_names(const Error& error, const CLI::App& command) {
  std::string text = with_flag_names(error.detail, command);
  const detail::QueueOption* const option = detail::option_named_by(error);
  if (option != nullptr && text.starts_with(option->field.path) && error.detail != option->condition_error)
    text.replace(0, option->field.path.size(), flag_of(*option));
  return text;
}

}  // namespace peerq::tool
