#pragma once
// Reads lines and secrets as editors save them. Line ends (LF or CRLF) and a byte-order mark are not content.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "peerq/base/result.hpp"

namespace peerq::tool {

struct LineOptions {
  /// Otherwise empty lines are skipped, but counted.
  bool keep_empty = false;
  /// A line may have any bytes, except that one with a CR inside must end in LF: a file whose lines end in CR
  /// would become one line. Otherwise a line must pass `text_file_problem`.
  bool is_binary = false;
};

/// Reads the lines of a file or a pipe in bounded memory.
class LineReader {
 public:
  /// The caller keeps ownership of `file`. Errors call it `name`. A line may have `line_max` bytes.
  LineReader(int file, std::string name, std::size_t line_max, LineOptions options = {});

  /// The next line, or none at the end of the input. `before_read` is called before each read, which may
  /// block: the caller can flush its work there.
  /// **Errors** `invalid_argument` if reading fails or the line is not text. `message_too_large` for a line
  /// that is too long; the next call continues after that line.
  Result<std::optional<std::string>> next(const std::function<void()>& before_read = {});

  /// The number of the line that `next` returned or refused last. The first is 1.
  std::uint64_t number() const noexcept { return number_; }

 private:
  /// Appends to `buffer_`, or sets `ended_`.
  Result<void> fill();

  int file_;
  std::string name_;
  std::size_t line_max_;
  LineOptions options_;
  std::string buffer_;
  std::size_t begin_ = 0;    ///< where the next line begins in `buffer_`
  std::size_t scanned_ = 0;  ///< there is no line feed between `begin_` and this position
  std::uint64_t number_ = 0;
  bool ended_ = false;
  bool discarding_ = false;  ///< the rest of a line that was too long is still to come
};

struct Secret {
  /// The first line that is not empty. Spaces are part of it.
  std::string text;
  /// The first line with its carriage return and byte-order mark, which earlier versions stored as part of a
  /// password. If it differs from `text` and `text` gets `auth_failed`, log in with this.
  std::string verbatim;
  /// The number of the line that has `text`, or 0 if it was typed at a terminal.
  std::uint64_t line = 0;
};

enum class SecretUse : std::uint8_t { log_in, store };

/// Reads a password from a file. `-` reads one line of standard input, and more only to tell whether a
/// password that is to be stored is a comment. A terminal shows `prompt` and does not echo.
/// **Errors** `invalid_argument` if there is no password, or a comment comes before one that is to be stored.
/// `config_insecure` unless the file belongs to this user or to root, and is closed to other users or
/// read-only (`is_mounted_secret`). The tool warns if everyone can read a mounted secret.
Result<Secret> read_secret(const std::string& path,
                           std::string_view prompt = "Password: ", SecretUse use = SecretUse::log_in);

/// Describes the first character of `text` that an editor or a web page may have put in place of a blank or a
/// quote, as in "the invisible character U+00A0". Empty if there is none.
std::string deceptive_character(std::string_view text);

/// Why the password in a file is probably not what its author meant. Empty if there is no such reason.
std::string password_problem(const Secret& secret);

/// Returns 0, or the `errno` of the write that failed.
int write_all(int file, std::string_view bytes);

/// Makes a file or a directory durable. Returns 0, or the `errno` of the failure.
int sync_path(const std::string& path);

}  // namespace peerq::tool
