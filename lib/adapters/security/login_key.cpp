#include "adapters/security/login_key.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <sodium.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>

#include "os/descriptor.hpp"
#include "os/descriptors.hpp"
#include "os/parsing.hpp"
#include "os/resource_limits.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/base/credentials_file.hpp"
#include "peerq/base/encoding.hpp"
#include "peerq/base/input.hpp"
#include "peerq/base/secret_file.hpp"

namespace peerq::security {

namespace {

// A key file has two lines: this one, and the seed of the key pair.
constexpr std::string_view first_line = "peerq key 1\n";
constexpr int key_variant = sodium_base64_VARIANT_URLSAFE_NO_PADDING;
constexpr std::size_t key_text_size = sodium_base64_ENCODED_LEN(32, key_variant) - 1;
constexpr std::size_t file_size = first_line.size() + key_text_size + 1;
static_assert(crypto_sign_SEEDBYTES == 32 && sizeof(PublicKey) == crypto_sign_PUBLICKEYBYTES);

using Seed = std::array<unsigned char, crypto_sign_SEEDBYTES>;

class SodiumKey final : public port::LoginKey {
 public:
  /// Wipes the seed.
  explicit SodiumKey(Seed& seed) {
    PEERQ_ASSERT(sodium_init() >= 0);
    crypto_sign_seed_keypair(reinterpret_cast<unsigned char*>(public_.data()), secret_.data(), seed.data());
    sodium_memzero(seed.data(), seed.size());
  }
  ~SodiumKey() override { sodium_memzero(secret_.data(), secret_.size()); }
  SodiumKey(const SodiumKey&) = delete;
  SodiumKey& operator=(const SodiumKey&) = delete;

  const PublicKey& public_key() const noexcept override { return public_; }
  port::Signature sign(std::string_view text) const override {
    port::Signature out{};
    static_assert(sizeof(out) == crypto_sign_BYTES);
    crypto_sign_detached(reinterpret_cast<unsigned char*>(out.data()), nullptr,
                         reinterpret_cast<const unsigned char*>(text.data()), text.size(), secret_.data());
    return out;
  }

