#include "node/shard/topic_rights.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstddef>
#include <string>
#include <utility>
#include <vector>

#include "peerq/port/permissions.hpp"

namespace peerq::node {
namespace {

port::User user_after(const Request& request, engine::UserInfo user) {
  if (const auto* revoke = command_if<engine::RevokeRights>(request)) {
    for (auto& [pattern, rights] : user.rights) {
      if (pattern == revoke->pattern) rights = rights.without(revoke->rights);
    }
  } else {
    user.row.administrator = false;
  }
  return port::User(std::move(user));
}

}  // namespace

bool takes_topic_rights(const Request& request) noexcept {
  if (request.condition.is_unchecked) return false;
  if (const auto* put = command_if<engine::PutUser>(request))
    return !put->create && !put->administrator.value_or(true);
  const auto* revoke = command_if<engine::RevokeRights>(request);
  return revoke != nullptr && revoke->rights.has(Right::receive);
}

Error check_no_readable_subscriber(const Request& request, const CatalogView& view,
                                   port::CatalogMachine& catalog) {
  const auto user = catalog.user(subject_of(request));
  if (!user) return {};
  const port::User before(*user);
  const port::User after = user_after(request, *user);
  std::vector<std::string> readable;
  view.topics.visit_keys([&](QueueId id) {
    const std::string_view name = view.queues.find(id)->name;
    if (!before.rights(name).has(Right::receive) || after.rights(name).has(Right::receive)) return;
    const auto topic = catalog.find(name);
    if (!topic) return;
    for (const engine::Subscriber& subscriber : topic->topic.subscribers) {
      if (!(after.rights(subscriber.name) & (Right::receive | Right::look)).empty())
        readable.push_back(fmt::format("\"{}\" (of topic \"{}\")", subscriber.name, name));
    }
  });
  if (readable.empty()) return {};
  std::ranges::sort(readable);
  if (constexpr std::size_t named_max = 20; readable.size() > named_max) {
    readable[named_max] = fmt::format("and {} more", readable.size() - named_max);
    readable.resize(named_max + 1);
  }
  return {
      errc::in_use,
      fmt::format("nothing was changed, because user \"{}\" could still read what is published, in queue "
                  "{}; first unsubscribe the queue or revoke the rights on it, or set `keep_subscriptions`",
                  user->name, fmt::join(readable, ", "))};
}

}  // namespace peerq::node
