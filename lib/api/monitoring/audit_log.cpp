#include "api/monitoring/audit_log.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <array>
#include <new>
#include <string>
#include <utility>
#include <vector>

#include "call/meters.hpp"
#include "call/reply_queues.hpp"
#include "os/escapes.hpp"
#include "peerq/parameters.hpp"

namespace peerq::detail {
namespace {

/// Names and ids can have any bytes. Escaped, they cannot pass for another part of the line.
std::string audit_quoted(std::string_view text) {
  constexpr std::size_t shown_max = 256;
  return fmt::format("\"{}\"", os::escape_excerpt(text, shown_max));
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
  for (const DeliveryWindow& window : options.windows)
    parts.push_back("window " + audit_quoted(input::window_text(window)));
  for (const auto& tag : options.tags) parts.push_back("tag " + audit_quoted(tag.first));
  return parts.empty() ? "default options" : fmt::format("{}", fmt::join(parts, ", "));
}

/// Says what a command asks for, without passwords, secrets or message bodies. Empty if it is not audited.
class ChangeWording {
 public:
  explicit ChangeWording(const node::CatalogView& catalog) noexcept : catalog_(catalog) {}

  std::string operator()(const engine::CreateQueue& command) const {
    return of_queue("create", command.name);
  }
  std::string operator()(const engine::UpdateQueue& command) const {
    const std::string what = of_queue("update", command.name);
    return what.empty() ? what : fmt::format("{} ({})", what, audit_options(command.options));
  }
  std::string operator()(const engine::DeleteQueue& command) const {
    return of_queue("delete", command.name);
  }
  std::string operator()(const engine::SpreadQueue& command) const {
    return of_queue("spread", command.name);
  }
  std::string operator()(const engine::PauseQueue& command) const {
    return of_queue(command.paused ? "pause" : "resume", command.name);
  }
  std::string operator()(const engine::Purge& command) const { return "purge " + queue(command.queue); }
  std::string operator()(const engine::Kick& command) const {
    const std::string which = command.ids.empty() ? "parked messages" : messages(command.ids);
    return fmt::format("kick {} of {}", which, queue(command.queue));
  }
  std::string operator()(const engine::Cancel& command) const {
    if (is_check_of_rights(command)) return "cancel a message of " + queue(command.queue);
    return fmt::format("cancel {} of {}", messages(command.ids), queue(command.queue));
  }
  std::string operator()(const engine::ChangeGroup& command) const {
    constexpr std::array verbs{"pause", "resume", "park", "unpark"};
    return fmt::format("{} group {} of {}", verbs.at(static_cast<std::size_t>(command.verb)),
                       audit_quoted(as_text(command.group_id)), queue(command.queue));
  }
  std::string operator()(const engine::StartRedrive& command) const {
    return "redrive " + queue(command.queue) +
           (command.target == QueueId() ? "" : " to " + queue(command.target));
  }
  std::string operator()(const engine::StopRedrive& command) const {
    return "stop the redrive of " + queue(command.queue);
  }
  std::string operator()(const engine::PutSchedule& command) const {
    return fmt::format("set schedule {} of {} to {}", audit_quoted(command.name), queue(command.queue),
                       audit_quoted(command.specification));
  }
  std::string operator()(const engine::RemoveSchedule& command) const {
    return fmt::format("remove schedule {} of {}", audit_quoted(command.name), queue(command.queue));
  }

