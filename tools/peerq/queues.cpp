// peerq queue: creating, showing and changing queues.

#include <fmt/format.h>

#include "parameters.hpp"
#include "tool.hpp"

namespace peerq::tool {

namespace {

void list(const Common& common, const std::string& prefix) {
  Reached service = reach(common);
  std::vector<Json> rows;
  for (std::string after;;) {
    const auto page = need(service.list_queues({.prefix = prefix, .after = after}));
    if (page.empty()) break;
    for (const auto& queue : page) {
      rows.push_back({{"queue", queue.name},
                      {"type", queue.options.type == QueueType::fifo ? "fifo" : "standard"},
                      {"dead_letters", queue.options.dead_letter_queue},
                      {"paused", queue.paused}});
    }
    after = page.back().name;
  }
  print(common, rows);
}

void show(const Common& common, const std::string& name) {
  Reached service = reach(common);
  Json out{{"queue", name}};
  out.update(parameters_of(need(need(service.open_queue(name)).options())));
  print(common, out);
}

void change(const Common& common, const std::string& name, const Edits& edits) {
  Reached service = reach(common);
  auto changed = service.edit_queue(name, [&](QueueOptions& options) { options = edited(options, edits); });
  if (!changed && changed.error() == errc::not_supported) {
    // An older server can only replace all options.
    changed = service.update_queue(name, edited(need(need(service.open_queue(name)).options()), edits));
  }
  need(std::move(changed));
  say(common, "updated " + name, {{"updated", name}});
}

void purge(const Common& common, const Queue& queue) {
  const std::uint64_t purged = need(queue.purge());
  say(common, fmt::format("purged {} messages", purged), {{"queue", queue.name()}, {"purged", purged}});
}

void pause(const Common& common, const Queue& queue) {
  need(queue.pause());
  say(common, "paused " + queue.name(), {{"paused", queue.name()}});
}

void resume(const Common& common, const Queue& queue) {
  need(queue.resume());
  say(common, "resumed " + queue.name(), {{"resumed", queue.name()}});
}

/// `queue NAME` of the commands that take a queue and nothing else.
void add_simple(CLI::App& parent, const char* name, const char* what, const Common& common,
                void (*run)(const Common&, const Queue&)) {
  auto* command = parent.add_subcommand(name, what);
  auto queue = std::make_shared<std::string>();
  command->add_option("queue", *queue, "Name of the queue")->required();
  command->callback([queue, &common, run] {
    Reached service = reach(common);
    run(common, need(service.open_queue(*queue)));
  });
}

void add_changes(CLI::App& parent, const Common& common) {
  auto* create = parent.add_subcommand("create", "Create a queue; an equal one that is there will do");
  auto name = std::make_shared<std::string>();
  create->add_option("queue", *name, "Its name")->required();
  create->callback([name, edits = add_parameters(*create, true), &common] {
    Reached service = reach(common);
    need(service.create_queue(*name, edited({}, *edits)));
    say(common, "created " + *name, {{"created", *name}});
  });
  auto* update = parent.add_subcommand("update", "Change the parameters that are named");
  update->add_option("queue", *name, "Its name")->required();
  update->callback(
      [name, edits = add_parameters(*update, false), &common] { change(common, *name, *edits); });
  auto* remove = parent.add_subcommand("delete", "Delete a queue and its messages");
  auto force = std::make_shared<bool>(false);
  remove->add_option("queue", *name, "Its name")->required();
  remove->add_flag("--force", *force, "Also when it is a dead-letter queue");
  remove->callback([name, force, &common] {
    Reached service = reach(common);
    need(service.delete_queue(*name, {.force = *force}));
    say(common, "deleted " + *name, {{"deleted", *name}});
  });
}

}  // namespace

void add_queue_commands(CLI::App& app, const Common& common) {
  auto& queue = *app.add_subcommand("queue", "Create, show and change queues");
  queue.require_subcommand(1);
  add_changes(queue, common);
  auto* all = queue.add_subcommand("list", "Show all queues");
  auto prefix = std::make_shared<std::string>();
  all->add_option("prefix", *prefix, "Only names that begin so");
  all->callback([prefix, &common] { list(common, *prefix); });
  auto* one = queue.add_subcommand("show", "Show a queue's parameters");
  one->add_option("queue", *prefix, "Name of the queue")->required();
  one->callback([prefix, &common] { show(common, *prefix); });
  add_simple(queue, "purge", "Remove all messages of a queue", common, purge);
  add_simple(queue, "pause", "Stop deliveries of a queue", common, pause);
  add_simple(queue, "resume", "Let deliveries go on", common, resume);
}

}  // namespace peerq::tool
