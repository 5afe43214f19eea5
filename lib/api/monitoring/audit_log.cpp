#include "api/monitoring/audit_log.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <array>
#include <chrono>
#include <deque>
#include <mutex>
#include <new>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "call/meters.hpp"
#include "call/only_parked.hpp"
#include "call/reply_queues.hpp"
#include "os/escapes.hpp"
#include "peerq/detail/parameters.hpp"

namespace peerq::detail {
namespace {

/// Names and ids can have any bytes. Escaped, they cannot pass for another part of the line.
std::string audit_quoted(std::string_view text) {
  constexpr std::size_t shown_max = 256;
  return fmt::format("\"{}\"", os::escape_excerpt(text, shown_max));
}

std::string audit_name(PrincipalId principal, const port::Permissions& users) {
  if (principal == PrincipalId()) return "the owner";
  const auto user = users.find(principal);
  return user != nullptr ? "user " + audit_quoted(user->name())
                         : fmt::format("removed user {}", principal.value);
}

/// A client that retries a dead letter first cancels an id that no message has, to learn whether it may.
bool is_check_of_rights(const engine::Cancel& command) {
  return command.ids.size() == 1 && command.ids.front() == MessageId();
}

/// Lists the options that differ from the defaults. An update carries all options, not only the changed ones.
std::string audit_options(const QueueOptions& options) {
  const QueueOptions defaults;
  std::vector<std::string> parts;
  for (const input::QueueParameter& parameter : input::queue_parameters()) {
    if (const std::string value = parameter.write(options); value != parameter.write(defaults))
      parts.push_back(parameter.name + " " + audit_quoted(value));
  }
  for (const input::QueueList& list : input::queue_lists()) {
    for (const auto& [key, text] : list.items(options))
      parts.push_back(fmt::format("{} {}", list.option->item_name, audit_quoted(list.has_keys ? key : text)));
  }
  return parts.empty() ? "default options" : fmt::format("{}", fmt::join(parts, ", "));
}

class ChangeWording {
 public:
  explicit ChangeWording(const node::CatalogView& catalog) noexcept : catalog_(catalog) {}

  template <class Command>
  std::string operator()([[maybe_unused]] const Command& command) const {
    if constexpr (Command::traits.scope == node::Scope::catalog) {
      if (node::is_reply_queue(command.name)) return {};  // every session with requests has one
    }
    std::string text;
    if constexpr (Command::traits.audit == engine::custom_audit) {
      text = custom(command);
    } else if constexpr (!Command::traits.audit.empty()) {
      Command::fields(command, [this, &text](const auto&... fields) {
        text = fmt::format(Command::traits.audit, this->shown(fields)...);
      });
    } else {
      static_assert(Command::traits.scope == node::Scope::internal || Command::traits.has_own_request,
                    "an administrative command needs an audit text");
    }
    return text;
  }

 private:
  std::string custom(const engine::CreateQueue& command) const {
    return fmt::format("create {} {}", command.is_topic ? "topic" : "queue", audit_quoted(command.name));
  }
  std::string custom(const engine::DeleteQueue& command) const {
    const node::QueuePlace* const place = catalog_.find_part(command.queue);
    const bool is_topic = place != nullptr && place->is_topic;
    return fmt::format("delete {} {}", is_topic ? "topic" : "queue", audit_quoted(command.name));
  }
  std::string custom(const engine::PauseQueue& command) const {
    return fmt::format("{} queue {}", command.paused ? "pause" : "resume", audit_quoted(command.name));
  }
  std::string custom(const engine::Kick& command) const {
    const std::string which = command.ids.empty() ? "parked messages" : messages(command.ids);
    return fmt::format("kick {} of {}", which, queue(command.queue));
  }
  std::string custom(const engine::Cancel& command) const {
    if (is_check_of_rights(command)) return "cancel a message of " + queue(command.queue);
    std::vector<MessageId> named(command.ids.begin(), command.ids.end());
    std::erase_if(named, [](MessageId id) { return id == MessageId() || id == node::only_parked; });
    return fmt::format("cancel {} of {}", messages(named), queue(command.queue));
  }
  std::string custom(const engine::ChangeGroup& command) const {
    constexpr std::array verbs{"pause", "resume", "park", "unpark", "park failed", "unpark failed"};
    return fmt::format("{} group {} of {}", verbs.at(static_cast<std::size_t>(command.verb)),
                       audit_quoted(as_text(command.group_id)), queue(command.queue));
  }
  std::string custom(const engine::StartRedrive& command) const {
    return "redrive " + queue(command.queue) +
           (command.target == QueueId() ? "" : " to " + queue(command.target));
  }
  std::string custom(const engine::ResolveDeadLetters& command) const {
    return fmt::format("{} dead letters of {}{}, selecting \"{}\"", command.deletes ? "delete" : "retry",
                       queue(command.queue),
                       command.target == QueueId() ? "" : " in " + queue(command.target),
                       os::escape_excerpt(command.description, limits::filter_description_size_max));
  }

