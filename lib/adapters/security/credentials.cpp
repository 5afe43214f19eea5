#include "adapters/security/credentials.hpp"

#include <fmt/format.h>
#include <sodium.h>

#include "peerq/base/assert.hpp"
#include "peerq/base/limits.hpp"

namespace peerq::security {

namespace {

// Above the least that OWASP asks for (19 MiB and 2 passes), and little enough for two at once in a process
// with a budget of 64 MiB. A user keeps those with which his password was set.
constexpr unsigned long long passes = 3;
constexpr std::size_t memory_kib = 32 * 1024;
static_assert(passes <= limits::password_passes_max && memory_kib <= limits::password_memory_kib_max);
static_assert(limits::password_hash_size_max == crypto_pwhash_STRBYTES - 1);

const unsigned char* raw_bytes(const void* bytes) noexcept {
  return static_cast<const unsigned char*>(bytes);
}

/// Work for those who have no hash: no password has this one.
std::string hash_of_nobody() {
  return fmt::format("$argon2id$v=19$m={},t={},p=1${}${}", memory_kib, passes, std::string(22, 'A'),
                     std::string(43, 'A'));
}

class SodiumCredentials final : public port::Credentials {
 public:
  Result<std::string> hash(const port::Secret& password) const override {
    const auto text = password.reveal();
    if (text.empty() || text.size() > limits::password_size_max) {
      return Error(errc::invalid_argument, fmt::format("the password has {} bytes; it must have 1 to {}",
                                                       text.size(), limits::password_size_max));
    }
    std::array<char, crypto_pwhash_STRBYTES> out{};
    if (crypto_pwhash_str_alg(out.data(), text.data(), text.size(), passes, memory_kib * 1024,
                              crypto_pwhash_ALG_ARGON2ID13) != 0) {
      return Error(errc::limit_exceeded,
                   fmt::format("cannot allocate {} MiB to hash the password", memory_kib / 1024));
    }
    return std::string(out.data());
  }

  bool is_password(const port::Secret& password, const std::string& hash) const override {
    auto text = password.reveal();
    const bool possible = !hash.empty() && !text.empty() && text.size() <= limits::password_size_max;
    if (!possible) text = text.substr(0, limits::password_size_max);
    if (text.empty()) text = "";  // libsodium takes no null pointer
    const std::string& compared = hash.empty() ? hash_of_nobody_ : hash;
    return crypto_pwhash_str_verify(compared.c_str(), text.data(), text.size()) == 0 && possible;
  }

  bool is_signed(std::string_view text, std::string_view signature,
                 std::span<const PublicKey> keys) const override {
    if (signature.size() != crypto_sign_BYTES) return false;
    bool found = false;
    for (std::size_t i = 0; i < limits::user_keys_max; ++i) {
      const PublicKey& key = i < keys.size() ? keys[i] : nobody_;
      const bool good = crypto_sign_verify_detached(raw_bytes(signature.data()), raw_bytes(text.data()),
                                                    text.size(), raw_bytes(key.data())) == 0;
      found = found || (good && i < keys.size());
    }
    return found;
  }

 private:
  /// A key whose private half was forgotten.
  static PublicKey forgotten_key() {
    PEERQ_ASSERT(sodium_init() >= 0);
    PublicKey key{};
    std::array<unsigned char, crypto_sign_SECRETKEYBYTES> secret{};
    crypto_sign_keypair(reinterpret_cast<unsigned char*>(key.data()), secret.data());
    sodium_memzero(secret.data(), secret.size());
    return key;
  }

  const PublicKey nobody_ = forgotten_key();
  /// Not a static of the program: its end would take it from a thread that still compares.
  const std::string hash_of_nobody_ = hash_of_nobody();
};

}  // namespace

std::unique_ptr<port::Credentials> make_credentials() { return std::make_unique<SodiumCredentials>(); }

}  // namespace peerq::security