  std::string operator()(const engine::PutUser& command) const {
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
  std::string operator()(const engine::RemoveUser& command) const {
    return "remove user " + audit_quoted(command.name);
  }
  std::string operator()(const engine::GrantRights& command) const {
    return fmt::format("grant {} on {} to user {}", to_string(command.rights), audit_quoted(command.pattern),
                       audit_quoted(command.user));
  }
  std::string operator()(const engine::RevokeRights& command) const {
    return fmt::format("revoke {} on {} from user {}", to_string(command.rights),
                       audit_quoted(command.pattern), audit_quoted(command.user));
  }
  std::string operator()(const engine::AddAccessKey& command) const {
    return fmt::format("add access key {} to user {}", audit_quoted(command.id), audit_quoted(command.user));
  }
  std::string operator()(const engine::RemoveAccessKey& command) const {
    return fmt::format("remove access key {} of user {}", audit_quoted(command.id),
                       audit_quoted(command.user));
  }

  std::string operator()(const engine::ChangeMembers& command) const {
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
  std::string operator()(const engine::ChangeShards& command) const {
    if (command.verb != engine::ShardVerb::configure)
      return fmt::format("recover shard {}", command.shard.value);
    return fmt::format("set the options of shards (spread_by_default {}, replicas {}, replicas_per_peer {})",
                       command.options.spread_by_default, command.options.replicas,
                       command.options.replicas_per_peer);
  }

  /// No caller can send the other commands.
  template <class Other>
  std::string operator()(const Other&) const {
    return {};
  }

 private:
  /// Every session with requests has a reply queue.
  static std::string of_queue(std::string_view verb, std::string_view name) {
    return node::is_reply_queue(name) ? "" : fmt::format("{} queue {}", verb, audit_quoted(name));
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

/// The state from before a command, which may remove its own user or queue.
class AuditRecord {
 public:
  explicit AuditRecord(const std::shared_ptr<node::LocalNode>& local)
      : node_(local), observer_(local->environment().observer), before_(local->catalog()) {}

  void operator()(const node::CommandRequest& request) const noexcept {
    try {
      if (const std::string text = line(request); !text.empty()) observer_->log(LogLevel::info, text);
    } catch (const std::bad_alloc&) {
      observer_->log(LogLevel::info, "audit: a command has ended, but there is no memory to describe it");
    }
  }

 private:
  std::string line(const node::CommandRequest& request) const {
    const Error& error = request.error;
    if (error != errc::ok && error != errc::permission_denied && error.happened() == Happened::no) return {};
    const auto* const cancel = std::get_if<engine::Cancel>(&request.body);
    if (cancel != nullptr && is_check_of_rights(*cancel) && error != errc::permission_denied) return {};
    // Programs create their queues at every start.
    if (node::holds<engine::CreateQueue>(request) && error == errc::ok && request.reply.config &&
        before_->queues.find(request.reply.config->id) != nullptr)
      return {};
    // A follower may have learnt of the queue only since.
    const auto alive = before_->find_part(request.queue) == nullptr ? node_.lock() : nullptr;
    const auto catalog = alive != nullptr ? alive->catalog() : before_;
    const std::string what = std::visit(ChangeWording(*catalog), request.body);
    if (what.empty()) return {};
    return fmt::format("audit: {}: {}: {}", who(request.origin.principal), what, result_of(request));
  }

  std::string who(PrincipalId principal) const {
    if (principal == PrincipalId()) return "the owner";
    const auto user = before_->permissions->find(principal);
    return user != nullptr ? "user " + audit_quoted(user->name())
                           : fmt::format("removed user {}", principal.value);
  }

  static std::string result_of(const node::CommandRequest& request) {
    if (request.error == errc::permission_denied) return "denied";
    if (request.error != errc::ok) return fmt::format("may have happened ({})", name_of(request.error.code));
    std::uint64_t count = request.reply.count;
    if (node::holds<engine::Cancel>(request)) {
      for (const engine::ItemReply& item : request.reply.items)
        count += item.code == errc::ok && !item.already_gone ? 1 : 0;
    }
    if (!node::holds<engine::Purge, engine::Kick, engine::Cancel>(request)) return "ok";
    return fmt::format("ok, {} message{}", count, count == 1 ? "" : "s");
  }

  std::weak_ptr<node::LocalNode> node_;
  std::shared_ptr<Observer> observer_;
  std::shared_ptr<const node::CatalogView> before_;
};

}  // namespace

void enable_audit_log(const std::shared_ptr<node::LocalNode>& local) {
  const node::Environment& environment = local->environment();
  if (environment.meters == nullptr) return;
  environment.meters->on_command = [weak = std::weak_ptr(local)](node::CommandRequest& request) noexcept {
    const auto alive = weak.lock();
    if (alive == nullptr) return;
    try {
      request.audit = AuditRecord(alive);
    } catch (const std::bad_alloc&) {
      alive->environment().observer->log(LogLevel::info,
                                         "audit: a command has begun, but there is no memory to describe it");
    }
  };
}

}  // namespace peerq::detail
