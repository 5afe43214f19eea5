// Users and their rights: what a request of somebody else than the owner may do (S60), and what follows when
// that changes.

#include <algorithm>

#include "node/core.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::node {

namespace {

/// What a request to a queue needs there; a transaction's parts and a redrive's target are looked at besides.
Right right_for(const Request& request) noexcept {
  switch (request.kind) {
    case Kind::send:
    case Kind::outcome: return Right::send;  // who sent it may know what became of it
    case Kind::receive:
    case Kind::settle: return Right::receive;
    case Kind::facts:
    case Kind::page:
    case Kind::get:
    case Kind::explain:
    case Kind::groups:
    case Kind::redrive_status:
    case Kind::schedules: return Right::look;
    default: return Right::manage;
  }
}

}  // namespace

std::shared_ptr<const port::Permissions> Core::permissions() const {
  const std::lock_guard lock(permissions_mutex_);
  return permissions_;
}

void Core::set_permissions(port::Permissions permissions) {
  auto now = std::make_shared<const port::Permissions>(std::move(permissions));
  const std::lock_guard lock(permissions_mutex_);
  permissions_.swap(now);
}

/// Tells the authenticator how far it can rely on the users.
void Core::refresh_freshness() {
  const Shard& catalog = shard(catalog_shard);
  const auto is_current = [&] {
    if (catalog.is_stopped()) return false;
    if (catalog.group->leading()) return catalog.serves;
    const auto leader = catalog.standings.find(catalog.group->leader());
    return leader != catalog.standings.end() && is_recent(leader->second.at) && catalog.under_way.empty() &&
           catalog.machine->applied() >= std::max(leader->second.said.last, leader->second.said.compared_at);
  };
  port::Freshness freshness = port::Freshness::unknown;
  if (catalog.knows_access()) freshness = is_current() ? port::Freshness::current : port::Freshness::stale;
  if (freshness == permissions_->freshness()) return;
  port::Permissions permissions = *permissions_;
  permissions.set_freshness(freshness);
  set_permissions(std::move(permissions));
}

/// Refuses what this peer would answer from tables that may be older than they once were.
Error Core::check_caught_up(const Request& request) const {
  if (homes_ == nullptr) return {};
  const auto is_behind = [](const Shard& shard) {
    return !shard.is_stopped() && !shard.horizon.covers_state(shard.machine->applied());
  };
  const Shard& catalog = shards_[catalog_shard.value];
  const bool reads_stale = request.stale_ok && shards_[request.shard.value].group != nullptr;
  const bool lacks_state = reads_stale && (is_behind(catalog) || is_behind(shards_[data_shard.value]));
  const bool lacks_users = request.origin.principal != PrincipalId() && !catalog.knows_access();
  if (!lacks_state && !lacks_users) return {};
  return {errc::no_quorum,
          "this peer has not caught up with a leader since it started, and its copy may lack "
          "changes that it had already applied"};
}

/// A queue of the node's own is a session's, for replies (S77): everything to the one who has the session,
/// sending to everybody.
Error Core::check_right(PrincipalId principal, Right right, std::string_view queue) {
  if (principal.value == 0 || permissions_->administrator(principal)) return {};
  if (!is_reply_queue(queue)) return permissions_->check(principal, right, queue);
  if (permissions_->find(principal) != nullptr) {
    if (right == Right::send) return {};
    const auto session = session_of_reply_queue(queue);
    const auto open = session ? shard(data_shard).queues->session(*session) : std::nullopt;
    if (open && open->principal == principal) return {};
  }
  return port::Permissions::denied(right, queue);
}

/// Of a queue that the shard does not know nothing is said here: that comes first or last (S60).
Error Core::check_right(const Shard& shard, PrincipalId principal, Right right, QueueId queue) {
  const engine::QueueConfig* config = shard.queues->config(queue);
  return config == nullptr ? Error() : check_right(principal, right, config->name);
}

/// Whether who asks may do this to the queues that it names.
Error Core::check_rights(const Shard& shard, const Request& request) {
  const PrincipalId principal = request.origin.principal;
  if (principal.value == 0 || PEERQ_PLANTED(rights_unchecked)) return {};
  Error error;
  const auto need = [&](Right right, QueueId queue) {
    if (error.code == errc::ok) error = check_right(shard, principal, right, queue);
  };
  if (request.kind == Kind::transact) {
    for (const auto& part : static_cast<const TransactRequest&>(request).parts) {
      if (!part.erases.empty()) need(Right::receive, part.queue);
      if (!part.sends.items.empty()) need(Right::send, part.queue);
    }
    return error;
  }
  if (request.kind == Kind::receive) {
    static_cast<const ReceiveRequest&>(request).visit_queues(
        [&](QueueId queue) { need(Right::receive, queue); });
    return error;
  }
  need(right_for(request), request.queue);
  if (request.kind != Kind::start_redrive || error.code != errc::ok) return error;
  const QueueId target = static_cast<const RedriveRequest&>(request).command.target;
  const auto config = parts_.store->catalog().find(target);
  return config ? check_right(principal, Right::send, config->name) : Error();
}

