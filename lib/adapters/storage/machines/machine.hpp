#pragma once
// Implements the state machine ports with an engine and its tables. `State` is ShardDelta for a durable
// shard, or MemoryShard.
//
// A table that cannot be read throws TablesFailure through the engine. Nothing that the engine did for the
// current entry can be trusted then, so the machine is poisoned: it returns that error from then on, and its
// delta is never written (S55). An entry in a newer format is rejected before any change and does not poison
// the machine (S53).

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "peerq/base/assert.hpp"
#include "peerq/engine/catalog/catalog_engine.hpp"
#include "peerq/engine/queue/queue_engine.hpp"
#include "peerq/port/state_machine.hpp"

namespace peerq::storage {

/// The part common to the queue machine and the catalog machine.
template <class Port, class State, class Engine>
class Machine : public Port {
 public:
  Result<void> apply(LogIndex index, Term term, const engine::EntryView& entry,
                     engine::Effects& effects) override {
    if (!engine::reads_entry_version(entry.header.version) && !is_poisoned())
      return engine::check_entry_version(entry.header.version);
    return guarded([&]() -> Result<void> {
      PEERQ_ASSERT(index == next(state_.applied()));
      state_.begin_entry(entry.bytes.bytes());
      engine_.apply(index, entry, effects);
      state_.applied(index, term, entry.header.stamps, entry.bytes.size());
      return {};
    });
  }

  Result<void> pass(LogIndex index, Term term, bool configuration, Bytes body) override {
    if (is_poisoned()) return poison_;
    PEERQ_ASSERT(index == next(state_.applied()));
    state_.passed(index, term, configuration, body);
    return {};
  }

  const Error& damage() const noexcept override { return poison_; }
  /// Poisons a machine whose tables were found corrupt before it was constructed.
  void poison(Error damage) noexcept { poison_ = std::move(damage); }

  LogIndex applied() const noexcept override { return state_.applied(); }
  Stamps stamps() const noexcept override { return state_.stamps(); }
  StateDigest digest() const noexcept override { return state_.digest(); }
  engine::NextDue next_due() override { return read(&Engine::next_due); }

  bool checkpoint_due() const noexcept override { return !is_poisoned() && state_.checkpoint_due(); }
  bool over_budget() const noexcept override { return !is_poisoned() && state_.over_budget(); }
  bool nearly_over_budget(std::size_t unapplied_bytes) const noexcept override {
    return !is_poisoned() && state_.nearly_over_budget(unapplied_bytes);
  }
  void stop() noexcept override { state_.stop(); }
  bool small_checkpoint_due() const noexcept override {
    return !is_poisoned() && state_.small_checkpoint_due();
  }
  bool freeze(LogIndex durable) override { return !is_poisoned() && state_.freeze(durable); }
  Result<void> write_checkpoint() override { return state_.write(); }
  Result<engine::Checkpoint> finish_checkpoint() override {
    if (is_poisoned()) return poison_;
    auto finished = state_.finish();
    if (!finished) poison_ = finished.error();
    return finished;
  }
  void thaw() override {
    if (!is_poisoned()) state_.thaw();
  }
  std::unique_ptr<port::StateStream> stream(std::size_t chunk_bytes) override {
    return state_.stream(chunk_bytes);
  }

 protected:
  template <class... EngineArguments>
  explicit Machine(State state, EngineArguments... arguments)
      : state_(std::move(state)), engine_(state_.tables(), arguments...) {}

  /// Runs `call`. A TablesFailure poisons the machine. A poisoned machine returns its error, or an empty
  /// value if `call` does not return a Result.
  template <class Call>
  [[gnu::always_inline]] auto guarded(Call call) -> decltype(call()) {
    try {
      if (!is_poisoned()) return call();
    } catch (const engine::TablesFailure& failure) {
      poison_ = failure.error;
    }
    if constexpr (requires { call().error(); }) {
      return poison_;
    } else {
      return {};
    }
  }
  [[gnu::always_inline]] auto read(auto method, const auto&... arguments) {
    return guarded([&] { return (engine_.*method)(arguments...); });
  }

  bool is_poisoned() const noexcept { return poison_.code != errc::ok; }

