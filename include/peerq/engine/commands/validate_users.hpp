#pragma once
// Validates user names, password hashes, access keys and the patterns of grants.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <string>
#include <string_view>

#include "peerq/base/errc.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/base/rights.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/validate.hpp"

namespace peerq::engine {
inline namespace v1 {

namespace detail {

/// Consumes `label` and the number after it from the front of `text`. Returns false if either is missing.
inline bool take_number(std::string_view& text, std::string_view label, std::uint32_t& number) {
  if (!text.starts_with(label)) return false;
  text.remove_prefix(label.size());
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc()) return false;
  text.remove_prefix(static_cast<std::size_t>(end - text.data()));
  return true;
}

}  // namespace detail

/// Accepts a queue name, a prefix followed by `*`, or `*` alone. **Errors** invalid_argument.
inline Error validate_pattern(std::string_view pattern) {
  std::string_view name = pattern;
  const bool open = name.ends_with('*');
  if (open) name.remove_suffix(1);
  if (open && name.empty()) return {};
  if (validate_name(name).code == errc::ok) return {};
  return {errc::invalid_argument,
          "pattern " + in_quotes(pattern) +
              " is not valid; use a queue name, a prefix followed by * (such as orders.*), or * alone"};
}

/// Accepts an encoded Argon2id hash: `$argon2id$v=19$m=<KiB>,t=<passes>,p=1$<salt>$<hash>`. Its parameters
/// set the cost of every password check, so they are limited.
/// **Errors** invalid_argument; the detail never includes the hash.
inline Error validate_password_hash(std::string_view text) {
  Error wrong(errc::invalid_argument,
              "the password hash is not in Argon2id format, or its cost exceeds the limits");
  const bool printable =
      text.find_first_not_of("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/$=,") ==
      std::string_view::npos;
  if (text.size() > limits::password_hash_size_max || !printable) return wrong;
  std::uint32_t memory = 0;
  std::uint32_t passes = 0;
  std::uint32_t lanes = 0;
  const bool good = detail::take_number(text, "$argon2id$v=19$m=", memory) &&
                    detail::take_number(text, ",t=", passes) && detail::take_number(text, ",p=", lanes);
  if (!good || memory > limits::password_memory_kib_max || passes > limits::password_passes_max || lanes != 1)
    return wrong;
  return text.starts_with('$') && text.size() > 2 ? Error() : wrong;
}

/// **Errors** invalid_name, invalid_argument.
inline Error validate(const PutUser& put) {
  if (Error error = validate_name(put.name); error.code != errc::ok) return error;
  if (put.password && !put.password->empty()) {
    if (Error error = validate_password_hash(*put.password); error.code != errc::ok) return error;
  }
  if (!put.keys || put.keys->size() <= limits::user_keys_max) return {};
  return out_of_range("the number of a user's keys", put.keys->size(), 0, limits::user_keys_max);
}

/// An id has no character that separates the parts of a signature's credential.
/// **Errors** invalid_argument; the detail includes neither the secret nor the id, which may be a misplaced
/// secret.
inline Error validate(const AddAccessKey& add) {
  constexpr std::string_view id_characters =
      "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_.@+";
  if (add.id.empty() || add.id.size() > limits::access_key_id_size_max ||
      add.id.find_first_not_of(id_characters) != std::string_view::npos) {
    return {errc::invalid_argument, "the id of an access key must be 1 to " +
                                        std::to_string(limits::access_key_id_size_max) +
                                        " letters, digits or characters of -_.@+"};
  }
  const auto is_printable = [](char character) { return character > ' ' && character <= '~'; };
  if (add.secret.empty() || add.secret.size() > limits::access_key_secret_size_max ||
      !std::all_of(add.secret.begin(), add.secret.end(), is_printable)) {
    return {errc::invalid_argument, "the secret of an access key must be 1 to " +
                                        std::to_string(limits::access_key_secret_size_max) +
                                        " printable ASCII characters without spaces"};
  }
  return {};
}

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
