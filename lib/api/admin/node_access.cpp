// NodeAccess: credentials, rights, and handles that act as a user. Also watches the HTTP module's
// certificate.

#include "peerq/node_access.hpp"

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "adapters/security/credentials.hpp"
#include "api/acting_user.hpp"
#include "api/node_service.hpp"
#include "api/node_state.hpp"
#include "call/tasks.hpp"
#include "os/cancellation.hpp"
#include "remote/server/certificate_watch.hpp"

namespace peerq {

namespace {

using KnownUsers = std::shared_ptr<const port::Permissions>;

/// Returns this peer's copy of the users, if logins can be checked against it.
Result<KnownUsers> known_users(const detail::NodeState& state) {
  if (state.is_stranded()) return errc::forked;
  if (state.ended()) return errc::closed;
  if (state.core().is_outsider()) return detail::not_a_member();
  KnownUsers users = state.core().permissions();
  if (users->are_known()) return users;
  return Error(errc::no_quorum, "this peer cannot check users until it has caught up with a leader");
}

/// A peer that is behind may not know of a new user, password or key, so its rejection is not final.
Error no_match(const port::Permissions& users, errc rejection) {
  if (users.freshness() == port::Freshness::current) return rejection;
  return {errc::no_quorum, "there is no match among this peer's users, which may be out of date"};
}

/// Every hash of a password has a new salt.
UserIdentity identity_of_user(const port::User& user) {
  const std::string& hash = user.info().row.password;
  return {.id = user.principal().value,
          .name = user.name(),
          .administrator = user.administrator(),
          .password_version = hash.empty() ? 0 : std::hash<std::string>()(hash) | 1U};
}

/// **Thread** each `poll` runs after the previous one has set its timer.
class WatchedListener : public std::enable_shared_from_this<WatchedListener> {
 public:
  WatchedListener(std::shared_ptr<detail::NodeState> state, std::unique_ptr<port::Listener> listener)
      : state_(std::move(state)), listener_(std::move(listener)), watch_(state_->core().environment()) {}
  ~WatchedListener() { watch_.check({}); }
  WatchedListener(const WatchedListener&) = delete;
  WatchedListener& operator=(const WatchedListener&) = delete;

  void poll() {
    if (state_->is_stranded() || state_->ended()) return;
    watch_.check({&listener_, 1});
    state_->call_at(state_->core().clock().steady() + remote::certificate_check_interval,
                    node::while_alive(*this, &WatchedListener::poll));
  }

 private:
  const std::shared_ptr<detail::NodeState> state_;
  const std::unique_ptr<port::Listener> listener_;
  remote::CertificateWatch watch_;
};

}  // namespace

std::string NodeAccess::peer_address() const {
  if (state_->is_stranded() || state_->ended()) return {};
  const auto* const service = dynamic_cast<const detail::NodeService*>(&state_->service()->unguarded());
  return service != nullptr ? service->peer_address() : std::string();
}

std::shared_ptr<void> NodeAccess::watch_certificate(std::unique_ptr<port::Listener> listener) const {
  auto watched = std::make_shared<WatchedListener>(state_, std::move(listener));
  watched->poll();
  return watched;
}

std::shared_ptr<void> NodeAccess::watch_access_key(AccessKey key, std::stop_source stop) const {
  if (state_->is_stranded() || state_->ended()) {
    stop.request_stop();
    return nullptr;
  }
  const auto check = [key = std::move(key), stop = std::move(stop)](const port::Permissions& users) {
    const auto found = users.find_access_key(key.id);
    if (!found || found->secret != key.secret) std::stop_source(stop).request_stop();
  };
  node::Service& service = state_->core();
  auto watch = service.watch_users(check);
  check(*service.permissions());
  return watch;
}

NodeAccess::NodeAccess(const Node& node) : state_(detail::Access::state(node)) {}

UserHandle NodeAccess::as(const UserIdentity& user) const {
  return detail::Access::user_handle(std::make_shared<detail::NodeState>(state_, PrincipalId(user.id)));
}

Result<UserIdentity> NodeAccess::find_user(std::uint64_t id) const {
  if (id == 0 && !state_->is_stranded() && !state_->ended())
    return UserIdentity{.id = 0, .administrator = true};
  const auto users = known_users(*state_);
  if (!users) return users.error();
  const auto user = (*users)->find(PrincipalId(id));
  if (user == nullptr) return no_match(**users, errc::user_not_found);
  return identity_of_user(*user);
}

Rights NodeAccess::rights(const UserIdentity& user, std::string_view queue) const {
  if (user.id == 0) return Rights::all();
  const auto users = known_users(*state_);
  return users ? (*users)->rights(PrincipalId(user.id), queue) : Rights();
}

Result<AccessKeyOwner> NodeAccess::find_access_key(std::string_view id) const {
  const auto users = known_users(*state_);
  if (!users) return users.error();
  const auto key = (*users)->find_access_key(id);
  if (!key) return no_match(**users, errc::auth_failed);
  return AccessKeyOwner{.user = identity_of_user(*key->user), .secret = std::string(key->secret)};
}

Result<UserIdentity> NodeAccess::check_password(std::string_view user, std::string_view password) const {
  const os::CancellationDisabled no_cancellation;
  const auto users = known_users(*state_);
  if (!users) return users.error();
  const auto found = (*users)->find(user);
  const std::string hash = found != nullptr ? found->info().row.password : std::string();
  const bool matches = security::make_credentials()->is_password(port::Secret(password), hash);
  if (!matches || found == nullptr) return no_match(**users, errc::auth_failed);
  return identity_of_user(*found);
}

void NodeAccess::log(LogLevel level, std::string_view line) const noexcept {
  const os::CancellationDisabled no_cancellation;
  if (!state_->is_stranded() && !state_->ended()) state_->core().observer().log(level, line);
}

}  // namespace peerq
