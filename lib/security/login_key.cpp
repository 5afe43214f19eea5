#include "security/login_key.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <sodium.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <optional>

#include "os/descriptors.hpp"
#include "os/resource_limits.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::security {

namespace {

// The file: a line that says what it is, and a line with the seed of the pair.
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
  return text.size() == key_text_size &&
         sodium_base642bin(out, 32, text.data(), text.size(), nullptr, &size, nullptr, key_variant) == 0 &&
         size == 32;
}

struct KeyFile {
  int number = -1;
  ~KeyFile() {
    if (number >= 0) close(number);
  }
};

Error system_error(const std::string& path, std::string_view what) {
  const int code = errno;
  return {os::is_resource_error(code) ? errc::limit_exceeded : errc::invalid_argument,
          fmt::format("{}: {}: {}", path, what, os::error_text(code))};
}

/// Nobody else may read it, or put another key there.
Error check_owner(const std::string& path, int file) {
  struct stat facts {};
  if (fstat(file, &facts) != 0) return system_error(path, "cannot be read");
  if (!S_ISREG(facts.st_mode)) return {errc::invalid_argument, path + ": is no file"};
  if (facts.st_uid != geteuid()) {
    return {errc::config_insecure,
            fmt::format("{} belongs to user {}, must be this user's", path, facts.st_uid)};
  }
  if ((facts.st_mode & 077) == 0) return {};
  return {errc::config_insecure,
          fmt::format("{} has mode {:04o}, others can use it; chmod 600", path, facts.st_mode & 07777)};
}

}  // namespace

std::unique_ptr<port::LoginKey> generate_login_key() {
  Seed seed = new_seed();
  return std::make_unique<SodiumKey>(seed);
}

Result<PublicKey> create_key_file(const std::string& path) {
  const KeyFile file{os::open_file(path, O_WRONLY | O_CREAT | O_EXCL)};
  if (file.number < 0) return system_error(path, "cannot be created");
  Seed seed = new_seed();
  std::array<char, file_size + 1> text{};
  std::memcpy(text.data(), first_line.data(), first_line.size());
  sodium_bin2base64(text.data() + first_line.size(), key_text_size + 1, seed.data(), seed.size(),
                    key_variant);
  text[file_size - 1] = '\n';
  const ssize_t size = write(file.number, text.data(), file_size);
  if (size >= 0 && size != static_cast<ssize_t>(file_size)) errno = ENOSPC;  // a part of it
  const bool written = size == static_cast<ssize_t>(file_size) && fsync(file.number) == 0;
  Error error = written ? Error() : system_error(path, "cannot be written");
  port::wipe(text);
  const PublicKey key = SodiumKey(seed).public_key();
  if (written) return key;
  unlink(path.c_str());
  return error;
}

Result<std::unique_ptr<port::LoginKey>> read_key_file(const std::string& path) {
  const KeyFile file{os::open_file(path, O_RDONLY)};
  if (file.number < 0) return system_error(path, "cannot be read");
  if (Error error = check_owner(path, file.number); error.code != errc::ok) return error;
  std::array<char, file_size + 1> text{};
  const ssize_t size = read(file.number, text.data(), text.size());
  const std::string_view all(text.data(), size > 0 ? static_cast<std::size_t>(size) : 0);
  Seed seed{};
  const bool good = all.size() == file_size && all.starts_with(first_line) && all.ends_with('\n') &&
                    decode(all.substr(first_line.size(), key_text_size), seed.data());
  port::wipe(text);
  if (!good) return Error(errc::invalid_argument, path + ": no key of this version is in it");
  return std::unique_ptr<port::LoginKey>(std::make_unique<SodiumKey>(seed));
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
  if (decode(text, reinterpret_cast<unsigned char*>(key.data()))) return key;
  return Error(errc::invalid_argument, "a public key has 43 characters, A-Z a-z 0-9 - and _");
}

}  // namespace peerq::security
