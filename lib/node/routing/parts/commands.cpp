// Routes the commands with which operators manage a queue's messages. Most commands go to every part.

#include <algorithm>
#include <set>
#include <utility>
#include <variant>

#include "node/routing/parts/assignment.hpp"

namespace peerq::routing {
namespace {

using node::CommandRequest;

template <class Command>
RequestPointer command_for_part(const RequestPointer& whole, const engine::QueueConfig& queue,
                                std::size_t part, Command command) {
  command.queue = engine::part_id(queue, part);
  return request_for_part<CommandRequest>(whole, queue, part, engine::CommandBody(command));
}

/// Merges the replies of the parts, and ends `whole`. A message is in at most one part, and the other parts
/// report that they do not have it, so each item gets the reply of the part that has the message.
void join_commands(Router& router, const RequestPointer& whole, const Requests& parts) {
  if (Error error = joint_result(parts); error != errc::ok) return router.end(whole, std::move(error));
  engine::Reply& reply = whole->reply;
  for (const RequestPointer& part : parts) {
    reply.add_affected(part->reply.affected());
    if (reply.items.empty()) reply.items = part->reply.items;
    for (std::size_t i = 0; i < part->reply.items.size(); ++i) {
      const engine::ItemReply& item = part->reply.items[i];
      if (item.code != errc::message_not_found && !item.already_gone) reply.items[i] = item;
    }
  }
  router.end(whole);
}

void run_commands(Router& router, const RequestPointer& whole, Requests parts) {
  router.fan_out(whole, std::move(parts),
                 [&router, whole](const Requests& ended) { join_commands(router, whole, ended); });
}

/// Kicks messages in one part after the other, until the command's limit is reached. `done` holds the
/// sub-requests that have ended so far. A part that fails with `no_quorum` has certainly kicked nothing, so a
/// call without a session continues with the next part.
void kick_from(Router& router, const RequestPointer& whole, const SpreadQueue& queue, Requests done) {
  engine::Kick kick = *node::command_if<engine::Kick>(*whole);
  for (const RequestPointer& part : done)
    kick.max_messages -= static_cast<std::uint32_t>(part->reply.affected());
  // A call in a session cannot skip a part. An earlier attempt may have kicked messages there, so continuing
  // with the next part could exceed the limit.
  const bool can_skip = whole->origin.session == SessionId();
  const auto has_failed = [can_skip](const Error& error) {
    return error != errc::ok && !(can_skip && error == errc::no_quorum);
  };
  const bool is_over = !done.empty() && (kick.max_messages == 0 || has_failed(done.back()->error));
  if (is_over || done.size() == queue->shards.size()) return join_commands(router, whole, done);
  Requests next{command_for_part(whole, *queue, done.size(), kick)};
  router.fan_out(whole, std::move(next),
                 [&router, whole, queue, done = std::move(done)](const Requests& ended) mutable {
                   done.push_back(ended.front());
                   kick_from(router, whole, queue, std::move(done));
                 });
}

class CommandRouter {
 public:
  CommandRouter(Router& router, const RequestPointer& whole, const SpreadQueue& queue) noexcept
      : router_(router), whole_(whole), queue_(queue) {}

  template <class Command>
  void operator()([[maybe_unused]] const Command& command) const {
    if constexpr (Command::traits.scope != node::Scope::queue || Command::traits.has_own_request) {
      router_.end(whole_, errc::not_supported);
    } else if constexpr (Command::traits.fanout == engine::Fanout::all_parts) {
      to_all(command);
    } else {
      static_assert(Command::traits.fanout == engine::Fanout::custom, "a command for a queue needs a fanout");
      route(command);
    }
  }

 private:
  void route(const engine::Kick& command) const {
    if (command.ids.empty()) {
      kick_from(router_, whole_, queue_, {});
    } else {
      to_all(command);
    }
  }
  /// Sends the command to every part that has owned the group in any generation, because a former owner may
  /// still have messages of the group.
  void route(const engine::ChangeGroup& command) const {
    std::set<std::size_t> owners;
    for (std::size_t generation = 0; generation <= queue_->spreading.generation(); ++generation)
      owners.insert(part_for_key(*queue_, generation, command.group_id));
    Requests parts;
    for (const std::size_t part : owners) parts.push_back(command_for_part(whole_, *queue_, part, command));
    run_commands(router_, whole_, std::move(parts));
  }

