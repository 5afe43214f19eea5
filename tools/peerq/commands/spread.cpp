#include "tools/peerq/commands/spread.hpp"

#include <fmt/format.h>

#include <chrono>
#include <memory>
#include <thread>

#include "tools/peerq/commands/queue_command.hpp"
#include "tools/peerq/input/options.hpp"

namespace peerq::tool {

namespace {

struct SpreadRequest {
  std::string queue;
  SpreadOptions options;
  Milliseconds wait{0};
};

void spread_queue(const Common& common, const SpreadRequest& wanted) {
  Reached service = reach(common);
  need(service.spread_queue(wanted.queue, wanted.options));
  auto status = need(service.describe_queue(wanted.queue)).spreading;
  if (!status) {
    return say(common, fmt::format("queue {} was created with these shards; nothing changes", wanted.queue),
               {{"queue", wanted.queue}, {"stage", name_of(SpreadStage::complete)}});
  }
  const auto until = std::chrono::steady_clock::now() + wanted.wait;
  while (wanted.wait.count() > 0 && status->stage != SpreadStage::complete) {
    show_progress(spreading_text(*status));
    if (std::chrono::steady_clock::now() >= until)
      throw Failure{{errc::timeout, "the change is recorded and continues: " + spreading_text(*status)}};
    std::this_thread::sleep_for(std::chrono::milliseconds(200));
    // There may be no answer during an election.
    const auto now = service.describe_queue(wanted.queue);
    if (now.error() == errc::queue_not_found) throw Failure{now.error()};
    if (now && now->spreading) status = now->spreading;
  }
  end_progress();
  say(common, spreading_text(*status), spreading_json(*status));
}

}  // namespace

std::string spreading_text(const SpreadStatus& status) {
  const std::string shards = count_with_noun(status.shards, "shard");
  if (status.stage == SpreadStage::complete)
    return fmt::format("queue {} is spread over {}", status.queue, shards);
  std::string text =
      fmt::format("queue {} is being spread over {}: {}", status.queue, shards, name_of(status.stage));
  if (status.stage < SpreadStage::forwarding) return text;
  return fmt::format("{}, {} and {} left in its old parts", text,
                     count_with_noun(status.messages_left, "message"),
                     count_with_noun(status.groups_left, "group"));
}

Json spreading_json(const SpreadStatus& status) {
  return {{"queue", status.queue},
          {"stage", name_of(status.stage)},
          {"shards", status.shards},
          {"messages_left", status.messages_left},
          {"groups_left", status.groups_left}};
}

void add_spread_command(CLI::App& parent, const Common& common) {
  const auto wanted = std::make_shared<SpreadRequest>();
  auto* command = parent.add_subcommand(
      "spread",
      "Give a queue shards of its own, or more of them, while it is in use. A script that runs "
      "peerq queue create for this queue must drop --beside afterwards");
  command->add_option("queue", wanted->queue, "Name of the queue")->required();
  take_number(
      command->add_option("--shards", wanted->options.shards,
                          "How many shards are to take its messages; by default as many as the cluster has"),
      1, limits::partitions_max)
      ->default_str("");
  command->add_flag("--deduplicate-by-group", wanted->options.deduplicate_by_group,
                    "Compare deduplication ids only within a group from now on; a FIFO queue needs that for "
                    "several shards");
  add_time(*command, "--wait", wanted->wait,
           "Wait up to this long for the stage complete, and show the progress");
  command->callback([wanted, &common] { spread_queue(common, *wanted); });
  examples(command,
           {"peerq queue spread orders", "peerq queue spread payments --deduplicate-by-group --wait 1h"});
}

}  // namespace peerq::tool
