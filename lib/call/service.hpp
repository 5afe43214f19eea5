#pragma once
// The interface to which the public API submits its requests. It is implemented by the node in this process,
// and by the client of a remote server (lib/remote).

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>

#include "call/request.hpp"
#include "call/user_watchers.hpp"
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
  /// The node's traffic counters. It is null at a client.
  std::shared_ptr<Meters> meters = nullptr;
  /// The guard that turns an exception into a failure of the service. It is null in a simulation.
  std::shared_ptr<ExceptionGuard> guard = nullptr;
};

/// **Thread** any.
class Service {
 public:
  explicit Service(Environment environment) noexcept : environment_(std::move(environment)) {}
  virtual ~Service() = default;
  Service(const Service&) = delete;
  Service& operator=(const Service&) = delete;

  /// Starts a request, whose `on_done` is called when it ends. Never blocks.
  virtual void submit(RequestPointer request) = 0;
  /// Starts the requests in the given order, and moves them out of the span. Never blocks.
  virtual void submit_all(std::span<RequestPointer> requests) {
    for (RequestPointer& request : requests) submit(std::move(request));
  }
  /// Starts a request and blocks until it is finished.
  virtual void call(const RequestPointer& request) = 0;
  /// Blocks until `word` is not 0. The thread that changes `word` must call the executor's `wake` on it.
  virtual void await_word(std::atomic<std::uint32_t>& word) = 0;
  /// Makes the request end soon, either with `cancelled` or with its result if the result comes first.
  virtual void cancel(Cancellation cancellation) = 0;

  /// Tells the clients of this peer to move to other peers. It is called before `close`.
  virtual void retire() {}
  /// Refuses new requests, ends the waiting requests with `closed`, and lets the requests in flight complete.
  /// **Errors** timeout if they have not completed by `deadline`; node_failed.
  virtual Result<void> close(SteadyTime deadline) = 0;
  /// Refuses all requests at once. Unlike `close`, it does not wait for the requests in flight.
  virtual void abandon() = 0;
  /// Waits until no task is running, so that the executor can be stopped. It is called after `abandon`.
  /// Returns false if a task is still running at `deadline`.
  virtual bool quiet(SteadyTime deadline) = 0;
  /// Makes every request end with `closed` from now on. It is called after the executor has been stopped.
  virtual void shut() = 0;

  /// Returns the user for whom receipts are issued: the node's owner, or the user that a client logged in as.
  virtual PrincipalId principal() const noexcept { return {}; }
  /// Returns the users and their rights. A client returns null.
  virtual std::shared_ptr<const port::Permissions> permissions() const { return nullptr; }
  /// Calls the watcher after each change of `permissions`, while the result exists.
  virtual std::shared_ptr<void> watch_users(const UserWatcher&) { return nullptr; }
  /// Returns how many receives a consumer should keep in flight. The number is two if the receives cross a
  /// network, so that the consumer is not idle during each round trip.
  virtual std::size_t standing_receives() const noexcept { return 1; }
  /// Returns whether the other peers say that this peer is not a member. Its clients should then use another
  /// peer.
  virtual bool is_outsider() const { return false; }
  /// If `is_outsider` is true, tells why: returns true if this peer was removed, and false if it is new and
  /// has not been admitted yet.
  virtual bool was_member() const { return false; }
  /// If a member has confirmed that this peer was removed, returns a text that says so and tells the operator
  /// what to do. Otherwise returns null.
  virtual const char* removal_notice() const { return nullptr; }
  /// Returns whether this peer has a *rival*: a peer of another cluster that has the same secret key, and
  /// that expects to find a member of its own cluster at this peer's address. A rival shows that the
  /// operator's peers have formed two clusters instead of one, so this peer must not report that it is ready
  /// (R41).
  virtual bool has_rival() const { return false; }
  /// Returns the leader to which this peer forwards requests. Returns nothing if this peer is the leader or
  /// knows of no leader.
  virtual std::optional<port::Server> leader() const { return std::nullopt; }
  /// Like `leader`, but for a spread shard.
  virtual std::optional<port::Server> leader_of(ShardId) { return std::nullopt; }
  /// Returns whether requests can be served now, either by this peer or by a leader that it is connected to.
  virtual bool reaches_leader() const { return true; }
  /// Decides whether this peer may act as a *relay* for the given peer and spread shard. Normally a call is
  /// forwarded only once. A relay takes the calls that the given peer has forwarded, and forwards them again
  /// to the shard's leader. That is allowed only if the given peer seems unable to reach the leader itself.
  /// Returns the time until which this peer may relay, or a time in the past if it may not.
  virtual SteadyTime admit_relay(PeerId, ShardId) { return {}; }
  /// Accepts a jump of the wall clock (S64).
  virtual void confirm_clock() = 0;
  /// Reports that a delivered message is corrupt. The report stops the message's shard (S55).
  virtual void report_damage(ShardId shard, Error damage) = 0;
  /// Returns whether the queue's current options allow the messages of this send to be coalesced (S120).
  virtual bool accepts_coalesced(const engine::Send&) const { return true; }

  /// Returns the service without its `ExceptionGuard`, for a caller that enters the guard itself.
  virtual Service& unguarded() noexcept { return *this; }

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
