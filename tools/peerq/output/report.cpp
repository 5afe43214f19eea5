// What goes to standard error: failures, warnings and the server's log.

#include <iostream>

#include "peerq/detail/log_support.hpp"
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

}  // namespace

void write_log_line(const Common& common, LogLevel level, std::string_view text) {
  const std::string prefix = detail::journal_prefix(level);
  if (!common.json) return detail::write_stderr_line(prefix + detail::format_log_line(level, text));
  const std::string time = text_of(std::chrono::system_clock::now());
  detail::write_stderr_line(prefix +
                            json_text({{"time", time}, {"level", name_of(level)}, {"message", text}}));
}

void warn(const Common& common, std::string_view text) {
  end_progress();
  detail::write_stderr_line(common.json ? json_text({{"warning", text}})
                                        : "peerq: warning: " + printable(text));
}

Exit report_failure(const Common& common, const CLI::App& command, const Failure& failure) {
  end_progress();
  std::cout.flush();
  const Exit status = failure.status.value_or(exit_for(failure.error.code));
  // The tool's own usage errors have the right names already, and quote what was typed.
  const bool is_own = failure.detail_only && status == Exit::wrong_usage;
  std::string text = failure.detail_only ? failure.error.detail : failure.error.text();
  if (!is_own && status != Exit::incomplete) text = with_flag_names(text, command);
  if (common.json) {
    detail::write_stderr_line(json_text({{"error", name_of(failure.error.code)},
                                         {"message", text},
                                         {"exit_status", static_cast<int>(status)}}));
  } else if (!is_own && path_of(command) == "peerq serve") {
    write_log_line(common, LogLevel::error, text);
  } else {
    detail::write_stderr_line("peerq: " + printable(text));
  }
  return status;
}

}  // namespace peerq::tool
