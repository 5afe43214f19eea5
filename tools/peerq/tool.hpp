#pragma once
// What the commands of the tool share: connecting, printing and failing.

#include <CLI/CLI.hpp>
#include <chrono>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "peerq/client.hpp"
#include "peerq/detail/listing.hpp"
#include "peerq/detail/log_support.hpp"
#include "peerq/node.hpp"
#include "tools/peerq/input/options.hpp"

namespace peerq::tool {

using Json = nlohmann::ordered_json;

/// Exit status; `peerq --help` and the manual page list them.
enum class Exit : std::uint8_t {
  done = 0,
  failed = 1,
  wrong_usage = 2,
  no_server = 3,
  not_allowed = 4,
  unknown_outcome = 5,
  nothing_there = 6,
  incomplete = 7
};

/// The option that an error or a warning is about.
struct NamedOption {
  /// Such as `--listen`; empty if none is named.
  std::string flag = {};
  /// For an option that can be repeated: the value, or one word of it. Empty means the first.
  std::string value = {};
};

/// Thrown to end a command. It is reported in one line, and its code decides the exit status.
struct Failure {
  Error error;
  /// Report the detail without the name of the code.
  bool detail_only = false;
  NamedOption option = {};
  /// Replaces the exit status of the code.
  std::optional<Exit> status = {};
};

/// Ends a command that has written its result, but had to leave out what `error` says.
[[noreturn]] inline void end_incomplete(Error error) {
  throw Failure{.error = std::move(error), .detail_only = true, .status = Exit::incomplete};
}

/// Ends a command with the exit status of `code`, and reports `text` without the name of the code.
[[noreturn]] inline void fail_with(errc code, std::string text) {
  throw Failure{.error = {code, std::move(text)}, .detail_only = true};
}

/// Ends a command with exit status 2. `text` names the option or argument, and what it must be.
[[noreturn]] inline void refuse_usage(std::string text, NamedOption option = {}) {
  throw Failure{
      .error = {errc::invalid_argument, std::move(text)}, .detail_only = true, .option = std::move(option)};
}

/// Returns the value, or ends the command with the error.
template <class T>
T need(Result<T> result) {
  if (!result) throw Failure{std::move(result).error()};
  if constexpr (!std::is_void_v<T>) return std::move(*result);
}

/// The topics or users of all pages. `list` is such as `&QueueService::list_topics`.
template <class Page, class Options>
Page all_listed(QueueService& service, Result<Page> (QueueService::*list)(const Options&),
                const Options& options = {}) {
  Page all;
  need(detail::for_each_listed(service, list, options, [&all](const auto& item) { all.push_back(item); }));
  return all;
}

/// The value in JSON, or null.
template <class T>
Json or_null(const std::optional<T>& value) {
  return value ? Json(*value) : Json();
}

/// The global options.
struct Common {
  std::vector<std::string> servers;
  std::string directory;
  std::string user;
  std::string password_file;
  std::string key_file;
  std::string authority_file;
  std::string certificate_file;
  std::string certificate_key_file;
  std::vector<std::uint32_t> server_uids;
  bool insecure = false;
  bool json = false;
  bool yes = false;
  /// Limits connecting and each call. If unset, the client's defaults apply.
  std::optional<std::chrono::milliseconds> timeout;
  /// With serve, the peer's own; otherwise it logs in as the owner.
  std::string credentials_file;
  /// See `ClientOptions::keep_alive`.
  Milliseconds keep_alive{0};
};

/// The queues that a command works on, at a server or in a data directory.
class Reached : public QueueService {
 public:
  Reached(QueueService&& service, std::optional<Milliseconds> close_timeout,
          std::function<void(QueueService&)> before_close = nullptr,
          std::function<bool()> is_host = nullptr) noexcept
      : QueueService(std::move(service)),
        close_timeout_(close_timeout),
        before_close_(std::move(before_close)),
        is_host_(std::move(is_host)) {}
  ~Reached() { (void)close(close_timeout_); }

  /// Syncs `interval` queues, or ends the client's session.
  Result<void> close(std::optional<Milliseconds> timeout = {});
  /// Lets the destructor skip its wait for unanswered calls. A host still waits, to store what it has taken.
  void give_up_on_server() {
    if (!is_host_ || !is_host_()) close_timeout_ = limits::timeout_min;
  }

  /// Whether this is a `memory` queue that ends with this command, because it is the host.
  bool ends_with_command(const std::string& queue);
  /// Refuses to store something in such a queue.
  void check_outlasts_command(const std::string& queue);
  /// The same for dead letters, which go to `target`, or else back to `source`, or else to all their sources.
  void check_targets_outlast_command(const Queue& dead, const std::string& target, const std::string& source);

