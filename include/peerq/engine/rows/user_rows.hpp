#pragma once
// The catalog's users, with their credentials and rights.
#include "peerq/base/header_begin.ipp"

#include <compare>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

#include "peerq/base/ids.hpp"
#include "peerq/base/rights.hpp"
#include "peerq/base/time.hpp"
#include "peerq/engine/rows/rows.hpp"

namespace peerq::engine {
inline namespace v1 {

/// An access key. Its id is unique among all users.
struct StoredAccessKey {
  std::string id;
  /// Stored as it is, because checking a signature needs it. It must never be shown or logged.
  std::string secret;

  friend bool operator==(const StoredAccessKey&, const StoredAccessKey&) = default;
};

/// A user, by name.
struct UserRow {
  using Key = TextKey;
  static constexpr TableId table = TableId::users;

  /// Never reused, so the sessions and receipts of a removed user match no other user.
  PrincipalId principal;
  /// An administrator has every right and can manage users.
  bool administrator = false;
  /// The encoded Argon2id parameters, salt and hash; empty disables password login.
  std::string password;
  std::vector<PublicKey> keys;
  WallTime created;
  /// The number of this user's `UserRightRow`s.
  std::uint32_t patterns = 0;
  /// Oldest first. A row without any has the layout of the versions that do not know them.
  std::vector<StoredAccessKey> access_keys;

  /// Returns null if the user has no access key with this id.
  const StoredAccessKey* find_access_key(std::string_view id) const noexcept {
    for (const StoredAccessKey& key : access_keys) {
      if (key.id == id) return &key;
    }
    return nullptr;
  }

  friend bool operator==(const UserRow&, const UserRow&) = default;
  static void layout(auto& archive, auto& row) {
    archive.field(row.principal);
    archive.field(row.administrator);
    archive.text(row.password);
    detail::layout_size(archive, row.keys, sizeof(PublicKey));
    for (auto& key : row.keys) {
      for (auto& byte : key) archive.field(byte);
    }
    archive.field(row.created);
    archive.field(row.patterns);
    if (!archive.more(!row.access_keys.empty())) return;
    auto access_key_count = static_cast<std::uint8_t>(row.access_keys.size());
    archive.field(access_key_count);
    if constexpr (std::remove_reference_t<decltype(archive)>::reading) {
      if (access_key_count == 0) archive.refuse();
      row.access_keys.resize(access_key_count);
    }
    for (auto& key : row.access_keys) {
      archive.text(key.id);
      archive.text(key.secret);
    }
  }
};

/// A user's rights on the queues that match one pattern.
struct UserRightRow {
  struct Key {
    PrincipalId principal;
    std::string pattern;
    friend auto operator<=>(const Key&, const Key&) = default;
    static void layout(auto& archive, auto& key) {
      archive.field(key.principal);
      archive.rest(key.pattern);
    }
  };
  static constexpr TableId table = TableId::user_rights;

  Rights rights;

  friend bool operator==(const UserRightRow&, const UserRightRow&) = default;
  static void layout(auto& archive, auto& row) {
    std::uint8_t bits = row.rights.bits();
    archive.field(bits);
    if constexpr (std::remove_reference_t<decltype(archive)>::reading) row.rights = Rights::of_bits(bits);
  }
};

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
