#pragma once
// The order in which a worker starts the messages that it holds: in order of arrival, and within a FIFO
// group one at a time (S42).

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <list>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "api/node_state.hpp"
#include "consumer/receive_window.hpp"

namespace peerq::detail {

/// The state of the extensions of one lease.
struct LeaseRenewal {
  /// An extension is in flight. A lease has at most one, however many messages share it.
  bool extending = false;
  /// No extension before this: the last one failed, or gave all that `max_lease_time` allows.
  SteadyTime extend_after{};
};

struct Held;
using HeldPtr = std::shared_ptr<Held>;
using HeldList = std::vector<HeldPtr>;

/// A received message from its arrival to its settlement.
struct Held {
  /// The position in a `HeldSet` of a message that is not in it.
  static constexpr std::size_t absent = ~std::size_t{0};

  explicit Held(Delivery d) : delivery(std::move(d)) {}

  /// The lease that it shares with others of its group, or null.
  const GroupLease* group_lease() const noexcept { return Access::state(delivery)->group_lease.get(); }
  bool is_running() const noexcept { return begun && !settled; }
  LeaseRenewal& renewal() noexcept { return shared_renewal == nullptr ? own_renewal : *shared_renewal; }
  const LeaseRenewal& renewal() const noexcept {
    return shared_renewal == nullptr ? own_renewal : *shared_renewal;
  }

  Delivery delivery;
  /// The source of the handler's stop token. It has no state if the handler takes no token.
  std::stop_source stop{std::nostopstate};
  /// It is in the batch of a loop, and the program has not asked for it yet.
  std::atomic<bool> is_unclaimed{false};

  // Guarded by the driver's mutex.
  /// No other handler may run beside its own.
  bool runs_alone = false;
  /// A handler has taken it.
  bool begun = false;
  /// Its handler has ended, or its loop has moved on.
  bool has_ended = false;
  /// It runs in a batch that another job stands for.
  bool is_companion = false;
  /// Its position in that batch.
  std::uint16_t place = 0;
  /// It was in a batch that has failed.
  bool is_rerun = false;
  /// The window has been told how long its job took.
  bool has_had_turn = false;
  /// It is being settled or released, or was left to the program.
  bool settled = false;
  /// It is being deleted or rejected, and the next receive does not wait for that. Implies `begun`, `settled`
  /// and not `lost`.
  bool is_leaving = false;
  /// Its lease ended, or was about to, before it was `settled`.
  bool lost = false;
  std::size_t driver_position = absent;
  /// Set if it was received ahead, unless the window is fixed.
  std::optional<AheadTerms> ahead;
  /// When its current stage began: the wait, its turn, or the settlement. Only for the window.
  SteadyTime since;
  /// When the job of a loop counts as ended, after the program has settled or freed its message.
  SteadyTime ends_at = SteadyTime::never();
  /// If it is the first job of a batch that is not settled yet: the other jobs, which start and end with it.
  HeldList companions;

  // Guarded by the lease keeper's mutex.
  std::size_t keeper_position = absent;
  bool loss_reported = false;
  /// How often the worker has taken the lease over from the program.
  std::uint32_t takeovers = 0;
  LeaseRenewal own_renewal;
  std::shared_ptr<LeaseRenewal> shared_renewal;
};

/// An unordered set of messages that allocates only to grow. Each message stores its own position, in a field
/// that no other set uses.
class HeldSet {
 public:
  explicit HeldSet(std::size_t Held::* position) noexcept : position_(position) {}

  bool contains(const Held& held) const noexcept { return held.*position_ != Held::absent; }
  /// Requires that the message is not in the set.
  void insert(const HeldPtr& held);
  /// Does nothing if the message is not in the set. The caller must have a reference of its own.
  void erase(Held& held) noexcept;

  std::size_t size() const noexcept { return messages_.size(); }
  auto begin() const noexcept { return messages_.begin(); }
  auto end() const noexcept { return messages_.end(); }

 private:
  std::size_t Held::* position_;
  std::vector<HeldPtr> messages_;
};

/// **Thread** one at a time: guarded by its driver's mutex.
class DispatchOrder {
 public:
  /// Adds a received message. Messages of one group must be added in their order, one lease after the other.
  void add(HeldPtr held);
  /// Makes a job that has begun ready again, at its place among the reruns. False if its group has moved on.
  bool add_rerun(const HeldPtr& held);
  /// The number of ready messages that are `Held::is_rerun`. They come first.
  std::size_t reruns() const noexcept;
  /// The number of messages that `take` could return now.
  std::size_t ready() const noexcept { return ready_.size(); }
  /// What `take` would return. Requires `ready() > 0`.
  const Held& next() const noexcept { return *ready_.front(); }
  /// The first ready message that is `Held::ahead`, or null.
  const Held* first_ahead() const noexcept;
  /// Removes and returns all messages that are `Held::ahead`; those of a lease in order.
  std::vector<HeldPtr> drop_ahead();
  /// Returns the next message to handle and marks it as begun. Requires `ready() > 0`.
  HeldPtr take();
  /// The message was handled and settled, so the next one of its group becomes ready.
  void finish(const Held& held);
  /// The same, if no later message of its group is held.
  void finish_if_last(const Held& held);
  /// Removes and returns, in order, the messages that share the lease of `held` and have not begun.
  std::vector<HeldPtr> drop_lease_of(const Held& held);
  /// Removes a message of a standard queue if it has not begun and is not among the first `keep` ready ones.
  bool drop_if_waiting(const HeldPtr& held, std::size_t keep);
  /// Removes every message that has not begun, except the first `keep` ready ones; those of a lease in order.
  std::vector<HeldPtr> drop_waiting(std::size_t keep);
  /// The first ready message that matches, or null.
  template <class Matches>
  HeldPtr find(Matches matches) const {
    const auto found = std::ranges::find_if(ready_, matches);
    return found == ready_.end() ? nullptr : *found;
  }
  template <class Visit>
  void for_each_ready(Visit visit) {
    for (const HeldPtr& held : ready_) visit(*held);
  }
  /// Moves the first ready message that must run alone to the front and returns it, or null.
  HeldPtr promote_lone();
  /// The number of FIFO groups with at least one held message.
  std::size_t groups() const noexcept { return groups_.size(); }

 private:
  struct Group {
    /// The head of the group: either ready or being handled. Never null, because an empty group is erased.
    HeldPtr current;
    /// The later messages, in order. None has begun, and none is in `ready_`. Most groups have none, and an
    /// empty list allocates nothing.
    std::list<HeldPtr> waiting;
  };
  using Groups = std::unordered_map<std::string, Group>;

  Groups::iterator group_of(const Held& held);
  void advance(Groups::iterator group);

  /// The messages that may start, with at most one of each group. None has begun or is settled.
  std::deque<HeldPtr> ready_;
  Groups groups_;
};

}  // namespace peerq::detail
