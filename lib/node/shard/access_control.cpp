#include "node/shard/access_control.hpp"

#include <string>

#include "call/reply_queues.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::node {
namespace {

Right right_for(const Request& request) noexcept {
  switch (request.kind) {
    case Kind::send: return engine::Send::traits.right;
    case Kind::settle: return engine::Settle::traits.right;
    case Kind::command: return request.get<CommandRequest>().traits().right;
    default: return Right::manage;
  }
}

}  // namespace

/// A *reply queue* is the temporary queue in which a session receives replies to its messages (S77). Every
/// user may send to it, and the user who owns that session has all rights on it.
Error AccessControl::check_right(PrincipalId principal, Right right, std::string_view queue) const {
  if (current().administrator(principal)) return {};
  if (!is_reply_queue(queue)) return current().check(principal, right, queue);
  if (current().find(principal) != nullptr) {
    if (right == Right::send) return {};
    const auto session = session_of_reply_queue(queue);
    const SessionInfo* const open = session ? view_.sessions().find(*session) : nullptr;
    if (open != nullptr && open->principal == principal) return {};
  }
  return port::Permissions::denied(right, queue);
}

Error AccessControl::check_topic_right(PrincipalId principal, Right right, std::string_view topic) const {
  if (current().allowed(principal, right, topic)) return {};
  return {errc::permission_denied, "the user lacks the " + std::string(name_of(right)) + " right on topic " +
                                       engine::in_quotes(topic)};
}

Error AccessControl::check_any_right(PrincipalId principal, std::string_view queue, bool is_topic) const {
  for (const Right right : {Right::look, Right::send, Right::receive, Right::manage, Right::monitor}) {
    if (check_right(principal, right, queue) == errc::ok) return {};
  }
  const std::string kind = is_topic ? "topic " : "queue ";
  return {errc::permission_denied,
          "the user has no rights on " + kind + engine::in_quotes(queue) +
              "; grant the one that is needed, such as \"send\" to send or \"receive\" to receive"};
}

Error AccessControl::check_user(port::QueueMachine& shard, const Request& request) const {
  const PrincipalId principal = request.origin.principal;
  if (PEERQ_PLANTED(rights_unchecked)) return {};
  Error error;
  const auto need = [&](Right right, QueueId queue) {
    const engine::QueueConfig* config = error == errc::ok ? shard.config(queue) : nullptr;
    if (config == nullptr) return;
    error = config->topic.is_topic ? check_topic_right(principal, right, config->name)
                                   : check_right(principal, right, config->name);
  };
  if (const auto* transact = request.as<TransactRequest>()) {
    for (const auto& part : transact->parts) {
      if (!part.erases.empty()) need(engine::Settle::traits.right, part.queue);
      if (!part.sends.items.empty()) need(engine::Send::traits.right, part.queue);
    }
  } else if (const auto* receive = request.as<ReceiveRequest>()) {
    static_assert(engine::ReceiveSeveral::traits.right == engine::Receive::traits.right);
    receive->visit_queues([&](QueueId queue) { need(engine::Receive::traits.right, queue); });
  } else if (const auto* query = request.as<QueryRequest>()) {
    if (const engine::QueueConfig* const config = shard.config(request.queue))
      error = check_query(*query, config->name, config->topic.is_topic);
  } else {
    need(right_for(request), request.queue);
  }
  const QueueId named = redrive_target(request);
  if (named == QueueId() || error != errc::ok) return error;
  const QueuePlace* const target = view_.catalog().find_part(named);
  return target != nullptr ? check_right(principal, Right::send, target->name) : Error();
}

Error AccessControl::check_query(const QueryRequest& query, std::string_view queue, bool is_topic) const {
  const PrincipalId principal = query.origin.principal;
  const QueryRight& needed = query.traits.right;
  switch (needed.kind) {
    case QueryRight::Kind::none: return {};
    case QueryRight::Kind::user: return check_exists(query);
    case QueryRight::Kind::any_on_queue: return check_any_right(principal, queue, is_topic);
    case QueryRight::Kind::on_queue:
      if (needed.alternative && current().allowed(principal, *needed.alternative, queue)) return {};
      return is_topic ? check_topic_right(principal, needed.right, queue)
                      : check_right(principal, needed.right, queue);
    default: return check_administrator(query, needed.action);
  }
}