 private:
  std::optional<Milliseconds> close_timeout_;
  std::function<void(QueueService&)> before_close_;
  std::function<bool()> is_host_;
};
/// Most commands report what matters themselves, and hide the library's warnings, which would repeat it.
enum class LibraryWarnings : std::uint8_t { hidden, shown };
/// Connects to --server or opens --dir.
Reached reach(const Common& common, LibraryWarnings warnings = LibraryWarnings::hidden);
/// Connects to --server.
Client connect_to_server(const Common& common,
                         std::shared_ptr<Observer> observer = std::make_shared<Observer>());
/// The same, but waits without a time limit while the servers are down.
Client await_server(const Common& common, std::shared_ptr<Observer> observer);

/// Prints a table headed by the keys of the first row, or one JSON object per row.
void print(const Common& common, const std::vector<Json>& rows);
/// Prints `name value` lines, or one JSON object.
void print(const Common& common, const Json& one);
/// Prints a line, except with --json.
void say(const Common& common, std::string_view text);
/// Prints a line, or with --json the object `same`.
void say(const Common& common, std::string_view text, const Json& same);
/// Prints a line to standard error, as text or JSON. The command continues.
void warn(const Common& common, std::string_view text);
/// One line of JSON, in which invalid UTF-8 is replaced, and what a terminal would interpret is escaped.
std::string json_text(const Json& value);
/// The body as it is, unless standard output is a terminal. Then all controls but line ends and tabs are
/// escaped.
std::string body_for_output(std::string_view body);
/// The width of the terminal at this descriptor, or 100 if it is not one.
std::size_t terminal_columns(int file);
/// Rewrites a status line, at most ten times a second, if standard error is a terminal.
void show_progress(std::string_view text);
void end_progress();
using detail::for_each_queue;

/// `print` applies it to every cell.
using detail::printable;
/// True on a terminal, unless --yes was given.
bool asks_for_confirmation(const Common& common);
/// Asks a question such as "Delete queue orders?" if `asks_for_confirmation`. Any answer but yes ends the
/// command with exit status 1.
void confirm(const Common& common, std::string_view question);

/// Adds examples to a command's help. Each is a shell command line, such as "peerq queue create orders".
/// Every command needs one, and a test parses them all.
CLI::App* examples(CLI::App* command, std::initializer_list<std::string_view> lines);

/// Adds a command that only has subcommands. `lines` are its examples.
inline CLI::App& add_command_group(CLI::App& parent, const char* name, const char* description,
                                   std::initializer_list<std::string_view> lines) {
  return *examples(parent.add_subcommand(name, description)->require_subcommand(1), lines);
}

/// Makes a repeatable option take one value each time, so that it does not consume the next argument.
CLI::Option* take_one_each(CLI::Option* option);

/// Splits KEY=VALUE. `form` begins the error for a text without `=`: "--tag must be KEY=VALUE".
std::pair<std::string, std::string> pair_of(const std::string& text, std::string_view form);

/// RFC 3339, in UTC, with milliseconds.
std::string text_of(std::chrono::system_clock::time_point time);

// Each adds its commands to the program.
void add_serve(CLI::App& app, const Common& common);
void add_queue_commands(CLI::App& app, const Common& common);
void add_topic_commands(CLI::App& app, const Common& common);
void add_send(CLI::App& app, const Common& common);
void add_publish(CLI::App& app, const Common& common);
void add_receive(CLI::App& app, const Common& common);
void add_settle_commands(CLI::App& app, const Common& common);
void add_message_commands(CLI::App& app, const Common& common);
void add_bridge(CLI::App& app, const Common& common);
void add_redrive(CLI::App& app, const Common& common);
void add_dead_letter_commands(CLI::App& app, const Common& common);
void add_group_commands(CLI::App& app, const Common& common);
void add_schedule_commands(CLI::App& app, const Common& common);
void add_explain(CLI::App& app, const Common& common);
void add_user_commands(CLI::App& app, const Common& common);
void add_statistics(CLI::App& app, const Common& common);
void add_health(CLI::App& app, const Common& common);
void add_bench(CLI::App& app, const Common& common);
void add_cluster_commands(CLI::App& app, const Common& common);
void add_copy_commands(CLI::App& app, const Common& common);
void add_export(CLI::App& app, const Common& common);
void add_import(CLI::App& app, const Common& common);
void add_page_commands(CLI::App& app);

}  // namespace peerq::tool
