// peerq dead-letter: counts, searches, retries and deletes many dead letters or parked messages.
//
// Each filter may be given once, and an empty value, as from an unset shell variable, is refused. A filter
// that matches nothing exits with 0, except for --id and --reason-id. A warning follows if the user has named
// the source queue, or has left out --parked. That option does not select the messages of a parked FIFO
// group, which need peerq group unpark.
//
// A reason id does not depend on the counts. With more than 100 reasons the counts may be too low, but the
// count in a confirmation is exact.
//
// Ctrl-C ends a search with the results so far, and an action with a report of how far it came. With
// --timeout, a retry gives up after that long without progress. After a lost connection, more may have been
// changed than the command reports. With --json, the result of a retry is one line with `queue`, `matched`,
// `retried`, `failed` and `finished`.

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <iostream>

#include "tools/peerq/commands/dead_letter_scan.hpp"
#include "tools/peerq/commands/messages.hpp"
#include "tools/peerq/commands/queue_command.hpp"
#include "tools/peerq/input/interrupts.hpp"

namespace peerq::tool {

namespace {

struct DeadLetterArguments {
  DeadLetterFlags flags;
  std::uint64_t count = 20;
  bool all = false;
  bool dry_run = false;
  std::string target;
  /// Whether the command sends the letters to other queues.
  bool moves = false;
};

std::string no_dead_letters_text(const Queue& queue, const DeadLetterArguments& wanted) {
  return fmt::format("Queue {} has no {}s{}.", queue.name(), selected_noun(wanted.flags.filter()),
                     wanted.flags.any_given() ? " that match" : "");
}

void check_ids_were_found(const Queue& queue, const DeadLetterFilter& filter, std::uint64_t found) {
  if (!filter.ids || found >= filter.ids->size()) return;
  const std::size_t given = filter.ids->size();
  const std::string text = fmt::format("queue {} has no matching {} for {} of {}", queue.name(),
                                       selected_noun(filter), given - found, count_with_noun(given, "id"));
  throw Failure{{errc::message_not_found, text}};
}

/// Such as "rejected: card declined".
std::string cause_with_reason(FailureCause cause, const std::string& reason) {
  return fmt::format("{}{}{}", name_of(cause), reason.empty() ? "" : ": ", reason);
}

Json reason_row(const Common& common, const DeadLetterGroup& group) {
  Json row{{"reason_id", reason_id_of(group)}, {"count", group.count}};
  put_time_point(row, "newest", group.newest);
  row["cause"] = name_of(group.cause);
  row["reason"] = group.reason;
  if (common.json) {
    put_bytes(row, "example", group.example);
    return row;
  }
  row.erase("newest_ms");
  if (group.reason.empty()) row["reason"] = "-";
  return row;
}

void show_dead_letter_reasons(const Common& common, const Queue& queue, const DeadLetterArguments& wanted) {
  DeadLetterScan scan(common, queue, wanted.flags);
  const DeadLetterCounts counts = scan.count();
  std::vector<Json> rows;
  rows.reserve(counts.groups.size());
  for (const DeadLetterGroup& group : counts.groups) rows.push_back(reason_row(common, group));
  print(common, rows);
  scan.check_interrupt();
  if (counts.other != 0) {
    warn(common, fmt::format("there are too many reasons, so the counts leave out {} of {} {}s; "
                             "narrow the search with a filter such as --text",
                             counts.other, counts.matched, selected_noun(scan.filter())));
  }
  if (rows.empty()) return hint_on_terminal(common, no_dead_letters_text(queue, wanted));
  hint_on_terminal(
      common,
      fmt::format("To see the messages of a row: peerq dead-letter list {}{} --reason-id {}", queue.name(),
                  scan.filter().parked ? " --parked" : "", reason_id_of(counts.groups.front())));
}

/// A table that is printed page by page, so that the first results appear while the scan continues.
class DeadLetterTable {
 public:
  /// `parked_in` is the name of the queue if the table shows parked messages, and otherwise empty.
  explicit DeadLetterTable(std::string parked_in) : parked_in_(std::move(parked_in)) {}