Error AccessControl::check_waiter(port::QueueMachine& shard, const ReceiveRequest& receive) const {
  const PrincipalId principal = receive.origin.principal;
  if (principal.value == 0 || PEERQ_PLANTED(rights_unchecked)) return {};
  Error error;
  receive.visit_queues([&](QueueId queue) {
    if (error != errc::ok) return;
    if (const QueuePlace* const place = view_.catalog().find_part(queue)) {
      error = check_right(principal, engine::Receive::traits.right, place->name);
    } else {
      error = check_user(shard, receive);  // the view is being loaded, or does not have a new queue yet
    }
  });
  return error;
}

/// An outcome outlasts its queue. No right can be checked then, so it is only for its requester.
Error AccessControl::check_outcome(port::QueueMachine& shard, const Request& query,
                                   std::optional<PrincipalId> requester, WallTime upgrade_time) const {
  const PrincipalId principal = query.origin.principal;
  if (current().administrator(principal) || PEERQ_PLANTED(rights_unchecked)) return {};
  if (Error error = check_user(shard, query); error != errc::ok) return error;
  const auto user = current().find(principal);
  if (user == nullptr) return check_exists(query);
  if (requester ? *requester == principal : user->info().row.created <= upgrade_time) return {};
  const engine::QueueConfig* const config = shard.config(query.queue);
  if (config != nullptr && check_right(principal, Right::look, config->name) == errc::ok) return {};
  return {errc::permission_denied,
          "another user made this request, and reading its outcome needs the look right on the queue"};
}

/// To set a new dead-letter queue, the user needs the `manage` right on both the source queue and the
/// dead-letter queue.
Error AccessControl::check_catalog(port::CatalogMachine& catalog, const Request& request) const {
  const PrincipalId principal = request.origin.principal;
  if (principal.value == 0) return {};
  const std::string_view name = subject_of(request);
  if (const auto* query = request.as<QueryRequest>()) {
    const auto* lookup = request.as<QueryOf<FindQueue>>();
    return check_query(*query, name, lookup != nullptr && lookup->query.is_topic);
  }
  if (Error error = check_change(request); error != errc::ok) return error;
  const QueueOptions* options = options_of(request);
  if (options == nullptr || options->dead_letter_queue.empty()) return {};
  const auto existing = catalog.find(name);
  if (existing && existing->options.dead_letter_queue == options->dead_letter_queue) return {};
  return check_right(principal, Right::manage, options->dead_letter_queue);
}

/// Subscribing requires rights on both the topic and the subscriber queue. For unsubscribing, the right on
/// either of them is enough (S103).
Error AccessControl::check_change(const Request& request) const {
  const PrincipalId principal = request.origin.principal;
  const Right right = right_for(request);
  if (const auto* subscribe = command_if<engine::Subscribe>(request)) {
    if (Error error = check_topic_right(principal, right, subscribe->name); error != errc::ok) return error;
    return check_right(principal, Right::manage, subscribe->subscriber);
  }
  if (const auto* create = command_if<engine::CreateSubscribedTopic>(request)) {
    for (const auto& subscriber : create->subscribers) {
      if (Error error = check_right(principal, Right::manage, subscriber.queue); error != errc::ok)
        return error;
    }
    if (Error error = check_topic_right(principal, right, create->name); error != errc::ok) return error;
    return check_topic_right(principal, engine::Subscribe::traits.right, create->name);
  }
  const auto* unsubscribe = command_if<engine::Unsubscribe>(request);
  if (unsubscribe != nullptr && current().allowed(principal, right, unsubscribe->name)) return {};
  return check_right(principal, right, subject_of(request));
}

Error AccessControl::check_administrator(const Request& request, std::string_view action) const {
  if (current().administrator(request.origin.principal)) return {};
  return {errc::permission_denied, "only an administrator can " + std::string(action)};
}

Error AccessControl::check_exists(const Request& request) const {
  const PrincipalId principal = request.origin.principal;
  if (principal.value == 0 || current().find(principal) != nullptr) return {};
  return {errc::permission_denied, "the logged-in user was removed"};
}

}  // namespace peerq::node
