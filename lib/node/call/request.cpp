#include "call/request.hpp"

#include <algorithm>
#include <optional>
#include <span>
#include <type_traits>

namespace peerq::node {
namespace {

template <class T, class... Types>
concept OneOf = (std::is_same_v<T, Types> || ...);

Scope scope_of_question(port::Question question) noexcept {
  switch (question) {
    case port::Question::find_queue:
    case port::Question::list_queues: return Scope::catalog;
    case port::Question::list_users: return Scope::users;
    case port::Question::usage:
    case port::Question::cluster: return Scope::node;
    default: return Scope::queue;
  }
}

/// Makes a command's views point into its request. A command that is not listed does not compile.
class ViewCopier {
 public:
  explicit ViewCopier(CommandRequest& request) noexcept : request_(request) {}

  void operator()(engine::Kick& command) { copy(command.ids); }
  void operator()(engine::Cancel& command) { copy(command.ids); }
  void operator()(engine::ChangeGroup& command) { copy(command.group_id); }
  void operator()(engine::StartRedrive& command) { copy(command.source); }
  void operator()(engine::SetWindow& command) { copy(command.turns_ms); }
  void operator()(engine::ExtendSchedule& command) { copy_all(command.name, command.runs_ms); }
  void operator()(engine::PutUser& command) { copy_all(command.name, command.password, command.keys); }
  void operator()(engine::PutSchedule& command) {
    copy_all(command.name, command.specification, command.zone, command.runs_ms);
    copy_all(command.item.group_id, command.item.deduplication_id);
    share(command.item.payload, command.item.own);
  }
  void operator()(engine::Arrive& command) {
    copy_all(command.group_id, command.note);
    share(command.payload, command.own);
  }
  void operator()(engine::ChangeMembers& command) {
    copy_all(command.address, command.zone);
    command.present = {};  // the leader sets it
  }
  void operator()(OneOf<engine::GrantRights, engine::RevokeRights> auto& command) {
    copy_all(command.user, command.pattern);
  }
  void operator()(engine::AddAccessKey& command) { copy_all(command.user, command.id, command.secret); }
  void operator()(engine::RemoveAccessKey& command) { copy_all(command.user, command.id); }
  void operator()(OneOf<engine::CreateQueue, engine::SpreadQueue> auto& command) {
    copy(command.name);
    command.holders = {};  // the leader sets it
  }
  void operator()(OneOf<engine::UpdateQueue, engine::PauseQueue, engine::DeleteQueue, engine::RemoveSchedule,
                        engine::RemoveUser> auto& command) {
    copy(command.name);
  }
  void operator()(OneOf<engine::Tick, engine::Purge, engine::StopRedrive, engine::Moved, engine::Configure,
                        engine::Configured, engine::NewEpoch, engine::ChangeShards, engine::AdvanceSpreading,
                        engine::AwaitGroups, engine::SetClockLag> auto&) {}
  void operator()(OneOf<engine::Send, engine::Receive, engine::ReceiveSeveral, engine::Settle,
                        engine::Transact, engine::OpenSession, engine::CloseSession> auto&) {
    PEERQ_ASSERT(false);  // these have request classes of their own
  }

 private:
  void copy(std::string_view& text) { text = request_.keep(std::string(text)); }
  template <class T>
  void copy(std::span<const T>& items) {
    items = request_.keep(std::vector<T>(items.begin(), items.end()));
  }
  template <class View>
  void copy(std::optional<View>& view) {
    if (view) copy(*view);
  }
  void copy_all(auto&... views) { (copy(views), ...); }
  void share(Bytes& payload, const SharedBytes*& own) {
    own = &request_.keep(own != nullptr ? *own : SharedBytes::copy(payload));
    payload = own->bytes();
  }

