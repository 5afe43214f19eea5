#include "call/request.hpp"

#include <algorithm>
#include <optional>
#include <span>
#include <utility>

#include "peerq/engine/commands/fields.hpp"

namespace peerq::node {
namespace {

/// Copies the data behind a command's views into the request, and points the views to the copies. Also adds
/// up `CommandRequest::variable_bytes`.
class ViewCopier {
 public:
  explicit ViewCopier(CommandRequest& request) noexcept : request_(request) {}

  void operator()(std::string_view& text) {
    request_.variable_bytes += text.size();
    text = request_.keep(std::string(text));
  }
  // The leader fills in these two lists, so anything that the caller has put into them is discarded.
  void operator()(std::span<const engine::ShardHolder>& holders) { holders = {}; }
  void operator()(std::span<const engine::PresentMember>& members) { members = {}; }
  template <class T>
  void operator()(std::span<const T>& view) {
    if (view.empty()) {
      view = {};
      return;
    }
    request_.variable_bytes += view.size_bytes();
    std::vector<T> items(view.begin(), view.end());
    for (T& item : items) (*this)(item);
    view = request_.keep(std::move(items));
  }
  template <class T>
  void operator()(std::optional<T>& value) {
    if (value) (*this)(*value);
  }
  template <class T>
  void operator()([[maybe_unused]] T& value) {
    if constexpr (requires { value.own; }) {
      share_payload(value);
    } else if constexpr (engine::HasFields<T>) {
      engine::for_each_field(value, *this);
    } else if constexpr (engine::HasRowLayout<T>) {
      std::string bytes;
      engine::encode_row(value, bytes);
      request_.variable_bytes += bytes.size();
    }
  }

 private:
  /// If `message.own` points to a buffer that holds the payload, shares that buffer. Otherwise copies the
  /// payload.
  void share_payload(auto& message) {
    const Bytes payload = std::exchange(message.payload, {});
    engine::for_each_field(message, *this);
    message.own = &request_.keep(message.own != nullptr ? *message.own : SharedBytes::copy(payload));
    message.payload = message.own->bytes();
    request_.variable_bytes += message.payload.size();
  }

  CommandRequest& request_;
};

}  // namespace

CommandRequest::CommandRequest(Scope own_scope, engine::CommandBody&& command)
    : Request(own_kind, own_scope), body(std::move(command)) {
  PEERQ_ASSERT(!traits().has_own_request);
  const auto adopt = [this]<class Body>(Body& held) {
    static_assert(engine::HasFields<Body>, "a command must declare its `fields`");
    ViewCopier copy(*this);
    copy(held);
    if constexpr (requires { held.queue; }) queue = held.queue;
    if constexpr (requires { held.ids; }) named_messages = held.ids.size();
  };
  std::visit(adopt, body);
}

engine::CommandBody ReceiveRequest::command() const {
  if (several.empty()) {
    return engine::Receive{queue, max_messages,         max_bytes,       visibility_ms,
                           erase, as_bytes(attempt_id), bind_to_session, is_for_window};
  }
  return engine::ReceiveSeveral{several, max_messages, max_bytes, visibility_ms, bind_to_session};
}

engine::CommandBody TransactRequest::command() const {
  views_.clear();
  for (const Part& part : parts) views_.push_back({part.queue, part.erases, part.sends.items});
  return engine::Transact{views_};
}

/// A keep-alive (`Verb::keep`) has no command of its own, because any command of a session postpones the
/// session's expiry. It is logged as a tick (an empty command) with the session's id and the sequence number
/// 0, for which no reply is stored (see `origin_of`).
engine::CommandBody SessionRequest::command() const {
  if (verb == Verb::open) return engine::OpenSession{session, idle_ms};
  if (verb == Verb::close) return engine::CloseSession{session};
  return engine::Tick{};
}

bool involves_spread(const Request& request) {
  if (request.scope != Scope::queue) return false;
  // The router may be changing this request's queue ids on another thread. Before it does so, it sets `shard`
  // to a spread shard. Check `shard` first, so that this function then returns without reading the ids.
  if (engine::is_spread(request.shard.load()) || engine::is_spread(request.queue)) return true;
  if (const auto* step = request.as<QueryOf<RunBackupStep>>())
    return engine::is_spread(step->query.backup.shard);
  const auto names_spread = [](const auto& one) { return engine::is_spread(one.queue); };
  if (const auto* receive = request.as<ReceiveRequest>())
    return std::ranges::any_of(receive->several, names_spread);
  if (const auto* transact = request.as<TransactRequest>())
    return std::ranges::any_of(transact->parts, names_spread);
  return engine::is_spread(redrive_target(request));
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
  const auto of = [](const auto& call) -> std::string_view {
    if constexpr (requires { call.user; }) return call.user;
    if constexpr (requires { call.subscriber; }) return call.subscriber;
    if constexpr (requires { call.name; }) return call.name;
    return {};
  };
  if (const auto* query = request.as<QueryRequest>())
    return visit_query(*query, [&of](const auto& typed) { return of(typed.query); });
  return std::visit(of, request.get<CommandRequest>().body);
}

const QueueOptions* options_of(const Request& request) noexcept {
  if (const auto* create = command_if<engine::CreateQueue>(request)) return &create->options;
  if (const auto* subscribe = command_if<engine::Subscribe>(request)) return &subscribe->options;
  const auto* update = command_if<engine::UpdateQueue>(request);
  return update == nullptr ? nullptr : &update->options;
}

engine::Origin origin_of(const Request& request) {
  // A change of the catalog can have an id by which the leader recognises a retry. Log entries and protocol
  // calls have no field for that id, so it is sent in the field for the session's sequence number.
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
  if (const auto* command = request.as<CommandRequest>()) return command->named_messages;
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
