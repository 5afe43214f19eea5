#include "node/catalog_guard.hpp"

#include <algorithm>
#include <string>

#include "node/request.hpp"
#include "node/shard.hpp"
#include "peerq/engine/members.hpp"
#include "peerq/engine/validate.hpp"

namespace peerq::node {

namespace {

bool changes_queue(Kind kind) noexcept { return kind >= Kind::create_queue && kind <= Kind::delete_queue; }
bool changes_user(Kind kind) noexcept { return kind >= Kind::put_user && kind <= Kind::revoke_rights; }

/// `may_have_happened`: this peer forwarded the request, got no answer, and is the leader now.
bool has_guard(const Request& request, const AppliedChanges& applied) {
  if (request.guard.expected_version != 0) return true;
  if (!has_change_id(request)) return false;
  const std::uint64_t id = request.origin.sequence;
  if (applied.contains(id)) return true;
  if (id != 0 && applied.covers(request.guard.first_sent_at)) return false;
  return (request.guard.is_set() || request.may_have_happened) && can_undo_later_change(request);
}

bool guard_holds(const CatalogRequest& request, port::CatalogMachine& catalog) {
  const auto queue = catalog.find(request.name);
  if (request.kind == Kind::delete_queue) return !queue;
  if (request.kind == Kind::create_queue) return queue.has_value();
  if (!queue || (request.queue != QueueId() && request.queue != queue->id)) return false;
  // Equal options would prove nothing here: another caller's edit may have had the same result.
  if (request.guard.expected_version != 0) return queue->version == request.guard.expected_version;
  if (request.kind == Kind::pause_queue) return queue->paused == request.flag;
  return queue->options == engine::at_home(queue->options, request.options);
}

bool guard_holds(const UserRequest& request, port::CatalogMachine& catalog) {
  const auto user = catalog.user(request.name);
  if (request.kind == Kind::remove_user) return !user;
  if (!user) return false;
  if (request.kind == Kind::put_user) {
    const engine::UserRow& row = user->row;
    return request.administrator.value_or(row.administrator) == row.administrator &&
           request.password.value_or(row.password) == row.password &&
           request.keys.value_or(row.keys) == row.keys;
  }
  const auto found = std::find_if(user->rights.begin(), user->rights.end(),
                                  [&](const auto& granted) { return granted.first == request.pattern; });
  const Rights held = found == user->rights.end() ? Rights() : found->second;
  return (request.kind == Kind::grant_rights ? request.rights.without(held) : request.rights & held).empty();
}

bool guard_holds(const MembersRequest& request, port::CatalogMachine& catalog) {
  const auto before = catalog.members();
  auto after = before;
  // A change that fails leaves `after` as it is, and the engine reports the failure.
  (void)engine::apply_change({request.verb, request.peer, request.address, request.votes, request.present},
                             after);
  const auto same = [](const engine::MemberInfo& one, const engine::MemberInfo& other) {
    return one.address == other.address && one.row == other.row;
  };
  return std::equal(before.begin(), before.end(), after.begin(), after.end(), same);
}

/// Whether applying `earlier` can change what the guard of `request` looks at. Creating a queue also creates
/// its dead-letter queue, and deleting a dead-letter queue changes the options of its sources.
bool interferes(const Request& earlier, const Request& request, const std::string& dead_letter_queue) {
  if (changes_queue(earlier.kind) && changes_queue(request.kind)) {
    const auto& other = static_cast<const CatalogRequest&>(earlier);
    const std::string& name = static_cast<const CatalogRequest&>(request).name;
    if (other.kind == Kind::delete_queue) return other.name == name || other.name == dead_letter_queue;
    return other.name == name ||
           (request.kind == Kind::delete_queue && other.options.dead_letter_queue == name);
  }
  if (changes_user(earlier.kind) && changes_user(request.kind))
    return static_cast<const UserRequest&>(earlier).name == static_cast<const UserRequest&>(request).name;
  return earlier.kind == Kind::change_members && request.kind == Kind::change_members;
}

}  // namespace

/// Ids of queues and peers are never reused, a voter is never demoted, and leadership is not stored. Creating
/// a queue is repeated unless it is known to have been applied: at worst an empty queue comes back.
bool can_undo_later_change(const Request& request) {
  if (request.kind == Kind::delete_queue) return request.queue == QueueId();
  if (request.kind == Kind::create_queue) return false;
  if (request.kind != Kind::change_members) return changes_queue(request.kind) || changes_user(request.kind);
  const auto& change = static_cast<const MembersRequest&>(request);
  switch (change.verb) {
    case engine::MemberVerb::add:
    case engine::MemberVerb::replace:
    case engine::MemberVerb::drain:
    case engine::MemberVerb::resume: return true;
    case engine::MemberVerb::remove: return change.peer == PeerId();
    default: return false;
  }
}

bool has_change_id(const Request& request) {
  return request.kind == Kind::create_queue || can_undo_later_change(request);
}

Error check_guard(const Request& request, port::CatalogMachine& catalog, const Shard& shard) {
  if (!has_guard(request, shard.applied_changes)) return {};
  const bool holds =
      changes_queue(request.kind)  ? guard_holds(static_cast<const CatalogRequest&>(request), catalog)
      : changes_user(request.kind) ? guard_holds(static_cast<const UserRequest&>(request), catalog)
                                   : guard_holds(static_cast<const MembersRequest&>(request), catalog);
  if (holds) return {};
  return {errc::in_use, request.guard.expected_version != 0 ? "the queue has changed since it was read"
                                                            : "the change is not in effect"};
}

/// A leader starts to serve with nothing in flight, so every unapplied entry is its own and has its requests.
bool may_propose_change(const Request& request, port::CatalogMachine& catalog, const Shard& shard,
                        const EntryUnderWay& entry) {
  const bool is_guarded = has_guard(request, shard.applied_changes);
  const std::uint64_t id = has_change_id(request) ? request.origin.sequence : 0;
  if (!is_guarded && id == 0) return true;
  if (check_guard(request, catalog, shard).code != errc::ok) return false;
  std::string dead_letter_queue;
  if (changes_queue(request.kind)) {
    const auto queue = catalog.find(static_cast<const CatalogRequest&>(request).name);
    if (queue) dead_letter_queue = queue->options.dead_letter_queue;
  }
  const auto has_conflict = [&](const EntryUnderWay& unapplied) {
    return std::any_of(unapplied.requests.begin(), unapplied.requests.end(), [&](const auto& earlier) {
      if (earlier == nullptr || earlier->guard.skipped) return false;
      return is_guarded ? interferes(*earlier, request, dead_letter_queue) : earlier->origin.sequence == id;
    });
  };
  return !has_conflict(entry) && std::none_of(shard.under_way.begin(), shard.under_way.end(), has_conflict);
}

}  // namespace peerq::node
