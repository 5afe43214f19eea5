// peerq import.

#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <set>

#include "peerq/backup.hpp"
#include "peerq/detail/declaration_support.hpp"
#include "tools/peerq/commands/queue_command.hpp"
#include "tools/peerq/export/import_loader.hpp"
#include "tools/peerq/input/interrupts.hpp"
#include "tools/peerq/input/options.hpp"

namespace peerq::tool {

namespace {

struct ImportCommand {
  std::string path = "-";
  bool check = false;
  /// --server or --dir is on the command line.
  bool names_target = false;
  ImportOptions options;
};

class ImportInput {
 public:
  explicit ImportInput(const std::string& path) : name_(path == "-" ? "standard input" : path) {
    if (path != "-") file_ = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
    if (file_ < 0) refuse_usage(fmt::format("cannot read {}: {}", path, std::strerror(errno)));
    struct stat facts{};
    if (::fstat(file_, &facts) == 0 && S_ISREG(facts.st_mode)) start_ = ::lseek(file_, 0, SEEK_CUR);
  }
  ImportInput(const ImportInput&) = delete;
  ImportInput& operator=(const ImportInput&) = delete;
  ~ImportInput() {
    if (file_ != STDIN_FILENO) ::close(file_);
  }

  bool can_be_read_twice() const noexcept { return start_ >= 0; }

  ExportReader read_from_start() const {
    if (can_be_read_twice()) ::lseek(file_, start_, SEEK_SET);
    return {file_, name_, [this] { wait_for_input(); }};
  }

 private:
  void wait_for_input() const {
    pollfd input{.fd = file_, .events = POLLIN, .revents = 0};
    while (!was_interrupted()) {
      const int ready = ::poll(&input, 1, 100);
      if (ready > 0 || (ready < 0 && errno != EINTR)) return;
    }
    throw Failure{{errc::cancelled, "interrupted"}};
  }

