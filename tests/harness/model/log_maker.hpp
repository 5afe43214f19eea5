#pragma once
// Makes entries out of genes: which command comes next, on what, at what time. Knows the model's state, so
// that it can aim at live leases, due times and dead-letter queues.

#include <deque>
#include <string>
#include <vector>

#include "harness/model/reference_model.hpp"
#include "harness/model/system.hpp"
#include "peerq/engine/commands/command.hpp"
#include "support/random.hpp"

namespace peerq::model {

/// Queues that a log has at once.
inline constexpr std::size_t name_count = 5;

class LogMaker {
 public:
  LogMaker(ReferenceModel& model, System& system);

  /// The entry that is being filled.
  const engine::EntryHeader& header() const noexcept { return header_; }
  std::span<const engine::Command> commands() const noexcept { return commands_; }
  bool empty() const noexcept { return commands_.empty(); }

  /// When the next message expires if nothing happens.
  WallTime next_expiry() const;
  /// When the next run of a schedule is due, of those whose queues drop their oldest, or of all.
  WallTime next_run(bool where_oldest_drops) const;
  /// Sets the stamps of a new entry.
  void begin(test::Random& dice);
  /// Adds a command.
  void add(test::Random& dice);
  /// Remembers what the entry delivered, and discards the entry.
  void finish(const engine::Effects& effects);

 private:
  struct Receipt {
    QueueId queue;
    engine::LeaseRef lease;
  };

  void draw_kind(test::Random& dice);
  QueueId some_queue(test::Random& dice) const;
  const QueueOptions* options_of(QueueId queue) const;
  Bytes keep(std::string text);
  void push(test::Random& dice, engine::CommandBody body);
  void add_session(test::Random& dice);
  SessionId bound_session() const;
  void add_several(test::Random& dice);
  void add_transact(test::Random& dice);
  void add_send(test::Random& dice);
  engine::SendItem send_item(test::Random& dice, QueueId queue);
  void add_receive(test::Random& dice);
  void add_settle(test::Random& dice);
  engine::SettleItem settle_item(test::Random& dice, engine::Verb verb, QueueId queue);
  const Receipt& newest_receipt(test::Random& dice);
  engine::LeaseRef some_lease(test::Random& dice, QueueId queue);
  void add_kick(test::Random& dice);
  void add_retry_now(test::Random& dice);
  void add_redrive(test::Random& dice);
  void add_bulk_action(test::Random& dice, QueueId queue, QueueId target);
  void add_arrive(test::Random& dice);
  void add_moved(test::Random& dice);
  void add_schedule(test::Random& dice);
  void pass_runs(test::Random& dice, const ModelSchedule& row, engine::ExtendSchedule& extend);
  std::span<const std::int64_t> some_times(test::Random& dice, std::size_t most);
  void add_cancel(test::Random& dice);
  void add_change_group(test::Random& dice);
  void add_window(test::Random& dice);
  std::string some_group(test::Random& dice, QueueId queue) const;
  Sequence some_position(test::Random& dice) const;
  void add_configure(test::Random& dice);
  void create(test::Random& dice, std::size_t index);
  QueueOptions some_options(test::Random& dice, std::size_t index) const;
  void some_flow(test::Random& dice, QueueOptions& options) const;
  QueueId some_dead_letter(test::Random& dice, std::size_t index) const;

  ReferenceModel& model_;
  engine::EntryHeader header_;
  std::vector<engine::Command> commands_;
  /// Data that commands point to, kept so that a session can repeat a request.
  std::deque<std::string> texts_;
  std::deque<std::vector<engine::SendItem>> sends_;
  std::deque<std::vector<engine::SettleItem>> settles_;
  std::deque<std::vector<MessageId>> ids_;
  std::deque<std::vector<Sequence>> positions_;
  std::deque<std::vector<std::int64_t>> turns_;
  std::deque<std::vector<engine::WeightedQueue>> queues_;
  std::deque<std::vector<engine::Transact::Part>> parts_;
  static constexpr std::size_t session_count = 3;
  std::array<std::uint64_t, session_count> last_sequences_{};
  /// All requests made in sessions.
  std::vector<engine::Command> requests_;
  /// The live queue of each name, or 0. A queue's dead-letter queue has a higher index.
  std::vector<QueueId> names_;
  /// The first commands decide what kind of queues this log is about.
  std::vector<QueueType> types_;
  std::vector<Poison> poisons_;
  std::vector<DeduplicationScope> scopes_;
  std::vector<DeduplicationMode> modes_;
  bool with_unique_jobs_ = false;
  bool with_retention_ = false;
  bool with_groups_ = false;
  bool with_priorities_ = false;
  bool with_deduplication_ = false;
  bool with_sessions_ = false;
  bool with_several_ = false;
  bool with_redrives_ = false;
  bool with_shards_ = false;
  bool with_schedules_ = false;
  bool with_requests_ = false;
  bool with_sqs_rules_ = false;
  bool drawn_ = false;
  std::vector<QueueId> removed_;
  std::uint64_t next_queue_;
  std::vector<Receipt> receipts_;
  std::size_t oldest_receipt_ = 0;
  std::uint64_t arrivals_ = 0;
  std::vector<std::pair<SharedBytes, std::uint32_t>> bodies_;
};

}  // namespace peerq::model
