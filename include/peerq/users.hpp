#pragma once
// Users who connect to a node as clients: their credentials and rights.
#include "peerq/base/header_begin.ipp"

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/rights.hpp"

namespace peerq {

struct UserOptions {
  /// 1 to 1,024 bytes, or empty for no password login. The password is hashed in this process (Argon2id,
  /// about 50 ms), and only the hash is passed on and stored.
  std::string_view password = {};
  /// Up to 4 public keys, as returned by `create_login_key`.
  std::vector<std::string> keys = {};
  /// An administrator has every right, including managing users. A server needs none if its owner manages the
  /// users and the cluster.
  bool administrator = false;
};

/// Changes to a user. A field that is not set keeps its value. Only an administrator can make them, except
/// that users who logged in with their current password can replace it by another.
struct UserChanges {
  /// An empty password disables password login.
  std::optional<std::string_view> password = {};
  std::optional<std::vector<std::string>> keys = {};
  std::optional<bool> administrator = {};
  /// As in `RevokeOptions`, for a user who ceases to be an administrator.
  bool keep_subscriptions = false;
};

struct RevokeOptions {
  /// Takes away `receive` on a topic even if the user can still read a queue that is subscribed to it.
  bool keep_subscriptions = false;
};

struct UserDescription {
  std::string name = {};
  bool administrator = false;
  bool has_password = false;
  std::vector<std::string> keys = {};
  /// The granted rights, by queue name pattern.
  std::map<std::string, Rights> rights = {};
  /// The ids of the user's access keys, oldest first.
  std::vector<std::string> access_keys = {};
};

/// The credential with which an SQS client signs its requests as a user.
struct AccessKey {
  std::string id = {};
  std::string secret = {};
};

struct AccessKeyOptions {
  /// Up to 128 letters, digits and `-_.@+`. If empty, 20 upper-case letters and digits are generated.
  std::string id = {};
  /// 16 to 128 printable ASCII characters without spaces. If empty, 40 letters and digits are generated.
  /// Signatures cannot be checked with a hash, so the secret is stored as it is, in backups too.
  std::string secret = {};
};

struct ListUsersOptions {
  /// Lists only names after this one. A page may be short; only an empty page marks the end.
  std::string after = {};
  /// 1 to 1,000.
  std::size_t max_users = limits::page_max;
};

/// Creates an Ed25519 key pair for a client. Writes the private key to a new file that only this system user
/// can read, and returns the public key as text for `UserOptions::keys`.
/// **Errors** invalid_argument: the file exists or cannot be created.
PEERQ_API Result<std::string> create_login_key(const std::string& path);
/// Returns the public key of a private key file.
/// **Errors** invalid_argument; config_insecure: the file is not protected as docs/manual/node/users.md
/// describes.
PEERQ_API Result<std::string> public_key_of(const std::string& path);

}  // namespace peerq

#include "peerq/base/header_end.ipp"