  State state_;
  Engine engine_;
  /// The error that poisoned the machine; its code is `ok` while the machine is healthy.
  Error poison_;
};

/// The state machine of a shard of queues.
template <class State>
class QueueMachineOver final
    : public Machine<port::QueueMachine, State, engine::QueueEngine<typename State::Tables>> {
  using Engine = engine::QueueEngine<typename State::Tables>;
  using Base = Machine<port::QueueMachine, State, Engine>;
  using Base::read;

 public:
  explicit QueueMachineOver(State state) : Base(std::move(state)) {}

  void trim() override {
    if (!this->is_poisoned()) this->engine_.trim();
  }
  std::size_t take_peak_bytes() noexcept override { return this->state_.take_peak_bytes(); }
  const engine::QueueConfig* config(QueueId queue) override { return read(&Engine::config, queue); }
  bool remembers(QueueId queue, std::string_view attempt_id) override {
    return this->guarded([&] { return this->engine_.remembers(queue, attempt_id); });
  }
  std::uint64_t open_groups(QueueId queue, std::uint64_t max) override {
    return read(&Engine::open_groups, queue, max);
  }
  bool has_groups(QueueId queue) override { return read(&Engine::has_groups, queue); }
  bool spans_levels(QueueId queue, std::uint64_t max) override {
    return read(&Engine::spans_levels, queue, max);
  }
  std::optional<MessageId> sent_as(QueueId queue, const engine::SendItem& item, WallTime now) override {
    return read(&Engine::sent_as, queue, item, now);
  }
  std::optional<engine::ReplacedMessage> replaced(QueueId queue, const engine::SendItem& item,
                                                  WallTime now) override {
    return read(&Engine::replaced, queue, item, now);
  }
  Result<void> lease_state(QueueId queue, const engine::LeaseRef& lease, Stamps now) override {
    return read(&Engine::lease_state, queue, lease, now);
  }
  engine::Depth depth(QueueId queue) override { return read(&Engine::depth, queue); }
  engine::DepthChange depth_change(const engine::Transact::Part& part) override {
    return read(&Engine::depth_change, part);
  }
  engine::ParkedCounts parked(QueueId queue) override { return read(&Engine::parked, queue); }
  std::optional<LeaseTime> earliest_parking(std::span<const engine::Command> commands,
                                            LeaseTime now) override {
    return read(&Engine::earliest_parking, commands, now);
  }
  bool remembers(const engine::Origin& origin) override {
    return this->guarded([&] { return this->engine_.remembers(origin); });
  }
  bool has_answered(const engine::Origin& origin, std::size_t messages) override {
    return read(&Engine::has_answered, origin, messages) || this->is_poisoned();
  }
  std::uint64_t later_send(const engine::Origin& origin, QueueId queue) override {
    return read(&Engine::later_send, origin, queue);
  }
  Result<engine::HandoverReport> handover(QueueId queue, std::string_view after, std::size_t max,
                                          WallTime now) override {
    return read(&Engine::handover, queue, after, max, now);
  }
  std::optional<engine::SessionRow> session(SessionId id) override { return read(&Engine::session, id); }
  std::vector<SessionId> sessions(SessionId after, std::size_t max) override {
    return read(&Engine::sessions, after, max);
  }
  std::uint64_t deliverable(QueueId queue) override { return read(&Engine::deliverable, queue); }
  std::uint32_t receipt_epoch(QueueId queue) override { return read(&Engine::receipt_epoch, queue); }
  std::uint64_t number_floor() override { return read(&Engine::number_floor); }
  Result<engine::QueueStats> facts(QueueId queue, Stamps now) override {
    return read(&Engine::facts, queue, now);
  }
  Result<engine::MessagePage> page(const engine::PageRequest& request, Stamps now) override {
    return read(&Engine::page, request, now);
  }
  Result<engine::MessageInfo> get(QueueId queue, MessageId id, Stamps now) override {
    return read(&Engine::get, queue, id, now);
  }
  Result<engine::Explanation> explain(QueueId queue, MessageId id, Stamps now) override {
    return read(&Engine::explain, queue, id, now);
  }
  Result<engine::GroupPage> groups(QueueId queue, std::string_view after, std::size_t max,
                                   std::optional<GroupState> state) override {
    return read(&Engine::groups, queue, after, max, state);
  }
  Result<std::optional<engine::RedriveRow>> redrive(QueueId queue) override {
    return read(&Engine::redrive, queue);
  }
  std::vector<engine::MovingMessage> moving(QueueId queue, std::size_t max) override {
    return this->guarded([&] { return this->engine_.moving(queue, max); });
  }
  std::vector<engine::MovingMessage> moving(QueueId queue, QueueId target, std::size_t max) override {
    return this->guarded([&] { return this->engine_.moving(queue, target, max); });
  }
  std::vector<QueueId> targets_moving(QueueId queue) override { return read(&Engine::targets_moving, queue); }
  std::vector<QueueId> queues_moving() override { return read(&Engine::queues_moving); }
  Result<engine::OutcomeRow> outcome(MessageId message) override { return read(&Engine::outcome, message); }
  Result<std::vector<engine::ScheduleInfo>> schedules(QueueId queue, std::string_view after,
                                                      std::size_t max) override {
    return read(&Engine::schedules, queue, after, max);
  }
  Result<std::optional<engine::ScheduleRow>> schedule(const engine::ScheduleKey& key) override {
    return this->guarded([&] { return Result(this->engine_.schedule(key)); });
  }
  Result<std::optional<engine::ScheduleInfo>> schedule_with_message(const engine::ScheduleKey& key) override {
    return read(&Engine::schedule_with_message, key);
  }
  engine::ClockLag clock_lag() override { return read(&Engine::clock_lag); }
  std::uint64_t schedule_count() override { return read(&Engine::schedule_count); }
  std::vector<std::pair<QueueId, std::uint64_t>> queues() override { return read(&Engine::queues); }
  std::vector<engine::Configure> queues_after(QueueId after, std::size_t max) override {
    return read(&Engine::queues_after, after, max);
  }
  std::vector<std::pair<engine::ScheduleKey, engine::ScheduleRow>> schedules_after(
      const engine::ScheduleKey& after, std::size_t max) override {
    return read(&Engine::schedules_after, after, max);
  }
};

/// The state machine of the catalog.
template <class State>
class CatalogMachineOver final
    : public Machine<port::CatalogMachine, State, engine::CatalogEngine<typename State::Tables>> {
  using Engine = engine::CatalogEngine<typename State::Tables>;
  using Base = Machine<port::CatalogMachine, State, Engine>;
  using Base::read;

 public:
  CatalogMachineOver(State state, QueueId first_queue) : Base(std::move(state), first_queue) {}

  std::optional<engine::QueueConfig> find(std::string_view name) override {
    return this->guarded([&] { return this->engine_.find(name); });
  }
  std::optional<engine::QueueConfig> find(QueueId queue) override {
    return this->guarded([&] { return this->engine_.find(queue); });
  }
  WallTime created(std::string_view name) override { return read(&Engine::created, name); }
  std::vector<engine::QueueConfig> list(std::string_view prefix, std::string_view after,
                                        std::size_t max) override {
    return read(&Engine::list, prefix, after, max);
  }
  QueueId next_queue() override { return read(&Engine::next_queue); }
  std::vector<engine::Configure> unconfirmed() override { return read(&Engine::unconfirmed); }
  std::optional<engine::UserInfo> user(std::string_view name) override { return read(&Engine::user, name); }
  std::vector<engine::UserInfo> users() override { return read(&Engine::users); }
  std::vector<engine::UserInfo> users_after(std::string_view after, std::size_t rows) override {
    return read(&Engine::users_after, after, rows);
  }
  bool is_unconfirmed(std::string_view name) override { return read(&Engine::is_unconfirmed, name); }
  std::vector<engine::Configure> deletions_after(QueueId after, std::size_t max) override {
    return read(&Engine::deletions_after, after, max);
  }
  std::vector<engine::MemberInfo> members() override { return read(&Engine::members); }
  engine::ShardMap shards() override { return read(&Engine::shards); }
};

}  // namespace peerq::storage
