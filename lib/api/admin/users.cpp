// QueueService: users and their rights.

#include "peerq/users.hpp"

#include <memory>
#include <utility>

#include "api/node_state.hpp"
#include "peerq/engine/validate_users.hpp"
#include "peerq/engine/wording.hpp"
#include "peerq/node.hpp"
#include "security/credentials.hpp"
#include "security/login_key.hpp"

namespace peerq {

namespace {

using node::UserRequest;
using UserKind = node::Kind;

std::shared_ptr<UserRequest> user_request(UserKind kind, std::string_view name) {
  auto request = std::make_shared<UserRequest>(kind);
  request->shard = catalog_shard;
  request->name = name;
  return request;
}

Result<void> execute(detail::NodeState& node, const std::shared_ptr<UserRequest>& request) {
  node.call(request, node.call_timeout());
  return request->error.code == errc::ok ? Result<void>() : Result<void>(request->error);
}

Result<std::vector<PublicKey>> parse(const std::vector<std::string>& texts) {
  std::vector<PublicKey> out;
  for (const std::string& text : texts) {
    auto key = security::parse_public_key(text);
    if (!key) return std::move(key).error();
    out.push_back(*key);
  }
  return out;
}

Result<void> put(detail::NodeState& node, std::string_view name, const UserChanges& what, bool create) {
  auto request = user_request(UserKind::put_user, name);
  request->create = create;
  request->administrator = what.administrator;
  if (what.keys) {
    auto keys = parse(*what.keys);
    if (!keys) return std::move(keys).error();
    request->keys = std::move(*keys);
  }
  if (what.password) request->password.emplace();
  // Validate before the slow password hash, and before the name is written to a log.
  const engine::PutUser command{.name = name, .create = create, .keys = request->keys};
  if (Error error = engine::validate(command); error.code != errc::ok) return error;
  if (what.password && !what.password->empty()) {
    auto hash = security::make_credentials()->hash(port::Secret(*what.password));
    if (!hash) return std::move(hash).error();
    request->password = std::move(*hash);
  }
  return execute(node, request);
}

Result<void> change_rights(detail::NodeState& node, UserKind kind, std::string_view user,
                           std::string_view pattern, Rights rights) {
  auto request = user_request(kind, user);
  request->pattern = pattern;
  request->rights = rights;
  return execute(node, request);
}

UserDescription described(engine::UserSummary&& user) {
  UserDescription out{
      .name = std::move(user.name), .administrator = user.administrator, .has_password = user.has_password};
  for (const PublicKey& key : user.keys) out.keys.push_back(security::to_string(key));
  for (auto& [pattern, rights] : user.rights) out.rights.emplace(std::move(pattern), rights);
  return out;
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
  return execute(*state_, user_request(UserKind::remove_user, name));
}

Result<void> QueueService::grant(std::string_view user, std::string_view pattern, Rights rights) {
  return change_rights(*state_, UserKind::grant_rights, user, pattern, rights);
}

Result<void> QueueService::revoke(std::string_view user, std::string_view pattern, Rights rights) {
  return change_rights(*state_, UserKind::revoke_rights, user, pattern, rights);
}

Result<std::vector<UserDescription>> QueueService::list_users(const ListUsersOptions& options) {
  if (options.max_users < 1 || options.max_users > limits::page_max) {
    return engine::out_of_range("max_users", options.max_users, 1, limits::page_max);
  }
  auto request = user_request(UserKind::list_users, {});
  request->after = options.after;
  request->max = options.max_users;
  if (auto listed = execute(*state_, request); !listed) return std::move(listed).error();
  std::vector<UserDescription> out;
  for (auto& user : request->users) out.push_back(described(std::move(user)));
  return out;
}

Result<std::string> create_login_key(const std::string& path) {
  auto key = security::create_key_file(path);
  if (!key) return std::move(key).error();
  return security::to_string(*key);
}

Result<std::string> public_key_of(const std::string& path) {
  auto key = security::read_key_file(path);
  if (!key) return std::move(key).error();
  return security::to_string((*key)->public_key());
}

}  // namespace peerq