 private:
  PublicKey public_{};
  std::array<unsigned char, crypto_sign_SECRETKEYBYTES> secret_{};
};

Seed new_seed() {
  PEERQ_ASSERT(sodium_init() >= 0);
  Seed seed{};
  randombytes_buf(seed.data(), seed.size());
  return seed;
}

/// False when the text is not 32 bytes in base64url.
bool decode(std::string_view text, unsigned char* out) {
  std::size_t size = 0;
  // libsodium 1.0.18 takes every byte beyond ASCII for the last digit of the alphabet.
  return text.size() == key_text_size &&
         std::ranges::all_of(text, [](unsigned char c) { return c < 0x80; }) &&
         sodium_base642bin(out, 32, text.data(), text.size(), nullptr, &size, nullptr, key_variant) == 0 &&
         size == 32;
}

Error system_error(const std::string& path, std::string_view what) {
  const int code = errno;
  return {os::is_resource_error(code) ? errc::limit_exceeded : errc::invalid_argument,
          fmt::format("{}: {}: {}", path, what, os::error_text(code))};
}

std::string_view without_blanks(std::string_view text) { return os::trimmed(text, " \t\r\n"); }

/// Editors and secret stores add a byte-order mark, spaces and blank lines, and change or drop line ends.
bool decode_key_file(std::string_view text, Seed& seed) {
  text = without_blanks(detail::without_byte_order_mark(text));
  const std::size_t end = text.find_last_of(" \t\r\n");
  return end != text.npos && without_blanks(text.substr(0, end)) == without_blanks(first_line) &&
         decode(text.substr(end + 1), seed.data());
}

}  // namespace

Error check_key_file_access(const std::string& path, int file, uid_t user) {
  struct stat status{};
  if (fstat(file, &status) != 0) return system_error(path, "cannot be read");
  if (!S_ISREG(status.st_mode)) return {errc::invalid_argument, path + " is not a regular file"};
  const bool own = status.st_uid == user;
  if (!own && status.st_uid != 0) {
    return {errc::config_insecure, fmt::format("{} belongs to user {}; it must belong to user {} or to root",
                                               path, status.st_uid, user)};
  }
  if (detail::input::is_private_mode(status.st_mode, own) || detail::input::is_mounted_secret(path))
    return {};
  if (!own) {  // Mode 600 would make the file unreadable for this process.
    return {errc::config_insecure,
            fmt::format("{} belongs to root and has mode {:04o}, so other users have access; "
                        "run chgrp {} and chmod 440 on it",
                        path, status.st_mode & 07777, getegid())};
  }
  return {errc::config_insecure,
          fmt::format("{} has mode {:04o}, so other users have access; run chmod 600 on it, or chmod 440 to "
                      "let its group read it",
                      path, status.st_mode & 07777)};
}

port::Secret new_key_text() {
  Seed seed = new_seed();
  std::array<char, file_size> text{};
  std::memcpy(text.data(), first_line.data(), first_line.size());
  sodium_bin2base64(text.data() + first_line.size(), key_text_size + 1, seed.data(), seed.size(),
                    key_variant);
  text.back() = '\n';
  port::Secret secret(std::string_view(text.data(), text.size()));
  port::wipe(text);
  sodium_memzero(seed.data(), seed.size());
  return secret;
}

std::unique_ptr<port::LoginKey> parse_key_text(std::string_view text) {
  Seed seed{};
  if (!decode_key_file(text, seed)) return nullptr;
  return std::make_unique<SodiumKey>(seed);
}

std::unique_ptr<port::LoginKey> generate_login_key() {
  Seed seed = new_seed();
  return std::make_unique<SodiumKey>(seed);
}

Result<PublicKey> create_key_file(const std::string& path) {
  os::reserve_standard_descriptors();  // not `open_file`, which would give root's key to the directory's
                                       // owner
  const os::Descriptor file{::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600)};
  if (!file) return system_error(path, "cannot be created");
  const port::Secret text = new_key_text();
  const ssize_t size = write(file.number(), text.reveal().data(), file_size);
  if (size >= 0 && size != static_cast<ssize_t>(file_size)) errno = ENOSPC;  // a part of it
  const bool written = size == static_cast<ssize_t>(file_size) && fsync(file.number()) == 0;
  if (written) return parse_key_text(text.reveal())->public_key();
  Error error = system_error(path, "cannot be written");
  unlink(path.c_str());
  return error;
}

Result<std::unique_ptr<port::LoginKey>> read_key_file(const std::string& path) {
  if (detail::is_credentials_file(path)) {
    const auto credentials = detail::read_credentials_file(path);
    if (!credentials) return credentials.error();
    return parse_key_text(credentials->cluster_key);
  }
  const os::Descriptor file{os::open_file(path, O_RDONLY)};
  if (!file) return system_error(path, "cannot be read");
  if (Error error = check_key_file_access(path, file.number(), geteuid()); error.code != errc::ok)
    return error;
  std::array<char, 1'024> text{};
  const ssize_t size = read(file.number(), text.data(), text.size());
  if (size < 0) return system_error(path, "cannot be read");
  const std::string_view all(text.data(), static_cast<std::size_t>(size));
  auto key = all.size() < text.size() ? parse_key_text(all) : nullptr;
  const std::string problem = key == nullptr ? detail::text_file_problem(all) : "";
  port::wipe(text);
  if (!problem.empty()) return Error(errc::invalid_argument, path + " is not a peerq key file: " + problem);
  if (key == nullptr) {
    return Error(errc::invalid_argument,
                 path +
                     " is not a peerq key file, which is UTF-8 text with the line \"peerq key 1\" and a line "
                     "of 43 characters; `peerq user key FILE` creates one");
  }
  return key;
}

std::string to_string(const PublicKey& key) {
  std::string out(key_text_size + 1, '\0');
  sodium_bin2base64(out.data(), out.size(), reinterpret_cast<const unsigned char*>(key.data()), key.size(),
                    key_variant);
  out.resize(key_text_size);
  return out;
}

Result<PublicKey> parse_public_key(std::string_view text) {
  PublicKey key{};
  if (decode(without_blanks(text), reinterpret_cast<unsigned char*>(key.data()))) return key;
  return Error(errc::invalid_argument, "a public key must be 43 characters of A-Z, a-z, 0-9, '-' and '_'");
}

}  // namespace peerq::security
