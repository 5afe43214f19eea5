#pragma once
// Authentication by password or by key. The only implementation uses libsodium (lib/adapters/security).
// **Source** docs/contributing/protocol.md, login.
#include "peerq/base/header_begin.ipp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "peerq/base/bytes.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/rights.hpp"
#include "peerq/base/unique_function.hpp"
#include "peerq/port/permissions.hpp"
#include "peerq/port/protocol.hpp"

namespace peerq::port {

/// Overwrites a secret with zeros, in a way that the compiler cannot optimise away.
inline void wipe(std::span<char> secret) noexcept {
  for (volatile char& byte : secret) byte = 0;
}

/// A password or a private key. It is wiped on destruction, and can be moved but not copied or printed.
class Secret {
 public:
  Secret() = default;
  explicit Secret(std::string_view text) : bytes_(text.begin(), text.end()) {}
  Secret(Secret&& other) noexcept : bytes_(std::exchange(other.bytes_, {})) {}
  Secret& operator=(Secret&& other) noexcept {
    wipe(bytes_);
    bytes_ = std::exchange(other.bytes_, {});
    return *this;
  }
  ~Secret() { wipe(bytes_); }

  /// **Ownership** the view refers to this object's memory. The caller must wipe any copies.
  std::string_view reveal() const noexcept { return {bytes_.data(), bytes_.size()}; }

  template <class Stream>
  friend Stream& operator<<(Stream&, const Secret&) = delete;

 private:
  std::vector<char> bytes_;
};

using Signature = std::array<std::byte, 64>;

/// The data signed in a key login. It makes the signature valid only for this user on this connection.
struct LoginContext {
  ClusterId cluster;
  Nonce client_nonce{};
  Nonce server_nonce{};
  std::string_view user;
  /// The connection's channel binding, if it has one (`PeerIdentity::channel_binding`).
  Bytes channel;
};

/// Builds the text to sign. Each part is prefixed with its size, so the boundaries are unambiguous.
inline std::string signed_text(std::initializer_list<Bytes> parts) {
  std::string out;
  for (const Bytes part : parts) {
    const auto size = static_cast<std::uint32_t>(part.size());
    for (int shift = 0; shift < 32; shift += 8) out.push_back(static_cast<char>(size >> shift & 0xff));
    out.append(as_text(part));
  }
  return out;
}

inline std::string login_text(const LoginContext& facts) {
  return signed_text({as_bytes("peerq login 1"), facts.cluster.bytes, facts.client_nonce, facts.server_nonce,
                      as_bytes(facts.user), facts.channel});
}

/// The data that a peer signs with the cluster key. Valid only for these two peers on this connection.
struct PeerLoginContext {
  ClusterId cluster;
  PeerId dialling;
  PeerId dialled;
  Nonce dialling_nonce{};
  Nonce dialled_nonce{};
  /// As in `LoginContext`.
  Bytes channel;
};

/// Each side signs a different text, so that a peer's own signature cannot be replayed to it.
enum class PeerSide : std::uint8_t { dialling, dialled };

inline std::string peer_text(const PeerLoginContext& facts, PeerSide signer) {
  const std::string_view name = signer == PeerSide::dialling ? "peerq peer 1 dials" : "peerq peer 1 answers";
  return signed_text({as_bytes(name), facts.cluster.bytes, std::as_bytes(std::span(&facts.dialling.value, 1)),
                      std::as_bytes(std::span(&facts.dialled.value, 1)), facts.dialling_nonce,
                      facts.dialled_nonce, facts.channel});
}

/// The key pair of a client or a cluster. **Thread** any.
class LoginKey {
 public:
  virtual ~LoginKey() = default;
  virtual const PublicKey& public_key() const noexcept = 0;
  virtual Signature sign(std::string_view text) const = 0;
};

/// Verifies passwords and signatures against stored credentials. **Thread** any.
class Credentials {
 public:
  virtual ~Credentials() = default;
  /// Returns the hash to store for a password, including its parameters. Takes about 50 ms and 32 MiB.
  /// **Errors** invalid_argument: the password is empty or longer than 1,024 bytes; limit_exceeded: out of
  /// memory.
  virtual Result<std::string> hash(const Secret& password) const = 0;
  /// Returns whether `password` matches `hash`. Without a hash it takes the same time and returns false.
  virtual bool is_password(const Secret& password, const std::string& hash) const = 0;
  /// Returns whether one of up to 4 keys signed `text`. The time does not depend on the number of keys.
  virtual bool is_signed(std::string_view text, std::string_view signature,
                         std::span<const PublicKey> keys) const = 0;
};

/// Authenticates clients for a server. Every invalid proof, and every unknown user, results in the same
/// `auth_failed` after the same amount of work, so the cause is not revealed. **Thread** any.
class Authenticator {
 public:
  using Answer = UniqueFunction<void(Result<PrincipalId>)>;

  /// Waits for the checks in progress. Queued requests are answered with `closed`.
  virtual ~Authenticator() = default;
  /// Calls `answer` once, from any thread, possibly before returning. `user` is the user that the client
  /// named, or null if there is none. Two passwords are checked at a time, and up to 64 more are queued.
  /// **Errors** auth_failed, auth_busy; auth_required: no proof was given.
  virtual void identify(std::shared_ptr<const User> user, const Login& login, const LoginContext& facts,
                        Answer answer) = 0;
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
