#pragma once
// What the commands of the tool share: how they reach queues, print, and end.

#include <CLI/CLI.hpp>
#include <chrono>
#include <cstdint>
#include <initializer_list>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "input_options.hpp"
#include "peerq/client.hpp"
#include "peerq/node.hpp"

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
  nothing_there = 6
};

/// Ends a command: told once, in one line, with the exit status that fits.
struct Failure {
  Error error;
  /// The general advice for the error's code does not apply.
  bool detail_only = false;
};

/// Ends a command with exit status 2. `text` names the option or argument, and what it must be.
[[noreturn]] inline void refuse_usage(std::string text) {
  throw Failure{.error = {errc::invalid_argument, std::move(text)}, .detail_only = true};
}

/// The value, or the end of the command.
template <class T>
T need(Result<T> result) {
  if (!result) throw Failure{std::move(result).error()};
  if constexpr (!std::is_void_v<T>) return std::move(*result);
}

/// Options that every command has.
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
};

/// The queues that a command works on: a server's, or those of a directory that nobody has open.
class Reached : public QueueService {
 public:
  Reached(QueueService&& service) noexcept  // NOLINT(google-explicit-constructor): it is one
      : QueueService(std::move(service)) {}
  /// What an `interval` queue was told is written then, and a client's session ends.
  ~Reached() { (void)close(); }
};
Reached reach(const Common& common);

/// Rows of one kind: a table with the first row's names on top, or a JSON object a line.
void print(const Common& common, const std::vector<Json>& rows);
/// One thing: `name value` lines, or a JSON object.
void print(const Common& common, const Json& one);
/// A line for people; nothing with --json.
void say(const Common& common, std::string_view text);
/// What was done: a line for people, or the same as a JSON object.
void say(const Common& common, std::string_view text, const Json& same);
/// Progress on a terminal, rewritten in place, a few times a second at most; nothing elsewhere.
void show_progress(std::string_view text);
void end_progress();
/// Escapes control characters and invalid UTF-8 (`\n`, `\x1b`). Applying it twice changes nothing more.
/// `print` applies it to every cell.
std::string printable(std::string_view text);
/// True on a terminal, unless --yes was given.
bool asks_for_confirmation(const Common& common);
/// Asks a question such as "Delete queue orders?" if `asks_for_confirmation`. Any answer but yes ends the
/// command with exit status 1.
void confirm(const Common& common, std::string_view question);

/// Adds examples to a command's help. Each is a shell command line, such as "peerq queue create orders".
/// Every command needs one, and a test parses them all.
CLI::App* examples(CLI::App* command, std::initializer_list<std::string_view> lines);
inline CLI::App* examples(CLI::App& command, std::initializer_list<std::string_view> lines) {
  return examples(&command, lines);
}

/// An option that may be given several times takes one value each time: the argument behind is not its own.
CLI::Option* take_one_each(CLI::Option* option);

/// Both sides of KEY=VALUE. `form` says what an argument without `=` should be: "--tag is KEY=VALUE".
std::pair<std::string, std::string> pair_of(const std::string& text, std::string_view form);

std::string text_of(std::chrono::system_clock::time_point time);

// Each adds its commands to the program.
void add_serve(CLI::App& app, const Common& common);
void add_queue_commands(CLI::App& app, const Common& common);
void add_send(CLI::App& app, const Common& common);
void add_message_commands(CLI::App& app, const Common& common);
void add_explain(CLI::App& app, const Common& common);
void add_user_commands(CLI::App& app, const Common& common);
void add_statistics(CLI::App& app, const Common& common);
void add_bench(CLI::App& app, const Common& common);
void add_cluster_commands(CLI::App& app, const Common& common);
void add_copy_commands(CLI::App& app, const Common& common);
void add_page_commands(CLI::App& app);

}  // namespace peerq::tool