  std::string name_;
  int file_ = STDIN_FILENO;
  off_t start_ = -1;
};

void check_from_line(const ImportOptions& options, const ExportReader& whole) {
  if (options.from_line > whole.line())
    refuse_usage(fmt::format("--from-line is beyond the last line, {}", whole.line()));
}

void check_export(ExportReader& reader, const ImportOptions& options) {
  while (reader.next()) {
    if (reader.line() % 100 == 0) show_progress("checked " + count_with_noun(reader.messages(), "message"));
  }
  check_from_line(options, reader);
}

/// For an export that is to stand alone, because there are no other queues or they are not known.
void refuse_undefined_queue(const ExportReader& whole, std::string_view advice) {
  if (whole.undefined().empty()) return;
  const auto first =
      std::ranges::min_element(whole.undefined(), {}, [](const auto& one) { return one.second; });
  throw failure_at_line(
      first->second,
      {errc::invalid_argument, fmt::format("no earlier line defines queue {}{}", first->first, advice)});
}

bool names_new_directory(const Common& common) {
  return !common.directory.empty() && !has_data_directory(common.directory);
}

/// A script may check an export only to verify the file, with PEERQ_SERVER still set to where it came from.
/// So that server's objections are warnings, unless they concern a file that needs its queues.
void check_against_target(const Common& common, const ImportCommand& wanted, const ExportReader& whole) {
  try {
    Reached service = reach(common);
    ImportLoader(service, wanted.options).check_first(whole);
  } catch (const Failure& failure) {
    if (wanted.names_target || (!whole.undefined().empty() && failure.error != errc::queue_exists)) throw;
    warn(common, "an import into $PEERQ_SERVER would fail: " + cause_of_error(failure.error));
  }
}

/// Makes the checks that precede an import.
void check_only(const Common& common, const ImportCommand& wanted, const ImportInput& input) {
  ExportReader reader = input.read_from_start();
  check_export(reader, wanted.options);
  end_progress();
  if (names_new_directory(common)) {
    refuse_undefined_queue(reader, "");
  } else if (!common.directory.empty() || !common.servers.empty()) {
    check_against_target(common, wanted, reader);
  } else if (reader.queues() != 0) {
    refuse_undefined_queue(reader, "; if it exists already, name its server or directory too");
  } else if (!reader.undefined().empty()) {
    warn(common, "the export defines no queue; name a server or directory to check that its queues exist");
  }
  say(common,
      fmt::format("the export is complete: {} and {}", count_with_noun(reader.queues(), "queue"),
                  count_with_noun(reader.messages(), "message")),
      {{"queues", reader.queues()}, {"messages", reader.messages()}});
}

void print_import_result(const Common& common, const ImportTotals& totals, bool restores_pasts) {
  for (const std::string& text : totals.warnings) warn(common, text);
  std::string text = fmt::format("imported {} and {}", count_with_noun(totals.queues, "queue"),
                                 count_with_noun(totals.messages, "message"));
  if (totals.schedules > 0) text += "; set " + count_with_noun(totals.schedules, "schedule");
  if (totals.topics + totals.subscriptions > 0) {
    text += fmt::format("; set {} with {}", count_with_noun(totals.topics, "topic"),
                        count_with_noun(totals.subscriptions, "subscription"));
  }
  if (totals.duplicates > 0)
    text += fmt::format("; dropped {} of waiting messages", count_with_noun(totals.duplicates, "duplicate"));
  if (totals.made_ready > 0) {
    const bool has_parked = !restores_pasts || totals.lost_pasts > 0;
    text += fmt::format("; {} in flight{} became ready", totals.made_ready, has_parked ? " or parked" : "");
  }
  if (totals.expired > 0) text += fmt::format("; {} past their time-to-live expired at once", totals.expired);
  Json json{{"queues", totals.queues},         {"messages", totals.messages},
            {"schedules", totals.schedules},   {"skipped_schedules", totals.skipped_schedules.size()},
            {"made_ready", totals.made_ready}, {"expired", totals.expired},
            {"lost_pasts", totals.lost_pasts}};
  if (totals.topics > 0) json["topics"] = totals.topics;
  if (totals.subscriptions > 0) json["subscriptions"] = totals.subscriptions;
  if (totals.duplicates > 0) json["duplicates"] = totals.duplicates;
  say(common, text, json);
}

/// `emptied` are the memory queues that have ended with the command.
std::vector<std::string> import_omissions(const ImportTotals& totals, const std::set<std::string>& emptied) {
  std::vector<std::string> omissions;
  if (!totals.skipped_schedules.empty()) {
    omissions.push_back(
        fmt::format("these schedules have no \"body\" and were not set: {}; use peerq schedule set",
                    fmt::join(totals.skipped_schedules, ", ")));
  }
  if (totals.lost_pasts > 0) {
    omissions.push_back(fmt::format("parking, sources and errors were not restored for {}: {}",
                                    count_with_noun(totals.lost_pasts, "message"),
                                    totals.why_pasts_were_lost));
  }
  if (!emptied.empty()) {
    omissions.push_back(
        fmt::format("the contents of these memory queues ended with the command: {}; to keep them, "
                    "import them while peerq serve runs on the directory",
                    fmt::join(emptied, ", ")));
  }
  return omissions;
}

/// Sets `state` to what was imported if it fails after that may have changed.
void load_export(const Common& common, const ImportCommand& wanted, const ImportInput& input,
                 std::string& state) {
  std::optional<ExportReader> whole;
  if (input.can_be_read_twice()) {
    check_export(whole.emplace(input.read_from_start()), wanted.options);
    if (names_new_directory(common)) refuse_undefined_queue(*whole, "");
  }
  ExportReader reader = input.read_from_start();
  if (wanted.options.from_line <= 1) create_directory_if_new(common);
  Reached service = reach(common);
  detail::trust_declarations(service);
  ImportOptions options = wanted.options;
  options.restores_pasts = reader.restores_info();
  ImportLoader loader(service, options);
  if (whole) loader.check_first(*whole);
  whole.reset();
  catch_interrupts();
  try {
    while (auto record = reader.next()) {
      loader.add(reader.line(), std::move(*record));
      if (reader.line() % 100 == 0)
        show_progress("imported " + count_with_noun(loader.totals().messages, "message"));
    }
    loader.finish();
  } catch (const Failure&) {
    state = loader.abandon();
    end_progress();
    for (const std::string& text : loader.totals().warnings) warn(common, text);
    throw;
  }
  check_from_line(options, reader);
  state = "every line was imported, but closing failed, so interval queues may lack their last messages";
  std::set<std::string> emptied = loader.totals().filled_queues;
  std::erase_if(emptied, [&service](const std::string& queue) { return !service.ends_with_command(queue); });
  need(service.close());
  end_progress();
  print_import_result(common, loader.totals(), options.restores_pasts);
  const std::vector<std::string> omissions = import_omissions(loader.totals(), emptied);
  if (omissions.empty()) return;
  state = "everything else was imported";
  end_incomplete({errc::message_not_found, fmt::format("{}", fmt::join(omissions, "; "))});
}

void import_queues(const Common& common, const ImportCommand& wanted) {
  if (wanted.path == "-" && ::isatty(STDIN_FILENO) == 1)
    refuse_usage("name the file to import, or pipe the output of peerq export into this command");
  if (wanted.path == "-" && common.password_file == "-")
    refuse_usage("the export and the password cannot both come from standard input");
  const ImportInput input(wanted.path);
  if (wanted.check) return check_only(common, wanted, input);
  std::string state = "nothing was imported";
  try {
    load_export(common, wanted, input, state);
  } catch (Failure& failure) {
    Error& error = failure.error;
    error.detail = fmt::format("{}; {}", error.detail.empty() ? error.text() : error.detail, state);
    failure.detail_only = true;
    throw;
  }
}

}  // namespace

void add_import(CLI::App& app, const Common& common) {
  auto* command = app.add_subcommand("import", "Create queues and send their messages from an export");
  auto wanted = std::make_shared<ImportCommand>();
  command->add_option("file", wanted->path, "The output of peerq export; standard input if omitted or -")
      ->default_str("");
  command->add_flag("--append", wanted->options.append,
                    "Import into queues that have been used, keeping their options and limits. This can\n"
                    "duplicate messages");
  take_number(command->add_option("--from-line", wanted->options.from_line,
                                  "Continue a failed import at the line that its error names"),
              1, std::numeric_limits<std::int64_t>::max());
  command->add_flag("--check,--dry-run", wanted->check,
                    "Only verify the file, and check it against the server or directory if there is one");
  examples(command, {"peerq import queues.jsonl", "peerq --dir new.peerq import queues.jsonl",
                     "peerq import --check queues.jsonl"});
  command->callback([wanted, &app, &common] {
    wanted->names_target = app.count("--server") + app.count("--dir") != 0;
    import_queues(common, *wanted);
  });
}

}  // namespace peerq::tool
