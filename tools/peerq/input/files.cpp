#include "tools/peerq/input/files.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <termios.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <utility>

#include "peerq/base/encoding.hpp"
#include "peerq/base/secret_file.hpp"
#include "tools/peerq/input/interrupts.hpp"
#include "tools/peerq/input/values.hpp"

namespace peerq::tool {

namespace {

/// Ends the search for a line feed in something that is not a password file.
constexpr std::size_t secret_line_max = 65'536;

std::string_view line_content(std::string_view line, bool first) {
  if (first) line = detail::without_byte_order_mark(line);
  if (line.ends_with('\r')) line.remove_suffix(1);
  return line;
}

Error read_failure(std::string_view name) {
  return {errc::invalid_argument, fmt::format("cannot read {}: {}", name, std::strerror(errno))};
}

ssize_t read_uninterrupted(int file, char* into, std::size_t size) {
  ssize_t count = 0;
  while ((count = ::read(file, into, size)) < 0 && errno == EINTR) continue;
  return count;
}

/// Turns off the echo of a terminal while it exists. A signal that ends the process restores the echo too.
class HiddenTyping {
 public:
  HiddenTyping(int file, std::string_view prompt) {
    terminal = file;
    ::tcgetattr(file, &settings);
    struct sigaction action{};
    action.sa_handler = &restore_and_raise;
    for (std::size_t i = 0; i < signals.size(); ++i) {
      ::sigaction(signals[i], nullptr, &previous_[i]);
      if (previous_[i].sa_handler != SIG_IGN) ::sigaction(signals[i], &action, nullptr);
    }
    termios hidden = settings;
    hidden.c_lflag &= ~static_cast<tcflag_t>(ECHO);
    ::tcsetattr(file, TCSANOW, &hidden);
    fmt::print(stderr, "{}", prompt);
  }
  HiddenTyping(const HiddenTyping&) = delete;
  HiddenTyping& operator=(const HiddenTyping&) = delete;
  ~HiddenTyping() {
    ::tcsetattr(terminal, TCSANOW, &settings);
    for (std::size_t i = 0; i < signals.size(); ++i) ::sigaction(signals[i], &previous_[i], nullptr);
    std::fputc('\n', stderr);
  }

 private:
  static void restore_and_raise(int signal) {
    ::tcsetattr(terminal, TCSANOW, &settings);
    use_default_action(signal);
    ::raise(signal);
  }

