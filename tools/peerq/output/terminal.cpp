// What the tool does only on a terminal: it shows progress and asks for confirmation.

#include <sys/ioctl.h>
#include <unistd.h>

#include <cstdlib>
#include <iostream>

#include "tools/peerq/tool.hpp"

namespace peerq::tool {

namespace {

constexpr std::string_view erase_line = "\r\x1b[K";

bool progress_is_visible = false;

bool can_show_progress() {
  const char* type = std::getenv("TERM");
  return ::isatty(STDERR_FILENO) == 1 && (type == nullptr || std::string_view(type) != "dumb");
}

}  // namespace

std::size_t terminal_columns(int file) {
  winsize window{};
  return ::ioctl(file, TIOCGWINSZ, &window) == 0 && window.ws_col != 0 ? window.ws_col : 100;
}

void show_progress(std::string_view text) {
  using Clock = std::chrono::steady_clock;
  static const bool enabled = can_show_progress();
  static Clock::time_point next;
  if (!enabled || Clock::now() < next) return;
  next = Clock::now() + std::chrono::milliseconds(100);
  // A line that wraps cannot be erased.
  std::cerr << erase_line << printable(text).substr(0, terminal_columns(STDERR_FILENO) - 1);
  progress_is_visible = true;
}

void end_progress() {
  if (std::exchange(progress_is_visible, false)) std::cerr << erase_line;
}

bool asks_for_confirmation(const Common& common) {
  return !common.yes && ::isatty(STDIN_FILENO) == 1 && ::isatty(STDERR_FILENO) == 1;
}

void confirm(const Common& common, std::string_view question) {
  if (!asks_for_confirmation(common)) return;
  end_progress();
  std::cerr << printable(question) << " [y/N] ";
  std::string answer;
  if (!std::getline(std::cin, answer)) std::cerr << '\n';
  if (folded(answer) != "y" && folded(answer) != "yes")
    throw Failure{.error = {errc::cancelled, "not confirmed; nothing was changed"}, .detail_only = true};
}

}  // namespace peerq::tool