  void print_page(const std::vector<MessageSummary>& messages) {
    for (const MessageSummary& message : messages) {
      source_width_ = std::max(source_width_, source_cell(message.failure).size());
      reason_width_ = std::max(reason_width_, reason_cell(message.failure).size());
    }
    if (!std::exchange(has_header_, true)) print_row("id", "failed_at", "from", "receives", "reason", "body");
    for (const MessageSummary& message : messages) {
      const peerq::Failure& failure = message.failure;
      const std::string failed_at = failure.history.empty() ? "-" : text_of(failure.history.back().at);
      print_row(to_string(message.id), failed_at, source_cell(failure),
                std::to_string(receives_to_show(message)), reason_cell(failure),
                table_excerpt(message.body, 60));
    }
  }

 private:
  std::string source_cell(const peerq::Failure& failure) const {
    return parked_in_.empty() ? printable(failure.source) : parked_in_;
  }
  static std::string reason_cell(const peerq::Failure& failure) {
    return table_excerpt(cause_with_reason(failure.cause, failure.last_error), 60);
  }
  void print_row(std::string_view id, std::string_view failed_at, std::string_view source,
                 std::string_view receives, std::string_view reason, std::string_view body) const {
    std::cout << fmt::format("{:32}  {:24}  {:{}}  {:8}  {:{}}  {}\n", id, failed_at, source, source_width_,
                             receives, reason, reason_width_, body);
  }

  std::string parked_in_;
  bool has_header_ = false;
  std::size_t source_width_ = std::string_view("from").size();
  std::size_t reason_width_ = std::string_view("reason").size();
};

void list_dead_letters(const Common& common, const Queue& queue, const DeadLetterArguments& wanted) {
  if (wanted.count == 0) refuse_usage("--count must be at least 1");
  DeadLetterScan scan(common, queue, wanted.flags);
  DeadLetterTable table(scan.filter().parked ? queue.name() : std::string());
  std::uint64_t found = 0;
  const auto print_page = [&](const std::vector<MessageSummary>& messages) {
    found += messages.size();
    if (!common.json) return table.print_page(messages);
    for (const MessageSummary& message : messages)
      print(common, summary_as_json(message, {.split_attributes = true}));
  };
  const bool is_complete = scan.search(wanted.all ? UINT64_MAX : wanted.count, print_page);
  scan.check_interrupt();
  if (is_complete) check_ids_were_found(queue, scan.filter(), found);
  if (found == 0) hint_on_terminal(common, no_dead_letters_text(queue, wanted));
  if (!is_complete) hint_on_terminal(common, "These are the newest. Use --count or --all to look for more.");
}

/// What differs between a retry and a delete.
struct BulkAction {
  const char* verb;
  const char* participle;
  /// Begins the question.
  const char* prompt;
  Result<DeadLetterChanges> (*step)(const Queue&, const DeadLetterOptions&);
};

const BulkAction bulk_retry{"retry", "retried", "Retry", retry_dead_letters};
const BulkAction bulk_delete{"delete", "deleted", "Permanently delete", delete_dead_letters};

/// Retries or deletes the messages of one count.
class BulkChange {
 public:
  BulkChange(const Common& common, const Queue& queue, const BulkAction& action, std::uint64_t matched)
      : common_(common), queue_(queue), action_(action), matched_(matched) {}

  /// Prints what was done, also when it then ends the command with an error.
  void run(const DeadLetterOptions& options) {
    const Result<void> ended = run_steps(options);
    end_progress();
    const char* const noun = selected_noun(options.filter);
    print_counts(noun, ended.has_value());
    if (!ended) throw Failure{explained(ended.error())};
    if (changes_.failed == 0) return;
    const errc code = changes_.last_error.code;
    const std::string cause = code == errc::queue_deleted
                                  ? "the source queue was deleted; name a target with --to"
                                  : cause_of_error(changes_.last_error);
    throw Failure{{code, fmt::format("queue {} keeps {}: {}", queue_.name(),
                                     count_with_noun(changes_.failed, noun), cause)}};
  }

