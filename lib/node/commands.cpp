#include "node/commands.hpp"

#include <algorithm>

#include "node/core.hpp"

namespace peerq::node {

namespace {

engine::CommandBody command_of(const ReceiveRequest& request) {
  if (!request.several.empty()) {
    return engine::ReceiveSeveral{.queues = request.several,
                                  .max_messages = request.max_messages,
                                  .max_bytes = request.max_bytes,
                                  .visibility_ms = request.visibility_ms,
                                  .bind_to_session = request.bind_to_session};
  }
  return engine::Receive{.queue = request.queue,
                         .max_messages = request.max_messages,
                         .max_bytes = request.max_bytes,
                         .visibility_ms = request.visibility_ms,
                         .erase = request.erase,
                         .attempt_id = as_bytes(request.attempt_id),
                         .bind_to_session = request.bind_to_session};
}

/// `keep` is a request 0 of the session, which no session remembers: it only puts off the session's end.
engine::CommandBody command_of(const SessionRequest& request) {
  switch (request.verb) {
    case SessionRequest::Verb::open: return engine::OpenSession{request.session, request.idle_ms};
    case SessionRequest::Verb::close: return engine::CloseSession{request.session};
    case SessionRequest::Verb::keep: break;
  }
  return engine::Tick{};
}

engine::PutSchedule command_of(const ScheduleRequest& request) {
  engine::PutSchedule put;
  put.queue = request.queue;
  put.name = request.name;
  put.specification = request.specification;
  put.zone = request.zone;
  put.missed = request.missed;
  put.anchor = request.anchor;
  put.item = request.items.front();
  put.runs_ms = request.runs_ms;
  put.elsewhere = request.elsewhere;
  return put;
}

engine::CommandBody command_of(const CalendarRequest& request) {
  if (request.kind == Kind::set_window) {
    return engine::SetWindow{request.queue, request.version, request.open, request.times_ms};
  }
  return engine::ExtendSchedule{request.queue,    request.name,   request.version,
                                request.times_ms, request.missed, request.after_ms};
}

engine::CommandBody catalog_command_of(const CatalogRequest& request) {
  switch (request.kind) {
    case Kind::create_queue: return engine::CreateQueue{request.name, request.options, request.flag};
    case Kind::update_queue: return engine::UpdateQueue{request.name, request.queue, request.options};
    case Kind::pause_queue: return engine::PauseQueue{request.name, request.queue, request.flag};
    default: return engine::DeleteQueue{request.name, request.queue, request.flag};
  }
}

engine::CommandBody command_of(const UserRequest& request) {
  switch (request.kind) {
    case Kind::remove_user: return engine::RemoveUser{request.name};
    case Kind::grant_rights: return engine::GrantRights{request.name, request.pattern, request.rights};
    case Kind::revoke_rights: return engine::RevokeRights{request.name, request.pattern, request.rights};
    default: break;
  }
  return engine::PutUser{.name = request.name,
                         .create = request.create,
                         .administrator = request.administrator,
                         .password = request.password,
                         .keys = request.keys};
}

}  // namespace

engine::Origin origin_of(const Request& request) {
  if (request.kind != Kind::session) return request.origin;
  const auto& session = static_cast<const SessionRequest&>(request);
  const bool keeps = session.verb == SessionRequest::Verb::keep;
  return {
      .session = keeps ? session.session : SessionId(), .sequence = 0, .principal = request.origin.principal};
}

engine::CommandBody command_of(const Request& request) {
  if (request.answered) return engine::Tick{};  // its origin is all that counts
  if (is_answered_by_state(request.kind) || request.guard.skipped) return engine::Tick{};
  switch (request.kind) {
    case Kind::send: {
      const auto& send = static_cast<const SendRequest&>(request);
      return engine::Send{send.queue, send.atomic, send.items};
    }
    case Kind::receive: return command_of(static_cast<const ReceiveRequest&>(request));
    case Kind::settle: {
      const auto& settle = static_cast<const SettleRequest&>(request);
      return engine::Settle{settle.queue, settle.verb, settle.items};
    }
    case Kind::kick: {
      const auto& kick = static_cast<const KickRequest&>(request);
      return engine::Kick{kick.queue, kick.ids, kick.max_messages};
    }
    case Kind::purge: return engine::Purge{request.queue};
    case Kind::transact: return engine::Transact{static_cast<const TransactRequest&>(request).views};
    case Kind::cancel_messages: {
      return engine::Cancel{request.queue, static_cast<const CancelMessagesRequest&>(request).ids};
    }
    case Kind::change_group: {
      const auto& change = static_cast<const ChangeGroupRequest&>(request);
      return engine::ChangeGroup{change.queue, change.verb, as_bytes(change.group_id)};
    }
    case Kind::start_redrive: {
      const auto& redrive = static_cast<const RedriveRequest&>(request);
      auto command = redrive.command;
      command.queue = request.queue;
      command.source = redrive.source;
      return command;
    }
    case Kind::stop_redrive: return engine::StopRedrive{request.queue};
    case Kind::put_schedule: return command_of(static_cast<const ScheduleRequest&>(request));
    case Kind::remove_schedule:
      return engine::RemoveSchedule{request.queue, static_cast<const ScheduleRequest&>(request).name};
    case Kind::move: return Core::arrival_of(static_cast<const MoveRequest&>(request));
    case Kind::moved: {
      const auto& moved = static_cast<const MovedRequest&>(request);
      return engine::Moved{moved.key.queue, moved.key.target, moved.key.transfer, moved.refused};
    }
    case Kind::set_window:
    case Kind::extend_schedule: return command_of(static_cast<const CalendarRequest&>(request));
    case Kind::session: return command_of(static_cast<const SessionRequest&>(request));
    case Kind::configure: return static_cast<const ConfigureRequest&>(request).configure;
    case Kind::configured: {
      const auto& config = static_cast<const ConfigureRequest&>(request).configure.config;
      return engine::Configured{config.id, config.version};
    }
    case Kind::put_user:
    case Kind::remove_user:
    case Kind::grant_rights:
    case Kind::revoke_rights: return command_of(static_cast<const UserRequest&>(request));
    case Kind::change_members: {
      const auto& change = static_cast<const MembersRequest&>(request);
      return engine::ChangeMembers{change.verb, change.peer, change.address, change.votes, change.present};
    }
    case Kind::copier: return engine::Tick{};
    case Kind::epoch: {
      const auto& epoch = static_cast<const EpochRequest&>(request);
      if (!epoch.starts_anew) return engine::Tick{};
      return engine::NewEpoch{epoch.number_floor};
    }
    default: return catalog_command_of(static_cast<const CatalogRequest&>(request));
  }
}

std::size_t items_of(const Request& request) {
  switch (request.kind) {
    case Kind::send: return static_cast<const SendRequest&>(request).items.size();
    case Kind::settle: return static_cast<const SettleRequest&>(request).items.size();
    case Kind::kick: return static_cast<const KickRequest&>(request).ids.size();
    case Kind::cancel_messages: return static_cast<const CancelMessagesRequest&>(request).ids.size();
    case Kind::transact: {
      std::size_t items = 0;
      for (const auto& part : static_cast<const TransactRequest&>(request).parts)
        items += part.erases.size() + part.sends.items.size();
      return items;
    }
    default: return 0;
  }
}

bool are_asked_for(const Request& request, const std::vector<engine::Grant>& grants) {
  if (grants.empty()) return true;
  if (request.kind != Kind::receive) return false;
  const auto asked = [&](const engine::Grant& grant) {
    bool found = false;
    static_cast<const ReceiveRequest&>(request).visit_queues(
        [&](QueueId queue) { found = found || queue == grant.queue; });
    return found;
  };
  return std::all_of(grants.begin(), grants.end(), asked);
}

}  // namespace peerq::node
