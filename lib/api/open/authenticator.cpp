#include "api/open/authenticator.hpp"

#include <unistd.h>

#include <atomic>
#include <map>
#include <mutex>
#include <string>
#include <utility>

#include "adapters/security/authenticator.hpp"
#include "adapters/security/credentials.hpp"
#include "api/open/cluster_credentials.hpp"
#include "api/open/identification.hpp"
#include "peerq/base/credentials_file.hpp"
#include "peerq/base/limits.hpp"

namespace peerq::detail {

namespace {

using port::LoginMethod;

constexpr PrincipalId owner_id{0};

/// Not a refusal: the client keeps its calls and tries its other addresses.
Error users_unknown() {
  return {errc::unreachable, "this peer cannot check logins until it has caught up with a leader"};
}

/// A peer that is behind may not know of a new user, password or key, so its rejection is not final.
Result<PrincipalId> verdict(Result<PrincipalId> principal, port::Freshness freshness) {
  if (principal || principal.error().code != errc::auth_failed || freshness == port::Freshness::current)
    return principal;
  return Error(errc::unreachable, "the login does not match this peer's users, which may be out of date");
}

Result<remote::AcceptedLogin> with_principal(remote::AcceptedLogin login,
                                             const Result<PrincipalId>& principal) {
  if (!principal) return principal.error();
  login.principal = *principal;
  return login;
}

/// The key of the user that made a signature which has been accepted.
PublicKey signing_key(const port::User& user, std::string_view text, std::string_view signature) {
  const std::vector<PublicKey>& keys = user.info().row.keys;
  for (const PublicKey& key : std::span(keys).first(keys.size() - 1)) {
    if (security::make_credentials()->is_signed(text, signature, std::span(&key, 1))) return key;
  }
  return keys.back();
}

/// Keeps a host that sends wrong passwords from filling the queue of password checks. It locks nobody out,
/// because the clients behind a load balancer share one address. **Thread** any.
class PasswordAdmission {
 public:
  /// Each pending check of a host holds a reference, so the host is forgotten when its last check ends.
  struct Host {
    std::atomic<bool> has_failed = false;
  };

  /// Returns null if the client must try again later.
  std::shared_ptr<Host> admit(const port::PeerIdentity& client) {
    const std::string name =
        client.uid ? std::to_string(*client.uid) : client.address.substr(0, client.address.rfind(':'));
    const std::lock_guard lock(mutex_);
    std::erase_if(hosts_, [](const auto& entry) { return entry.second.expired(); });
    std::weak_ptr<Host>& known = hosts_[name];
    std::shared_ptr<Host> host = known.lock();
    if (host == nullptr) {
      host = std::make_shared<Host>();
      known = host;
    }
    if (host->has_failed && host.use_count() > checks_after_failure_max) return nullptr;
    return host;
  }

 private:
  static constexpr long checks_after_failure_max = limits::password_checks_waiting_max / 4;

  std::mutex mutex_;
  std::map<std::string, std::weak_ptr<Host>> hosts_;
};

/// Denies by default: only this process and this system user need no login, unless the server is insecure. A
/// client certificate counts as a login, except the one that the peers share in a credentials file.
class ClientAuthenticator final : public remote::ClientAuthenticator {
 public:
  ClientAuthenticator(std::shared_ptr<node::Service> service, bool insecure,
                      std::unique_ptr<port::Authenticator> authenticator)
      : service_(std::move(service)), authenticator_(std::move(authenticator)), insecure_(insecure) {}

