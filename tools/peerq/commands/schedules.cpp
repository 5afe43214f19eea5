// peerq schedule: messages that a queue sends to itself at recurring times.

#include <fmt/format.h>

#include <algorithm>

#include "peerq/detail/enum_words.hpp"
#include "peerq/validate.hpp"
#include "tools/peerq/commands/command_set.hpp"
#include "tools/peerq/commands/queue_command.hpp"
#include "tools/peerq/commands/send.hpp"

namespace peerq::tool {

namespace {

struct ScheduleArguments {
  std::string name;
  ScheduleOptions options;
  std::string file;
  std::string deduplication_id;
  std::string unique_key;
  std::string missed = "one";
  MessageArguments message;
};

/// The zones of another machine are unknown here, so a missing one shows only when the planned runs are used
/// up.
bool lacks_zone(const Common& common, const ScheduleSummary& schedule) {
  const auto is_local = [](const std::string& address) { return address.starts_with("shm:"); };
  if (!std::ranges::all_of(common.servers, is_local))
    return !schedule.next && !schedule.specification.starts_with("every");
  return !validate_schedule(schedule.name, {.specification = schedule.specification, .zone = schedule.zone});
}

Json schedule_as_row(const Common& common, const ScheduleSummary& schedule) {
  Json row{{"schedule", schedule.name},
           {"when", schedule.specification},
           {"zone", schedule.zone},
           {"missed", detail::enum_word(schedule.missed)}};
  if (lacks_zone(common, schedule)) {
    warn(common,
         fmt::format("schedule {} gets no further runs while its zone {} is missing; update the package "
                     "tzdata and restart the node",
                     schedule.name, schedule.zone));
    if (common.json) row["zone_missing"] = true;
    if (!common.json) row["zone"] = schedule.zone + " (missing)";
  }
  if (!common.json)
    row["next"] = schedule.next ? text_of(*schedule.next) : "unknown";
  else if (schedule.next)
    put_time_point(row, "next", *schedule.next);
  row.update(Json{{"sent", schedule.sent}, {"lost", schedule.lost}, {"missed_runs", schedule.missed_runs}});
  return row;
}

void list_schedules(const Common& common, const Queue& queue, const ScheduleArguments& /*wanted*/) {
  std::vector<Json> rows;
  for (const ScheduleSummary& schedule : need(queue.schedules()))
    rows.push_back(schedule_as_row(common, schedule));
  print(common, rows);
  if (rows.empty()) hint_on_terminal(common, "The queue has no schedules.");
}

void set_schedule(const Common& common, const Queue& queue, const ScheduleArguments& wanted) {
  ScheduleOptions options = wanted.options;
  if (!wanted.file.empty() && !options.body.empty()) refuse_usage("give either a body or --file");
  if (!wanted.file.empty() || options.body == "-")
    options.body = read_message_body(wanted.file.empty() ? "-" : wanted.file);
  options.missed = detail::enum_of_word<MissedRuns>(wanted.missed).value();
  options.message = wanted.message.send_options();
  options.message.deduplication_id = wanted.deduplication_id;
  options.message.unique_key = wanted.unique_key;
  need(queue.put_schedule(wanted.name, options));
  std::string text = "set schedule " + wanted.name;
  Json json{{"queue", queue.name()}, {"set", wanted.name}};
  // The user may lack the right to read schedules.
  for (const ScheduleSummary& schedule : queue.schedules().value_or(std::vector<ScheduleSummary>())) {
    if (schedule.name != wanted.name || !schedule.next) continue;
    text += "; its next run is at " + text_of(*schedule.next);
    put_time_point(json, "next", *schedule.next);
  }
  say(common, text, json);
}

void remove_schedule(const Common& common, const Queue& queue, const ScheduleArguments& wanted) {
  if (!need(queue.remove_schedule(wanted.name))) {
    fail_with(errc::message_not_found, fmt::format("queue {} has no schedule {}", queue.name(), wanted.name));
  }
  say(common, "removed schedule " + wanted.name, {{"queue", queue.name()}, {"removed", wanted.name}});
}

}  // namespace

void add_schedule_commands(CLI::App& app, const Common& common) {
  auto& parent =
      add_command_group(app, "schedule", "Send a message to a queue at recurring times",
                        {"peerq schedule set jobs cleanup 'every 5m' cleanup", "peerq schedule list jobs"});
  const CommandSet<ScheduleArguments> add{parent, common};
  const auto& wanted = add.wanted;

  auto* command = add("set", "Create or replace a schedule", set_schedule,
                      {.warnings = LibraryWarnings::shown, .stores = true});
  command->add_option("name", wanted->name, "Name of the schedule")->required();
  command
      ->add_option("when", wanted->options.specification,
                   "An interval such as 'every 5m', a cron expression such as '0 3 * * mon-fri', or @daily")
      ->required();
  command->add_option("body", wanted->options.body, "Body of the message; - reads standard input");
  command->add_option("-f,--file", wanted->file, "Take the body from this file, byte for byte");
  command->add_option("--zone", wanted->options.zone,
                      "Time zone of a cron expression, such as Europe/Berlin");
  take_word(command->add_option("--missed", wanted->missed,
                                "How many of the runs that were missed during downtime are sent afterwards"),
            detail::enum_words<MissedRuns>());
  command->add_option(
      "--deduplication-id", wanted->deduplication_id,
      "Skip a run while a message with this id waits; needs the mode keep_first or keep_last");
  command->add_option(
      "--unique-key", wanted->unique_key,
      "Skip a run while a message with this key waits, in the modes keep_first and keep_last");
  wanted->message.add_to(*command);
  examples(command,
           {"peerq schedule set jobs cleanup 'every 5m' cleanup",
            "peerq schedule set jobs report '0 3 * * mon-fri' --zone Europe/Berlin --file report.json"});

  examples(add("list", "List the schedules of a queue and their next runs", list_schedules),
           {"peerq schedule list jobs"});

  command = add("remove", "Remove a schedule; the messages that it has sent stay", remove_schedule);
  command->add_option("name", wanted->name, "Name of the schedule")->required();
  examples(command->alias("delete"), {"peerq schedule remove jobs cleanup"});
}

}  // namespace peerq::tool
