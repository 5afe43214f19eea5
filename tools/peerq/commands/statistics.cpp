// peerq stats: the counters of queues.

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <iostream>
#include <optional>
#include <thread>

#include "peerq/base/queue_counters.hpp"
#include "tools/peerq/tool.hpp"

namespace peerq::tool {

namespace {

struct StatsArguments {
  std::string prefix;
  std::int64_t interval_ms = 0;
  bool all = false;
};

std::string age_of(const QueueStatistics& statistics) {
  if (!statistics.oldest_age) return "-";
  return fmt::format("{:.1f}s", static_cast<double>(statistics.oldest_age->count()) / 1'000);
}

/// No counter tells a group in a retry delay from one that is busy, so this searches the groups.
bool has_delayed_group(const Queue& queue) {
  for (ListGroupsOptions options{.max_groups = limits::page_max};;) {
    const auto page = queue.allow_partial().list_groups(options);
    if (!page) return false;
    if (std::ranges::any_of(page->groups, [](const auto& one) { return one.held_until.has_value(); }))
      return true;
    if (!page->next) return false;
    options.after = *page->next;
  }
}

std::string held_by(const Queue& queue, QueueType type, const QueueStatistics& statistics) {
  if (statistics.paused) return "pause";
  if (statistics.window_closed) return "window";
  if (statistics.at_in_flight_cap) return "in flight";
  if (statistics.at_rate_limit) return "rate";
  if (statistics.held == 0) return "-";
  if (statistics.parked_groups != 0) return "parked group";
  if (statistics.paused_groups != 0) return "paused group";
  return type == QueueType::fifo && has_delayed_group(queue) ? "group retry" : "group";
}

Json main_counters(const std::string& queue, const QueueStatistics& now, const std::string& hold) {
  return {{"queue", queue},         {"ready", now.ready},
          {"delayed", now.delayed}, {"in_flight", now.in_flight},
          {"parked", now.parked},   {"bytes", now.bytes},
          {"sent", now.sent},       {"received", now.received},
          {"deleted", now.deleted}, {"dead_lettered", now.dead_lettered},
          {"oldest", age_of(now)},  {"held_by", hold}};
}

/// The keys that the row has already keep their positions.
void add_other_counters(Json& row, const QueueStatistics& now) {
  row["oldest_age_ms"] = now.oldest_age ? Json(now.oldest_age->count()) : Json();
  for (const auto& [name, field] : detail::queue_counters<QueueStatistics>) row[name] = now.*field;
  row["paused"] = now.paused;
  row["window_closed"] = now.window_closed;
  row["at_in_flight_cap"] = now.at_in_flight_cap;
  row["at_rate_limit"] = now.at_rate_limit;
}

/// A queue that was just deleted, or that this user may not inspect, is left out. One whose shard or home
/// peer is down is shown without counters.
std::optional<Json> row_without_counters(const Common& common, const std::string& name, const Error& error) {
  if (error == errc::unreachable || error == errc::timeout) throw Failure{error};
  if (error == errc::queue_not_found || error == errc::queue_deleted || error == errc::permission_denied)
    return std::nullopt;
  warn(common, fmt::format("no counters for queue {}: {}", name, error.text()));
  Json row = main_counters(name, {}, {});
  for (Json& value : row) value = common.json ? Json() : Json("?");
  row["queue"] = name;
  return row;
}

std::vector<Json> counters_of_queues(const Common& common, Reached& service, const StatsArguments& wanted) {
  std::vector<Json> rows;
  need(for_each_queue(service, {.prefix = wanted.prefix}, [&](const QueueDescription& queue) {
    const auto opened = service.open_queue(queue.name);
    const auto now = opened ? opened->allow_partial().statistics() : Result<QueueStatistics>(opened.error());
    if (!now) {
      if (auto row = row_without_counters(common, queue.name, now.error())) rows.push_back(std::move(*row));
      return;
    }
    rows.push_back(main_counters(queue.name, *now, held_by(*opened, queue.options.type, *now)));
    if (common.json || wanted.all) add_other_counters(rows.back(), *now);
    if (now->missing_shards.empty()) return;
    warn(common, fmt::format("the counters of queue {} lack its parts on unavailable shards: {}", queue.name,
                             fmt::join(now->missing_shards, ", ")));
    if (common.json) rows.back()["missing_shards"] = now->missing_shards;
  }));
  return rows;
}

void print_counters(const Common& common, const StatsArguments& wanted, const std::vector<Json>& rows) {
  if (!wanted.all) return print(common, rows);
  for (const Json& row : rows) {
    if (&row != &rows.front()) say(common, "");
    print(common, row);
  }
}

void show_statistics(const Common& common, const StatsArguments& wanted) {
  Reached service = reach(common);
  const bool on_terminal = !common.json && ::isatty(STDOUT_FILENO) == 1;
  for (;;) {
    const auto rows = counters_of_queues(common, service, wanted);
    if (on_terminal && wanted.interval_ms > 0) std::cout << "\x1b[H\x1b[2J";
    if (on_terminal && rows.empty())
      say(common, wanted.prefix.empty() ? "no queues" : "no queue name begins with " + wanted.prefix);
    print_counters(common, wanted, rows);
    std::cout.flush();
    if (wanted.interval_ms == 0 || !std::cout) return;
    std::this_thread::sleep_for(Milliseconds(wanted.interval_ms));
  }
}

}  // namespace

void add_statistics(CLI::App& app, const Common& common) {
  auto* command = app.add_subcommand(
      "stats",
      "Show the counters of queues. While some parts of a spread queue are unavailable, the others are "
      "counted, and --json adds missing_shards. If no part is available, the counters are ?, "
      "or null in JSON");
  auto wanted = std::make_shared<StatsArguments>();
  command->add_option("prefix", wanted->prefix, "Show only queues whose names begin with this");
  command->add_flag("-a,--all", wanted->all, "Show every counter, as --json does");
  take_time(command->add_option("-w,--watch", wanted->interval_ms,
                                "Refresh at this interval until interrupted; a plain number means seconds"),
            std::chrono::seconds(1))
      ->expected(0, 1)
      ->default_str("2s");
  examples(command, {"peerq stats", "peerq stats orders --all", "peerq stats orders --watch 2s"});
  command->callback([wanted, &common] { show_statistics(common, *wanted); });
}

}  // namespace peerq::tool