 private:
  Result<void> run_steps(DeadLetterOptions options) {
    using Clock = std::chrono::steady_clock;
    std::string reported_wait;
    Clock::time_point last_progress = Clock::now();
    while (changes_.done + changes_.failed < matched_ && !options.cursor.empty()) {
      if (was_interrupted())
        return Error(errc::cancelled, "interrupted; the others stay in queue " + queue_.name());
      show_progress(fmt::format("{} {} of {} (Ctrl-C stops)", action_.participle, changes_.done, matched_));
      auto step = action_.step(queue_, options);
      if (step) {
        changes_ = std::move(*step);
        options.cursor = changes_.progress.next;
        last_progress = Clock::now();
      } else if (step.error() != errc::queue_full || exceeds_timeout(Clock::now() - last_progress)) {
        return step.error();
      } else if (reported_wait != step.error().detail) {
        reported_wait = step.error().detail;
        // The advice after the semicolon is to try again, which this loop does.
        const std::string cause = cause_of_error(step.error());
        warn(common_, cause.substr(0, cause.find(';')) + "; waiting for room (Ctrl-C stops)");
      }
    }
    return {};
  }

  bool exceeds_timeout(std::chrono::nanoseconds waited) const {
    return common_.timeout && std::chrono::floor<std::chrono::milliseconds>(waited) >= *common_.timeout;
  }

  void print_counts(const char* noun, bool finished) const {
    std::string text =
        fmt::format("{} {} of {}", action_.participle, changes_.done, count_with_noun(matched_, noun));
    const std::uint64_t seen = changes_.done + changes_.failed;
    if (finished && seen < matched_) text += fmt::format(", {} no longer found", matched_ - seen);
    say(common_, text,
        {{"queue", queue_.name()},
         {"matched", matched_},
         {action_.participle, changes_.done},
         {"failed", changes_.failed},
         {"finished", finished}});
  }

  Error explained(Error error) const {
    if (error == errc::outcome_unknown || error == errc::timeout)
      error.detail = fmt::format("{}; more may have been {}", cause_of_error(error), action_.participle);
    return error;
  }

