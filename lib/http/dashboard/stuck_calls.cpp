#include "http/dashboard/stuck_calls.hpp"

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

#include "http/encoding.hpp"

namespace peerq::http::dashboard {
namespace {

constexpr std::size_t groups_per_page = 10;
constexpr std::chrono::seconds scan_time_max{2};

/// Calls `is_last` for each item until it returns true. Returns false if the listing has ended before that;
/// if the time runs out instead, `options.after` tells where to continue.
template <class Options, class Page, class Item>
bool scan_until(const Queue& queue, Result<Page> (Queue::*list)(const Options&) const,
                std::vector<Item> Page::* items, Options& options, const auto& is_last) {
  const auto deadline = std::chrono::steady_clock::now() + scan_time_max;
  do {
    const Page page = (queue.*list)(options).value();
    if (std::ranges::any_of(page.*items, is_last)) return true;
    if (!page.next) return false;
    options.after = *page.next;
  } while (std::chrono::steady_clock::now() < deadline);
  return true;
}

bool scan_messages(const Queue& queue, MessageStatus status, const auto& is_last) {
  ListOptions options{.status = status, .max_messages = limits::page_max, .with_body = false};
  return scan_until(queue, &Queue::list, &ListPage::messages, options, is_last);
}

/// The list of groups has one section of each kind, in this order.
enum GroupSection : std::uint8_t { parked_section, paused_section, delayed_section, other_section };

GroupSection section_of(const GroupSummary& group) {
  if (group.parked) return parked_section;
  if (group.paused) return paused_section;
  return group.held_until ? delayed_section : other_section;
}

bool may_have_delayed_groups(const Queue& queue) {
  return queue.options().value().type == QueueType::fifo && queue.statistics().value().held != 0;
}

}  // namespace

// The cursor is the section, followed by the id of the last group that was examined in it.
Json groups_page(const Queue& queue, const CallArguments& arguments) {
  const auto state = arguments.enumerator("state", GroupState::parked);
  const std::string cursor = arguments.bytes_in_hex("after");
  std::vector<GroupSummary> groups;
  Json reply{{"next", nullptr}};
  std::string after = cursor.empty() ? "" : cursor.substr(1);
  const std::uint8_t last_section = state ? parked_section : other_section;
  for (auto section = static_cast<std::uint8_t>(cursor[0]); section <= last_section; ++section) {
    ListGroupsOptions options{.state = state, .after = std::exchange(after, {})};
    if (!state && section == parked_section) options.state = GroupState::parked;
    if (section == paused_section) options.state = GroupState::paused;
    if (section == delayed_section && !may_have_delayed_groups(queue)) continue;
    const auto add = [&](const GroupSummary& group) {
      const bool belongs = state || section_of(group) == section;
      if (belongs && groups.size() == groups_per_page) return true;
      if (belongs) groups.push_back(group);
      options.after = group.group_id;
      return false;
    };
    if (!scan_until(queue, &Queue::list_groups, &GroupPage::groups, options, add)) continue;
    reply["next"] = to_hex(static_cast<char>(section) + options.after);
    break;
  }
  reply["groups"] = view_of_value(groups);
  for (std::size_t i = 0; i < groups.size(); ++i) {
    if (!groups[i].blocked_by) continue;
    // It may have left since the listing.
    const auto first = queue.get(*groups[i].blocked_by);
    if (first || first.error() != errc::message_not_found)
      reply["groups"][i]["first"] = view_of(first.value());
  }
  return reply;
}

bool may_have_retry_delays(const Queue& queue) {
  if (queue.statistics().value().delayed != 0 &&
      scan_messages(queue, MessageStatus::delayed, &MessageSummary::may_wait_for_retry))
    return true;
  ListGroupsOptions options{.max_groups = limits::page_max};
  const auto is_delayed = [](const GroupSummary& group) { return group.held_until.has_value(); };
  return may_have_delayed_groups(queue) &&
         scan_until(queue, &Queue::list_groups, &GroupPage::groups, options, is_delayed);
}

std::uint64_t end_retry_delay(const Queue& queue, const MessageId& id) {
  const std::uint64_t ended = queue.retry_now(std::span(&id, 1)).value();
  const auto explained = queue.explain(id);
  if (!explained || !std::ranges::contains(explained->holds, HoldKind::group_delayed, &Hold::kind))
    return ended;
  // Several messages of the group failed together. They are at its front.
  std::vector<MessageId> ids;
  scan_messages(queue, MessageStatus::ready, [&](const MessageSummary& message) {
    if (message.group_id != explained->group_id) return false;
    ids.push_back(message.id);
    return !message.may_wait_for_retry();
  });
  return ended + queue.retry_now(ids).value();
}

}  // namespace peerq::http::dashboard
