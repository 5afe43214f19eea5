#include "catalog/access_control.hpp"

#include "catalog/reply_queues.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::node {
namespace {

Right right_for(const Request& request) noexcept {
  if (request.kind == Kind::send || asks(request, port::Question::outcome)) return Right::send;
  if (request.kind == Kind::settle) return Right::receive;
  return request.kind == Kind::query ? Right::look : Right::manage;
}

}  // namespace

std::shared_ptr<const port::Permissions> AccessControl::snapshot() const {
  const std::lock_guard lock(mutex_);
  return permissions_;
}

void AccessControl::publish(port::Permissions permissions) {
  auto next = std::make_shared<const port::Permissions>(std::move(permissions));
  const std::lock_guard lock(mutex_);
  permissions_.swap(next);
}

/// A corrupt catalog must not look like one without users.
void AccessControl::load(port::Freshness freshness) {
  port::Permissions permissions(context_.catalog().users());
  permissions.set_freshness(freshness);
  if (context_.catalog().damage() == errc::ok) publish(std::move(permissions));
}

std::vector<PrincipalId> AccessControl::reload(const std::vector<std::string>& names) {
  std::vector<PrincipalId> changed;
  for (const std::string& name : names) {
    if (const auto former = permissions_->find(name)) changed.push_back(former->principal());
    publish(permissions_->with(name, context_.catalog().user(name)));
  }
  return changed;
}

void AccessControl::set_freshness(port::Freshness freshness) {
  if (freshness == permissions_->freshness()) return;
  port::Permissions permissions = *permissions_;
  permissions.set_freshness(freshness);
  publish(std::move(permissions));
}

/// Every user may send to a reply queue, and the user of its session may do everything with it (S77).
Error AccessControl::check_right(PrincipalId principal, Right right, std::string_view queue) const {
  if (permissions_->administrator(principal)) return {};
  if (!is_reply_queue(queue)) return permissions_->check(principal, right, queue);
  if (permissions_->find(principal) != nullptr) {
    if (right == Right::send) return {};
    const auto session = session_of_reply_queue(queue);
    const auto open = session ? context_.store->queues(data_shard).session(*session) : std::nullopt;
    if (open && open->principal == principal) return {};
  }
  return port::Permissions::denied(right, queue);
}

Error AccessControl::check(port::QueueMachine& shard, const Request& request) const {
  const PrincipalId principal = request.origin.principal;
  if (principal.value == 0 || PEERQ_PLANTED(rights_unchecked)) return {};
  Error error;
  const auto need = [&](Right right, QueueId queue) {
    const engine::QueueConfig* config = error == errc::ok ? shard.config(queue) : nullptr;
    if (config != nullptr) error = check_right(principal, right, config->name);
  };
  if (const auto* transact = request.as<TransactRequest>()) {
    for (const auto& part : transact->parts) {
      if (!part.erases.empty()) need(Right::receive, part.queue);
      if (!part.sends.items.empty()) need(Right::send, part.queue);
    }
  } else if (const auto* receive = request.as<ReceiveRequest>()) {
    receive->visit_queues([&](QueueId queue) { need(Right::receive, queue); });
  } else {
    need(right_for(request), request.queue);
  }
  const auto* redrive = command_if<engine::StartRedrive>(request);
  if (redrive == nullptr || error != errc::ok) return error;
  const auto target = context_.catalog().find(redrive->target);
  return target ? check_right(principal, Right::send, target->name) : Error();
}

/// Finding a queue takes any right on it. Naming a new dead-letter queue takes the right to manage both.
Error AccessControl::check_catalog(const Request& request) const {
  const PrincipalId principal = request.origin.principal;
  if (principal.value == 0) return {};
  if (asks(request, port::Question::list_queues)) return check_exists(request);
  const std::string_view name = subject_of(request);
  if (asks(request, port::Question::find_queue)) {
    const auto has = [&](Right right) { return check_right(principal, right, name) == errc::ok; };
    if (has(Right::look) || has(Right::send) || has(Right::receive) || has(Right::manage)) return {};
    return {errc::permission_denied,
            "the user has no rights on queue " + engine::in_quotes(name) +
                "; grant the one that is needed, such as \"send\" to send or \"receive\" to receive"};
  }
  if (Error error = check_right(principal, Right::manage, name); error != errc::ok) return error;
  const QueueOptions* options = options_of(request);
  if (options == nullptr || options->dead_letter_queue.empty()) return {};
  const auto existing = context_.catalog().find(name);
  if (existing && existing->options.dead_letter_queue == options->dead_letter_queue) return {};
  return check_right(principal, Right::manage, options->dead_letter_queue);
}

Error AccessControl::check_administrator(const Request& request, std::string_view action) const {
  if (permissions_->administrator(request.origin.principal)) return {};
  return {errc::permission_denied, "only an administrator can " + std::string(action)};
}

Error AccessControl::check_exists(const Request& request) const {
  const PrincipalId principal = request.origin.principal;
  if (principal.value == 0 || permissions_->find(principal) != nullptr) return {};
  return {errc::permission_denied, "the logged-in user was removed"};
}

}  // namespace peerq::node
