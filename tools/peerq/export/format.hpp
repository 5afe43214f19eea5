#pragma once
// The JSON Lines format of `peerq export` and `peerq import`. docs/operations.md describes it.

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <variant>

#include "tools/peerq/input/files.hpp"
#include "tools/peerq/tool.hpp"

namespace peerq::tool {

/// `3 queues`, `1 message`.
std::string export_count(std::uint64_t count, std::string_view noun);

// The lines of an export.
Json export_header();
Json export_line(const QueueDescription& queue);
Json export_line(const std::string& queue, const GroupSummary& group);
Json export_line(const std::string& queue, const MessageSummary& message);
Json export_line(const std::string& queue, const ScheduleSummary& schedule);
Json export_end(std::uint64_t queues, std::uint64_t messages);

struct ExportedGroup {
  std::string queue;
  std::string group_id;
  bool paused = false;
  bool parked = false;
};

struct ExportedMessage {
  std::string queue;
  Message message;
  /// Of the body and the attributes, as the limits of a queue count it.
  std::uint64_t size = 0;
  std::optional<std::chrono::system_clock::time_point> expires_at;
  bool was_in_flight_or_parked = false;
};

struct ExportedSchedule {
  std::string queue;
  std::string name;
  ScheduleOptions options;
  /// The library does not reveal what a schedule sends, so the line has a body only if a user added one.
  bool has_body = false;
};

using ExportRecord = std::variant<QueueDescription, ExportedGroup, ExportedMessage, ExportedSchedule>;

/// Reads an export one line at a time. Any mistake throws a `Failure` that names the line.
class ExportReader {
 public:
  /// Reads the first line. `before_read` is called before each read of `file`, and may throw.
  ExportReader(int file, const std::string& name, std::function<void()> before_read);

  /// None once the closing line and the end of the input have been verified.
  std::optional<ExportRecord> next();

  /// The number of the line that was read last.
  std::uint64_t line() const noexcept { return lines_.number(); }
  std::uint64_t queues() const noexcept { return types_.size(); }
  std::uint64_t messages() const noexcept { return messages_; }

 private:
  std::optional<std::string> next_text();
  std::optional<ExportRecord> parse(const std::string& text);
  void check_queue(const QueueDescription& queue);

  LineReader lines_;
  std::function<void()> before_read_;
  std::map<std::string, QueueType> types_;
  std::set<std::string> dead_letter_queues_;
  std::uint64_t messages_ = 0;
};

/// `error`, with "line N: " before its text.
Failure failure_at_line(std::uint64_t line, const Error& error);

}  // namespace peerq::tool
