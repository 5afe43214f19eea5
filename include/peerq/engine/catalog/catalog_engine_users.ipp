#pragma once
// CatalogEngine: users and their rights.

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "peerq/engine/catalog/catalog_engine.hpp"
#include "peerq/engine/commands/validate_users.hpp"

namespace peerq::engine {
inline namespace v1 {

template <Tables T>
void CatalogEngine<T>::put_user(const PutUser& command, Reply& reply) {
  if (Error error = validate(command); error.code != errc::ok) return fail(reply, std::move(error));
  const TextKey key{std::string(command.name)};
  auto row = tables_->template find<UserRow>(key);
  if (command.create && row)
    return fail(reply, {errc::user_exists, "user " + in_quotes(key.text) + " already exists"});
  if (!command.create && !row) return fail(reply, no_such_user(key.text));
  if (command.create) {
    row = allocate_user(reply);
    if (!row) return;
  }
  if (command.administrator) row->administrator = *command.administrator;
  if (command.password) row->password = *command.password;
  if (command.keys) row->keys.assign(command.keys->begin(), command.keys->end());
  if (command.create) {
    tables_->template insert<UserRow>(key, *row);
  } else {
    tables_->template update<UserRow>(key, *row);
  }
  effects_->users.push_back(key.text);
}

/// Counts a new user and assigns an unused principal id. At the limit, sets the error in `reply` and returns
/// nothing.
template <Tables T>
std::optional<UserRow> CatalogEngine<T>::allocate_user(Reply& reply) {
  CatalogCountersRow totals = counters();
  if (totals.user_count >= limits::users_max) {
    fail(reply, limit_reached(limits::users_max, "users"));
    return std::nullopt;
  }
  ++totals.user_count;
  ++totals.last_principal.value;
  save_counters(totals);
  UserRow row;
  row.principal = totals.last_principal;
  row.created = header_.stamps.wall;
  return row;
}

template <Tables T>
void CatalogEngine<T>::remove_user(const RemoveUser& command, Reply& reply) {
  const auto row = find_user(command.name, reply);
  if (!row) return;
  for (const auto& [pattern, rights] : rights_of(row->principal)) {
    tables_->template erase<UserRightRow>({row->principal, pattern});
  }
  const TextKey key{std::string(command.name)};
  tables_->template erase<UserRow>(key);
  CatalogCountersRow totals = counters();
  --totals.user_count;
  totals.pattern_count -= row->patterns;
  save_counters(totals);
  effects_->users.push_back(key.text);
}

template <Tables T>
void CatalogEngine<T>::grant(const GrantRights& command, Reply& reply) {
  if (Error error = validate_pattern(command.pattern); error.code != errc::ok)
    return fail(reply, std::move(error));
  if (command.rights.empty())
    return fail(reply,
                {errc::invalid_argument, "no rights are given; choose from send, receive, manage and look"});
  auto user = find_user(command.user, reply);
  if (!user) return;
  const UserRightRow::Key key{user->principal, std::string(command.pattern)};
  const auto had = tables_->template find<UserRightRow>(key);
  if (had) {
    tables_->template update<UserRightRow>(key, {had->rights | command.rights});
  } else {
    if (!count_patterns(command.user, *user, 1, reply)) return;
    tables_->template insert<UserRightRow>(key, {command.rights});
  }
  effects_->users.emplace_back(command.user);
}

/// Revoking rights that were never granted is an error. A success would let the operator believe that the
/// user has fewer rights than they do.
template <Tables T>
void CatalogEngine<T>::revoke(const RevokeRights& command, Reply& reply) {
  auto user = find_user(command.user, reply);
  if (!user) return;
  const UserRightRow::Key key{user->principal, std::string(command.pattern)};
  const auto had = tables_->template find<UserRightRow>(key);
  if (!had || (had->rights & command.rights).empty()) {
    return fail(reply, {errc::invalid_argument, "user " + in_quotes(command.user) + " has no grant of [" +
                                                    to_string(command.rights) + "] for the exact pattern " +
                                                    in_quotes(command.pattern)});
  }
  const Rights left = had->rights.without(command.rights);
  if (left.empty()) {
    tables_->template erase<UserRightRow>(key);
    count_patterns(command.user, *user, -1, reply);
  } else {
    tables_->template update<UserRightRow>(key, {left});
  }
  effects_->users.emplace_back(command.user);
}

/// Adds `change` (1 or -1) to the pattern counts. At a limit, sets the error in `reply` and returns false.
template <Tables T>
bool CatalogEngine<T>::count_patterns(std::string_view name, UserRow& user, int change, Reply& reply) {
  CatalogCountersRow totals = counters();
  if (change > 0 && user.patterns >= limits::user_patterns_max) {
    fail(reply, limit_reached(limits::user_patterns_max, "patterns per user"));
    return false;
  }
  if (change > 0 && totals.pattern_count >= limits::patterns_max) {
    fail(reply, limit_reached(limits::patterns_max, "patterns for all users"));
    return false;
  }
  totals.pattern_count = totals.pattern_count + static_cast<std::uint64_t>(change);
  save_counters(totals);
  user.patterns = user.patterns + static_cast<std::uint32_t>(change);
  tables_->template update<UserRow>(TextKey{std::string(name)}, user);
  return true;
}

template <Tables T>
std::optional<UserRow> CatalogEngine<T>::find_user(std::string_view name, Reply& reply) const {
  auto row = tables_->template find<UserRow>(TextKey{std::string(name)});
  if (!row) fail(reply, no_such_user(name));
  return row;
}

template <Tables T>
std::vector<std::pair<std::string, Rights>> CatalogEngine<T>::rights_of(PrincipalId principal) const {
  std::vector<std::pair<std::string, Rights>> out;
  const UserRightRow::Key end{PrincipalId(principal.value + 1), {}};
  UserRightRow::Key from{principal, {}};
  while (auto found = tables_->template first<UserRightRow>(from, end)) {
    from.pattern = found->key.pattern + '\0';
    out.emplace_back(std::move(found->key.pattern), found->row.rights);
  }
  return out;
}

template <Tables T>
std::optional<UserInfo> CatalogEngine<T>::user(std::string_view name) const {
  auto row = tables_->template find<UserRow>(TextKey{std::string(name)});
  if (!row) return std::nullopt;
  auto rights = rights_of(row->principal);
  return UserInfo{std::string(name), std::move(*row), std::move(rights)};
}

template <Tables T>
std::vector<UserInfo> CatalogEngine<T>::users() const {
  std::vector<UserInfo> out;
  const TextKey end{"\x7f"};
  TextKey from;
  while (auto found = tables_->template first<UserRow>(from, end)) {
    from.text = found->key.text + '\0';
    auto rights = rights_of(found->row.principal);
    out.push_back({std::move(found->key.text), std::move(found->row), std::move(rights)});
  }
  return out;
}

}  // namespace v1
}  // namespace peerq::engine
