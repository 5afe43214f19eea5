#include "node/shard/change_guard.hpp"

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>

#include "call/subjects_version.hpp"
#include "node/shard/topic_rights.hpp"
#include "peerq/engine/catalog/members.hpp"
#include "peerq/engine/commands/validate.hpp"

namespace peerq::node {
namespace {

/// Returns whether the `Subscribe` or `Unsubscribe` command would change nothing. If the topic was deleted,
/// the result is true, because the engine will refuse the command. A `Subscribe` can also demand certain
/// options of the subscriber queue, but the engine checks those itself.
bool holds_for_subscription(const Request& request, port::CatalogMachine& catalog) {
  const auto topic = catalog.find(request.queue);
  if (!topic) return true;
  const engine::Subscriber* const subscriber = topic->topic.find(subject_of(request));
  const auto* subscribe = command_if<engine::Subscribe>(request);
  if (subscribe == nullptr) return subscriber == nullptr;
  return subscriber != nullptr && subscriber->filter == subscribe->filter;
}

/// Returns whether a `Subscribe` would replace subjects that its caller has not read.
bool has_outdated_subjects(const Request& request, port::CatalogMachine& catalog) {
  if (request.condition.expected_version == 0 || holds_for_subscription(request, catalog)) return false;
  const auto topic = catalog.find(request.queue);
  return topic &&
         subjects_version(topic->topic.find(subject_of(request))) != request.condition.expected_version;
}

bool adds_subscription(const Request& request) {
  return holds<engine::Subscribe, engine::CreateSubscribedTopic>(request);
}

bool holds_for_queue(const Request& request, port::CatalogMachine& catalog) {
  if (holds<engine::Subscribe, engine::Unsubscribe>(request)) return holds_for_subscription(request, catalog);
  const auto queue = catalog.find(subject_of(request));
  if (holds<engine::DeleteQueue>(request)) return !queue;
  if (holds<engine::CreateQueue, engine::CreateSubscribedTopic>(request)) return queue.has_value();
  if (!queue || (request.queue != QueueId() && request.queue != queue->id)) return false;
  // For an update with `expected_version`, compare only the version. Equal options would not prove that this
  // update was applied, because another caller's edit may have set them.
  if (request.condition.expected_version != 0) return queue->version == request.condition.expected_version;
  if (const auto* pause = command_if<engine::PauseQueue>(request)) return queue->paused == pause->paused;
  return queue->options == engine::as_updated(*queue, *command_if<engine::UpdateQueue>(request));
}

bool holds_for_user(const Request& request, port::CatalogMachine& catalog) {
  const auto user = catalog.user(subject_of(request));
  if (holds<engine::RemoveUser>(request)) return !user;
  if (!user) return false;
  if (const auto* put = command_if<engine::PutUser>(request)) {
    const engine::UserRow& row = user->row;
    return put->administrator.value_or(row.administrator) == row.administrator &&
           (!put->password || *put->password == row.password) &&
           (!put->keys || std::ranges::equal(*put->keys, row.keys));
  }
  if (const auto* add = command_if<engine::AddAccessKey>(request)) {
    const engine::StoredAccessKey* const key = user->row.find_access_key(add->id);
    return key != nullptr && key->secret == add->secret;
  }
  if (const auto* remove = command_if<engine::RemoveAccessKey>(request))
    return user->row.find_access_key(remove->id) == nullptr;
  const auto held_on = [&user](std::string_view pattern) {
    const auto is_it = [pattern](const auto& granted) { return granted.first == pattern; };
    const auto found = std::find_if(user->rights.begin(), user->rights.end(), is_it);
    return found == user->rights.end() ? Rights() : found->second;
  };
  if (const auto* grant = command_if<engine::GrantRights>(request))
    return grant->rights.without(held_on(grant->pattern)).empty();
  const auto* revoke = command_if<engine::RevokeRights>(request);
  return (revoke->rights & held_on(revoke->pattern)).empty();
}

bool holds_for_members(const engine::ChangeMembers& change, port::CatalogMachine& catalog) {
  const auto before = catalog.members();
  auto after = before;
  // An invalid change does not modify `after`, so the condition holds. The leader then proposes the change,
  // and the engine reports the error.
  (void)engine::apply_change(change, after);
  const auto same = [](const engine::MemberInfo& one, const engine::MemberInfo& other) {
    return one.address == other.address && one.row == other.row;
  };
  return std::equal(before.begin(), before.end(), after.begin(), after.end(), same);
}

/// Returns whether applying `earlier` can change the state that the condition of `request` reads. A change
/// can affect other queues than its own: creating a queue also creates its dead-letter queue, and deleting a
/// dead-letter queue changes the options of its sources.
bool interferes(const Request& earlier, const Request& request, const std::string& dead_letter_queue) {
  if (takes_topic_rights(request) && adds_subscription(earlier)) return true;
  if (takes_topic_rights(earlier) && adds_subscription(request)) return true;
  if (earlier.kind != Kind::command || earlier.scope != request.scope) return false;
  if (request.scope == Scope::members || subject_of(earlier) == subject_of(request)) return true;
  if (holds<engine::DeleteQueue>(earlier)) return subject_of(earlier) == dead_letter_queue;
  const QueueOptions* options = options_of(earlier);
  return holds<engine::DeleteQueue>(request) && options != nullptr &&
         options->dead_letter_queue == subject_of(request);
}

}  // namespace

/// Returns whether the request may have been applied before. The client sets `repeated` when it resends a
/// change. This peer sets `may_have_happened` if it forwarded the change to the previous leader and got no
/// answer.
bool ChangeGuard::is_repeat(const Request& request) const {
  if (!has_change_id(request)) return false;
  const std::uint64_t id = request.condition.change_id;
  if (applied_.contains(id)) return true;
  if (id != 0 && applied_.covers(request.condition.first_sent_at)) return false;
  return (request.condition.repeated || request.may_have_happened) && can_undo_later_change(request);
}

Error ChangeGuard::check(const Request& request, const CatalogView& view) const {
  port::CatalogMachine& catalog = context_.catalog();
  if (takes_topic_rights(request)) {
    if (Error error = check_no_readable_subscriber(request, view, catalog); error != errc::ok) return error;
  }
  const bool is_subscribe = holds<engine::Subscribe>(request);
  if (is_subscribe && has_outdated_subjects(request, catalog))
    return {errc::in_use, "the subscription has changed since it was read"};
  if (!is_repeat(request) && (is_subscribe || request.condition.expected_version == 0)) return {};
  const auto* members = command_if<engine::ChangeMembers>(request);
  const bool is_met = members != nullptr              ? holds_for_members(*members, catalog)
                      : request.scope == Scope::users ? holds_for_user(request, catalog)
                                                      : holds_for_queue(request, catalog);
  if (is_met) return {};
  return {errc::in_use, request.condition.expected_version != 0 ? "the queue has changed since it was read"
                                                                : "the change is not in effect"};
}

/// A leader starts to serve with no entry in flight. It has therefore proposed every unapplied entry itself,
/// and can inspect the requests of each entry for conflicts.
bool ChangeGuard::may_propose(const Request& request, const CatalogView& view, const InFlightLog& log,
                              const InFlightEntry& entry) const {
  // A user's subscription waits for a revoke that is in flight. Its rights are then checked again.
  const bool is_of_user = request.origin.principal != PrincipalId();
  const bool is_conditional = request.condition.expected_version != 0 || is_repeat(request) ||
                              takes_topic_rights(request) || (is_of_user && adds_subscription(request));
  const std::uint64_t id = has_change_id(request) ? request.condition.change_id : 0;
  if (!is_conditional && id == 0) return true;
  if (check(request, view) != errc::ok) return false;
  const auto queue =
      request.scope == Scope::catalog ? context_.catalog().find(subject_of(request)) : std::nullopt;
  const std::string dead_letter_queue = queue ? queue->options.dead_letter_queue : std::string();
  const auto has_conflict = [&](const InFlightEntry& unapplied) {
    return std::any_of(unapplied.requests.begin(), unapplied.requests.end(), [&](const auto& earlier) {
      if (earlier == nullptr || earlier->is_skipped) return false;
      return is_conditional ? interferes(*earlier, request, dead_letter_queue)
                            : earlier->condition.change_id == id;
    });
  };
  return !has_conflict(entry) && std::none_of(log.entries().begin(), log.entries().end(), has_conflict);
}

}  // namespace peerq::node
