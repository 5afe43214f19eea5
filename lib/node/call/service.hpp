#pragma once
// What takes the requests of the public API: the node in this process, or a client of a server
// (lib/node/remote).

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>

#include "call/request.hpp"
#include "peerq/port/calendar.hpp"
#include "peerq/port/clock.hpp"
#include "peerq/port/codec.hpp"
#include "peerq/port/executor.hpp"
#include "peerq/port/permissions.hpp"

namespace peerq::node {

class ExceptionGuard;
class Meters;

/// The ports that every service uses.
struct Environment {
  std::shared_ptr<port::Clock> clock;
  std::shared_ptr<port::Executor> executor;
  std::shared_ptr<const port::Codec> codec;
  std::shared_ptr<const port::Digest> digest;
  std::shared_ptr<const port::Calendar> calendar;
  std::shared_ptr<Observer> observer;
  /// Null at a client.
  std::shared_ptr<Meters> meters = nullptr;
  /// Null in a simulation.
  std::shared_ptr<ExceptionGuard> guard = nullptr;
};

/// Which thread begins the work on a batch of requests.
enum class StartOn : std::uint8_t {
  this_thread,
  /// For a thread that must not even wait for a read from the disk.
  node_thread,
};

/// **Thread** any.
class Service {
 public:
  explicit Service(Environment environment) noexcept : environment_(std::move(environment)) {}
  virtual ~Service() = default;
  Service(const Service&) = delete;
  Service& operator=(const Service&) = delete;

  /// Starts a request; `on_done` reports its end. Never blocks.
  virtual void submit(RequestPointer request) = 0;
  /// Starts the requests in their order, and moves from them. Never blocks.
  virtual void submit_all(std::span<RequestPointer> requests, StartOn) {
    for (RequestPointer& request : requests) submit(std::move(request));
  }
  /// Starts a request and blocks until it is finished.
  virtual void call(const RequestPointer& request) = 0;
  /// Blocks until `word` is not 0. Whoever changes it must wake it through the executor.
  virtual void await_word(std::atomic<std::uint32_t>& word) = 0;
  /// The request ends soon: with `cancelled`, or with its result if that comes first.
  virtual void cancel(Cancellation cancellation) = 0;

  /// Before `close`: sends the clients of this peer to the others.
  virtual void retire() {}
  /// Refuses new requests, ends waiting ones with `closed`, and lets those in flight complete.
  /// **Errors** timeout if that takes until after `deadline`; node_failed.
  virtual Result<void> close(SteadyTime deadline) = 0;
  /// Refuses everything at once.
  virtual void abandon() = 0;
  /// After `abandon`: waits until no task is running, so that the executor can be stopped. False at
  /// `deadline`.
  virtual bool quiet(SteadyTime deadline) = 0;
  /// After the executor was stopped: from now on every request ends with `closed`.
  virtual void shut() = 0;

  /// The user for whom receipts are issued: the owner, or the user that a client logged in as.
  virtual PrincipalId principal() const noexcept { return {}; }
  /// The users and their rights; null at a client.
  virtual std::shared_ptr<const port::Permissions> permissions() const { return nullptr; }
  /// How many receives a consumer keeps in flight: two where the next would start a round trip late.
  virtual std::size_t standing_receives() const noexcept { return 1; }
  /// The other peers say that this one is not a member, so its clients should use another peer.
  virtual bool is_outsider() const { return false; }
  /// For an outsider: it was removed. Otherwise it is new and has not been admitted yet.
  virtual bool was_member() const { return false; }
  /// If a member has confirmed that this peer was removed, says so and what to do. Otherwise null.
  virtual const char* removal_notice() const { return nullptr; }
  /// Members of another cluster with the same key expect one of their peers at this address (R41).
  virtual bool has_rival() const { return false; }
  /// The peer to which this one forwards requests; none if it is the leader or knows of none.
  virtual std::optional<port::Server> leader() const { return std::nullopt; }
  /// The same for a spread shard.
  virtual std::optional<port::Server> leader_of(ShardId) { return std::nullopt; }
  /// Whether requests can be served now, here or by a leader that this peer is connected to.
  virtual bool reaches_leader() const { return true; }
  /// Another peer has connected to forward calls for a spread shard. Returns until when they may be forwarded
  /// once more, because that peer seems unable to reach the shard's leader; a time in the past if they may
  /// not.
  virtual SteadyTime admit_relay(PeerId, ShardId) { return {}; }
  /// Accepts a jump of the wall clock (S64).
  virtual void confirm_clock() = 0;
  /// A delivered message is corrupt, so its shard stops (S55).
  virtual void report_damage(ShardId shard, Error damage) = 0;
  /// Whether the queue's current options allow these messages to be coalesced (S120).
  virtual bool accepts_coalesced(const engine::Send&) const { return true; }

  const Environment& environment() const noexcept { return environment_; }
  port::Clock& clock() const noexcept { return *environment_.clock; }
  port::Executor& executor() const noexcept { return *environment_.executor; }
  const port::Codec& codec() const noexcept { return *environment_.codec; }
  const port::Digest& digest() const noexcept { return *environment_.digest; }
  const port::Calendar& calendar() const noexcept { return *environment_.calendar; }
  Observer& observer() const noexcept { return *environment_.observer; }

 private:
  Environment environment_;
};

}  // namespace peerq::node
