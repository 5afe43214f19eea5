// peerq redrive and retry: they move messages out of a dead-letter queue.

#include <fmt/format.h>

#include <chrono>
#include <thread>

#include "peerq/dead_letter.hpp"
#include "peerq/detail/enum_words.hpp"
#include "tools/peerq/commands/queue_command.hpp"

namespace peerq::tool {

namespace {

struct RedriveArguments {
  RedriveOptions options;
  std::vector<std::string> causes;
  std::string source;
  bool dry_run = false;
  bool no_wait = false;
  bool status = false;
  bool stop = false;
  /// The options that apply only to starting a redrive.
  std::vector<const CLI::Option*> start_options;
};

RedriveOptions redrive_options_of(const RedriveArguments& wanted) {
  RedriveOptions options = wanted.options;
  if (!wanted.source.empty()) options.source = wanted.source;
  for (const std::string& word : wanted.causes)
    options.causes.push_back(detail::enum_of_word<FailureCause>(word).value());
  return options;
}

std::string why_redrive_failed(errc code) {
  switch (code) {
    case errc::queue_deleted: return "queue_deleted: the source queue was deleted; name a target with --to";
    case errc::not_supported: return "not_supported: a FIFO queue accepts only messages that have a group";
    case errc::queue_full: return "queue_full: the redrive was stopped while its target was full";
    default: return Error(code).text();
  }
}

Json redrive_counts(const RedriveStatus& status) {
  Json out{{"moved", status.moved}, {"skipped", status.skipped}, {"failed", status.failed}};
  if (status.failed != 0) out["last_error"] = why_redrive_failed(status.last_error);
  return out;
}

void show_redrive_status(const Common& common, const Queue& queue) {
  const auto status = need(queue.redrive_status());
  if (!status) return say(common, "queue " + queue.name() + " has not been redriven", {{"state", "none"}});
  Json out{{"state", status->finished ? "finished" : "running"}};
  put_time_point(out, "started_at", status->started);
  if (!common.json) out.erase("started_at_ms");
  out.update(redrive_counts(*status));
  print(common, out);
}

void stop_running_redrive(const Common& common, const Queue& queue) {
  // Reading the status needs a right that stopping does not, so it is optional.
  const auto before = queue.redrive_status();
  need(queue.stop_redrive());
  const bool stopped = !before || (before->has_value() && !(*before)->finished);
  say(common, (stopped ? "stopped the redrive of " : "no redrive is running for ") + queue.name(),
      {{"queue", queue.name()}, {"stopped", stopped}});
}

/// For a redrive that moves nothing: the user may have named a source instead of its dead-letter queue.
/// Returns whether it has warned.
bool warn_if_source_queue(const Common& common, const Queue& queue) {
  const auto options = queue.options();
  if (!options || options->dead_letter_queue.empty()) return false;
  warn(common, fmt::format("nothing to move; the dead letters of {0} are in queue {1}: "
                           "use `peerq redrive {1} --from {0}`",
                           queue.name(), options->dead_letter_queue));
  return true;
}

void await_redrive(const Common& common, const Queue& queue, bool may_suggest_all) {
  constexpr std::chrono::milliseconds poll_interval{100};
  // Even the lowest rate moves a message every second.
  constexpr auto polls_until_warning = std::chrono::seconds(5) / poll_interval;
  std::uint64_t passed_before = 0;
  std::int64_t idle_polls = 0;
  for (;;) {
    const auto status = need(queue.redrive_status());
    if (!status || status->finished) {
      end_progress();
      const RedriveStatus counts = status.value_or(RedriveStatus());
      const bool is_source = counts.moved + counts.failed == 0 && warn_if_source_queue(common, queue);
      if (may_suggest_all && !is_source && counts.skipped != 0)
        warn(common, "the skipped messages are no dead letters; add --all-messages to move them too");
      return print(common, redrive_counts(counts));
    }
    const std::uint64_t passed = status->moved + status->skipped + status->failed;
    idle_polls = passed == passed_before ? idle_polls + 1 : 0;
    passed_before = passed;
    if (idle_polls == polls_until_warning) {
      warn(common, fmt::format("the redrive is waiting, probably for a destination that is full or "
                               "unavailable; `peerq dead-letter retry {}` can move the messages "
                               "of other sources meanwhile",
                               queue.name()));
    }
    show_progress(fmt::format("moved {}, skipped {}, failed {} (continues after Ctrl-C; see --stop)",
                              status->moved, status->skipped, status->failed));
    std::this_thread::sleep_for(poll_interval);
  }
}

void run_redrive(const Common& common, const Queue& queue, const RedriveArguments& wanted) {
  if (wanted.status && wanted.stop) refuse_usage("--status and --stop cannot be combined");
  for (const CLI::Option* option : wanted.start_options) {
    if ((wanted.status || wanted.stop) && option->count() != 0)
      refuse_usage(option->get_name() + " cannot be combined with --status or --stop");
  }
  if (wanted.status) return show_redrive_status(common, queue);
  if (wanted.stop) return stop_running_redrive(common, queue);
  if (wanted.dry_run) {
    const std::uint64_t count = need(queue.redrive_dry_run(redrive_options_of(wanted)));
    if (count == 0) warn_if_source_queue(common, queue);
    return say(common, "would move " + count_with_noun(count, "message"), {{"would_move", count}});
  }
  need(queue.redrive(redrive_options_of(wanted)));
  const RedriveOptions& options = wanted.options;
  const bool may_suggest_all =
      !options.all_messages && !options.target.empty() && wanted.source.empty() && wanted.causes.empty();
  if (!wanted.no_wait) return await_redrive(common, queue, may_suggest_all);
  if (const auto counters = queue.statistics(); counters && counters->arrived == 0)
    warn_if_source_queue(common, queue);
  const char* when = common.directory.empty() ? "" : "; it runs only while the directory is open";
  say(common, "started the redrive of " + queue.name() + when, {{"started", queue.name()}});
}

struct RetryArguments {
  std::string id;
  std::string target;
};

void retry_one(const Common& common, const Queue& queue, const RetryArguments& wanted) {
  auto retried = retry_dead_letter(queue, need(parse_message_id(wanted.id)), wanted.target);
  if (!retried) {
    Error error = std::move(retried).error();
    const auto options = queue.options();
    if (error == errc::message_not_found && options && !options->dead_letter_queue.empty())
      error.detail += "; its dead letters are in queue " + options->dead_letter_queue;
    if (error == errc::queue_not_found && wanted.target.empty()) error.detail += "; name another with --to";
    throw Failure{std::move(error)};
  }
  say(common, fmt::format("sent to {} as {}", retried->queue, to_string(retried->id)),
      {{"queue", retried->queue}, {"id", to_string(retried->id)}});
}

void add_retry(CLI::App& app, const Common& common) {
  const auto wanted = std::make_shared<RetryArguments>();
  auto* command =
      add_queue_command(app, "retry", "Send one dead letter to its source queue again, with a new id", common,
                        [wanted, &common](Reached& service, const Queue& queue) {
                          service.check_targets_outlast_command(queue, wanted->target, {});
                          retry_one(common, queue, *wanted);
                        });
  command->get_option("queue")->description("Name of the dead-letter queue");
  command->add_option("id", wanted->id, "Id of the dead letter")->required();
  take_nonempty(command->add_option("--to", wanted->target, "Send it to this queue instead"));
  examples(command, {"peerq retry failed ID", "peerq retry failed ID --to orders"});
}

}  // namespace

void add_redrive(CLI::App& app, const Common& common) {
  add_retry(app, common);
  const auto wanted = std::make_shared<RedriveArguments>();
  RedriveOptions& options = wanted->options;
  auto* command = add_queue_command(
      app, "redrive", "Move messages from a dead-letter queue back to their source queues", common,
      [wanted, &common](Reached& service, const Queue& queue) {
        if (!wanted->status && !wanted->stop && !wanted->dry_run)
          service.check_targets_outlast_command(queue, wanted->options.target, wanted->source);
        run_redrive(common, queue, *wanted);
      });
  command->get_option("queue")->description("Name of the dead-letter queue");
  wanted->start_options = {
      take_nonempty(command->add_option("--to", options.target, "Move them to this queue instead")),
      command->add_flag("--all-messages", options.all_messages,
                        "With --to: also move the messages that were sent directly to this queue"),
      take_nonempty(command->add_option("--from", wanted->source,
                                        "Move only the messages that this queue dead-lettered")),
      take_word(
          take_one_each(command->add_option("--cause", wanted->causes,
                                            "Move only the messages that failed for this cause; repeatable")),
          detail::enum_words(FailureCause::attempts)),
      take_rate(command->add_option("--rate", options.rate,
                                    "Move up to this many messages per second (0: no limit)")),
      command->add_option("-n,--count", options.max_messages, "Move up to this many messages (0: all)"),
      command->add_flag("--dry-run", wanted->dry_run, "Only count the messages that would be moved"),
      command->add_flag("--no-wait", wanted->no_wait, "Start the redrive and return at once")};
  command->add_flag("--status", wanted->status, "Show the progress of the current or last redrive");
  command->add_flag("--stop", wanted->stop, "Stop the current redrive; moved messages stay moved");
  examples(command, {"peerq redrive failed --dry-run", "peerq redrive failed --from orders --rate 100",
                     "peerq redrive failed --status", "peerq redrive failed --stop"});
}

}  // namespace peerq::tool
