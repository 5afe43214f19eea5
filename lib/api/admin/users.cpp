// QueueService: users, their credentials and their rights.

#include "peerq/users.hpp"

#include <fmt/format.h>

#include <utility>

#include "adapters/security/credentials.hpp"
#include "adapters/security/login_key.hpp"
#include "adapters/security/system_entropy.hpp"
#include "api/arguments.hpp"
#include "api/calls.hpp"
#include "os/cancellation.hpp"
#include "peerq/detail/tool_support.hpp"
#include "peerq/engine/commands/validate_users.hpp"
#include "peerq/node.hpp"

namespace peerq {

namespace {

Result<std::vector<PublicKey>> parse(const std::vector<std::string>& texts) {
  std::vector<PublicKey> out;
  for (const std::string& text : texts) {
    auto key = security::parse_public_key(text);
    if (!key) return std::move(key).error();
    out.push_back(*key);
  }
  return out;
}

Result<void> put(detail::NodeState& node, std::string_view name, const UserChanges& changes, bool create) {
  const os::CancellationDisabled no_cancellation;
  engine::PutUser command{.name = name, .create = create};
  auto keys = changes.keys ? parse(*changes.keys) : std::vector<PublicKey>();
  if (!keys) return std::move(keys).error();
  if (changes.keys) command.keys = *keys;
  // Validate before the slow password hash, and before the name is written to a log.
  if (Error error = engine::validate(command); error.code != errc::ok) return error;
  std::string hash;
  if (changes.password && !changes.password->empty()) {
    auto hashed = security::make_credentials()->hash(port::Secret(*changes.password));
    if (!hashed) return std::move(hashed).error();
    hash = std::move(*hashed);
  }
  if (changes.password) command.password = hash;
  command.administrator = changes.administrator;
  return detail::without_reply(detail::execute(node, command));
}

UserDescription described(engine::UserSummary&& user) {
  UserDescription out{
      .name = std::move(user.name), .administrator = user.administrator, .has_password = user.has_password};
  for (const PublicKey& key : user.keys) out.keys.push_back(security::to_string(key));
  for (auto& [pattern, rights] : user.rights) out.rights.emplace(std::move(pattern), rights);
  out.access_keys = std::move(user.access_keys);
  return out;
}

/// The bias of reducing 64 random bits to one character is negligible.
std::string random_text(std::size_t size, std::string_view alphabet) {
  const auto entropy = security::make_system_entropy();
  std::string text(size, '\0');
  for (char& character : text) character = alphabet[entropy->number() % alphabet.size()];
  return text;
}

/// Generates what the options leave empty, in the form of AWS's keys. The prefix is not AWS's, so that nobody
/// mistakes the key for one of theirs. The secret needs no escaping in a URL.
AccessKey complete_access_key(const AccessKeyOptions& options) {
  constexpr std::string_view alphabet = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
  return {.id = options.id.empty() ? "PQAK" + random_text(16, alphabet.substr(0, 36)) : options.id,
          .secret = options.secret.empty() ? random_text(40, alphabet) : options.secret};
}

}  // namespace

Result<void> QueueService::add_user(std::string_view name, const UserOptions& options) {
  return put(*state_, name,
             {.password = options.password, .keys = options.keys, .administrator = options.administrator},
             true);
}

Result<void> QueueService::update_user(std::string_view name, const UserChanges& changes) {
  return put(*state_, name, changes, false);
}

Result<void> QueueService::remove_user(std::string_view name) {
  return detail::without_reply(detail::execute(*state_, engine::RemoveUser{name}));
}

std::string detail::access_key_warning(std::string_view user, std::string_view secret) {
  constexpr std::size_t advised_size = 16;
  if (secret.size() >= advised_size) return {};
  return fmt::format(
      "the new access key of user \"{}\" has a secret of fewer than {} characters, which can be "
      "guessed; replace it with a generated one",
      user, advised_size);
}

Result<AccessKey> QueueService::add_access_key(std::string_view user, const AccessKeyOptions& options) {
  const os::CancellationDisabled no_cancellation;
  AccessKey key = complete_access_key(options);
  const engine::AddAccessKey command{user, key.id, key.secret};
  if (Error error = engine::validate(command); error.code != errc::ok) return error;
  if (auto added = detail::execute(*state_, command); !added) return std::move(added).error();
  if (const std::string warning = detail::access_key_warning(user, key.secret); !warning.empty())
    state_->core().observer().log(LogLevel::warning, warning);
  return key;
}

Result<void> QueueService::remove_access_key(std::string_view user, std::string_view id) {
  return detail::without_reply(detail::execute(*state_, engine::RemoveAccessKey{user, id}));
}

Result<void> QueueService::grant(std::string_view user, std::string_view pattern, Rights rights) {
  return detail::without_reply(detail::execute(*state_, engine::GrantRights{user, pattern, rights}));
}

Result<void> QueueService::revoke(std::string_view user, std::string_view pattern, Rights rights) {
  return detail::without_reply(detail::execute(*state_, engine::RevokeRights{user, pattern, rights}));
}

Result<std::vector<UserDescription>> QueueService::list_users(const ListUsersOptions& options) {
  if (Error error = detail::check_page("max_users", options.max_users); error.code != errc::ok) return error;
  const port::Ask ask{.question = port::Question::list_users,
                      .after = options.after,
                      .max = static_cast<std::uint32_t>(options.max_users)};
  auto listed = detail::query(*state_, ask, state_->call_timeout());
  if (!listed) return std::move(listed).error();
  std::vector<UserDescription> out;
  for (auto& user : listed->users) out.push_back(described(std::move(user)));
  return out;
}

Result<std::string> create_login_key(const std::string& path) {
  const os::CancellationDisabled no_cancellation;
  auto key = security::create_key_file(path);
  if (!key) return std::move(key).error();
  return security::to_string(*key);
}

Result<std::string> public_key_of(const std::string& path) {
  const os::CancellationDisabled no_cancellation;
  auto key = security::read_key_file(path);
  if (!key) return std::move(key).error();
  return security::to_string((*key)->public_key());
}

}  // namespace peerq
