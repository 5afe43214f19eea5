// peerq backup, restore and inspect, which work on the files of a data directory.

#include <fmt/format.h>

#include <csignal>
#include <stop_token>

#include "peerq/backup.hpp"
#include "tools/peerq/tool.hpp"

namespace peerq::tool {

namespace {

struct CopyArguments {
  std::string from;
  std::string to;
  std::uint64_t bytes_per_second = 0;
  bool check = false;
  bool skip_check = false;
};

volatile std::sig_atomic_t copy_interrupted_by = 0;

void show_bytes(std::string_view activity, const Progress& progress) {
  constexpr double mib = 1024.0 * 1024.0;
  const std::uint64_t percent = progress.all_bytes == 0 ? 0 : 100 * progress.done_bytes / progress.all_bytes;
  show_progress(fmt::format("{}: {:.1f} of {:.1f} MiB ({}%)", activity,
                            static_cast<double>(progress.done_bytes) / mib,
                            static_cast<double>(progress.all_bytes) / mib, percent));
}

/// Runs a backup or a restore with progress. SIGINT or SIGTERM lets it remove its files, and then ends the
/// process. A second signal ends it at once.
template <class Options, class Copy>
auto run_copy(std::string_view activity, const CopyArguments& wanted, Options options, Copy copy) {
  const auto note = [](int number) {
    copy_interrupted_by = number;
    std::signal(number, SIG_DFL);
  };
  for (const int number : {SIGINT, SIGTERM}) {
    if (std::signal(number, note) == SIG_IGN) std::signal(number, SIG_IGN);
  }
  std::stop_source stop;
  options.bytes_per_second = wanted.bytes_per_second;
  options.stop = stop.get_token();
  options.progress = [&](const Progress& progress) {
    if (copy_interrupted_by != 0) stop.request_stop();
    show_bytes(activity, progress);
  };
  auto summary = copy(wanted.from, wanted.to, options);
  end_progress();
  if (!summary && copy_interrupted_by != 0) std::raise(copy_interrupted_by);
  return need(std::move(summary));
}

void make_backup(const Common& common, const CopyArguments& wanted) {
  const auto made = run_copy("backing up", wanted, BackupOptions{.check = !wanted.skip_check}, &backup);
  print(common, Json{{"backup", wanted.to}, {"bytes", made.bytes}});
}

void restore_backup(const Common& common, const CopyArguments& wanted) {
  const auto made = run_copy("restoring", wanted, RestoreOptions(), &restore);
  print(common, Json{{"directory", wanted.to}, {"bytes", made.bytes}, {"cluster", made.cluster_id}});
}

Json shard_row(const ShardInspection& shard) {
  return {{"shard", shard.name},
          {"first", shard.first_index},
          {"last", shard.last_index},
          {"applied", shard.applied_index},
          {"term", shard.term},
          {"log_bytes", shard.log_bytes},
          {"state_bytes", shard.state_bytes},
          {"last_term", shard.last_term},
          {"entries_after_checkpoint", shard.entries_after_checkpoint()}};
}

Json queue_row(const QueueInspection& queue) {
  Json row{{"queue", queue.name}, {"paused", queue.paused}};
  const QueueStatistics counted = queue.statistics.value_or(QueueStatistics());
  row.update({{"ready", counted.ready},
              {"delayed", counted.delayed},
              {"in_flight", counted.in_flight},
              {"parked", counted.parked},
              {"bytes", counted.bytes}});
  return row;
}

/// Without --check only a part is read, so finding no damage proves nothing.
Json damaged_places(const Common& common, const CopyArguments& wanted, std::uint64_t count) {
  if (wanted.check || count != 0) return count;
  return common.json ? Json() : Json("not checked");
}

void inspect_directory(const Common& common, const CopyArguments& wanted) {
  const auto show = [](const Progress& progress) { show_bytes("checking", progress); };
  const auto found = need(inspect(wanted.from, {.check = wanted.check, .progress = show}));
  end_progress();
  print(common, Json{{"directory", wanted.from},
                     {"kind", found.is_backup ? "backup" : "data directory"},
                     {"format", found.format},
                     {"cluster", found.cluster_id},
                     {"damaged_places", damaged_places(common, wanted, found.damage_count)},
                     {"peer_id", found.peer_id},
                     {"log_file_bytes", found.log_bytes},
                     {"state_file_bytes", found.state_bytes}});
  std::vector<Json> shards;
  for (const auto& shard : found.shards) shards.push_back(shard_row(shard));
  say(common, "");
  print(common, shards);
  std::vector<Json> queues;
  for (const auto& queue : found.queues) queues.push_back(queue_row(queue));
  say(common, "");
  print(common, queues);
  for (const auto& place : found.damages)
    print(common, Json{{"file", place.file}, {"offset", place.offset}, {"what", place.what}});
  if (found.damage_count == 0) return;
  throw Failure{{errc::corrupt, fmt::format("{} is damaged in {} {}", wanted.from, found.damage_count,
                                            found.damage_count == 1 ? "place" : "places")}};
}

CLI::App* add_copy(CLI::App& app, const char* name, const char* description, const char* source,
                   CopyArguments& wanted) {
  auto* command = app.add_subcommand(name, description);
  command->add_option("directory", wanted.from, source)->required();
  command->add_option("to", wanted.to, "The target directory, which must be empty or absent")->required();
  take_size(command->add_option("--bytes-per-second", wanted.bytes_per_second,
                                "Write no faster than this; 0 means no limit"));
  return command;
}

}  // namespace

void add_copy_commands(CLI::App& app, const Common& common) {
  const auto wanted = std::make_shared<CopyArguments>();
  auto* save = add_copy(app, "backup", "Back up a data directory on this machine. Its server may be running",
                        "The data directory", *wanted);
  save->add_flag("--no-check", wanted->skip_check, "Do not read the backup again to verify it");
  examples(save, {"peerq backup /var/lib/peerq /backups/monday --bytes-per-second 50MB"});
  save->callback([wanted, &common] { make_backup(common, *wanted); });

  auto* load = add_copy(app, "restore", "Create a data directory from a backup", "The backup", *wanted);
  examples(load, {"peerq restore /backups/monday /var/lib/peerq"});
  load->callback([wanted, &common] { restore_backup(common, *wanted); });

  auto* inspection = app.add_subcommand(
      "inspect", "Show or verify the contents of a data directory or backup. Nothing is written or locked");
  inspection->add_option("directory", wanted->from, "The data directory or backup")->required();
  inspection->add_flag("--check", wanted->check, "Verify every checksum, and list the damage");
  examples(inspection, {"peerq inspect /var/lib/peerq", "peerq inspect /backups/monday --check"});
  inspection->callback([wanted, &common] { inspect_directory(common, *wanted); });
}

}  // namespace peerq::tool
