// peerq group: lists, pauses and parks message groups.

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <optional>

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
  bool failed = false;
  bool all = false;
};

Json group_as_row(const Common& common, const GroupSummary& group) {
  const std::string& reason = group.last_error;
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
    row["held_until"] = group.held_until ? text_of(*group.held_until) : "-";
    row["blocked_by"] = group.blocked_by ? to_string(*group.blocked_by) : "-";
    row["reason"] = reason.empty() ? "-" : table_excerpt(reason, 60);
    return row;
  }
  row["parked_by_failure"] = group.parked_by_failure;
  if (group.held_until) put_time_point(row, "held_until", *group.held_until);
  if (!group.blocked_by) return row;
  row["blocked_by"] = to_string(*group.blocked_by);
  put_bytes(row, "reason", reason);
  return row;
}

void list_message_groups(const Common& common, const Queue& queue, const GroupArguments& wanted) {
  ListGroupsOptions options{.max_groups = limits::page_max};
  if (!wanted.state.empty()) options.state = detail::enum_of_word<GroupState>(wanted.state);
  std::vector<Json> stopped;
  std::vector<Json> others;
  bool has_groups = false;
  MissingShards missing;
  for (;;) {
    const GroupPage page = need(queue.allow_partial().list_groups(options));
    missing.add(page.missing_shards);
    for (const GroupSummary& group : page.groups) {
      // The table begins with the groups that have stopped. Scripts rely on the order by name.
      const bool comes_first = !common.json && (group.parked || group.paused || group.held_until);
      (comes_first ? stopped : others).push_back(group_as_row(common, group));
      has_groups = true;
    }
    if (common.json) print(common, std::exchange(others, {}));
    if (!page.next) break;
    options.after = *page.next;
  }
  std::ranges::move(others, std::back_inserter(stopped));
  print(common, stopped);
  missing.check();
  if (!has_groups) hint_on_terminal(common, "There are no such groups.");
}

/// Empty if the user may not list groups.
std::optional<bool> group_is_in_state(const Queue& queue, const std::string& id, GroupState state) {
  for (ListGroupsOptions options{.state = state, .max_groups = limits::page_max};;) {
    const auto page = queue.list_groups(options);
    if (!page) return std::nullopt;
    if (std::ranges::contains(page->groups, id, &GroupSummary::group_id)) return true;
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
  const auto was_paused = group_is_in_state(queue, wanted.group, GroupState::paused);
  need(queue.resume_group(wanted.group));
  report_group_change(common, queue, wanted.group, "resumed");
  if (group_is_in_state(queue, wanted.group, GroupState::parked) == true)
    warn(common, "the group is still parked; `peerq group unpark` lets it continue");
  else if (was_paused == false)
    warn(common, "no group with this id was paused");
}

void park_message_group(const Common& common, const Queue& queue, const GroupArguments& wanted) {
  need(queue.park_group(wanted.group));
  report_group_change(common, queue, wanted.group, "parked");
}

void unpark_message_groups(const Common& common, const Queue& queue, bool all_groups) {
  const std::uint64_t unparked = need(queue.resume_parked_groups({.all_groups = all_groups}));
  say(common, fmt::format("unparked {} of {}", count_with_noun(unparked, "group"), queue.name()),
      {{"queue", queue.name()}, {"unparked_groups", unparked}});
  warn_of_parked_groups(common, queue);
}

void unpark_message_group(const Common& common, const Queue& queue, const GroupArguments& wanted) {
  if (int{!wanted.group.empty()} + int{wanted.failed} + int{wanted.all} != 1)
    refuse_usage("give either the id of a group, --failed or --all");
  if (wanted.group.empty()) return unpark_message_groups(common, queue, wanted.all);
  const auto was_parked = group_is_in_state(queue, wanted.group, GroupState::parked);
  need(queue.resume_parked_group(wanted.group));
  report_group_change(common, queue, wanted.group, "unparked");
  if (group_is_in_state(queue, wanted.group, GroupState::paused) == true)
    warn(common, "the group is still paused; `peerq group resume` lets it continue");
  else if (was_parked == false)
    warn(common, "no group with this id was parked");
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
        add("park", "Park a FIFO group until it is unparked", park_message_group, {.stores = true})}) {
    command->add_option("group", add.wanted->group, "Id of the group")->required();
    examples(command, {fmt::format("peerq group {} orders customer-17", command->get_name())});
  }

  auto* unpark =
      add("unpark", "Let parked groups continue, and reset the receive counts of their first messages",
          unpark_message_group);
  unpark->add_option("group", add.wanted->group, "Id of the group");
  unpark->add_flag("--failed", add.wanted->failed, "Unpark every group that a failed message has parked");
  unpark->add_flag("--all", add.wanted->all, "Also unpark those that an operator or peerq 0.6.0 has parked");
  examples(unpark, {"peerq group unpark orders customer-17", "peerq group unpark orders --failed"});
}

}  // namespace peerq::tool
