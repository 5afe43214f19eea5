// peerq queue: creating, showing and changing queues.

#include <fmt/format.h>

#include "peerq/backup.hpp"
#include "peerq/detail/declaration_support.hpp"
#include "peerq/detail/enum_words.hpp"
#include "peerq/validate.hpp"
#include "tools/peerq/cli/command_line.hpp"
#include "tools/peerq/commands/command_set.hpp"
#include "tools/peerq/commands/parameters.hpp"
#include "tools/peerq/commands/queue_command.hpp"
#include "tools/peerq/commands/spread.hpp"
#include "tools/peerq/export/values.hpp"

namespace peerq::tool {

namespace {

void list_queues(const Common& common, Reached& service, const std::string& prefix) {
  std::vector<Json> rows;
  need(for_each_queue(service, {.prefix = prefix}, [&rows](const QueueDescription& queue) {
    rows.push_back({{"queue", queue.name},
                    {"type", detail::enum_word(queue.options.type)},
                    {"dead_letters", queue.options.dead_letter_queue},
                    {"paused", queue.paused}});
  }));
  print(common, rows);
  if (rows.empty() && prefix.empty())
    hint_on_terminal(common, "No queues. Create one with `peerq queue create NAME`.");
}

/// Which spread queues are beside each other is not reported, so only shared ones are known to be.
void refuse_beside_if_exists(QueueService& service, const std::string& name, const std::string& beside) {
  const auto existing = service.open_queue(name);
  if (!existing && existing.error() == errc::queue_not_found) return;
  const auto is_shared = [](const Result<Queue>& queue) {
    return placement_of(need(need(queue).options())) == "shared";
  };
  if (is_shared(existing) && is_shared(service.open_queue(beside))) return;
  throw Failure{
      {errc::queue_exists, fmt::format("queue {} exists, and --beside applies only to a new queue", name)}};
}

void warn_about_flags(const Common& common, const CLI::App& command, const std::string& name,
                      const QueueOptions& options) {
  const std::string warning = options_warning(name, options);
  if (!warning.empty()) warn(common, with_flag_names(warning, command));
}

/// The library ignores `placement` and `beside` if the queue exists. The command fails with `queue_exists`
/// instead if the placement differs, or if `beside` is given and either queue is spread.
void create_queue(const Common& common, const std::string& name, const Edits& edits) {
  if (!common.directory.empty()) {
    // A mistake leaves no new directory.
    const QueueOptions checked = need(validate_queue(name, options_of_new_queue({}, edits)));
    if (!has_data_directory(common.directory)) {
      need(detail::check_name_fits_type(name, checked.type));
      need(detail::check_deduplication(checked, nullptr));
    }
    create_directory_if_new(common);
  }
  Reached service = reach(common);
  const QueueOptions wanted =
      options_of_new_queue({.durability = detail::default_durability(service)}, edits);
  if (!wanted.beside.empty()) refuse_beside_if_exists(service, name, wanted.beside);
  need(service.create_queue(name, wanted));
  if (wanted.placement != QueuePlacement::unset) {
    // A script that has always created a queue as shared goes on working after it was spread.
    const QueueDescription found = need(service.describe_queue(name));
    if (const Json actual = placement_of(found.options); actual != placement_of(wanted) && !found.spreading) {
      throw Failure{
          {errc::queue_exists,
           fmt::format("queue {} exists with --placement {}{}", name, actual.get<std::string>(),
                       actual == "shared" ? "; peerq queue spread changes that" : ", which cannot change")}};
    }
  }
  say(common, "created " + name, {{"created", name}});
}

void show_queue(const Common& common, const Queue& queue) {
  Json out{{"queue", queue.name()}};
  const QueueOptions options = need(queue.options());
  out.update(parameters_of(options));
  // Scripts compare this object, so it stays the same for a queue that uses no newer option.
  for (const detail::QueueOption& option : detail::queue_option_table()) {
    if (common.json && option.number != 0 && option.field.equal(options, {}))
      out.erase(exported::option_key(option));
  }
  print(common, out);
}

/// Returns the new options.
QueueOptions update_queue(const Common& common, const std::string& name, const Edits& edits) {
  if (edits.named.empty())
    warn(common, "no option was given, so nothing changes; see peerq queue update --help");
  Reached service = reach(common);
  QueueOptions wanted;
  need(service.edit_queue(name, [&](QueueOptions& options) { options = wanted = edited(options, edits); }));
  say(common, "updated " + name, {{"updated", name}});
  return wanted;
}

/// "its 5 messages", or "all its messages" if the user may not read the statistics.
std::string messages_at_stake(const Result<QueueStatistics>& now) {
  if (!now) return "all its messages";
  return "its " + count_with_noun(now->ready + now->delayed + now->in_flight + now->parked, "message");
}

void purge_queue(const Common& common, const Queue& queue) {
  if (asks_for_confirmation(common))
    confirm(common,
            fmt::format("Purge queue {} and lose {}?", queue.name(), messages_at_stake(queue.statistics())));
  const std::uint64_t purged = need(queue.purge());
  say(common, "purged " + count_with_noun(purged, "message"), {{"queue", queue.name()}, {"purged", purged}});
}

void delete_queue(const Common& common, const std::string& name, bool force) {
  Reached service = reach(common);
  if (asks_for_confirmation(common)) {
    const Queue queue = need(service.open_queue(name));
    confirm(common, fmt::format("Delete queue {} and {}?", name, messages_at_stake(queue.statistics())));
  }
  const std::string warning = need(detail::delete_queue_with_warning(service, name, force));
  if (!warning.empty()) warn(common, warning);
  say(common, "deleted " + name, {{"deleted", name}});
}

void pause_queue(const Common& common, const Queue& queue) {
  need(queue.pause());
  say(common, "paused " + queue.name(), {{"paused", queue.name()}});
}

void resume_queue(const Common& common, const Queue& queue) {
  need(queue.resume());
  say(common, "resumed " + queue.name(), {{"resumed", queue.name()}});
}

void add_queue_changes(CLI::App& parent, const Common& common) {
  const auto name = std::make_shared<std::string>();
  const ParameterWarning warning = [&common](const std::string& text) { warn(common, text); };
  auto* create =
      parent.add_subcommand("create", "Create a queue; succeeds if it exists with the same options");
  create->add_option("queue", *name, "Name of the queue")->required();
  create->callback([name, edits = add_parameters(*create, true, warning), create, &common] {
    const QueueOptions options = options_of_new_queue({}, *edits);
    create_queue(common, *name, *edits);
    warn_about_flags(common, *create, *name, options);
  });
  examples(create, {"peerq queue create orders", "peerq queue create payments --type fifo",
                    "peerq queue create orders --max-receives 5 --dead-letter-queue failed",
                    "peerq queue create events --placement spread --partitions 8"});

  auto* update = parent.add_subcommand("update", "Change the given options of a queue, and keep the others");
  update->add_option("queue", *name, "Name of the queue")->required();
  update->callback([name, edits = add_parameters(*update, false, warning), update, &common] {
    warn_about_flags(common, *update, *name, update_queue(common, *name, *edits));
  });
  examples(update, {"peerq queue update orders --visibility-timeout 2m --rate 100",
                    "peerq queue update orders --max-messages none"});

  const auto force = std::make_shared<bool>(false);
  auto* remove = parent.add_subcommand("delete", "Delete a queue and its messages; asks first on a terminal");
  remove->add_option("queue", *name, "Name of the queue")->required();
  remove->add_flag("--force", *force, "Delete it even if it is another queue's dead-letter queue");
  remove->callback([name, force, &common] { delete_queue(common, *name, *force); });
  examples(remove->alias("remove"), {"peerq queue delete orders", "peerq queue delete failed --force --yes"});
}

}  // namespace

void add_queue_commands(CLI::App& app, const Common& common) {
  auto& parent = add_command_group(app, "queue", "Create, show, change and delete queues",
                                   {"peerq queue create orders", "peerq queue list"});
  add_queue_changes(parent, common);
  add_spread_command(parent, common);

  const CommandSet<std::string> add{parent, common};
  auto* list = add("list", "List the queues", list_queues);
  list->add_option("prefix", *add.wanted, "List only the queues whose names start with this");
  examples(list, {"peerq queue list", "peerq queue list orders. --json"});

  const auto add_plain = [&](const char* name, const char* description,
                             void (*run)(const Common&, const Queue&)) {
    const auto action = [&common, run](Reached&, const Queue& queue) { run(common, queue); };
    examples(add_queue_command(parent, name, description, common, action),
             {fmt::format("peerq queue {} orders", name)});
  };
  add_plain("show", "Show the options of a queue", show_queue);
  add_plain("purge", "Remove all messages from a queue; asks first on a terminal", purge_queue);
  add_plain("pause", "Stop delivering messages; the queue still accepts sends", pause_queue);
  add_plain("resume", "Deliver the messages of a paused queue again", resume_queue);
}

}  // namespace peerq::tool
