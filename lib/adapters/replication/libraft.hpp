#pragma once
// One instance of libraft's state machine, with its clock and the error that stopped it.

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "adapters/replication/raft_engine.h"
#include "adapters/replication/raft_factory.hpp"

namespace peerq::replication {

using RaftUpdate = port::ReplicatorUpdate;

/// The result points into the record's body.
inline RaftEngineEntry to_engine_entry(const port::LogRecord& record) noexcept {
  const Bytes body = record.body.bytes();
  return {record.term.value, static_cast<int>(record.type), body.data(), body.size()};
}

class Libraft {
 public:
  /// What an event asks for; empty if libraft returned an error. Valid until the next event.
  using Step = std::optional<RaftEngineUpdate>;

  explicit Libraft(const RaftOptions& options)
      : election_timeout_ms_(static_cast<std::uint64_t>(options.election_timeout.count())),
        engine_(
            raft_engine_open(options.self.value, options.seed, static_cast<unsigned>(election_timeout_ms_)),
            raft_engine_close) {
    PEERQ_ASSERT(engine_ != nullptr);
  }

  /// Calls `event`, a function of raft_engine.h, at the current time. An error stops this instance, which
  /// must then get no more events (R7).
  template <class Event, class... Args>
  Step step(const char* name, Event event, Args... args) {
    RaftEngineUpdate out;
    const int status = event(engine_.get(), now_ms_, args..., &out);
    if (status == 0) return out;
    stopped_ = Error(errc::corrupt, "replication stopped: libraft returned error " + std::to_string(status) +
                                        " for the event \"" + name + "\"");
    return std::nullopt;
  }

  Step receive(const RaftEngineMessage& message) { return step("receive", raft_engine_receive, &message); }

  /// Like `step`, for the two events that libraft may refuse without harm: submit and transfer.
  template <class Event, class Argument>
  Step try_step(Event event, Argument argument) {
    RaftEngineUpdate out;
    return event(engine_.get(), now_ms_, argument, &out) == 0 ? Step(out) : std::nullopt;
  }

  /// Moves the clock forward to `now`. It never goes back.
  void advance(SteadyTime now) noexcept {
    const auto real_ms = static_cast<std::uint64_t>(std::max<std::int64_t>(now.ns, 0)) / 1'000'000;
    pace_.real_ms = std::max(pace_.real_ms, real_ms);
    now_ms_ = pace_.since_ms + (pace_.real_ms - pace_.since_real_ms) / pace_.slowdown;
  }
  /// See `port::Consensus::slow_down`.
  void slow_down(SteadyTime now, unsigned factor) noexcept {
    advance(now);
    pace_ = {
        .real_ms = pace_.real_ms, .since_real_ms = pace_.real_ms, .since_ms = now_ms_, .slowdown = factor};
  }
  /// When `now_ms()` reaches this later value, at the current pace.
  SteadyTime time_of(std::uint64_t ms) const noexcept {
    const std::uint64_t real_ms = pace_.since_real_ms + (ms - pace_.since_ms) * pace_.slowdown;
    return {static_cast<std::int64_t>(real_ms) * 1'000'000};
  }
  std::uint64_t now_ms() const noexcept { return now_ms_; }
  /// Whether an election timeout has passed since this earlier value of `now_ms()`.
  bool timed_out(std::uint64_t since_ms) const noexcept { return now_ms_ - since_ms >= election_timeout_ms_; }
  /// When the election timer of a follower or candidate expires.
  std::uint64_t election_deadline_ms() const noexcept { return raft_engine_timeout_at(engine_.get()); }

  const Error& stopped() const noexcept { return stopped_; }
  bool has_stopped() const noexcept { return stopped_.code != errc::ok; }
  bool is_leader() const noexcept { return raft_engine_state(engine_.get()) == raft_state_leader; }
  bool is_candidate() const noexcept { return raft_engine_state(engine_.get()) == raft_state_candidate; }
  bool is_transferring() const noexcept { return raft_engine_transferee(engine_.get()) != 0; }
  Term term() const noexcept { return Term(raft_engine_term(engine_.get())); }
  PeerId voted_for() const noexcept { return PeerId(raft_engine_voted_for(engine_.get())); }
  PeerId leader() const noexcept { return PeerId(raft_engine_leader_id(engine_.get())); }
  /// libraft's commit index, which may be ahead of the local disk and may even fall.
  LogIndex committed() const noexcept { return LogIndex(raft_engine_commit(engine_.get())); }
  /// The last entry that was reported to libraft as persisted.
  LogIndex stored() const noexcept { return LogIndex(raft_engine_stored(engine_.get())); }

  /// A member's match index. Empty unless this peer is the leader and `peer` is in its configuration.
  std::optional<LogIndex> find_match(PeerId peer) const noexcept {
    std::uint64_t index = 0;
    if (!raft_engine_match(engine_.get(), peer.value, &index)) return std::nullopt;
    return LogIndex(index);
  }
  LogIndex match(PeerId peer) const noexcept { return find_match(peer).value_or(LogIndex()); }

 private:
  /// How libraft's clock follows the real one.
  struct Pace {
    std::uint64_t real_ms = 0;
    /// Both clocks when the pace was last changed.
    std::uint64_t since_real_ms = 0;
    std::uint64_t since_ms = 0;
    unsigned slowdown = 1;
  };

  std::uint64_t election_timeout_ms_;
  std::unique_ptr<RaftEngine, decltype(&raft_engine_close)> engine_;
  Pace pace_;
  std::uint64_t now_ms_ = 0;
  Error stopped_;
};

}  // namespace peerq::replication