  std::string custom(const engine::PutUser& command) const {
    std::vector<std::string> parts;
    if (command.administrator && (*command.administrator || !command.create))
      parts.emplace_back(*command.administrator ? "administrator" : "no administrator");
    if (command.password && (!command.password->empty() || !command.create))
      parts.emplace_back(command.password->empty() ? "no password" : "new password");
    if (command.keys && (!command.keys->empty() || !command.create))
      parts.push_back(fmt::format("public keys: {}", command.keys->size()));
    return fmt::format("{} user {}{}", command.create ? "add" : "update", audit_quoted(command.name),
                       parts.empty() ? "" : fmt::format(" ({})", fmt::join(parts, ", ")));
  }

  std::string custom(const engine::ChangeMembers& command) const {
    const std::string peer = "peer " + (command.peer != PeerId() ? std::to_string(command.peer.value)
                                                                 : audit_quoted(command.address));
    switch (command.verb) {
      case engine::MemberVerb::add: return "add " + peer + (command.votes ? "" : " as a learner");
      case engine::MemberVerb::promote: return "promote " + peer;
      case engine::MemberVerb::remove: return "remove " + peer;
      case engine::MemberVerb::replace: return "replace " + peer + " by " + audit_quoted(command.address);
      case engine::MemberVerb::drain: return "drain " + peer;
      case engine::MemberVerb::resume: return "resume " + peer;
      case engine::MemberVerb::lead: return "transfer the leadership to " + peer;
      default: return "change the membership of " + peer;
    }
  }
  std::string custom(const engine::ChangeShards& command) const {
    if (command.verb != engine::ShardVerb::configure)
      return fmt::format("recover shard {}", command.shard.value);
    return fmt::format("set the options of shards (spread_by_default {}, replicas {}, replicas_per_peer {})",
                       command.options.spread_by_default, command.options.replicas,
                       command.options.replicas_per_peer);
  }

  std::string shown(QueueId id) const { return queue(id); }
  static std::string shown(std::string_view text) { return audit_quoted(text); }
  static std::string shown(Bytes id) { return audit_quoted(as_text(id)); }
  static std::string shown(std::span<const MessageId> ids) { return messages(ids); }
  static std::string shown(Rights rights) { return to_string(rights); }
  static std::string shown(const QueueOptions& options) { return audit_options(options); }
  static std::string shown(const engine::SubjectFilter& filter) {
    std::string text = filter.prefixes.empty() ? "all subjects" : "subjects";
    for (const std::string& prefix : filter.prefixes) text += " " + audit_quoted(prefix);
    return text;
  }
  static std::string shown(std::span<const engine::CreateSubscribedTopic::Item> subscribers) {
    std::string text;
    for (const auto& [name, filter] : subscribers)
      text += fmt::format(", subscribe queue {} ({})", audit_quoted(name), shown(filter));
    return text;
  }
  /// Other fields, such as messages, are never shown.
  template <class T>
  static std::string shown([[maybe_unused]] const T& value) {
    if constexpr (std::is_integral_v<T>) return fmt::format("{}", value);
    return "?";
  }

  std::string queue(QueueId id) const {
    const node::QueuePlace* const place = catalog_.find_part(id);
    return "queue " + (place != nullptr ? audit_quoted(place->name) : std::to_string(id.value));
  }
  static std::string messages(std::span<const MessageId> ids) {
    if (ids.size() != 1) return fmt::format("{} messages", ids.size());
    return fmt::format("message {:016x}{:016x}", ids.front().incarnation.value, ids.front().sequence.value);
  }

  const node::CatalogView& catalog_;
};

/// Lets the batches of a bulk action share one line. The server decides this, so no caller can avoid the
/// line.
/// **Thread** any.
class RecentActions {
 public:
  /// Whether no batch of the last minute had this action and this line.
  bool is_new(std::uint64_t action, const std::string& line, SteadyTime now) {
    constexpr std::size_t remembered_max = 64;
    const std::lock_guard lock(mutex_);
    const auto repeats = std::erase_if(batches_, [&](const Batch& batch) {
      return batch.action == action && batch.line == line && now < batch.at + std::chrono::minutes(1);
    });
    if (batches_.size() == remembered_max) batches_.pop_front();
    batches_.push_back({action, line, now});
    return repeats == 0;
  }

