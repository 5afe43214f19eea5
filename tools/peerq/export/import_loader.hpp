#pragma once
// Applies the records of an export to a server or a directory, and tracks its progress.
//
// An import streams in bounded memory, so it cannot check a pipe in advance. In --check, a conflict with the
// queues of --server or --dir is an error. If only PEERQ_SERVER names the server, it is a warning, unless the
// file depends on queues that it does not define.
//
// A new topic is created together with its subscriptions, each of which needs a queue line if its queue is
// new. A message, group or schedule, or a queue that is `beside` the topic, creates the topic at once. In a
// hand-written file, no such line should therefore stand between a topic and its subscriptions.
//
// With --append, existing topics and subscriptions stay as they are, and the queue's deduplication mode
// decides between an imported message and a waiting one with the same id. A spread queue with the policy
// `reject` takes messages without a group or deduplication id until all parts are full. For other messages,
// and with `block`, the import stops when a message goes to a full part. With `drop_oldest`, it stops when
// the queue reaches its limit divided by its `partitions`.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "peerq/import.hpp"
#include "tools/peerq/export/format.hpp"

namespace peerq::tool {

struct ImportOptions {
  /// Add to queues that are in use, and keep their options and limits.
  bool append = false;
  /// The lines before this one were imported by an earlier run.
  std::uint64_t from_line = 1;
  /// See `ExportReader::restores_info`.
  bool restores_pasts = false;
};

struct ImportTotals {
  std::uint64_t queues = 0;
  std::uint64_t messages = 0;
  std::uint64_t schedules = 0;
  std::uint64_t topics = 0;
  std::uint64_t subscriptions = 0;
  /// Of `messages`: those that were not stored because a message of the queue holds their deduplication id.
  std::uint64_t duplicates = 0;
  /// Messages that were in flight, or could not be parked again, and are ready now.
  std::uint64_t made_ready = 0;
  /// Messages that had failed and were stored without their past, and the last reason for that.
  std::uint64_t lost_pasts = 0;
  std::string why_pasts_were_lost;
  /// Messages whose time-to-live had ended. They expire at once, by the rules of their queue.
  std::uint64_t expired = 0;
  /// "queue/name" of each schedule that was not set because it has no body.
  std::vector<std::string> skipped_schedules;
  /// The queues that got messages, groups or schedules.
  std::set<std::string> filled_queues;
  /// About queues, topics and subscriptions. Each begins with its line.
  std::vector<std::string> warnings;
};

/// Records take effect in the order of their lines, so what was imported is described by one line number.
/// Errors throw a `Failure`; call `abandon` after any.
class ImportLoader {
 public:
  ImportLoader(QueueService& service, const ImportOptions& options);

  /// Checks a whole export against the queues that exist, and changes nothing.
  void check_first(const ExportReader& whole);
  void add(std::uint64_t line, ExportRecord record);
  void finish();
  /// Stores the messages that were added, if it can. Returns a sentence that says what was imported.
  std::string abandon();

  const ImportTotals& totals() const noexcept { return totals_; }

 private:
  /// The queue that is being filled.
  struct Target {
    Queue queue;
    QueueOptions options;
    std::uint64_t messages = 0;  ///< its depth, including the batch
    std::uint64_t bytes = 0;
    bool lifted = false;  ///< its limits are removed until its messages are loaded
    bool takes_pasts = true;
  };
  struct NewTopic {
    std::uint64_t line = 0;
    std::string name;
    TopicOptions options;
    /// The subjects of each queue.
    std::map<std::string, std::vector<std::string>> subscribers = {};
  };
  struct Batch {
    std::vector<Message> messages;
    std::vector<MessagePast> pasts;
    std::vector<std::uint64_t> lines;
    std::uint64_t bytes = 0;
  };

  void plan_definition(QueuePlan& plan, const ExportRecord& record);
  void skip(const ExportRecord& record);
  void create_queues();
  void check_as_durable(const QueueDescription& wanted, Durability existing) const;
  /// Returns the wanted options, which may have taken the default `poison` of the existing queue.
  QueueOptions check_existing(QueueDescription wanted);
  void check_unused(const Queue& queue, const QueueStatistics& statistics);
  void add_message(std::uint64_t line, ExportedMessage message);
  void add_setting(const ExportRecord& record);
  void add_topic(std::uint64_t line, const ExportedTopic& topic);
  void add_subscription(std::uint64_t line, const ExportedSubscription& subscription);
  void create_topics();
  void note_defined(std::uint64_t line);
  void note_warning(std::uint64_t line, const std::string& text);
  void open_target(const std::string& name);
  void close_target();
  bool has_room(const ExportedMessage& message) const;
  void lift_limits();
  void make_room(const ExportedMessage& message);
  std::string unique_id();
  void flush();
  Result<std::vector<Result<Sent>>> send(std::span<const Message> messages,
                                         std::span<const MessagePast> pasts, bool is_atomic);
  void record_results(std::span<const std::uint64_t> lines, const Result<std::vector<Result<Sent>>>& results);

  QueueService& service_;
  ImportOptions options_;
  ImportTotals totals_;
  /// Consecutive queue lines wait here, so that all are checked before the first is created.
  std::vector<std::pair<std::uint64_t, QueueDescription>> new_queues_;
  /// New topics wait here while definitions follow, so that each is created with its subscriptions (S111).
  std::vector<NewTopic> new_topics_;
  /// The last line that defined something. It counts as imported once no topic waits.
  std::uint64_t defined_line_ = 0;
  /// For each queue, the number of its messages before `from_line`.
  std::map<std::string, std::uint64_t> skipped_;
  /// Queues that passed `check_unused`, or that this run created.
  std::set<std::string> checked_;
  std::optional<Target> target_;
  Batch batch_;
  /// All lines up to this one are imported, apart from what `exceptions_` says.
  std::uint64_t imported_line_;
  std::string exceptions_;
  /// Makes deduplication ids differ from those of other runs.
  std::string run_id_;
  std::uint64_t unique_ids_ = 0;
};

}  // namespace peerq::tool