  const Common& common_;
  const Queue& queue_;
  const BulkAction& action_;
  const std::uint64_t matched_;
  DeadLetterChanges changes_;
};

void confirm_bulk_action(const Common& common, const Queue& queue, const BulkAction& action,
                         const DeadLetterCounts& counts, const DeadLetterOptions& options) {
  if (counts.matched == 0 || !asks_for_confirmation(common)) return;
  std::string reasons = fmt::format("{}{} reasons", counts.other == 0 ? "" : "over ", counts.groups.size());
  if (counts.groups.size() == 1 && counts.other == 0)
    reasons = cause_with_reason(counts.groups.front().cause, counts.groups.front().reason);
  std::string sources;
  for (const DeadLetterSource& source : counts.sources)
    sources += fmt::format("{} {} from {}", sources.empty() ? ";" : ",", source.count, source.queue);
  if (!options.filter.parked) reasons += sources;
  stop_catching_interrupts();
  confirm(common, fmt::format("{} {} of queue {} ({}){}?", action.prompt,
                              count_with_noun(counts.matched, selected_noun(options.filter)), queue.name(),
                              reasons, options.target.empty() ? "" : " in queue " + options.target));
  catch_interrupts();
}

void change_dead_letters(const Common& common, const Queue& queue, const DeadLetterArguments& wanted,
                         const BulkAction& action) {
  if (wanted.all == wanted.flags.any_given())
    refuse_usage("give either a filter, such as --reason-id, --text or --id, or --all");
  const DeadLetterFilter filter = wanted.flags.filter();
  if (filter.parked && !wanted.target.empty())
    refuse_usage("--to cannot be combined with --parked: a parked message is retried in its own queue");
  if (!wanted.dry_run && !common.yes && !asks_for_confirmation(common)) {
    refuse_usage(
        fmt::format("there is no terminal to confirm on; add --yes to {} the {}s, "
                    "or --dry-run to count them",
                    action.verb, selected_noun(filter)));
  }
  // A redrive has the same rules for its target, so this reports a wrong one before the scan and the
  // question.
  if (!wanted.target.empty()) need(queue.redrive_dry_run({.target = wanted.target, .max_messages = 1}));
  DeadLetterScan scan(common, queue, wanted.flags);
  const DeadLetterCounts counts = scan.count();
  scan.check_interrupt();
  if (wanted.dry_run) {
    say(common,
        fmt::format("would {} {}", action.verb, count_with_noun(counts.matched, selected_noun(filter))),
        {{"queue", queue.name()}, {"matched", counts.matched}});
  } else {
    const DeadLetterOptions options{
        .filter = scan.filter(), .cursor = counts.progress.snapshot, .target = wanted.target};
    confirm_bulk_action(common, queue, action, counts, options);
    BulkChange change(common, queue, action, counts.matched);
    change.run(options);
  }
  check_ids_were_found(queue, scan.filter(), counts.matched);
}

struct DeadLetterCommand {
  CLI::App* app;
  DeadLetterArguments& wanted;
};

DeadLetterCommand add_dead_letter_command(
    CLI::App& parent, const char* name, const char* description, const Common& common,
    const std::function<void(const Common&, const Queue&, const DeadLetterArguments&)>& run) {
  const auto wanted = std::make_shared<DeadLetterArguments>();
  auto* command = add_queue_command(
      parent, name, description, common, [&common, wanted, run](Reached& service, const Queue& queue) {
        if (wanted->moves && !wanted->dry_run && !wanted->flags.filter().parked)
          service.check_targets_outlast_command(queue, wanted->target,
                                                wanted->flags.filter().source.value_or(""));
        run(common, queue, *wanted);
      });
  command->get_option("queue")->description(
      "Name of the dead-letter queue, or with --parked, of the queue where the messages failed");
  wanted->flags.add_to(*command);
  return {command, *wanted};
}

DeadLetterCommand add_bulk_command(CLI::App& parent, const BulkAction& action, const char* description,
                                   const Common& common) {
  const auto run = [&action](const Common& given, const Queue& queue, const DeadLetterArguments& wanted) {
    change_dead_letters(given, queue, wanted, action);
  };
  const DeadLetterCommand command = add_dead_letter_command(parent, action.verb, description, common, run);
  command.app->add_flag("--all", command.wanted.all,
                        "Select all dead letters or parked messages of the queue, without a filter");
  command.app->add_flag("--dry-run", command.wanted.dry_run, "Only count the selected messages");
  return command;
}

}  // namespace

void add_dead_letter_commands(CLI::App& app, const Common& common) {
  auto& parent = add_command_group(
      app, "dead-letter", "Count, search, retry and delete many dead letters",
      {"peerq dead-letter reasons failed", "peerq dead-letter list failed --text timeout",
       "peerq dead-letter retry failed --reason-id ID", "peerq dead-letter reasons orders --parked"});
  parent.alias("dead-letters")->alias("dlq");

  const auto reasons =
      add_dead_letter_command(parent, "reasons", "Count dead letters by their reason, most frequent first",
                              common, show_dead_letter_reasons);
  examples(reasons.app,
           {"peerq dead-letter reasons failed", "peerq dead-letter reasons failed --from orders"});

  const auto list = add_dead_letter_command(parent, "list", "List or search dead letters, newest first",
                                            common, list_dead_letters);
  list.app->alias("search");
  auto* count = list.app->add_option("-n,--count", list.wanted.count, "List up to this many messages");
  list.app->add_flag("--all", list.wanted.all, "List all messages that match")->excludes(count);
  examples(list.app, {"peerq dead-letter list failed", "peerq dead-letter list failed --text timeout",
                      "peerq dead-letter list failed --attribute tenant=acme --all --json"});

  const auto retry =
      add_bulk_command(parent, bulk_retry,
                       "Move dead letters back to their source queues, oldest first. It counts them "
                       "and asks; a script needs --yes. Messages that arrive meanwhile stay",
                       common);
  retry.wanted.moves = true;
  take_nonempty(retry.app->add_option("--to", retry.wanted.target, "Move them to this queue instead"))
      ->type_name("QUEUE");
  examples(retry.app,
           {"peerq dead-letter retry failed --reason-id ID", "peerq dead-letter retry failed --id ID ID",
            "peerq dead-letter retry failed --text timeout --yes"});

  const auto erase =
      add_bulk_command(parent, bulk_delete,
                       "Delete dead letters permanently. It counts them and asks; a script needs "
                       "--yes. Messages that arrive meanwhile stay",
                       common);
  examples(erase.app, {"peerq dead-letter delete failed --reason-id ID",
                       "peerq dead-letter delete failed --cause time_to_live --dry-run"});
}

}  // namespace peerq::tool
