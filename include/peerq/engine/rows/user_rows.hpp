#pragma once
// What the catalog knows of users: how they prove who they are, and what they may do.

#include <compare>
#include <string>
#include <type_traits>
#include <vector>

#include "peerq/base/ids.hpp"
#include "peerq/base/rights.hpp"
#include "peerq/base/time.hpp"
#include "peerq/engine/rows/rows.hpp"

namespace peerq::engine {
inline namespace v1 {

/// A user, by name.
struct UserRow {
  using Key = TextKey;
  static constexpr TableId table = TableId::users;
  static constexpr bool dense = false;

  /// Never given a second time, so that sessions and receipts of a removed user bind to nobody.
  PrincipalId principal;
  /// May do everything, with users too.
  bool administrator = false;
  /// Argon2id's text of parameters, salt and hash; empty = no password opens.
  std::string password;
  std::vector<PublicKey> keys;
  WallTime created;
  /// How many UserRightRows there are.
  std::uint32_t patterns = 0;

  friend bool operator==(const UserRow&, const UserRow&) = default;
  static void layout(auto& archive, auto& row) {
    archive.field(row.principal);
    archive.field(row.administrator);
    archive.text(row.password);
    auto count = static_cast<std::uint32_t>(row.keys.size());
    archive.field(count);
    if constexpr (std::remove_reference_t<decltype(archive)>::reading) {
      if (count > archive.remaining() / sizeof(PublicKey)) count = 0;  // then bytes are left over: refused
      row.keys.resize(count);
    }
    for (auto& key : row.keys) {
      for (auto& byte : key) archive.field(byte);
    }
    archive.field(row.created);
    archive.field(row.patterns);
  }
};

/// What a user may do to the queues of one pattern.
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
  static constexpr bool dense = false;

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
