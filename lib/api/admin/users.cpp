// QueueService: users, their credentials and their rights.

#include "peerq/users.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "adapters/security/credentials.hpp"
#include "adapters/security/login_key.hpp"
#include "adapters/security/system_entropy.hpp"
#include "api/arguments.hpp"
#include "api/calls.hpp"
#include "os/cancellation.hpp"
#include "peerq/engine/commands/validate_users.hpp"
#include "peerq/engine/wording.hpp"
#include "peerq/node.hpp"
#include "peerq/port/permissions.hpp"
#include "peerq/topic.hpp"

namespace peerq {

namespace {

Result<std::vector<PublicKey>> parse(const std::vector<std::string>& texts) {
  std::vector<PublicKey> out;
  for (const std::string& text : texts) {
    auto key = security::parse_public_key(text);
    if (!key) return std::move(key).error();
    out.push_back(*key);
  }
  return out;
}

/// Returns nothing if there is no such user.
Result<std::optional<engine::UserSummary>> look_up_user(detail::NodeState& node, std::string_view name) {
  using Found = std::optional<engine::UserSummary>;
  if (engine::validate_name(name) != errc::ok) return Found();
  std::string before(name);
  --before.back();
  before.push_back('\x7f');  // it now sorts just before `name`
  auto listed = detail::query(node, {.question = port::Question::list_users, .after = before, .max = 1},
                              node.call_timeout());
  if (!listed) return std::move(listed).error();
  if (listed->users.empty() || listed->users.front().name != name) return Found();
  return Found(std::move(listed->users.front()));
}

/// Returns the stored hash if it is of the same password, because a hash with a new salt would end the user's
/// logins. Only an administrator may read it.
Result<std::string> hash_to_store(detail::NodeState& node, const engine::PutUser& command,
                                  const port::Secret& password) {
  const auto credentials = security::make_credentials();
  if (command.create) return credentials->hash(password);
  const auto stored = detail::query(
      node, {.question = port::Question::list_users, .name = command.name, .max = 1}, node.call_timeout());
  if (!stored && stored.error() != errc::permission_denied) return stored.error();
  std::string hash(stored ? as_text(stored->report.bytes()) : std::string_view());
  if (engine::validate_password_hash(hash) == errc::ok && credentials->is_password(password, hash))
    return hash;
  return credentials->hash(password);
}

/// Names the queues through which a user who has lost `receive` on their topics can still read those topics.
Result<std::vector<std::string>> readable_subscribers(QueueService& service, const port::User& before,
                                                      const port::User& after) {
  std::vector<std::string> found;
  for (ListTopicsOptions options;;) {
    const auto page = service.list_topics(options);
    if (!page) return page.error();
    for (const TopicDescription& topic : *page) {
      if (!before.rights(topic.name).has(Right::receive) || after.rights(topic.name).has(Right::receive))
        continue;
      for (const Subscription& subscription : topic.subscriptions) {
        if (!(after.rights(subscription.queue) & (Right::receive | Right::look)).empty())
          found.push_back(fmt::format("\"{}\" (of topic \"{}\")", subscription.queue, topic.name));
      }
    }
    if (page->size() < options.max_topics) return found;
    options.after = page->back().name;
  }
}

Error still_reads(std::string_view lead, std::string_view user, std::vector<std::string> subscribers,
                  std::string_view advice) {
  constexpr std::size_t named_max = 20;
  if (subscribers.size() > named_max) {
    subscribers[named_max] = fmt::format("and {} more", subscribers.size() - named_max);
    subscribers.resize(named_max + 1);
  }
  return {errc::in_use, fmt::format("{} user \"{}\" could still read what is published, in queue {}; {}",
                                    lead, user, fmt::join(subscribers, ", "), advice)};
}

/// Runs `change`, unless it takes away a right on a topic to no effect (S103). `predict` makes the same
/// change to a copy of the user.
Result<void> take_rights(QueueService& service, std::string_view name,
                         const std::function<void(engine::UserInfo&)>& predict,
                         const std::function<Result<void>()>& change) {
  const auto user = look_up_user(*detail::Access::state(service), name);
  if (!user) return user.error();
  if (!user->has_value()) return change();
  engine::UserInfo info{.name = std::string(name), .row = {}, .rights = user->value().rights};
  info.row.administrator = user->value().administrator;
  const port::User before(info);
  predict(info);
  const port::User after(std::move(info));
  auto readable = readable_subscribers(service, before, after);
  if (!readable) return std::move(readable).error();
  if (!readable->empty()) {
    return still_reads("nothing was changed, because", name, std::move(*readable),
                       "first unsubscribe the queue or revoke the rights on it, or set keep_subscriptions");
  }
  if (auto changed = change(); !changed) return changed;
  // The user could subscribe until now. The change is stored, so a failure to look again does not fail it.
  readable = readable_subscribers(service, before, after);
  if (!readable || readable->empty()) return {};
  return still_reads("the change is stored, but after a new subscription", name, std::move(*readable),
                     "unsubscribe the queue or revoke the rights on it");
}

/// A short secret can be guessed. A key that is already stored may be added again, whatever its secret.
Error check_secret_size(detail::NodeState& node, std::string_view name, const AccessKey& key) {
  if (key.secret.size() >= limits::access_key_secret_size_min) return {};
  const auto user = look_up_user(node, name);
  if (!user) return user.error();
  if (user->has_value() && std::ranges::count(user->value().access_keys, key.id) != 0) return {};
  return {errc::invalid_argument,
          fmt::format("the secret of a new access key must have at least {} characters, so that it cannot be "
                      "guessed; give none to have one generated",
                      limits::access_key_secret_size_min)};
}

Result<void> put(detail::NodeState& node, std::string_view name, const UserChanges& changes, bool create) {
  const os::CancellationDisabled no_cancellation;
  engine::PutUser command{.name = name, .create = create};
  auto keys = changes.keys ? parse(*changes.keys) : std::vector<PublicKey>();
  if (!keys) return std::move(keys).error();
  if (changes.keys) command.keys = *keys;
  // Validate before the slow password hash, and before the name is written to a log.
  if (Error error = engine::validate(command); error.code != errc::ok) return error;
  std::string hash;
  if (changes.password && !changes.password->empty()) {
    auto hashed = hash_to_store(node, command, port::Secret(*changes.password));
    if (!hashed) return std::move(hashed).error();
    hash = std::move(*hashed);
  }
  if (changes.password) command.password = hash;
  command.administrator = changes.administrator;
  return detail::without_reply(detail::execute(node, command));
}

UserDescription described(engine::UserSummary&& user) {
  UserDescription out{
      .name = std::move(user.name), .administrator = user.administrator, .has_password = user.has_password};
  for (const PublicKey& key : user.keys) out.keys.push_back(security::to_string(key));
  for (auto& [pattern, rights] : user.rights) out.rights.emplace(std::move(pattern), rights);
  out.access_keys = std::move(user.access_keys);
  return out;
}

/// The bias of reducing 64 random bits to one character is negligible.
std::string random_text(std::size_t size, std::string_view alphabet) {
  const auto entropy = security::make_system_entropy();
  std::string text(size, '\0');
  for (char& character : text) character = alphabet[entropy->number() % alphabet.size()];
  return text;
}

/// Generates what the options leave empty, in the form of AWS's keys. The prefix is not AWS's, so that nobody
/// mistakes the key for one of theirs. The secret needs no escaping in a URL.
AccessKey complete_access_key(const AccessKeyOptions& options) {
  constexpr std::string_view alphabet = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
  return {.id = options.id.empty() ? "PQAK" + random_text(16, alphabet.substr(0, 36)) : options.id,
          .secret = options.secret.empty() ? random_text(40, alphabet) : options.secret};
}

}  // namespace

Result<void> QueueService::add_user(std::string_view name, const UserOptions& options) {
  return put(*state_, name,
             {.password = options.password, .keys = options.keys, .administrator = options.administrator},
             true);
}

Result<void> QueueService::update_user(std::string_view name, const UserChanges& changes) {
  const auto change = [&] { return put(*state_, name, changes, false); };
  if (changes.administrator.value_or(true) || changes.keep_subscriptions) return change();
  return take_rights(
      *this, name, [](engine::UserInfo& user) { user.row.administrator = false; }, change);
}

Result<void> QueueService::remove_user(std::string_view name) {
  return detail::without_reply(detail::execute(*state_, engine::RemoveUser{name}));
}

Result<AccessKey> QueueService::add_access_key(std::string_view user, const AccessKeyOptions& options) {
  const os::CancellationDisabled no_cancellation;
  AccessKey key = complete_access_key(options);
  const engine::AddAccessKey command{user, key.id, key.secret};
  if (Error error = engine::validate(command); error.code != errc::ok) return error;
  if (Error error = check_secret_size(*state_, user, key); error.code != errc::ok) return error;
  if (auto added = detail::execute(*state_, command); !added) return std::move(added).error();
  return key;
}

Result<void> QueueService::remove_access_key(std::string_view user, std::string_view id) {
  return detail::without_reply(detail::execute(*state_, engine::RemoveAccessKey{user, id}));
}

Result<void> QueueService::grant(std::string_view user, std::string_view pattern, Rights rights) {
  return detail::without_reply(detail::execute(*state_, engine::GrantRights{user, pattern, rights}));
}

Result<void> QueueService::revoke(std::string_view user, std::string_view pattern, Rights rights,
                                  const RevokeOptions& options) {
  const auto change = [&] {
    return detail::without_reply(detail::execute(*state_, engine::RevokeRights{user, pattern, rights}));
  };
  if (!rights.has(Right::receive) || options.keep_subscriptions) return change();
  const auto predict = [&](engine::UserInfo& info) {
    for (auto& [granted, left] : info.rights) {
      if (granted == pattern) left = left.without(rights);
    }
  };
  return take_rights(*this, user, predict, change);
}

Result<std::vector<UserDescription>> QueueService::list_users(const ListUsersOptions& options) {
  if (Error error = detail::check_page("max_users", options.max_users); error.code != errc::ok) return error;
  const port::Ask ask{.question = port::Question::list_users,
                      .after = options.after,
                      .max = static_cast<std::uint32_t>(options.max_users)};
  auto listed = detail::query(*state_, ask, state_->call_timeout());
  if (!listed) return std::move(listed).error();
  std::vector<UserDescription> out;
  for (auto& user : listed->users) out.push_back(described(std::move(user)));
  return out;
}

Result<std::string> create_login_key(const std::string& path) {
  const os::CancellationDisabled no_cancellation;
  auto key = security::create_key_file(path);
  if (!key) return std::move(key).error();
  return security::to_string(*key);
}

Result<std::string> public_key_of(const std::string& path) {
  const os::CancellationDisabled no_cancellation;
  auto key = security::read_key_file(path);
  if (!key) return std::move(key).error();
  return security::to_string((*key)->public_key());
}

}  // namespace peerq
