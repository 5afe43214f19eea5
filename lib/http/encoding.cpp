#include "http/encoding.hpp"

#include <fmt/compile.h>
#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>

#include <array>
#include <cstdint>
#include <memory>
#include <random>
#include <stdexcept>

#include "http/xml_characters.hpp"
#include "os/net/tls_exit.hpp"

namespace peerq::http {
namespace {

unsigned byte_of(char c) noexcept { return static_cast<unsigned char>(c); }

const unsigned char* unsigned_data(std::string_view bytes) noexcept {
  // OpenSSL takes a null key to mean the previous key.
  return reinterpret_cast<const unsigned char*>(bytes.empty() ? "" : bytes.data());
}

/// The exception fails the request, and is logged.
void require_of_openssl(bool has_succeeded, const char* algorithm) {
  if (has_succeeded) return;
  ERR_clear_error();  // the thread's TLS connections would take these errors for theirs
  throw std::runtime_error(std::string("OpenSSL cannot compute ") + algorithm +
                           ": it is out of memory, or its configuration does not provide that algorithm");
}

void require_not_exiting(const os::OpenSslUse& openssl) {
  if (!openssl) throw std::runtime_error("OpenSSL has ended because the process is exiting");
}

/// Fetching an algorithm costs more than hashing a small message, so each thread keeps one of these.
class Digest {
 public:
  // MD5 serves only as a checksum, so it must be available on a system in FIPS mode too.
  explicit Digest(const char* name) : algorithm_(EVP_MD_fetch(nullptr, name, "-fips")) {
    require_of_openssl(algorithm_ != nullptr && context_ != nullptr, name);
  }

  std::string hex_of(std::string_view bytes) {
    std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
    unsigned size = 0;
    const bool done = EVP_DigestInit_ex2(context_.get(), algorithm_.get(), nullptr) == 1 &&
                      EVP_DigestUpdate(context_.get(), bytes.data(), bytes.size()) == 1 &&
                      EVP_DigestFinal_ex(context_.get(), digest.data(), &size) == 1;
    require_of_openssl(done, EVP_MD_get0_name(algorithm_.get()));
    return to_hex({reinterpret_cast<const char*>(digest.data()), size});
  }

 private:
  std::unique_ptr<EVP_MD, os::OpenSslDeleter<EVP_MD_free>> algorithm_;
  std::unique_ptr<EVP_MD_CTX, os::OpenSslDeleter<EVP_MD_CTX_free>> context_{EVP_MD_CTX_new()};
};

using MacContext = std::unique_ptr<EVP_MAC_CTX, os::OpenSslDeleter<EVP_MAC_CTX_free>>;

MacContext make_hmac_sha256_context() {
  const std::unique_ptr<EVP_MAC, void (*)(EVP_MAC*)> hmac(EVP_MAC_fetch(nullptr, "HMAC", nullptr),
                                                          EVP_MAC_free);
  require_of_openssl(hmac != nullptr, "HMAC-SHA256");
  MacContext context(EVP_MAC_CTX_new(hmac.get()));
  std::string digest = "SHA256";
  const std::array parameters = {OSSL_PARAM_construct_utf8_string(OSSL_MAC_PARAM_DIGEST, digest.data(), 0),
                                 OSSL_PARAM_construct_end()};
  const bool ready = context != nullptr && EVP_MAC_CTX_set_params(context.get(), parameters.data()) == 1;
  require_of_openssl(ready, "HMAC-SHA256");
  return context;
}

std::mt19937_64 make_seeded_generator() {
  std::random_device device;
  std::seed_seq seed{device(), device(), device(), device(), device(), device()};
  return std::mt19937_64(seed);
}

}  // namespace

std::string percent_encode(std::string_view bytes) {
  constexpr std::string_view digits = "0123456789ABCDEF";
  std::string text;
  text.reserve(bytes.size());
  for (const char c : bytes) {
    const bool is_alphanumeric = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
    if (is_alphanumeric || c == '-' || c == '.' || c == '_' || c == '~') {
      text += c;
    } else {
      text += {'%', digits[byte_of(c) >> 4], digits[byte_of(c) & 15]};
    }
  }
  return text;
}

std::string md5_hex(std::string_view bytes) {
  const os::OpenSslUse openssl;
  require_not_exiting(openssl);
  thread_local Digest digest("MD5");
  return digest.hex_of(bytes);
}

std::string sha256_hex(std::string_view bytes) {
  const os::OpenSslUse openssl;
  require_not_exiting(openssl);
  thread_local Digest digest("SHA256");
  return digest.hex_of(bytes);
}

std::string hmac_sha256(std::string_view key, std::string_view bytes) {
  const os::OpenSslUse openssl;
  require_not_exiting(openssl);
  thread_local const MacContext context = make_hmac_sha256_context();
  std::string mac(32, '\0');
  std::size_t size = 0;
  const bool done =
      EVP_MAC_init(context.get(), unsigned_data(key), key.size(), nullptr) == 1 &&
      EVP_MAC_update(context.get(), unsigned_data(bytes), bytes.size()) == 1 &&
      EVP_MAC_final(context.get(), reinterpret_cast<unsigned char*>(mac.data()), &size, mac.size()) == 1;
  require_of_openssl(done && size == mac.size(), "HMAC-SHA256");
  return mac;
}

bool equal_in_constant_time(std::string_view a, std::string_view b) noexcept {
  return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

std::size_t xml_character_length(std::string_view text) noexcept {
  const auto [code, length] = detail::first_character(text);
  return length == 0 || is_forbidden_control(text[0]) || code == 0xfffe || code == 0xffff ? 0 : length;
}

bool is_xml_text(std::string_view text) noexcept { return is_utf8(text) && has_only_xml_characters(text); }

std::string random_uuid() {
  thread_local std::mt19937_64 generator = make_seeded_generator();
  const std::uint64_t high = generator();
  const std::uint64_t low = generator();
  return fmt::format(FMT_COMPILE("{:08x}-{:04x}-4{:03x}-{:04x}-{:012x}"), high >> 32, high >> 16 & 0xffff,
                     high & 0xfff, 0x8000 | low >> 50, low & 0xffff'ffff'ffff);
}

}  // namespace peerq::http
