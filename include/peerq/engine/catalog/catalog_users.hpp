#pragma once
// The part of the catalog that holds users and their rights. A command that returns an error changes nothing.
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "peerq/engine/catalog/catalog_counters.hpp"
#include "peerq/engine/commands/query.hpp"
#include "peerq/engine/commands/validate_users.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

template <Tables T>
class CatalogUsers {
 public:
  CatalogUsers(T& tables, CatalogCounters<T>& counters) noexcept : tables_(&tables), counters_(&counters) {}

  /// Creates or changes a user. A new user gets an unused principal id, and `now` as its creation time.
  Error put(const PutUser& command, WallTime now) {
    if (Error error = validate(command); error.code != errc::ok) return error;
    const TextKey key{std::string(command.name)};
    auto row = tables_->template find<UserRow>(key);
    if (command.create && row) return {errc::user_exists, "user " + in_quotes(key.text) + " already exists"};
    if (!command.create && !row) return no_such_user(key.text);
    if (command.create) {
      CatalogCountersRow totals = counters_->load();
      if (totals.user_count >= limits::users_max) return limit_reached(limits::users_max, "users");
      ++totals.user_count;
      ++totals.last_principal.value;
      counters_->save(totals);
      row = UserRow();
      row->principal = totals.last_principal;
      row->created = now;
    }
    if (command.administrator) row->administrator = *command.administrator;
    if (command.password) row->password = *command.password;
    if (command.keys) row->keys.assign(command.keys->begin(), command.keys->end());
    write_row<UserRow>(*tables_, !command.create, key, *row);
    return {};
  }

  Error remove(const RemoveUser& command) {
    const auto row = find_row(command.name);
    if (!row) return no_such_user(command.name);
    for (const auto& [pattern, rights] : rights_of(row->principal)) {
      tables_->template erase<UserRightRow>({row->principal, pattern});
    }
    tables_->template erase<UserRow>(TextKey{std::string(command.name)});
    CatalogCountersRow totals = counters_->load();
    --totals.user_count;
    totals.pattern_count -= row->patterns;
    counters_->save(totals);
    return {};
  }

  Error grant(const GrantRights& command) {
    if (Error error = validate_pattern(command.pattern); error.code != errc::ok) return error;
    if (command.rights.empty())
      return {errc::invalid_argument, "no rights are given; choose from send, receive, manage and look"};
    auto user = find_row(command.user);
    if (!user) return no_such_user(command.user);
    const UserRightRow::Key key{user->principal, std::string(command.pattern)};
    if (const auto had = tables_->template find<UserRightRow>(key)) {
      tables_->template update<UserRightRow>(key, {had->rights | command.rights});
      return {};
    }
    if (Error error = count_patterns(command.user, *user, 1); error.code != errc::ok) return error;
    tables_->template insert<UserRightRow>(key, {command.rights});
    return {};
  }

  /// Revoking rights that were never granted is an error. A success would let the operator believe that the
  /// user has fewer rights than they do.
  Error revoke(const RevokeRights& command) {
    auto user = find_row(command.user);
    if (!user) return no_such_user(command.user);
    const UserRightRow::Key key{user->principal, std::string(command.pattern)};
    const auto had = tables_->template find<UserRightRow>(key);
    const Rights revoked = command.rights == Rights::all() ? Rights::all() | Right::monitor : command.rights;
    if (!had || (had->rights & revoked).empty()) {
      return {errc::invalid_argument, "user " + in_quotes(command.user) + " has no grant of [" +
                                          to_string(command.rights) + "] for the exact pattern " +
                                          in_quotes(command.pattern)};
    }
    const Rights left = had->rights.without(revoked);
    if (left.empty()) {
      tables_->template erase<UserRightRow>(key);
      return count_patterns(command.user, *user, -1);
    }
    tables_->template update<UserRightRow>(key, {left});
    return {};
  }

