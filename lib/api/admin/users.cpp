// QueueService: users, their credentials and their rights.

#include "peerq/users.hpp"

#include <utility>

#include "adapters/security/credentials.hpp"
#include "adapters/security/login_key.hpp"
#include "adapters/security/system_entropy.hpp"
#include "api/arguments.hpp"
#include "api/calls.hpp"
#include "os/cancellation.hpp"
#include "peerq/engine/commands/validate_users.hpp"
#include "peerq/engine/wording.hpp"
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

/// Returns the stored hash if it is of the same password, because a hash with a new salt would end the user's
/// logins. Only an administrator may read it.
Result<std::string> hash_to_store(detail::NodeState& node, const engine::PutUser& command,
                                  const port::Secret& password) {
  const auto credentials = security::make_credentials();
  if (command.create) return credentials->hash(password);
  const auto stored =
      detail::query(node, node::ReadPasswordHash{std::string(command.name)}, node.call_timeout());
  if (!stored && stored.error() != errc::permission_denied) return stored.error();
  std::string hash = stored ? *stored : std::string();
  if (engine::validate_password_hash(hash) == errc::ok && credentials->is_password(password, hash))
    return hash;
  return credentials->hash(password);
}

Result<void> change_user(detail::NodeState& node, engine::CommandBody command, bool keeps_subscriptions) {
  const auto request = node::make_command(std::move(command));
  request->condition.is_unchecked = keeps_subscriptions;
  return detail::without_reply(detail::execute(node, request, node.call_timeout()));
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
    auto hashed = hash_to_store(node, command, port::Secret(*changes.password));
    if (!hashed) return std::move(hashed).error();
    hash = std::move(*hashed);
  }
  if (changes.password) command.password = hash;
  command.administrator = changes.administrator;
  return change_user(node, command, changes.keep_subscriptions);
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

Result<AccessKey> QueueService::add_access_key(std::string_view user, const AccessKeyOptions& options) {
  const os::CancellationDisabled no_cancellation;
  AccessKey key = complete_access_key(options);
  const engine::AddAccessKey command{user, key.id, key.secret};
  if (Error error = engine::validate(command); error.code != errc::ok) return error;
  if (auto added = detail::execute(*state_, command); !added) return std::move(added).error();
  return key;
}

Result<void> QueueService::remove_access_key(std::string_view user, std::string_view id) {
  return detail::without_reply(detail::execute(*state_, engine::RemoveAccessKey{user, id}));
}

Result<void> QueueService::grant(std::string_view user, std::string_view pattern, Rights rights) {
  return detail::without_reply(detail::execute(*state_, engine::GrantRights{user, pattern, rights}));
}

Result<void> QueueService::revoke(std::string_view user, std::string_view pattern, Rights rights,
                                  const RevokeOptions& options) {
  return change_user(*state_, engine::RevokeRights{user, pattern, rights}, options.keep_subscriptions);
}

Result<std::vector<UserDescription>> QueueService::list_users(const ListUsersOptions& options) {
  if (Error error = detail::check_page("max_users", options.max_users); error.code != errc::ok) return error;
  const node::ListUsers ask{.after = options.after, .max = static_cast<std::uint32_t>(options.max_users)};
  auto listed = detail::query(*state_, ask, state_->call_timeout());
  if (!listed) return std::move(listed).error();
  std::vector<UserDescription> out;
  for (auto& user : *listed) out.push_back(described(std::move(user)));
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