  void identify(const remote::Handshake& handshake, const port::Login& login,
                const port::PeerIdentity& client, Answer answer) override {
    if (login.method == LoginMethod::none) return answer(with_principal({}, by_transport(client)));
    if (login.method == LoginMethod::password && !client.is_private && !insecure_) {
      return answer(
          Error(errc::config_insecure,
                "the server does not accept passwords over an unencrypted connection; use tls:// or a key"));
    }
    const auto users = service_->permissions();
    if (!users->are_known()) return answer(users_unknown());
    std::shared_ptr<PasswordAdmission::Host> host;
    if (login.method == LoginMethod::password) {
      host = admission_.admit(client);
      if (host == nullptr)
        return answer(Error(errc::auth_busy,
                            "this address has sent a wrong password, and many of its logins are waiting"));
    }
    const auto user = users->find(login.user);
    const port::LoginContext context = login_context_of(handshake, login.user, client);
    const bool is_key = login.method == LoginMethod::key;
    auto checked = [host, user, is_key, text = port::login_text(context),
                    signature = is_key ? login.proof : std::string(), answer = std::move(answer),
                    freshness = users->freshness()](Result<PrincipalId> principal) mutable {
      if (host != nullptr && principal.error() == errc::auth_failed) host->has_failed = true;
      remote::AcceptedLogin accepted;
      if (principal && is_key) accepted.key = signing_key(*user, text, signature);
      if (principal && !is_key) accepted.password_hash = user->info().row.password;
      answer(with_principal(std::move(accepted), verdict(std::move(principal), freshness)));
    };
    authenticator_->identify(user, login, context, std::move(checked));
  }

 private:
  Result<PrincipalId> by_transport(const port::PeerIdentity& client) const {
    if (client.same_process || client.uid == ::geteuid()) return owner_id;
    if (!client.certificate_name.empty() && !has_credentials_certificate(client)) {
      const auto users = service_->permissions();
      if (!users->are_known()) return users_unknown();
      const auto user = users->find(client.certificate_name);
      if (user != nullptr) return user->principal();
      return verdict(Error(errc::auth_failed), users->freshness());
    }
    if (insecure_) return owner_id;
    return Error(errc::auth_required);
  }

  const std::shared_ptr<node::Service> service_;
  const std::unique_ptr<port::Authenticator> authenticator_;
  const bool insecure_;
  PasswordAdmission admission_;
};

/// Requires both the file's certificate and its cluster key, so a key that has been copied out of the file
/// gives no right. It needs no users, and therefore works without a quorum.
class CredentialsAuthenticator final : public remote::ClientAuthenticator {
 public:
  CredentialsAuthenticator(std::shared_ptr<remote::ClientAuthenticator> others, const PublicKey& cluster_key,
                           std::shared_ptr<Observer> observer)
      : others_(std::move(others)), cluster_key_(cluster_key), observer_(std::move(observer)) {}

  void identify(const remote::Handshake& handshake, const port::Login& login,
                const port::PeerIdentity& client, Answer answer) override {
    if (login.method != LoginMethod::key || login.user != credentials_login)
      return others_->identify(handshake, login, client, std::move(answer));
    if (!client.channel_binding || !has_credentials_certificate(client))
      return answer(Error(errc::auth_failed, "the client did not present a credentials file over tls://"));
    const std::string text = port::login_text(login_context_of(handshake, login.user, client));
    if (!signatures_->is_signed(text, login.proof, std::span(&cluster_key_, 1)))
      return answer(Error(errc::auth_failed, "the client's credentials file has another cluster key"));
    observer_->log(LogLevel::info,
                   "audit: the owner: log in with the credentials file from " + client.address + ": ok");
    answer(remote::AcceptedLogin{owner_id});
  }

 private:
  const std::shared_ptr<remote::ClientAuthenticator> others_;
  const PublicKey cluster_key_;
  const std::shared_ptr<Observer> observer_;
  const std::shared_ptr<const port::Credentials> signatures_ = security::make_credentials();
};

}  // namespace

std::shared_ptr<remote::ClientAuthenticator> with_credentials_login(
    std::shared_ptr<remote::ClientAuthenticator> others, const PublicKey& cluster_key,
    std::shared_ptr<Observer> observer) {
  return std::make_shared<CredentialsAuthenticator>(std::move(others), cluster_key, std::move(observer));
}

std::shared_ptr<remote::ClientAuthenticator> make_client_authenticator(
    std::shared_ptr<node::Service> node, bool insecure, std::unique_ptr<port::Authenticator> authenticator) {
  if (authenticator == nullptr) authenticator = security::make_authenticator(security::make_credentials());
  return std::make_shared<ClientAuthenticator>(std::move(node), insecure, std::move(authenticator));
}

}  // namespace peerq::detail