 private:
  struct Batch {
    std::uint64_t action = 0;
    std::string line;
    SteadyTime at;
  };

  std::mutex mutex_;
  std::deque<Batch> batches_;
};

/// The state from before a command, which may remove its own user or queue.
class AuditRecord {
 public:
  AuditRecord(const std::shared_ptr<node::LocalNode>& local, std::shared_ptr<RecentActions> actions)
      : node_(local),
        observer_(local->environment().observer),
        before_(local->catalog()),
        actions_(std::move(actions)) {}

  void operator()(const node::CommandRequest& request) const noexcept {
    try {
      const std::string text = line(request);
      if (!text.empty() && needs_line(request, text)) observer_->log(LogLevel::info, text);
    } catch (const std::bad_alloc&) {
      observer_->log(LogLevel::info, "audit: a command has ended, but there is no memory to describe it");
    }
  }

 private:
  /// A bulk action is logged with its first batch that changes something.
  bool needs_line(const node::CommandRequest& request, const std::string& text) const {
    const auto* const batch = std::get_if<engine::ResolveDeadLetters>(&request.body);
    if (batch == nullptr || request.error != errc::ok) return true;
    return request.reply.affected() != 0 && actions_->is_new(batch->action, text, request.arrived_at);
  }

  std::string line(const node::CommandRequest& request) const {
    const Error& error = request.error;
    if (error != errc::ok && error != errc::permission_denied && error.happened() == Happened::no) return {};
    const auto* const cancel = std::get_if<engine::Cancel>(&request.body);
    if (cancel != nullptr && is_check_of_rights(*cancel) && error != errc::permission_denied) return {};
    // The node continues a forced delete, which has its own line.
    if (request.is_background && node::holds<engine::DeleteQueue>(request)) return {};
    // Programs create their queues at every start.
    if (node::holds<engine::CreateQueue>(request) && error == errc::ok && request.reply.config &&
        before_->queues.find(request.reply.config->id) != nullptr)
      return {};
    // A follower may have learnt of the queue only since.
    const auto alive = before_->find_part(request.queue) == nullptr ? node_.lock() : nullptr;
    const auto catalog = alive != nullptr ? alive->catalog() : before_;
    const std::string what = audit_text(request.body, *catalog);
    if (what.empty()) return {};
    return fmt::format("audit: {}: {}: {}", audit_name(request.origin.principal, *before_->permissions), what,
                       result_of(request));
  }

  static std::string result_of(const node::CommandRequest& request) {
    if (request.error == errc::permission_denied) return "denied";
    if (request.error != errc::ok) return fmt::format("may have happened ({})", name_of(request.error.code));
    // Only the caller knows how many batches will follow.
    if (node::holds<engine::ResolveDeadLetters>(request)) return "started";
    std::uint64_t count = request.reply.affected();
    if (node::holds<engine::Cancel, engine::CancelRunning>(request)) {
      for (const engine::ItemReply& item : request.reply.items)
        count += item.code == errc::ok && !item.already_gone ? 1 : 0;
    }
    if (!request.traits().counts_messages) return "ok";
    return fmt::format("ok, {} message{}", count, count == 1 ? "" : "s");
  }

  std::weak_ptr<node::LocalNode> node_;
  std::shared_ptr<Observer> observer_;
  std::shared_ptr<const node::CatalogView> before_;
  std::shared_ptr<RecentActions> actions_;
};

}  // namespace

std::string audit_text(const engine::CommandBody& body, const node::CatalogView& catalog) {
  return std::visit(ChangeWording(catalog), body);
}

void audit_clock_confirmation(const node::LocalNode& local, PrincipalId principal, bool is_allowed) {
  const std::string name = audit_name(principal, *local.catalog()->permissions);
  local.environment().observer->log(
      LogLevel::info, fmt::format("audit: {}: confirm the clock: {}", name, is_allowed ? "ok" : "denied"));
}

void enable_audit_log(const std::shared_ptr<node::LocalNode>& local) {
  const node::Environment& environment = local->environment();
  if (environment.meters == nullptr) return;
  const auto actions = std::make_shared<RecentActions>();
  environment.meters->on_command = [weak = std::weak_ptr(local),
                                    actions](node::CommandRequest& request) noexcept {
    const auto alive = weak.lock();
    if (alive == nullptr) return;
    try {
      request.audit = AuditRecord(alive, actions);
    } catch (const std::bad_alloc&) {
      alive->environment().observer->log(LogLevel::info,
                                         "audit: a command has begun, but there is no memory to describe it");
    }
  };
}

}  // namespace peerq::detail