  /// Sends the command to the part that stores the message with the command's `unique_key`. A message's part
  /// is selected by its group id or, if it has no group, by its unique key. If the deduplication scope is
  /// `queue`, the key alone finds the part: a queue on several shards then refuses a message whose group id
  /// differs from its unique key (S96).
  void route(const engine::CancelByKey& command) const {
    const bool by_group =
        queue_->options.deduplication_scope == DeduplicationScope::group && !command.group_id.empty();
    const Bytes key = by_group ? command.group_id : command.unique_key;
    const std::size_t part = part_for_key(*queue_, queue_->spreading.generation(), key);
    run_commands(router_, whole_, {command_for_part(whole_, *queue_, part, command)});
  }

  /// Stores the schedule in the part that will get the schedule's messages. Then removes any schedule of the
  /// same name from the other parts. The new schedule may replace an old one whose messages had a different
  /// group, and which is therefore in a different part.
  void route(const engine::PutSchedule& command) const {
    const std::size_t generation = queue_->spreading.generation();
    if (Error error = check_deduplication(*queue_, generation, {&command.item, 1}); error != errc::ok)
      return router_.end(whole_, std::move(error));
    const std::size_t home = part_for_item(*queue_, generation, command.item)
                                 .value_or(part_for_key(*queue_, generation, as_bytes(command.name)));
    Requests removals;
    for (std::size_t part = 0; part < queue_->shards.size(); ++part) {
      if (part != home)
        removals.push_back(command_for_part(whole_, *queue_, part, engine::RemoveSchedule{{}, command.name}));
    }
    auto then = [&router = router_, whole = whole_,
                 removals = std::move(removals)](const Requests& put) mutable {
      if (put.front()->error != errc::ok) return router.end(whole, put.front()->error);
      whole->reply = put.front()->reply;
      router.fan_out(whole, std::move(removals), [&router, whole, all = put](const Requests& ended) mutable {
        all.insert(all.end(), ended.begin(), ended.end());
        router.end(whole, joint_result(all));
      });
    };
    router_.fan_out(whole_, {command_for_part(whole_, *queue_, home, command)}, std::move(then));
  }

  void route(const engine::StartRedrive&) const { route_redrive(router_, whole_, queue_); }

  void route(engine::ResolveDeadLetters command) const {
    if (command.part >= queue_->shards.size())
      return router_.end(whole_, {errc::invalid_argument, "the queue has no such part"});
    command.target = target_for_part(*router_.catalog(), command.target, *queue_, command.part);
    run_commands(router_, whole_, {command_for_part(whole_, *queue_, command.part, command)});
  }

  template <class Command>
  void to_all(const Command& command) const {
    Requests parts;
    for (std::size_t part = 0; part < queue_->shards.size(); ++part)
      parts.push_back(command_for_part(whole_, *queue_, part, command));
    run_commands(router_, whole_, std::move(parts));
  }

  Router& router_;
  const RequestPointer& whole_;
  const SpreadQueue& queue_;
};

}  // namespace

/// A command in a session may be a retry whose first attempt ran before the queue got new parts. The new
/// parts have no stored reply, and would carry out the command as if it were new. This function therefore
/// first asks the parts whether they have applied the command, and refuses the command if an old part has
/// applied it but no new part has.
void route_command(Router& router, const RequestPointer& request, const SpreadQueue& queue) {
  const auto run = [&router, request, queue] {
    std::visit(CommandRouter(router, request, queue), request->get<CommandRequest>().body);
  };
  if (request->origin.session == SessionId() || !generation_for(*queue, request->origin).is_superseded)
    return run();
  find_earlier_attempt(router, request, *queue, [&router, request, queue, run](engine::PartSet applied) {
    const std::size_t older_parts = queue->spreading.layouts[queue->spreading.generation() - 1].parts();
    if (applied == 0 || (applied >> older_parts) != 0) {
      run();
    } else {
      router.end(request, partly_applied());
    }
  });
}

}  // namespace peerq::routing
