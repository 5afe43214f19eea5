// peerq backup, restore, inspect and salvage, which work on the files of a data directory or a backup.

#include <fmt/format.h>

#include <algorithm>
#include <csignal>
#include <stop_token>

#include "peerq/backup.hpp"
#include "peerq/salvage.hpp"
#include "tools/peerq/commands/command_set.hpp"
#include "tools/peerq/commands/topics.hpp"
#include "tools/peerq/input/interrupts.hpp"
#include "tools/peerq/tool.hpp"

namespace peerq::tool {

namespace {

struct CopyArguments {
  std::string from;
  std::string to;
  /// The target of a backup of a server.
  std::string output;
  bool is_of_server = false;
  std::uint64_t bytes_per_second = 0;
  bool check = false;
  bool skip_check = false;
  bool keep_expired = false;
};

volatile std::sig_atomic_t copy_interrupted_by = 0;

void show_bytes(std::string_view activity, const Progress& progress) {
  constexpr double mib = 1024.0 * 1024.0;
  const std::uint64_t percent = progress.all_bytes == 0 ? 0 : 100 * progress.done_bytes / progress.all_bytes;
  show_progress(fmt::format("{}: {:.1f} of {:.1f} MiB ({}%)", activity,
                            static_cast<double>(progress.done_bytes) / mib,
                            static_cast<double>(progress.all_bytes) / mib, percent));
}

/// Runs a backup, a restore or a salvage with progress. SIGINT or SIGTERM lets it remove its files, and then
/// ends the process. A second signal ends it at once.
template <class Options, class Copy>
auto run_copy(std::string_view activity, const CopyArguments& wanted, Options options, Copy copy) {
  const auto note = [](int number) {
    copy_interrupted_by = number;
    use_default_action(number);
  };
  for (const int number : {SIGINT, SIGTERM}) {
    if (std::signal(number, note) == SIG_IGN) std::signal(number, SIG_IGN);
  }
  std::stop_source stop;
  if constexpr (requires { options.bytes_per_second; }) options.bytes_per_second = wanted.bytes_per_second;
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

void print_backup(const Common& common, const std::string& directory, const BackupSummary& made) {
  print(common, Json{{"backup", directory}, {"bytes", made.bytes}});
  if (!made.omissions.empty()) end_incomplete({errc::message_not_found, made.omissions});
}

void back_up_server(const Common& common, const CopyArguments& wanted) {
  if (!wanted.from.empty()) refuse_usage("--output backs up a server, and takes no data directory");
  if (common.servers.empty()) refuse_usage("--output needs a server; name one with --server or PEERQ_SERVER");
  Client client = connect_to_server(common);
  const auto copy = [&](const std::string&, const std::string&, const BackupOptions& options) {
    auto made = client.backup(wanted.output, options);
    (void)client.close();  // waits until the leaders have released their files
    return made;
  };
  const auto made = run_copy("backing up", wanted, BackupOptions{.check = !wanted.skip_check}, copy);
  print_backup(common, wanted.output, made);
}

void make_backup(const Common& common, const CopyArguments& wanted) {
  if (wanted.is_of_server) return back_up_server(common, wanted);
  const auto made = run_copy("backing up", wanted, BackupOptions{.check = !wanted.skip_check}, &backup);
  print_backup(common, wanted.to, made);
}

void restore_backup(const Common& common, const CopyArguments& wanted) {
  const RestoreOptions options{.on_warning = [&](const std::string& line) { warn(common, line); }};
  const auto made = run_copy("restoring", wanted, options, &restore);
  print(common, Json{{"directory", wanted.to}, {"bytes", made.bytes}, {"cluster", made.cluster_id}});
}

void append_topic_table(const Common& common, const std::vector<TopicDescription>& topics) {
  if (topics.empty()) return;
  say(common, "");
  print_topics(common, topics);
}

void salvage_directory(const Common& common, const CopyArguments& wanted) {
  const auto made =
      run_copy("salvaging", wanted, SalvageOptions{.keep_expired = wanted.keep_expired}, &salvage);
  std::uint64_t messages = 0;
  std::vector<Json> queues;
  for (const SalvagedQueue& queue : made.queues) {
    messages += queue.messages;
    queues.push_back({{"queue", queue.name}, {"messages", queue.messages}});
  }
  print(common, Json{{"directory", wanted.to}, {"messages", messages}, {"losses", made.losses.size()}});
  say(common, "");
  print(common, queues);
  if (const auto found = inspect(wanted.to)) append_topic_table(common, found->topics);
  if (made.losses.empty()) return;
  say(common, "");
  for (const SalvageLoss& loss : made.losses) {
    const std::string id = loss.message ? to_string(*loss.message) : "";
    const std::string subject =
        (loss.queue.empty() ? "" : "queue " + loss.queue + ": ") + (id.empty() ? "" : "message " + id + ": ");
    say(common, printable("loss: " + subject + loss.what),
        {{"loss", loss.what},
         {"queue", loss.queue.empty() ? Json() : Json(loss.queue)},
         {"id", id.empty() ? Json() : Json(id)}});
  }
  end_incomplete({errc::corrupt,
                  fmt::format("not everything could be saved; keep {}, which is unchanged", wanted.from)});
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

Json queue_row(const Common& common, const QueueInspection& queue, bool has_spread_queues) {
  Json row{{"queue", queue.name}, {"paused", queue.paused}};
  const QueueStatistics counted = queue.statistics.value_or(QueueStatistics());
  row.update({{"ready", counted.ready},
              {"delayed", counted.delayed},
              {"in_flight", counted.in_flight},
              {"parked", counted.parked},
              {"bytes", counted.bytes}});
  if (common.json) {
    row.update({{"parts", queue.parts}, {"parts_counted", queue.parts_counted}});
  } else if (has_spread_queues) {
    row["parts_counted"] = fmt::format("{} of {}", queue.parts_counted, queue.parts);
  }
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
  const bool has_spread_queues = std::ranges::any_of(found.queues, [](const QueueInspection& queue) {
    return queue.options.placement == QueuePlacement::spread;
  });
  for (const auto& queue : found.queues) queues.push_back(queue_row(common, queue, has_spread_queues));
  say(common, "");
  print(common, queues);
  append_topic_table(common, found.topics);
  for (const auto& place : found.damages) {
    Json row{{"file", place.file}, {"offset", place.offset}, {"what", place.what}};
    if (place.message) row.update({{"queue", place.queue}, {"id", to_string(*place.message)}});
    print(common, row);
  }
  if (found.damage_count == 0) return;
  throw Failure{{errc::corrupt, fmt::format("{} is damaged in {} {}", wanted.from, found.damage_count,
                                            found.damage_count == 1 ? "place" : "places")}};
}

CLI::App* with_directories(CLI::App* command, const char* source, CopyArguments& wanted) {
  command->add_option("directory", wanted.from, source)->required();
  command->add_option("to", wanted.to, "The target directory, which must be empty or absent")->required();
  take_size(command->add_option("--bytes-per-second", wanted.bytes_per_second,
                                "Write no faster than this; 0 means no limit"));
  return command;
}

}  // namespace

void add_copy_commands(CLI::App& app, const Common& common) {
  const CommandSet<CopyArguments> add{app, common};
  const auto& wanted = add.wanted;
  auto* save = with_directories(
      add("backup", "Back up a data directory on this machine, or a server with all its shards", make_backup),
      "The data directory. Its server may be running, unless it has spread queues", *wanted);
  save->add_flag("--no-check", wanted->skip_check, "Do not read the backup again to verify it");
  auto* output =
      save->add_option("-o,--output", wanted->output,
                       "Back up the server, or its whole cluster, to this directory on this machine");
  output->type_name("DIR")->each([save, wanted](const std::string&) {
    wanted->is_of_server = true;
    for (const char* name : {"directory", "to"}) save->get_option(name)->required(false);
  });
  examples(save, {"peerq backup /var/lib/peerq /backups/monday --bytes-per-second 50MB",
                  "peerq --server tls://a.example:7400 backup --output /backups/monday"});

  auto* load = with_directories(
      add("restore", "Create a data directory from a backup, and warn of messages that have expired since",
          restore_backup),
      "The backup", *wanted);
  examples(load, {"peerq restore /backups/monday /var/lib/peerq"});

  auto* inspection = add(
      "inspect", "Show or verify the contents of a data directory or backup. Nothing is written or locked",
      inspect_directory);
  inspection->add_option("directory", wanted->from, "The data directory or backup")->required();
  inspection->add_flag("--check", wanted->check, "Verify every checksum, and list the damage");
  examples(inspection, {"peerq inspect /var/lib/peerq", "peerq inspect /backups/monday --check"});

  auto* rescue =
      add("salvage", "Copy what is intact in a corrupt data directory to a new one, and list what is not",
          salvage_directory);
  rescue->add_option("directory", wanted->from, "The data directory or backup, which is only read")
      ->required();
  rescue->add_option("to", wanted->to, "The new data directory, which must be empty or absent")->required();
  rescue->add_flag(
      "--keep-expired", wanted->keep_expired,
      "Restart the time-to-live of the messages for which it has ended. Retention always restarts");
  examples(rescue, {"peerq salvage /var/lib/peerq /var/lib/peerq.new",
                    "peerq salvage --keep-expired /backups/monday /var/lib/peerq"});
}

}  // namespace peerq::tool
