#pragma once
// Keys of clients: Ed25519 pairs, and the files that hold them (docs/contributing/protocol.md, login). A key
// file has mode 0600 and two lines: "peerq key 1", and the 32-byte seed in base64url without padding (43
// characters). Public keys use the same encoding.

#include <sys/types.h>

#include <memory>
#include <string>
#include <string_view>

#include "peerq/base/result.hpp"
#include "peerq/port/credentials.hpp"

namespace peerq::security {

/// Checks that others than `user` and root can neither read nor change the open file.
/// **Errors** invalid_argument, config_insecure.
Error check_key_file_access(const std::string& path, int file, uid_t user);

/// The text of a key file with a new pair.
port::Secret new_key_text();
/// Returns null unless the text is that of a key file.
std::unique_ptr<port::LoginKey> parse_key_text(std::string_view text);

/// A new pair, in memory only.
std::unique_ptr<port::LoginKey> generate_login_key();

/// A new pair in a new file, which only its owner can read. **Durable** on return.
/// **Errors** invalid_argument: the file exists, or cannot be made.
Result<PublicKey> create_key_file(const std::string& path);

/// Also reads the cluster key of a credentials file.
/// **Errors** invalid_argument: there is no such file, or no key in it; config_insecure: others than this
/// user can read it, or change it.
Result<std::unique_ptr<port::LoginKey>> read_key_file(const std::string& path);

/// 43 characters of base64url.
std::string to_string(const PublicKey& key);
/// **Errors** invalid_argument.
Result<PublicKey> parse_public_key(std::string_view text);

}  // namespace peerq::security