/// Finding a queue takes any right to it. Who makes it another's dead-letter queue may manage both.
Error Core::check_catalog_rights(const CatalogRequest& request) {
  const PrincipalId principal = request.origin.principal;
  if (principal.value == 0) return {};
  if (request.kind == Kind::list_queues) {
    const bool is_known = permissions_->find(principal) != nullptr;
    return is_known ? Error() : Error(errc::permission_denied, "the logged-in user was removed");
  }
  if (request.kind == Kind::find_queue) {
    if (sees(principal, request.name)) return {};
    return {errc::permission_denied,
            "the user has no rights on queue " + engine::in_quotes(request.name) +
                "; grant the one that is needed, such as \"send\" to send or \"receive\" to receive"};
  }
  if (Error error = check_right(principal, Right::manage, request.name); error.code != errc::ok) return error;
  const std::string& dead_letter = request.options.dead_letter_queue;
  if (dead_letter.empty()) return {};
  const auto now = parts_.store->catalog().find(request.name);
  if (now && now->options.dead_letter_queue == dead_letter) return {};
  return check_right(principal, Right::manage, dead_letter);
}

bool Core::sees(PrincipalId principal, std::string_view queue) {
  const auto has = [&](Right right) { return check_right(principal, right, queue).code == errc::ok; };
  return has(Right::look) || has(Right::send) || has(Right::receive) || has(Right::manage);
}

void Core::list_users(UserRequest& request) const {
  constexpr std::size_t patterns_of_page = 10'000;
  const auto& all = permissions_->users();
  const auto is_before = [&](const auto& user) { return user->name() <= request.after; };
  std::size_t patterns = 0;
  for (auto at = std::partition_point(all.begin(), all.end(), is_before); at != all.end(); ++at) {
    const engine::UserInfo& user = (*at)->info();
    patterns += user.rights.size();
    const bool full = request.users.size() == request.max || patterns > patterns_of_page;
    if (full && !request.users.empty()) return;
    request.users.push_back({.name = user.name,
                             .principal = user.row.principal,
                             .administrator = user.row.administrator,
                             .has_password = !user.row.password.empty(),
                             .keys = user.row.keys,
                             .rights = user.rights});
  }
}

void Core::admit_users(const std::shared_ptr<Request>& request) {
  auto& users = static_cast<UserRequest&>(*request);
  Shard& shard = this->shard(catalog_shard);
  if (has_stopped(shard)) return finish(request, shard.stopped);
  if (!permissions_->administrator(users.origin.principal)) {
    return finish(request, Error(errc::permission_denied, "only an administrator can list or change users"));
  }
  if (users.kind == Kind::list_users) {
    list_users(users);
    return finish(request);
  }
  const bool grows = users.kind == Kind::grant_rights || (users.kind == Kind::put_user && users.create);
  if (grows) {
    if (Error error = check_room(shard, 0); error.code != errc::ok) return finish(request, std::move(error));
  }
  push_pending(shard, request, 1024);
}

/// From now on they may do what the catalog says now; who waits for what he may not have any more is told.
void Core::refresh_users(const std::vector<std::string>& names) {
  std::vector<PrincipalId> changed;
  for (const std::string& name : names) {
    if (const auto former = permissions_->find(name)) changed.push_back(former->principal());
    set_permissions(permissions_->with(name, parts_.store->catalog().user(name)));
  }
  if (changed.empty() || PEERQ_PLANTED(removed_right_still_waits)) return;
  for (Shard& shard : shards_) {
    if (shard.queues == nullptr) continue;
    const auto is_refused = [&](const ReceiveRequest& waiter) {
      const bool is_his = std::find(changed.begin(), changed.end(), waiter.origin.principal) != changed.end();
      return is_his && check_rights(shard, waiter).code != errc::ok;
    };
    for (const auto& waiter : shard.waiters.take_if(is_refused)) finish(waiter, check_rights(shard, *waiter));
  }
}

}  // namespace peerq::node
