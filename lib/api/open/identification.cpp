#include "api/open/identification.hpp"

#include <utility>

#include "adapters/security/login_key.hpp"
#include "peerq/base/credentials_file.hpp"

namespace peerq::detail {

namespace {

using port::LoginMethod;
using remote::Handshake;
using remote::Identification;

/// Sends no credentials: the server relies on the identity that the transport reports.
class ByTransport final : public Identification {
 public:
  explicit ByTransport(std::string_view name) : name_(name) {}

  Result<port::Login> login(const Handshake&, const port::PeerIdentity&) const override {
    return port::Login{.user = name_, .proof = {}};
  }

 private:
  const std::string name_;
};

class ByPassword final : public Identification {
 public:
  ByPassword(std::string user, std::string_view password, bool insecure)
      : user_(std::move(user)), password_(password), insecure_(insecure) {}

  Result<port::Login> login(const Handshake&, const port::PeerIdentity& server) const override {
    if (!server.is_private && !insecure_) {
      return Error(errc::config_insecure, "the password would be sent unencrypted to " + server.address +
                                              "; use tls:// or a key, or set `insecure`");
    }
    return port::Login{
        .method = LoginMethod::password, .user = user_, .proof = std::string(password_.reveal())};
  }

 private:
  const std::string user_;
  const port::Secret password_;
  const bool insecure_;
};

class ByKey final : public Identification {
 public:
  ByKey(std::string user, std::unique_ptr<port::LoginKey> key)
      : user_(std::move(user)), key_(std::move(key)) {}

  Result<port::Login> login(const Handshake& handshake, const port::PeerIdentity& server) const override {
    if (user_ == credentials_login && !server.channel_binding)
      return Error(errc::config_insecure,
                   "`credentials_file` logs in only over tls://; use the peer's own address");
    const port::Signature proof = key_->sign(port::login_text(login_context_of(handshake, user_, server)));
    return port::Login{.method = LoginMethod::key, .user = user_, .proof = std::string(as_text(proof))};
  }

 private:
  const std::string user_;
  const std::unique_ptr<port::LoginKey> key_;
};

}  // namespace

port::LoginContext login_context_of(const Handshake& handshake, std::string_view user,
                                    const port::PeerIdentity& other) {
  return {.cluster = handshake.greeting.cluster,
          .client_nonce = handshake.hello.nonce,
          .server_nonce = handshake.greeting.nonce,
          .user = user,
          .channel = other.channel_binding ? Bytes(*other.channel_binding) : Bytes()};
}

std::shared_ptr<const Identification> identification_by_transport(std::string_view name) {
  return std::make_shared<ByTransport>(name);
}

Result<std::shared_ptr<const Identification>> make_identification(const Credentials& credentials) {
  const bool has_password = !credentials.password.empty();
  const bool has_key = !credentials.key_file.empty();
  if (has_password && has_key)
    return Error(errc::invalid_argument,
                 "the credentials have both a password and a `key_file`; use only one of them");
  if (credentials.user.empty() && (has_password || has_key))
    return Error(errc::invalid_argument, "the credentials have a password or a `key_file`, but no user");
  if (!credentials.user.empty() && !has_password && !has_key)
    return Error(errc::invalid_argument,
                 "the credentials have a user, but neither a password nor a `key_file`");
  if (has_password) {
    return std::shared_ptr<const Identification>(
        std::make_shared<ByPassword>(credentials.user, credentials.password, credentials.insecure));
  }
  if (!has_key) return identification_by_transport({});
  auto key = security::read_key_file(credentials.key_file);
  if (!key) return std::move(key).error();
  return std::shared_ptr<const Identification>(std::make_shared<ByKey>(credentials.user, std::move(*key)));
}

}  // namespace peerq::detail