  CommandRequest& request_;
};

}  // namespace

Scope scope_of(const engine::CommandBody& body) {
  using namespace engine;
  const auto of = []<class Command>(const Command&) {
    if (OneOf<Command, CreateQueue, UpdateQueue, PauseQueue, DeleteQueue, SpreadQueue>) return Scope::catalog;
    if (OneOf<Command, PutUser, RemoveUser, GrantRights, RevokeRights, AddAccessKey, RemoveAccessKey>)
      return Scope::users;
    if (OneOf<Command, ChangeMembers, ChangeShards>) return Scope::members;
    if (OneOf<Command, Tick, Arrive, Moved, SetWindow, ExtendSchedule, Configure, Configured, NewEpoch,
              AdvanceSpreading, AwaitGroups, SetClockLag>)
      return Scope::internal;
    return Scope::queue;
  };
  return std::visit(of, body);
}

CommandRequest::CommandRequest(Scope own_scope, engine::CommandBody&& command)
    : Request(own_kind, own_scope), body(std::move(command)) {
  const auto adopt = [this](auto& held) {
    ViewCopier (*this)(held);
    if constexpr (requires { held.queue; }) queue = held.queue;
  };
  std::visit(adopt, body);
}

QueryRequest::QueryRequest(const port::Ask& asked)
    : Request(own_kind, scope_of_question(asked.question)),
      ask(asked),
      name_(asked.name),
      after_(asked.after) {
  ask.name = name_;
  ask.after = after_;
  queue = asked.queue;
  stale_ok = asked.stale_ok;
}

engine::CommandBody ReceiveRequest::command() const {
  if (several.empty()) {
    return engine::Receive{queue, max_messages,         max_bytes,      visibility_ms,
                           erase, as_bytes(attempt_id), bind_to_session};
  }
  return engine::ReceiveSeveral{several, max_messages, max_bytes, visibility_ms, bind_to_session};
}

engine::CommandBody TransactRequest::command() const {
  views_.clear();
  for (const Part& part : parts) views_.push_back({part.queue, part.erases, part.sends.items});
  return engine::Transact{views_};
}

/// `keep` is request 0 of the session. No session remembers that number, so it only delays the session's end.
engine::CommandBody SessionRequest::command() const {
  if (verb == Verb::open) return engine::OpenSession{session, idle_ms};
  if (verb == Verb::close) return engine::CloseSession{session};
  return engine::Tick{};
}

bool is_answered_by_state(const Request& request) noexcept {
  const auto* query = request.as<QueryRequest>();
  return query != nullptr && query->ask.question <= port::Question::schedules;
}

bool involves_spread(const Request& request) {
  if (request.scope != Scope::queue) return false;
  // The shard comes first: the router changes the queues only after it has set that.
  if (engine::is_spread(request.shard.load()) || engine::is_spread(request.queue)) return true;
  if (asks(request, port::Question::backup))
    return engine::is_spread(request.get<QueryRequest>().ask.backup.shard);
  const auto names_spread = [](const auto& one) { return engine::is_spread(one.queue); };
  if (const auto* receive = request.as<ReceiveRequest>())
    return std::ranges::any_of(receive->several, names_spread);
  if (const auto* transact = request.as<TransactRequest>())
    return std::ranges::any_of(transact->parts, names_spread);
  const auto* redrive = command_if<engine::StartRedrive>(request);
  return redrive != nullptr && engine::is_spread(redrive->target);
}

bool is_repeatable(const Request& request) {
  const auto* receive = request.as<ReceiveRequest>();
  return receive != nullptr && (request.origin.session.value != 0 || !receive->attempt_id.empty());
}

std::string scoped_attempt_id(PrincipalId user, std::string_view attempt_id) {
  if (user == PrincipalId() || attempt_id.empty()) return std::string(attempt_id);
  return std::to_string(user.value) + ' ' + std::string(attempt_id);
}

bool is_partly_applied(const Request& request) {
  if (const auto* send = request.as<SendRequest>()) return send->parts.any();
  const auto* settle = request.as<SettleRequest>();
  return settle != nullptr && settle->parts.any();
}

std::string_view subject_of(const Request& request) {
  if (const auto* query = request.as<QueryRequest>()) return query->ask.name;
  const auto of = [](const auto& command) -> std::string_view {
    if constexpr (requires { command.user; }) return command.user;
    if constexpr (requires { command.name; }) return command.name;
    return {};
  };
  return std::visit(of, request.get<CommandRequest>().body);
}

const QueueOptions* options_of(const Request& request) noexcept {
  if (const auto* create = command_if<engine::CreateQueue>(request)) return &create->options;
  const auto* update = command_if<engine::UpdateQueue>(request);
  return update == nullptr ? nullptr : &update->options;
}

engine::Origin origin_of(const Request& request) {
  // Entries and calls have no field for a change id. It takes the place of the number of a session.
  if (const std::uint64_t id = request.condition.change_id; id != 0)
    return {{}, id, request.origin.principal};
  const auto* session = request.as<SessionRequest>();
  if (session == nullptr) return request.origin;
  const bool keeps = session->verb == SessionRequest::Verb::keep;
  return {keeps ? session->session : SessionId(), 0, request.origin.principal};
}

std::size_t items_of(const Request& request) {
  if (const auto* send = request.as<SendRequest>()) return send->items.size();
  if (const auto* settle = request.as<SettleRequest>()) return settle->items.size();
  if (const auto* kick = command_if<engine::Kick>(request)) return kick->ids.size();
  if (const auto* cancel = command_if<engine::Cancel>(request)) return cancel->ids.size();
  std::size_t items = 0;
  if (const auto* transact = request.as<TransactRequest>()) {
    for (const auto& part : transact->parts) items += part.erases.size() + part.sends.items.size();
  }
  return items;
}

bool are_asked_for(const Request& request, const std::vector<engine::Grant>& grants) {
  const auto* receive = request.as<ReceiveRequest>();
  return std::all_of(grants.begin(), grants.end(), [receive](const engine::Grant& grant) {
    bool found = false;
    if (receive != nullptr)
      receive->visit_queues([&](QueueId queue) { found = found || queue == grant.queue; });
    return found;
  });
}

}  // namespace peerq::node