  static constexpr std::array signals{SIGINT, SIGTERM, SIGHUP, SIGQUIT};
  static inline int terminal = -1;
  static inline termios settings{};
  std::array<struct sigaction, signals.size()> previous_{};
};

/// Other users must be able neither to read the secret nor to replace it.
Result<void> check_secret_file(const std::string& path, int file) {
  struct stat status{};
  if (::fstat(file, &status) != 0) return read_failure(path);
  if (S_ISDIR(status.st_mode)) return Error(errc::invalid_argument, path + " is a directory, not a file");
  const bool own = status.st_uid == ::geteuid();
  if (!own && status.st_uid != 0) {
    return Error(errc::config_insecure,
                 fmt::format("{} belongs to user {}; it must belong to you or to root", path, status.st_uid));
  }
  if (is_private_mode(status.st_mode, own) || is_mounted_secret(path)) return {};
  return Error(
      errc::config_insecure,
      fmt::format("{} has mode {:04o}, so other users have access; run chmod 600 on it, or chmod 440 "
                  "to let its group read it",
                  path, status.st_mode & 07777));
}

/// Reads byte by byte, because what follows the password on standard input is for the command.
Result<Secret> read_secret_line(int file, const std::string& name, bool skips_empty_lines) {
  const bool is_typed = ::isatty(file) == 1;
  Secret secret;
  bool ended = false;
  for (bool first = true; secret.text.empty() && !ended && (first || skips_empty_lines); first = false) {
    std::string line;
    for (char next = 0;; line += next) {
      const ssize_t count = read_uninterrupted(file, &next, 1);
      if (count < 0) return read_failure(name);
      ended = count == 0;
      if (ended || next == '\n') break;
      if (line.size() == secret_line_max)
        return Error(errc::invalid_argument, "the first line of " + name + " is too long for a password");
    }
    secret.text = line_content(line, first);
    if (first) secret.verbatim = line;
    if (!is_typed) ++secret.line;
  }
  if (secret.text.empty()) return Error(errc::invalid_argument, "no password in " + name);
  if (secret.verbatim.empty()) secret.verbatim = secret.text;
  return secret;
}

Result<Secret> read_open_secret(int file, const std::string& path, std::string_view prompt, SecretUse use) {
  const std::string name = path == "-" ? "standard input" : path;
  if (::isatty(file) == 1) {
    const HiddenTyping hidden(file, prompt);
    return read_secret_line(file, name, false);
  }
  if (path != "-") {
    if (auto checked = check_secret_file(path, file); !checked) return checked.error();
  }
  auto secret = read_secret_line(file, name, path != "-");
  // A password may begin like a comment, but then nothing follows it.
  const auto is_comment = [](std::string_view line) {
    line.remove_prefix(std::min(line.find_first_not_of(" \t"), line.size()));
    return line.starts_with('#') || line.starts_with(';') || line.starts_with("//");
  };
  if (use == SecretUse::store && secret && is_comment(secret->text) && read_secret_line(file, name, true))
    return Error(errc::invalid_argument,
                 name + " begins with a comment; its first line must be the password");
  return secret;
}

}  // namespace

std::string deceptive_character(std::string_view text) {
  constexpr std::array<std::pair<char32_t, char32_t>, 8> invisible{{{0x80, 0xA0},
                                                                    {0xAD, 0xAD},
                                                                    {0x1680, 0x1680},
                                                                    {0x2000, 0x200F},
                                                                    {0x2028, 0x202F},
                                                                    {0x205F, 0x206F},
                                                                    {0x3000, 0x3000},
                                                                    {0xFEFF, 0xFEFF}}};
  for (; !text.empty(); text.remove_prefix(1)) {
    const std::uint32_t code = detail::first_character(text).code;
    if (code >= 0x2018 && code <= 0x201F) return fmt::format("the typographic quote U+{:04X}", code);
    for (const auto& [first, last] : invisible) {
      if (code >= first && code <= last) return fmt::format("the invisible character U+{:04X}", code);
    }
  }
  return {};
}

std::string password_problem(const Secret& secret) {
  if (secret.line == 0) return {};
  if (auto problem = detail::text_file_problem(secret.text, secret.line); !problem.empty()) return problem;
  std::string text = secret.text;
  std::ranges::replace(text, '\t', ' ');
  std::string found = deceptive_character(text);
  if (text.starts_with(' ') || text.ends_with(' ')) found = "a blank at its start or end";
  for (const char* mark : {" #", " ;", " //"}) {
    if (text.contains(mark)) found = "what seems to be a comment";
  }
  return found.empty() ? found : fmt::format("line {} has {}; remove it", secret.line, found);
}

LineReader::LineReader(int file, std::string name, std::size_t line_max, LineOptions options)
    : file_(file), name_(std::move(name)), line_max_(line_max), options_(options) {}

Result<void> LineReader::fill() {
  buffer_.erase(0, std::exchange(begin_, 0));
  scanned_ = buffer_.size();
  std::array<char, 65'536> part;
  const ssize_t count = read_uninterrupted(file_, part.data(), part.size());
  if (count < 0) return read_failure(name_);
  buffer_.append(part.data(), static_cast<std::size_t>(count));
  ended_ = count == 0;
  return {};
}

Result<std::optional<std::string>> LineReader::next(const std::function<void()>& before_read) {
  for (;;) {
    const std::size_t feed = buffer_.find('\n', scanned_);
    const std::size_t end = feed == std::string::npos ? buffer_.size() : feed;
    const auto raw = std::string_view(buffer_).substr(begin_, end - begin_);
    const std::string_view line = line_content(raw, number_ == 0);
    const bool complete = feed != std::string::npos || ended_;
    if (!complete && line.size() <= line_max_) {
      if (before_read) before_read();
      if (auto filled = fill(); !filled) return filled.error();
      continue;
    }
    if (feed == std::string::npos && raw.empty()) return std::optional<std::string>();
    begin_ = scanned_ = feed == std::string::npos ? end : end + 1;
    if (std::exchange(discarding_, !complete)) continue;
    ++number_;
    if (line.size() > line_max_) {
      return Error(errc::message_too_large,
                   fmt::format("line {} of {} is longer than {} bytes", number_, name_, line_max_));
    }
    if (const auto problem = options_.is_binary ? "" : detail::text_file_problem(line, number_);
        !problem.empty())
      return Error(errc::invalid_argument, name_ + ": " + problem);
    if (feed == std::string::npos && line.contains('\r')) {
      return Error(
          errc::invalid_argument,
          fmt::format("{}: line {} has a carriage return without a line feed; end each line with LF or "
                      "CRLF",
                      name_, number_));
    }
    if (!line.empty() || options_.keep_empty) return std::optional<std::string>(line);
  }
}

Result<Secret> read_secret(const std::string& path, std::string_view prompt, SecretUse use) {
  if (path == "-") return read_open_secret(STDIN_FILENO, path, prompt, use);
  const int file = ::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOCTTY);
  if (file < 0) return read_failure(path);
  auto secret = read_open_secret(file, path, prompt, use);
  ::close(file);
  return secret;
}

int write_all(int file, std::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t written = ::write(file, bytes.data(), bytes.size());
    if (written < 0 && errno != EINTR) return errno;
    if (written > 0) bytes.remove_prefix(static_cast<std::size_t>(written));
  }
  return 0;
}

int sync_path(const std::string& path) {
  const int file = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  const int error = file >= 0 && ::fsync(file) == 0 ? 0 : errno;
  if (file >= 0) ::close(file);
  return error;
}

}  // namespace peerq::tool
