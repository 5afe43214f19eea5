#pragma once
// Journals record what happened independently of the queue, for the audit. They have fixed-length lines,
// appended with a single write. They are not synced, because they need to survive only the death of a
// process.

#include <cstdint>
#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

namespace demo {

using RecordNumber = std::uint32_t;

/// The result of processing a record.
struct Digested {
  RecordNumber number = 0;
  /// True if the named file was hashed, false if the line itself was.
  bool from_file = false;
  std::uint64_t size = 0;
  std::string digest = {};
};

/// A delivery that reached a handler.
struct Received {
  RecordNumber number = 0;
  std::uint32_t receive_count = 0;
};

/// An append-only file. Thread-safe: concurrent appends do not interleave.
class Journal {
 public:
  /// Opens or creates the file, and removes a partial last line left by a crash. Throws std::system_error.
  Journal(const std::filesystem::path& path, std::size_t line_size);
  ~Journal();
  Journal(const Journal&) = delete;
  Journal& operator=(const Journal&) = delete;

  /// Appends complete lines. Throws std::system_error.
  void append(std::string_view lines) const;

 private:
  int descriptor_;
};

inline constexpr std::size_t number_line_size = 8;
inline constexpr std::size_t received_line_size = 14;
inline constexpr std::size_t digested_line_size = 56;

std::string number_line(RecordNumber number);
std::string received_line(const Received& what);
std::string digested_line(const Digested& what);

/// These return the complete lines of a journal, or none if it does not exist. They throw std::runtime_error
/// on a malformed line.
std::vector<RecordNumber> read_numbers(const std::filesystem::path& path);
std::vector<Received> read_received(const std::filesystem::path& path);
std::vector<Digested> read_digested(const std::filesystem::path& path);
/// Returns the number of complete lines.
std::uint64_t count_lines(const std::filesystem::path& path, std::size_t line_size);

}  // namespace demo
