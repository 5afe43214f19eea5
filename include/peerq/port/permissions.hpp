#pragma once
// An immutable view of the users and their rights at one entry of the catalog. The node creates a new one
// whenever a user or a right changes, and any thread may read it.
// **Source** docs/rules/README.md, users and rights.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "peerq/base/errc.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/rights.hpp"
#include "peerq/engine/commands/query.hpp"

namespace peerq::port {

/// A user, with rights indexed for lookup. **Thread** any; immutable.
class User {
 public:
  explicit User(engine::UserInfo info) : info_(std::move(info)) {
    for (const auto& [pattern, rights] : info_.rights) {
      const bool is_prefix = pattern.ends_with('*');
      if (is_prefix) prefixes_.emplace_back(pattern.substr(0, pattern.size() - 1), rights);
      if (!is_prefix) names_.emplace_back(pattern, rights);
    }
    const auto before = [](const Granted& a, const Granted& b) { return a.first < b.first; };
    std::sort(names_.begin(), names_.end(), before);
    std::sort(prefixes_.begin(), prefixes_.end(), before);
  }

  const std::string& name() const noexcept { return info_.name; }
  PrincipalId principal() const noexcept { return info_.row.principal; }
  bool administrator() const noexcept { return info_.row.administrator; }
  const engine::UserInfo& info() const noexcept { return info_; }

  /// Returns the union of the rights of all patterns that match `queue`. No pattern matches a system queue.
  Rights rights(std::string_view queue) const noexcept {
    if (administrator()) return Rights::all();
    if (queue.starts_with("_sys.")) return {};
    Rights out;
    const auto name = first_after(names_, queue);
    if (name != names_.begin() && (name - 1)->first == queue) out = (name - 1)->second;
    // Every prefix of `queue` sorts at or before it, and every text between the two starts with that prefix
    // too. So each search can continue with the prefix that `rest` shares with the nearest entry.
    for (std::string_view rest = queue;;) {
      const auto found = first_after(prefixes_, rest);
      if (found == prefixes_.begin()) return out;
      const auto& [text, rights] = *(found - 1);
      const auto differs = std::mismatch(text.begin(), text.end(), rest.begin(), rest.end()).first;
      auto common = static_cast<std::size_t>(differs - text.begin());
      if (common == text.size()) {
        out = out | rights;
        if (common == 0) return out;
        --common;
      }
      rest = rest.substr(0, common);
    }
  }

  /// Returns the first name or prefix after `queue` on which the user has a right. If the user has no right
  /// on `queue`, the same holds for every name in between.
  std::optional<std::string_view> next(std::string_view queue) const noexcept {
    const auto name = first_after(names_, queue);
    const auto prefix = first_after(prefixes_, queue);
    if (name == names_.end() && prefix == prefixes_.end()) return std::nullopt;
    if (prefix == prefixes_.end()) return name->first;
    if (name == names_.end()) return prefix->first;
    return std::min<std::string_view>(name->first, prefix->first);
  }

 private:
  using Granted = std::pair<std::string, Rights>;

  /// Returns the first entry that is greater than `text`.
  static std::vector<Granted>::const_iterator first_after(const std::vector<Granted>& list,
                                                          std::string_view text) noexcept {
    const auto before = [](std::string_view a, const Granted& b) { return a < b.first; };
    return std::upper_bound(list.begin(), list.end(), text, before);
  }

  engine::UserInfo info_;
  std::vector<Granted> names_;
  /// The patterns that end in `*`, without the `*`. Both lists are sorted.
  std::vector<Granted> prefixes_;
};

/// How far a peer can rely on its copy of the users.
enum class Freshness : std::uint8_t {
  /// The copy is missing, or may lack changes that this peer applied before it restarted.
  unknown,
  /// The copy has every change that this peer ever applied, but the leader may have newer ones.
  stale,
  current
};

/// All users. Principal 0, the owner of the data directory, is not a user and has every right.
/// **Thread** any; immutable.
class Permissions {
 public:
  using UserPointer = std::shared_ptr<const User>;
  /// An access key and its user. The views are valid as long as `user` is.
  struct UserAccessKey {
    UserPointer user;
    std::string_view id;
    std::string_view secret;
  };

