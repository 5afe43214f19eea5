#include "api/doorkeeper.hpp"

#include <unistd.h>

#include <utility>

#include "api/identification.hpp"
#include "security/authenticator.hpp"
#include "security/credentials.hpp"

namespace peerq::detail {

namespace {

using port::LoginMethod;

constexpr PrincipalId owner{0};

/// Not a refusal: the client keeps its calls and tries its other addresses.
Error users_unknown() {
  return {errc::unreachable, "this peer cannot check logins until it has caught up with a leader"};
}

/// A peer that is behind may not know of a new user, password or key, so its rejection is not final.
Result<PrincipalId> verdict(Result<PrincipalId> who, port::Freshness freshness) {
  if (who || who.error().code != errc::auth_failed || freshness == port::Freshness::current) return who;
  return Error(errc::unreachable, "the login does not match this peer's users, which may be out of date");
}

/// Default deny: only this process and this system user need no login.
class NodeDoorkeeper final : public remote::ClientAuthenticator {
 public:
  NodeDoorkeeper(std::shared_ptr<node::Service> service, bool insecure,
                 std::unique_ptr<port::Authenticator> authenticator)
      : service_(std::move(service)), authenticator_(std::move(authenticator)), insecure_(insecure) {}

  void identify(const remote::Handshake& handshake, const port::Login& login,
                const port::PeerIdentity& client, Answer answer) override {
    if (login.method == LoginMethod::none) return answer(by_place(client));
    if (login.method == LoginMethod::password && !client.is_private && !insecure_) {
      return answer(
          Error(errc::config_insecure,
                "the server does not accept passwords over an unencrypted connection; use tls:// or a key"));
    }
    const auto users = service_->permissions();
    if (!users->are_known()) return answer(users_unknown());
    authenticator_->identify(
        users->find(login.user), login, facts_of(handshake, login.user, client),
        [answer = std::move(answer), freshness = users->freshness()](Result<PrincipalId> who) mutable {
          answer(verdict(std::move(who), freshness));
        });
  }

 private:
  Result<PrincipalId> by_place(const port::PeerIdentity& client) const {
    if (client.same_process || client.uid == ::geteuid()) return owner;
    if (!client.certificate_name.empty()) {
      const auto users = service_->permissions();
      if (!users->are_known()) return users_unknown();
      const auto user = users->find(client.certificate_name);
      if (user != nullptr) return user->principal();
      return verdict(Error(errc::auth_failed), users->freshness());
    }
    if (insecure_) return owner;
    return Error(errc::auth_required);
  }

  const std::shared_ptr<node::Service> service_;
  const std::unique_ptr<port::Authenticator> authenticator_;
  const bool insecure_;
};

}  // namespace

std::shared_ptr<remote::ClientAuthenticator> make_doorkeeper(
    std::shared_ptr<node::Service> node, bool insecure, std::unique_ptr<port::Authenticator> authenticator) {
  if (authenticator == nullptr) authenticator = security::make_authenticator(security::make_credentials());
  return std::make_shared<NodeDoorkeeper>(std::move(node), insecure, std::move(authenticator));
}

}  // namespace peerq::detail
