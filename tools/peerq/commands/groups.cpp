// peerq group: lists, pauses and parks message groups.

#include <fmt/format.h>

#include <algorithm>

#include "peerq/detail/enum_words.hpp"
#include "tools/peerq/commands/command_set.hpp"
#include "tools/peerq/commands/messages.hpp"
#include "tools/peerq/commands/missing_shards.hpp"
#include "tools/peerq/commands/queue_command.hpp"

namespace peerq::tool {

namespace {

struct GroupArguments {
  std::string group;
  std::string state;
};

/// `first` is the message at which the group has stopped, or null.
Json group_as_row(const Common& common, const GroupSummary& group, const MessageSummary* first) {
  Json row;
  if (common.json)
    put_bytes(row, "group_id", group.group_id);
  else
    row["group"] = group.group_id;
  row.update(Json{{"messages", group.messages},
                  {"ready", group.ready},
                  {"in_flight", group.in_flight},
                  {"paused", group.paused},
                  {"parked", group.parked},
                  {"deliverable", group.open}});
  if (!common.json) {
    const bool has_reason = first != nullptr && !first->failure.last_error.empty();
    row["held_until"] = group.held_until ? text_of(*group.held_until) : "-";
    row["blocked_by"] = first != nullptr ? to_string(first->id) : "-";
    row["reason"] = has_reason ? table_excerpt(first->failure.last_error, 60) : "-";
    return row;
  }
  if (group.held_until) put_time_point(row, "held_until", *group.held_until);
  if (first == nullptr) return row;
  row["blocked_by"] = to_string(first->id);
  put_bytes(row, "reason", first->failure.last_error);
  return row;
}

void list_message_groups(const Common& common, const Queue& queue, const GroupArguments& wanted) {
  ListGroupsOptions options{.max_groups = limits::page_max};
  if (!wanted.state.empty()) options.state = detail::enum_of_word<GroupState>(wanted.state);
  std::vector<GroupSummary> groups;
  MissingShards missing;
  for (;;) {
    const GroupPage page = need(queue.allow_partial().list_groups(options));
    missing.add(page.missing_shards);
    groups.insert(groups.end(), page.groups.begin(), page.groups.end());
    if (!page.next) break;
    options.after = *page.next;
  }
  // Scripts rely on the order by name.
  if (!common.json)
    std::ranges::stable_partition(groups, [](const auto& one) { return one.is_blocked() || one.paused; });
  const auto blocking = need(queue.allow_partial().blocking_messages(groups));
  std::vector<Json> rows;
  for (const GroupSummary& group : groups) {
    const auto first = blocking.find(group.group_id);
    rows.push_back(group_as_row(common, group, first != blocking.end() ? &first->second : nullptr));
    if (common.json) print(common, std::exchange(rows, {}));
  }
  print(common, rows);
  missing.check();
  if (groups.empty()) hint_on_terminal(common, "There are no such groups.");
}

/// False also if the user may not list groups.
bool group_is_in_state(const Queue& queue, const std::string& id, GroupState state) {
  for (ListGroupsOptions options{.state = state, .max_groups = limits::page_max};;) {
    const auto page = queue.list_groups(options);
    if (!page) return false;
    if (std::ranges::count(page->groups, id, &GroupSummary::group_id) != 0) return true;
    if (!page->next || *page->next > id) return false;
    options.after = *page->next;
  }
}

void report_group_change(const Common& common, const Queue& queue, const std::string& group,
                         const std::string& verb) {
  Json json{{"queue", queue.name()}};
  put_bytes(json, verb, group);
  say(common, fmt::format("{} group {} of {}", verb, printable(group), queue.name()), json);
}

void pause_message_group(const Common& common, const Queue& queue, const GroupArguments& wanted) {
  need(queue.pause_group(wanted.group));
  report_group_change(common, queue, wanted.group, "paused");
}

void resume_message_group(const Common& common, const Queue& queue, const GroupArguments& wanted) {
  need(queue.resume_group(wanted.group));
  report_group_change(common, queue, wanted.group, "resumed");
  if (group_is_in_state(queue, wanted.group, GroupState::parked))
    warn(common, "the group is still parked; `peerq group unpark` lets it continue");
}

void park_message_group(const Common& common, const Queue& queue, const GroupArguments& wanted) {
  need(queue.park_group(wanted.group));
  report_group_change(common, queue, wanted.group, "parked");
}

void unpark_message_group(const Common& common, const Queue& queue, const GroupArguments& wanted) {
  need(queue.resume_parked_group(wanted.group));
  report_group_change(common, queue, wanted.group, "unparked");
  if (group_is_in_state(queue, wanted.group, GroupState::paused))
    warn(common, "the group is still paused; `peerq group resume` lets it continue");
}

}  // namespace

void add_group_commands(CLI::App& app, const Common& common) {
  auto& parent = add_command_group(app, "group", "List, pause and park the message groups of a queue",
                                   {"peerq group list orders", "peerq group pause orders customer-17"});
  const CommandSet<GroupArguments> add{parent, common};

  auto* list =
      add("list", "List the groups that have messages, or are paused or parked, and what blocks them",
          list_message_groups);
  take_word(list->add_option("--state", add.wanted->state, "List only the groups in this state"),
            {"paused", "parked"});
  examples(list, {"peerq group list orders", "peerq group list orders --state parked"});

  for (CLI::App* command :
       {add("pause", "Stop delivering the messages of a group", pause_message_group, {.stores = true}),
        add("resume", "Deliver the messages of a paused group again", resume_message_group),
        add("park", "Park a FIFO group, as if its first message had used up its attempts", park_message_group,
            {.stores = true}),
        add("unpark", "Let a parked group continue, and reset the receive count of its first message",
            unpark_message_group)}) {
    command->add_option("group", add.wanted->group, "Id of the group")->required();
    examples(command, {fmt::format("peerq group {} orders customer-17", command->get_name())});
  }
}

}  // namespace peerq::tool
