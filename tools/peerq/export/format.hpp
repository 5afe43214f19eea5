#pragma once
// The JSON Lines format of `peerq export` and `peerq import`. docs/rules/README.md describes it under "Export
// format".
//
// A message's subject is its attribute `peerq.subject`. An export from an early release lacks the bodies of
// its schedules.

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "peerq/import.hpp"
#include "tools/peerq/commands/queue_plan.hpp"
#include "tools/peerq/input/files.hpp"
#include "tools/peerq/tool.hpp"

namespace peerq::tool {

struct ExportedTopic {
  std::string name;
  /// Only those that a topic has.
  QueueOptions options;
};

struct ExportedSubscription {
  std::string topic;
  std::string queue;
  std::vector<std::string> subjects;
};

// The lines of an export.
Json export_header();
Json export_line(const QueueDescription& queue);
Json export_line(const std::string& queue, const GroupSummary& group);
Json export_line(const std::string& queue, const MessageSummary& message);
/// `options` are unset if the server does not show the message.
Json export_line(const std::string& queue, const ScheduleSummary& schedule, const ScheduleOptions& options);
Json export_line(const ExportedTopic& topic);
Json export_line(const ExportedSubscription& subscription);
Json export_end(std::uint64_t queues, std::uint64_t messages);

struct ExportedGroup {
  std::string queue;
  std::string group_id;
  bool paused = false;
  bool parked = false;
  bool parked_by_failure = false;
};

struct ExportedMessage {
  std::string queue;
  Message message;
  /// Of the body and the attributes, as the limits of a queue count it.
  std::uint64_t size = 0;
  std::optional<std::chrono::system_clock::time_point> expires_at;
  /// It was in flight, or was parked and has no `past`.
  bool becomes_ready = false;
  MessagePast past;
};

struct ExportedSchedule {
  std::string queue;
  std::string name;
  ScheduleOptions options;
  /// Earlier versions export no body.
  bool has_body = false;
};

using ExportRecord = std::variant<QueueDescription, ExportedGroup, ExportedMessage, ExportedSchedule,
                                  ExportedTopic, ExportedSubscription>;

/// What the groups, messages and schedules of an export need from one queue. A line 0 means none.
struct QueueUse {
  std::uint64_t first_message_line = 0;
  /// The first message or schedule without a group.
  std::uint64_t first_line_without_group = 0;
  std::uint64_t first_parked_group_line = 0;
  /// The largest message.
  std::uint64_t largest_line = 0;
  std::uint64_t largest_size = 0;
};

/// Throws unless a queue of this type can take these lines.
void check_use_of_type(const QueueUse& use, QueueType type);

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
  /// Whether messages have a `past`.
  bool restores_info() const noexcept { return restores_info_; }
  /// The queues, topics and subscriptions so far, each with its line.
  const std::vector<std::pair<std::uint64_t, ExportRecord>>& definitions() const noexcept {
    return definitions_;
  }
  const std::map<std::string, QueueUse>& uses() const noexcept { return uses_; }
  /// The queues that a line uses, or is beside, before any defines them; each with that line.
  const std::map<std::string, std::uint64_t>& undefined() const noexcept { return undefined_; }

 private:
  std::optional<std::string> next_text();
  std::optional<ExportRecord> parse(const std::string& text);
  void check_queue(const QueueDescription& queue);
  void check_topic(const ExportedTopic& topic);
  void check_subscription(const ExportedSubscription& subscription);
  /// Notes that the current line refers to this queue or topic, unless the name is empty.
  void note_reference(const std::string& name);
  /// Notes what the current line, which is described by `use`, needs from its queue.
  void check_use(const std::string& queue, const QueueUse& use);

  LineReader lines_;
  std::function<void()> before_read_;
  std::map<std::string, QueueType> types_;
  std::set<std::string> topics_;
  /// With the type that each has if it is created for its source.
  std::map<std::string, QueueType> dead_letter_queues_;
  std::vector<std::pair<std::uint64_t, ExportRecord>> definitions_;
  std::map<std::string, QueueUse> uses_;
  std::map<std::string, std::uint64_t> undefined_;
  QueuePlan plan_{nullptr};
  std::uint64_t messages_ = 0;
  bool restores_info_ = false;
};

/// Runs `step`, and names the line in its error.
void import_line(std::uint64_t line, const std::function<void()>& step);

/// `error`, with "line N: " before its text.
Failure failure_at_line(std::uint64_t line, const Error& error);

}  // namespace peerq::tool
