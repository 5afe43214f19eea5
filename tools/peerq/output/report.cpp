// What goes to standard error: failures, warnings and the server's log.

#include <fmt/format.h>
#include <sys/stat.h>
#include <syslog.h>
#include <unistd.h>

#include <array>
#include <cstdio>
#include <cstdlib>
#include <iostream>

#include "tools/peerq/cli/command_line.hpp"

namespace peerq::tool {

namespace {

Exit exit_for(errc code) noexcept {
  switch (code) {
    case errc::invalid_argument:
    case errc::invalid_name: return Exit::wrong_usage;
    case errc::unreachable:
    case errc::timeout:
    case errc::no_quorum: return Exit::no_server;
    case errc::auth_required:
    case errc::auth_failed:
    case errc::auth_busy:
    case errc::permission_denied:
    case errc::peer_rejected:
    case errc::config_insecure: return Exit::not_allowed;
    case errc::outcome_unknown: return Exit::unknown_outcome;
    case errc::queue_not_found:
    case errc::message_not_found:
    case errc::user_not_found: return Exit::nothing_there;
    default: return Exit::failed;
  }
}

/// One write, so that lines of several threads do not mix.
void write_error_line(std::string line) {
  line += '\n';
  std::fwrite(line.data(), 1, line.size(), stderr);
}

/// systemd sets JOURNAL_STREAM to the device and inode of the stream that it reads.
bool stderr_is_journal() {
  const char* stream = std::getenv("JOURNAL_STREAM");
  struct stat file {};
  return stream != nullptr && ::fstat(STDERR_FILENO, &file) == 0 &&
         fmt::format("{}:{}", file.st_dev, file.st_ino) == stream;
}

}  // namespace

void write_log_line(const Common& common, LogLevel level, std::string_view text) {
  constexpr std::array<std::pair<std::string_view, int>, 4> levels{
      {{"debug", LOG_DEBUG}, {"info", LOG_INFO}, {"warning", LOG_WARNING}, {"error", LOG_ERR}}};
  static const bool journal = stderr_is_journal();
  const auto& [name, priority] = levels.at(static_cast<std::size_t>(level));
  const std::string time = text_of(std::chrono::system_clock::now());
  // The journal takes a line's priority from this prefix, and removes it.
  write_error_line((journal ? fmt::format("<{}>", priority) : "") +
                   (common.json ? json_text({{"time", time}, {"level", name}, {"message", text}})
                                : fmt::format("{} {:<7} {}", time, name, printable(text))));
}

void warn(const Common& common, std::string_view text) {
  end_progress();
  write_error_line(common.json ? json_text({{"warning", text}}) : "peerq: warning: " + printable(text));
}

Exit report_failure(const Common& common, const CLI::App& command, const Failure& failure) {
  end_progress();
  std::cout.flush();
  const Exit status = exit_for(failure.error.code);
  // The tool's own usage errors have the right names already, and quote what was typed.
  const bool is_own = failure.detail_only && status == Exit::wrong_usage;
  std::string text = failure.detail_only ? failure.error.detail : failure.error.text();
  if (!is_own) text = with_flag_names(text, command);
  if (common.json) {
    write_error_line(json_text({{"error", name_of(failure.error.code)},
                                {"message", text},
                                {"exit_status", static_cast<int>(status)}}));
  } else if (!is_own && path_of(command) == "peerq serve") {
    write_log_line(common, LogLevel::error, text);
  } else {
    write_error_line("peerq: " + printable(text));
  }
  return status;
}

}  // namespace peerq::tool
