// Rewrites the library's error messages in the terms of the command line.

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "input_options.hpp"

namespace peerq::tool {

namespace {

constexpr std::string_view field_characters =
    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.:/-";

/// Fields whose flag is not their name with hyphens. The first flag that the command has is used.
constexpr std::array<std::pair<std::string_view, std::string_view>, 30> renamed_fields{{
    {"rate.per_second_thousandths", "--rate"},
    {"rate.burst", "--burst"},
    {"group_rate.per_second_thousandths", "--group-rate"},
    {"retry.factor_thousandths", "--retry-factor"},
    {"retry.jitter_thousandths", "--retry-jitter"},
    {"group_rate.burst", "--group-burst"},
    {"windows", "--window"},
    {"group_id", "--group"},
    {"deliver_at", "--at"},
    {"time_to_live", "--ttl"},
    {"max_messages", "--count"},
    {"target", "--to"},
    {"source", "--from"},
    {"max_disk_bytes", "--max-disk"},
    {"memory_budget", "--memory"},
    {"max_waiting_bytes", "--max-waiting"},
    {"peers", "--peer"},
    {"local_addresses", "--local"},
    {"allowed_uids", "--allow-uid"},
    {"allowed_uids", "--server-uid"},
    {"call_timeout", "--timeout"},
    {"connect_timeout", "--timeout"},
    {"certificate_file", "--cert-file"},
    {"certificate_file", "--client-cert-file"},
    {"authority_file", "--client-ca-file"},
    {"authority_file", "--ca-file"},
    {"tls.key_file", "--cert-key-file"},
    {"tls.key_file", "--client-cert-key-file"},
    {"key_file", "--cluster-key-file"},
    {"data_dir", "--dir"},
}};

bool accepts_flag(const CLI::App& command, const std::string& flag) {
  for (const CLI::App* level = &command; level != nullptr; level = level->get_parent()) {
    if (level->get_option_no_throw(flag) != nullptr) return true;
  }
  return false;
}

/// Empty if the command has no flag for the field.
std::string flag_for_field(std::string field, const CLI::App& command) {
  if (const auto scope = field.rfind("::"); scope != field.npos) field.erase(0, scope + 2);
  if (field.starts_with("tls.") && field != "tls.key_file") field.erase(0, 4);
  for (const auto& [name, flag] : renamed_fields) {
    if (name == field && accepts_flag(command, std::string(flag))) return std::string(flag);
  }
  std::replace_if(
      field.begin(), field.end(), [](char c) { return c == '_' || c == '.'; }, '-');
  return field.size() > 1 && accepts_flag(command, "--" + field) ? "--" + field : "";
}

/// A plain word such as "delay" names a field only where it is the subject of the message.
bool names_field(std::string_view before, std::string_view word, std::string_view after) {
  if (word.find_first_of("/-") != word.npos) return false;  // a path, an address or a flag
  if (word.find_first_of("_.:") != word.npos) return true;
  constexpr std::array<std::string_view, 7> sequels{" is ",  " must ",  " requires ", " has ",
                                                    " and ", " lists ", ": "};
  return (before.empty() || before.ends_with(": ")) &&
         std::ranges::any_of(sequels, [&](std::string_view sequel) { return after.starts_with(sequel); });
}

/// Writes the numbers of one clause as the options take them: 1500 thousandths are 1.5.
std::string without_thousandths(std::string_view clause) {
  std::string out;
  for (std::size_t at = 0; at < clause.size();) {
    const auto digits = clause.substr(at, clause.find_first_not_of("0123456789", at) - at);
    out += digits.empty() ? std::string(1, clause[at])
                          : fmt::format("{}", std::stod(std::string(digits.substr(0, 30))) / 1'000);
    at += std::max<std::size_t>(digits.size(), 1);
  }
  return out;
}

}  // namespace

std::string with_flag_names(std::string_view text, const CLI::App& command) {
  // The library has three fields called key_file: for TLS, for a cluster and for a login.
  const bool about_tls = text.find("certificate") != text.npos || text.find("key_file /") != text.npos ||
                         text.find("PEM") != text.npos || text.find("TLS") != text.npos;
  std::string out;
  while (!text.empty()) {
    std::string_view word = text.substr(0, text.find_first_not_of(field_characters));
    while (word.ends_with('.') || word.ends_with(':')) word.remove_suffix(1);
    // Quoted text is the user's. An apostrophe follows a word, and opens no quotation.
    const bool quotes = text[0] == '"' || (text[0] == '\'' && (out.empty() || out.back() == ' '));
    if (word.empty()) word = text.substr(0, quotes ? std::min(text.find(text[0], 1), text.size()) + 1 : 1);
    text.remove_prefix(word.size());
    const std::string field(word == "key_file" && about_tls ? "tls.key_file" : word);
    const std::string flag = !quotes && names_field(out, word, text) ? flag_for_field(field, command) : "";
    // The library may name the flag itself.
    if (const std::string hint = " (" + flag + ")"; text.starts_with(hint)) text.remove_prefix(hint.size());
    out += flag.empty() ? word : flag;
    if (flag.empty() || !word.ends_with("_thousandths")) continue;
    const std::string_view clause = text.substr(0, text.find_first_of(";:("));
    out += without_thousandths(clause);
    text.remove_prefix(clause.size());
  }
  return out;
}

}  // namespace peerq::tool
