#pragma once
// Holds the jobs that have returned sends, and decides which of them commit together (S127).
//
// Sends are stored in the order in which their jobs ended, so the next transaction begins only when the last
// one has been answered. One that is refused is tried again in halves, until a single job is left to blame.
// Only such a job waits for room, because a queue may never have room for several at once.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <stop_token>
#include <vector>

#include "consumer/dispatch_order.hpp"
#include "peerq/handler.hpp"
#include "peerq/transaction.hpp"

namespace peerq::detail {

/// A job or a batch, and the outcome that its handler has returned.
struct FinishedWork {
  HeldList jobs;
  /// It has `sends`.
  Outcome outcome;
  /// Its position in the order of the outbox.
  std::uint64_t number = 0;
};

/// The work of one transaction.
struct Shipment {
  std::vector<FinishedWork> work;
  /// If it can be stopped, the transaction waits for room until then.
  std::stop_token wait = {};

  Transaction transaction() const;
};

/// What the error of a `Shipment` means for its jobs.
enum class Refusal : std::uint8_t {
  of_several,   ///< Any of its handlers may be the cause.
  of_batch,     ///< Any job of its one batch may be.
  of_job,       ///< Its one job has failed.
  too_large,    ///< The sends of its one job can never commit.
  lacks_room,   ///< Its one handler has to wait for a `block` queue.
  disk_full,    ///< No job is to blame, and none can wait for that.
  not_settled,  ///< The lease has ended, or the service has not answered. The jobs are left to their leases.
};

/// **Thread** one at a time: guarded by its driver's mutex.
class Outbox {
 public:
  void add(HeldList jobs, Outcome outcome);
  /// The jobs that wait or are in flight.
  std::size_t jobs() const noexcept { return jobs_; }
  /// Those of them that wait for a `flush`.
  std::size_t unsent() const noexcept { return unsent_; }
  void flush() noexcept { unsent_ = 0; }

  bool is_due() const noexcept { return jobs_ > unsent_ && in_flight_ == 0; }
  /// Returns the transactions to submit, in order. Requires `is_due`. Each must be passed to one of the three
  /// methods below.
  std::vector<Shipment> begin();
  /// Its jobs leave the outbox, whether or not it has committed.
  void end(const Shipment& shipment, errc result) noexcept;
  /// It has the work of several handlers, and was refused with `cause`.
  void divide(Shipment shipment, errc cause);
  /// It has the work of one handler, and found a `block` queue full.
  void hold_back(Shipment shipment);

  /// The last transaction has found a queue full, so no job may start.
  bool lacks_room() const noexcept { return lacks_room_; }
  /// The first work waits for room.
  bool is_held_back() const noexcept { return is_held_back_; }
  /// Stopping the returned source ends that wait.
  std::stop_source wait_source() const noexcept { return wait_; }
  /// When the first lease of a job would be in danger, unless it is extended by then.
  SteadyTime latest_return() const noexcept;
  /// Removes all work that is not in flight.
  std::deque<FinishedWork> take_waiting();

 private:
  std::size_t count_joinable() const;
  std::size_t count_separable() const;
  void put_back(Shipment shipment);

  /// In the order of their numbers.
  std::deque<FinishedWork> waiting_;
  std::uint64_t last_number_ = 0;
  std::size_t jobs_ = 0;
  std::size_t unsent_ = 0;
  std::size_t in_flight_ = 0;
  /// For how many handlers the next transaction may be.
  std::size_t joined_max_ = limits::batch_max;
  /// The sends of different jobs have gone to different partitions, which no transaction can join (S80).
  bool spans_partitions_ = false;
  bool lacks_room_ = false;
  bool has_lacked_room_ = false;
  bool is_held_back_ = false;
  std::stop_source wait_{std::nostopstate};
  /// The jobs of the transaction that waits.
  HeldList held_back_;
};

}  // namespace peerq::detail
