#pragma once
// Who takes the facade's requests: the core of this process, or a server behind a connection (lib/remote).

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>

#include "node/request.hpp"
#include "peerq/base/result.hpp"
#include "peerq/port/calendar.hpp"
#include "peerq/port/clock.hpp"
#include "peerq/port/codec.hpp"
#include "peerq/port/digest.hpp"
#include "peerq/port/executor.hpp"
#include "peerq/port/membership.hpp"
#include "peerq/port/observer.hpp"
#include "peerq/port/permissions.hpp"

namespace peerq::node {

/// What every service works with; all outlive it.
struct Surroundings {
  std::shared_ptr<port::Clock> clock;
  std::shared_ptr<port::Executor> executor;
  std::shared_ptr<const port::Codec> codec;
  std::shared_ptr<const port::Digest> digest;
  std::shared_ptr<const port::Calendar> calendar;
  std::shared_ptr<Observer> observer;
};

/// **Thread** every member from any thread.
class Service {
 public:
  explicit Service(Surroundings surroundings) noexcept : surroundings_(std::move(surroundings)) {}
  virtual ~Service() = default;
  Service(const Service&) = delete;
  Service& operator=(const Service&) = delete;

  /// Hands a request over; `on_done` tells its end. Never blocks.
  virtual void submit(std::shared_ptr<Request> request) = 0;
  /// Hands a request over and blocks until it is finished.
  virtual void call(const std::shared_ptr<Request>& request) = 0;
  /// Blocks until `word` is not 0; whoever changes it wakes.
  virtual void await_word(std::atomic<std::uint32_t>& word) = 0;
  /// Gives a request up: it ends soon with `cancelled`, or with its outcome if that was faster.
  virtual void cancel(std::shared_ptr<Request> target) = 0;

  /// Refuses new requests, ends waiting ones with `closed`, lets what is under way end.
  /// **Errors** timeout when that takes longer than `deadline`; node_failed.
  virtual Result<void> close(SteadyTime deadline) = 0;
  /// Refuses everything at once.
  virtual void abandon() = 0;
  /// Waits until nothing is under way after `abandon`: the executor may then be stopped. False at `deadline`.
  virtual bool quiet(SteadyTime deadline) = 0;
  /// After the executor was stopped: everything from now on gets `closed`.
  virtual void shut() = 0;

  /// For whom receipts are sealed: the owner, or the user that a client logged in as.
  virtual PrincipalId principal() const noexcept { return {}; }
  /// Who may do what, as far as it is decided here; null at a client.
  virtual std::shared_ptr<const port::Permissions> permissions() const { return nullptr; }
  /// How many receives a consumer keeps under way: one more where the next would begin a round trip late.
  virtual std::size_t standing_receives() const noexcept { return 1; }
  /// This peer of a cluster has left it, as the others say: whoever is served here does better elsewhere.
  virtual bool is_outsider() const { return false; }
  /// Of an outsider: it was in the cluster before. Else it is new, and they have yet to take it in.
  virtual bool was_member() const { return false; }
  /// The peer to which this one passes on what it is asked; none: it serves itself, or knows nobody.
  virtual std::optional<port::Server> leader() const { return std::nullopt; }
  /// Whether requests can be served now, here or by a leader that this peer is connected to.
  virtual bool reaches_leader() const { return true; }
  /// The calendar jumped, and that is right (S64).
  virtual void confirm_clock() = 0;
  /// A message that was handed out is damaged (S55).
  virtual void report_damage(ShardId shard, Error damage) = 0;

  const Surroundings& surroundings() const noexcept { return surroundings_; }
  port::Clock& clock() const noexcept { return *surroundings_.clock; }
  port::Executor& executor() const noexcept { return *surroundings_.executor; }
  const port::Codec& codec() const noexcept { return *surroundings_.codec; }
  const port::Digest& digest() const noexcept { return *surroundings_.digest; }
  const port::Calendar& calendar() const noexcept { return *surroundings_.calendar; }
  Observer& observer() const noexcept { return *surroundings_.observer; }

 private:
  Surroundings surroundings_;
};

}  // namespace peerq::node