  Permissions() = default;
  explicit Permissions(std::vector<engine::UserInfo> users) : freshness_(Freshness::current) {
    for (auto& user : users) by_name_.push_back(std::make_shared<const User>(std::move(user)));
    std::sort(by_name_.begin(), by_name_.end(),
              [](const auto& a, const auto& b) { return a->name() < b->name(); });
    by_principal_ = by_name_;
    std::sort(by_principal_.begin(), by_principal_.end(),
              [](const auto& a, const auto& b) { return a->principal() < b->principal(); });
    for (const UserPointer& user : by_name_) {
      for (const auto& key : user->info().row.access_keys) access_keys_.push_back({user, key.id, key.secret});
    }
    std::sort(access_keys_.begin(), access_keys_.end(),
              [](const auto& a, const auto& b) { return a.id < b.id; });
  }

  /// Returns a copy in which the user `name` is added or replaced by `now`, or removed if `now` is empty.
  Permissions with(std::string_view name, std::optional<engine::UserInfo> now) const {
    Permissions out = *this;
    if (const UserPointer former = find(name)) {
      out.by_name_.erase(position_of(out.by_name_, name, &User::name));
      out.by_principal_.erase(position_of(out.by_principal_, former->principal(), &User::principal));
      std::erase_if(out.access_keys_, [&](const UserAccessKey& key) { return key.user == former; });
    }
    if (!now) return out;
    const auto user = std::make_shared<const User>(std::move(*now));
    out.by_name_.insert(position_of(out.by_name_, user->name(), &User::name), user);
    out.by_principal_.insert(position_of(out.by_principal_, user->principal(), &User::principal), user);
    for (const auto& key : user->info().row.access_keys)
      out.access_keys_.insert(out.position_of_access_key(key.id), {user, key.id, key.secret});
    return out;
  }

  /// Whether logins and rights can be checked against this copy.
  bool are_known() const noexcept { return freshness_ != Freshness::unknown; }
  Freshness freshness() const noexcept { return freshness_; }
  void set_freshness(Freshness freshness) noexcept { freshness_ = freshness; }

  /// Returns null if there is no such user.
  UserPointer find(std::string_view name) const { return at(by_name_, name, &User::name); }
  UserPointer find(PrincipalId principal) const { return at(by_principal_, principal, &User::principal); }
  /// Returns nothing if no user has an access key with this id.
  std::optional<UserAccessKey> find_access_key(std::string_view id) const {
    const auto found = position_of_access_key(id);
    if (found == access_keys_.end() || found->id != id) return std::nullopt;
    return *found;
  }
  /// Returns all users, sorted by name.
  const std::vector<UserPointer>& users() const noexcept { return by_name_; }

  bool administrator(PrincipalId principal) const {
    if (principal.value == 0) return true;
    const UserPointer user = find(principal);
    return user != nullptr && user->administrator();
  }
  Rights rights(PrincipalId principal, std::string_view queue) const {
    if (principal.value == 0) return Rights::all();
    const UserPointer user = find(principal);
    return user == nullptr ? Rights() : user->rights(queue);
  }
  bool allowed(PrincipalId principal, Right right, std::string_view queue) const {
    return rights(principal, queue).has(right);
  }
  /// **Errors** permission_denied; the detail names the right and the queue.
  Error check(PrincipalId principal, Right right, std::string_view queue) const {
    return allowed(principal, right, queue) ? Error() : denied(right, queue);
  }
  static Error denied(Right right, std::string_view queue) {
    std::string detail = "the user lacks the ";
    detail.append(name_of(right)).append(" right on queue \"").append(queue).append("\"");
    return {errc::permission_denied, std::move(detail)};
  }

 private:
  using List = std::vector<UserPointer>;

  /// Returns the position at which a user with this key is, or would be inserted.
  template <class Key, class Member>
  static List::const_iterator position_of(const List& list, const Key& key, Member member) {
    return std::partition_point(list.begin(), list.end(),
                                [&](const UserPointer& user) { return (*user.*member)() < key; });
  }
  template <class Key, class Member>
  static UserPointer at(const List& list, const Key& key, Member member) {
    const auto found = position_of(list, key, member);
    return found != list.end() && ((**found).*member)() == key ? *found : nullptr;
  }
  std::vector<UserAccessKey>::const_iterator position_of_access_key(std::string_view id) const {
    return std::partition_point(access_keys_.begin(), access_keys_.end(),
                                [id](const UserAccessKey& key) { return key.id < id; });
  }

  Freshness freshness_ = Freshness::unknown;
  List by_name_;
  List by_principal_;
  /// Sorted by id.
  std::vector<UserAccessKey> access_keys_;
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