  Error add_access_key(const AddAccessKey& command) {
    if (Error error = validate(command); error.code != errc::ok) return error;
    auto user = find_row(command.user);
    if (!user) return no_such_user(command.user);
    if (const StoredAccessKey* had = user->find_access_key(command.id)) {
      if (had->secret == command.secret) return {};
      return {errc::in_use, "user " + in_quotes(command.user) + " already has the access key " +
                                in_quotes(command.id) + " with another secret; remove it first"};
    }
    if (user->access_keys.size() >= limits::user_access_keys_max)
      return limit_reached(limits::user_access_keys_max, "access keys per user");
    if (const auto owner = owner_of_access_key(command.id))
      return {errc::in_use, "access key " + in_quotes(command.id) + " belongs to user " + in_quotes(*owner)};
    user->access_keys.push_back({std::string(command.id), std::string(command.secret)});
    tables_->template update<UserRow>(TextKey{std::string(command.user)}, *user);
    return {};
  }

  /// As with `revoke`, removing a key that the user does not have is an error.
  Error remove_access_key(const RemoveAccessKey& command) {
    auto user = find_row(command.user);
    if (!user) return no_such_user(command.user);
    const auto is_named = [&](const StoredAccessKey& key) { return key.id == command.id; };
    if (std::erase_if(user->access_keys, is_named) == 0)
      return {errc::invalid_argument, "user " + in_quotes(command.user) + " has no access key with this id"};
    tables_->template update<UserRow>(TextKey{std::string(command.user)}, *user);
    return {};
  }

  std::optional<UserInfo> find(std::string_view name) const {
    auto row = find_row(name);
    if (!row) return std::nullopt;
    auto rights = rights_of(row->principal);
    return UserInfo{std::string(name), std::move(*row), std::move(rights)};
  }

  /// The users whose names follow `after`, until they and their patterns are at least `rows` together.
  std::vector<UserInfo> list(std::string_view after, std::size_t rows) const {
    std::vector<UserInfo> out;
    const TextKey end{"\x7f"};
    TextKey from{std::string(after) + '\0'};
    for (std::size_t read = 0; read < rows;) {
      auto found = tables_->template first<UserRow>(from, end);
      if (!found) break;
      from.text = found->key.text + '\0';
      auto rights = rights_of(found->row.principal);
      read += 1 + rights.size();
      out.push_back({std::move(found->key.text), std::move(found->row), std::move(rights)});
    }
    return out;
  }

 private:
  std::optional<UserRow> find_row(std::string_view name) const {
    return tables_->template find<UserRow>(TextKey{std::string(name)});
  }

  /// Reads every user. Keys are added rarely and users are limited, so no table indexes the ids.
  std::optional<std::string> owner_of_access_key(std::string_view id) const {
    const TextKey end{"\x7f"};
    TextKey from;
    while (auto found = tables_->template first<UserRow>(from, end)) {
      if (found->row.find_access_key(id) != nullptr) return std::move(found->key.text);
      from.text = found->key.text + '\0';
    }
    return std::nullopt;
  }

  /// Adds `change` (1 or -1) to the pattern counts. Only an increase can fail, at a limit.
  Error count_patterns(std::string_view name, UserRow& user, int change) {
    CatalogCountersRow totals = counters_->load();
    if (change > 0 && user.patterns >= limits::user_patterns_max)
      return limit_reached(limits::user_patterns_max, "patterns per user");
    if (change > 0 && totals.pattern_count >= limits::patterns_max)
      return limit_reached(limits::patterns_max, "patterns for all users");
    totals.pattern_count = totals.pattern_count + static_cast<std::uint64_t>(change);
    counters_->save(totals);
    user.patterns = user.patterns + static_cast<std::uint32_t>(change);
    tables_->template update<UserRow>(TextKey{std::string(name)}, user);
    return {};
  }

  std::vector<std::pair<std::string, Rights>> rights_of(PrincipalId principal) const {
    std::vector<std::pair<std::string, Rights>> out;
    const UserRightRow::Key end{PrincipalId(principal.value + 1), {}};
    UserRightRow::Key from{principal, {}};
    while (auto found = tables_->template first<UserRightRow>(from, end)) {
      from.pattern = found->key.pattern + '\0';
      out.emplace_back(std::move(found->key.pattern), found->row.rights);
    }
    return out;
  }

  T* tables_;
  CatalogCounters<T>* counters_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
