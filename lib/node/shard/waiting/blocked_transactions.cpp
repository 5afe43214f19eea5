// The methods of `BlockedSenders` for transactions that send to queues with `Overflow::block` (S112).
//
// A transaction waits for a queue if that queue lacks capacity for it or has earlier waiters. It can wait for
// several queues at once, with the same position in each wait queue, and is proposed when it no longer waits
// for any. Two rules prevent deadlocks:
//
// - A transaction does not wait behind the senders of a queue from which it deletes, because these senders
//   may need the capacity that its delete frees.
// - Suppose that a transaction sends to queues A and B, and waits because A is full. It then alternates
//   between reserving its capacity in B and releasing it. If it never reserved, B might be full whenever A
//   has capacity. If it always reserved, it could block A's consumer, which may have to send to B before it
//   deletes from A.

#include <algorithm>
#include <bit>
#include <chrono>

#include "call/replies.hpp"
#include "node/shard/full_queues.hpp"
#include "node/shard/waiting/blocked_senders.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::node {
namespace {

using RoomClaim = TransactionWait::Claim;

/// At this interval, a waiting transaction checks that the leases of its deletes are still valid. It has to
/// poll, because the end of a lease does not wake the transaction.
constexpr auto transaction_review_interval = std::chrono::milliseconds(200);
/// A waiting transaction first reserves capacity for this long. It then alternates between releasing and
/// reserving the capacity, for periods that double in length.
constexpr auto first_room_hold = std::chrono::seconds(1);

Error check_transaction_leases(const Replica& replica, const TransactRequest& transact) {
  for (const auto& part : transact.parts) {
    for (std::size_t i = 0; i < part.erases.size(); ++i) {
      const auto live =
          replica.queues->lease_state(part.queue, part.erases[i].lease, replica.stamper->peek());
      if (!live) return explain_reply(live.error().code, engine::Transact::name_of_erase(i, part.name));
    }
  }
  return {};
}

bool can_transaction_ever_fit(port::QueueMachine& machine, const TransactRequest& transact) {
  return std::ranges::all_of(transact.parts, [&machine](const auto& part) {
    const auto demand = demand_of(machine, part);
    return !demand || demand->can_ever_fit();
  });
}

/// Returns whether another copy of the transaction, which the client sent before it reconnected, has been
/// applied (S18).
bool has_applied_copy(port::QueueMachine& machine, const TransactRequest& transact) {
  return transact.origin.session != SessionId() && machine.remembers(transact.origin);
}

std::optional<std::size_t> find_deleted_part(port::QueueMachine& machine, const TransactRequest& transact) {
  for (std::size_t i = 0; i < transact.parts.size(); ++i) {
    if (machine.config(transact.parts[i].queue) == nullptr) return i;
  }
  return std::nullopt;
}

std::uint64_t sum_topic_versions(port::QueueMachine& machine, const TransactRequest& transact) {
  std::uint64_t sum = 0;
  for (const auto& part : transact.parts) {
    const engine::QueueConfig* const config = machine.config(part.queue);
    if (config != nullptr && config->topic.is_topic) sum += config->version;
  }
  return sum;
}

bool has_room_claim(const std::vector<TransactionWait::Room>& rooms, RoomClaim claim) {
  return std::ranges::contains(rooms, claim, &TransactionWait::Room::claim);
}

}  // namespace

std::optional<Error> BlockedSenders::admit_transaction(const RequestPointer& request) {
  auto& transact = request->get<TransactRequest>();
  const auto may_block = [this](const auto& part) { return !part.sends.items.empty() && blocks(part.queue); };
  if (std::ranges::none_of(transact.parts, may_block)) {
    intake_.push(request, transact.wait.entry_bytes);
    return std::nullopt;
  }
  transact.wait_position = ++last_position_;
  transact.wait.rooms.assign(transact.parts.size(), {});
  if (!transact.waits_for_room) return admit_without_wait(request);
  if (by_deadline_.size() >= limits::waiters_max && has_room_claim(find_rooms(transact), RoomClaim::waiting))
    return engine::limit_reached(limits::waiters_max, "blocked sends");
  transact.wait.began_at = context_.now;
  transact.wait.topic_versions = sum_topic_versions(*replica_.queues, transact);
  advance_transaction(request);
  return std::nullopt;
}

/// Admits a transaction whose caller does not want to wait for capacity:
/// - If it would have to wait behind a blocked send, it gets `queue_full`, because it must not overtake that
///   send. The error for an invalid receipt takes precedence (S60).
/// - If a queue is full but has no blocked send, the transaction is proposed and the engine decides, because
///   a delete that is earlier in the log may free capacity.
std::optional<Error> BlockedSenders::admit_without_wait(const RequestPointer& request) {
  auto& transact = request->get<TransactRequest>();
  port::QueueMachine& machine = *replica_.queues;
  Rooms rooms = find_rooms(transact);
  for (std::size_t i = 0; i < rooms.size(); ++i) {
    const QueueId queue = transact.parts[i].queue;
    if (rooms[i].claim != RoomClaim::waiting || !has_waiting(queue)) continue;
    if (Error error = check_transaction_leases(replica_, transact); error != errc::ok) return error;
    if (!can_transaction_ever_fit(machine, transact)) break;
    transact.full_cause = FullCause::back_pressure;
    return full_queue_error(machine, queue, true);
  }
  if (has_room_claim(rooms, RoomClaim::waiting)) rooms.clear();
  propose_transaction(request, rooms);
  return std::nullopt;
}

bool BlockedSenders::has_earlier(QueueId queue, const Request& request) const {
  return has_waiting(queue) && queues_.at(queue).waiting.begin()->first < request.wait_position;
}

/// Returns the capacity that other requests have reserved in the part's queue.
///
/// One exception prevents a deadlock. Suppose that `transact` deletes from a queue, and that another
/// transaction is the first waiter there. That waiter may need the capacity that the delete frees, so it must
/// not block `transact`. The waiter's reservations are therefore not counted.
engine::Depth BlockedSenders::reserved_for_others(const TransactRequest& transact, std::size_t part) const {
  const QueueId queue = transact.parts[part].queue;
  const auto found = queues_.find(queue);
  if (found == queues_.end()) return {};
  std::vector<const TransactRequest*> holders{&transact};
  for (const auto& source : transact.parts) {
    if (source.erases.empty() || !has_waiting(source.queue)) continue;
    const auto* first = queues_.at(source.queue).waiting.begin()->second->as<TransactRequest>();
    if (first != nullptr && !std::ranges::contains(holders, first)) holders.push_back(first);
  }
  engine::Depth reserved = found->second.reserved;
  for (const TransactRequest* holder : holders) {
    for (std::size_t i = 0; i < holder->parts.size(); ++i) {
      const TransactionWait::Room& room = holder->wait.rooms[i];
      if (holder->parts[i].queue != queue || room.claim != RoomClaim::reserved) continue;
      PEERQ_ASSERT(reserved.messages >= room.needs.messages && reserved.bytes >= room.needs.bytes);
      reserved.messages -= room.needs.messages;
      reserved.bytes -= room.needs.bytes;
    }
  }
  return reserved;
}

/// Returns the claim that each part of the transaction would have on its queue now: `reserved` if it can
/// reserve its capacity, `waiting` if it must wait, and `none` if it needs no capacity in a blocking queue.
BlockedSenders::Rooms BlockedSenders::find_rooms(const TransactRequest& transact) const {
  port::QueueMachine& machine = *replica_.queues;
  Rooms rooms(transact.parts.size());
  for (std::size_t i = 0; i < rooms.size(); ++i) {
    const auto& part = transact.parts[i];
    const auto is_duplicate = [&](const engine::SendItem& item) {
      return machine.sent_as(part.queue, item, replica_.stamper->peek().wall).has_value();
    };
    if (!blocks(part.queue) || std::ranges::all_of(part.sends.items, is_duplicate)) continue;
    const auto demand = demand_of(machine, part);
    if (!demand) continue;
    const bool has_turn = !part.erases.empty() || transact.wait.rooms[i].claim == RoomClaim::reserved ||
                          !has_earlier(part.queue, transact);
    const bool has_room = has_turn && demand->fits(reserved_for_others(transact, i));
    rooms[i] = {has_room ? RoomClaim::reserved : RoomClaim::waiting, demand->growth()};
  }
  return rooms;
}

/// Returns whether a transaction that waits for some of its queues may now reserve capacity in the others. It
/// may begin to reserve only if it is the first waiter wherever it waits. That keeps the number of
/// transactions with reservations small.
bool BlockedSenders::may_hold_rooms(const TransactRequest& transact, const Rooms& rooms) const {
  const auto periods = static_cast<std::uint64_t>((context_.now - transact.wait.began_at) / first_room_hold);
  if (std::bit_width(periods) % 2 != 0) return false;
  if (has_room_claim(transact.wait.rooms, RoomClaim::reserved)) return true;
  for (std::size_t i = 0; i < rooms.size(); ++i) {
    if (rooms[i].claim == RoomClaim::waiting && has_earlier(transact.parts[i].queue, transact)) return false;
  }
  return true;
}

/// Decides the next step of a transaction that is allowed to wait: proposes it, ends it, or makes it wait
/// until its next periodic check.
void BlockedSenders::advance_transaction(const RequestPointer& request) {
  auto& transact = request->get<TransactRequest>();
  port::QueueMachine& machine = *replica_.queues;
  const bool is_waiting = transact.stage == Stage::waiting;
  transact.deleted_part = find_deleted_part(machine, transact);
  // More capacity would not change the result if a queue was deleted, a copy of the transaction was applied,
  // a lease has ended, or the transaction can never fit. Propose it now, and let the engine answer.
  if (transact.deleted_part || has_applied_copy(machine, transact) ||
      check_transaction_leases(replica_, transact) != errc::ok ||
      !can_transaction_ever_fit(machine, transact))
    return propose_transaction(request, {});
  // The transaction's sends to topics were prepared for the subscribers that the topics had at its admission
  // (`PublishPlan`). If a topic has changed since then, the caller must submit the transaction again.
  if (is_waiting && sum_topic_versions(machine, transact) != transact.wait.topic_versions)
    return end_transaction_wait(transact);
  Rooms rooms = find_rooms(transact);
  if (!has_room_claim(rooms, RoomClaim::waiting)) {
    // The disk may have filled up since the transaction was admitted (S54).
    Error error = is_waiting ? replica_.check_room(transact.wait.disk_bytes) : Error();
    if (error != errc::ok) return end(transact, std::move(error));
    return propose_transaction(request, rooms);
  }
  if (!may_hold_rooms(transact, rooms)) {
    for (TransactionWait::Room& room : rooms) {
      if (room.claim == RoomClaim::reserved) room = {};
    }
  }
  const SteadyTime next_review = std::min(transact.deadline, context_.now + transaction_review_interval);
  if (is_waiting) {
    auto listed = by_deadline_.extract({transact.wait.review_at, transact.wait_position});
    listed.key().first = transact.wait.review_at = next_review;
    by_deadline_.insert(std::move(listed));
  } else {
    transact.wait.review_at = next_review;
    begin_wait(request);
  }
  set_claims(request, rooms);
}

void BlockedSenders::propose_transaction(const RequestPointer& request, const Rooms& rooms) {
  PEERQ_ASSERT(!has_room_claim(rooms, RoomClaim::waiting));
  if (request->stage == Stage::waiting) take(*request);
  set_claims(request, rooms);
  context_.note_deadline(request->deadline);
  intake_.push(request, request->get<TransactRequest>().wait.entry_bytes);
}

/// A transaction in a session cannot wait again, because the session has stored the refusal. Only the caller
/// can retry it, under a new request number.
void BlockedSenders::transaction_refused(const RequestPointer& request) {
  auto& transact = request->get<TransactRequest>();
  TransactionRefusal refusal = explain_refusal(*replica_.queues, transact);
  const bool wants_to_wait =
      transact.waits_for_room && transact.deadline > context_.now && !transact.cancelled;
  const bool can_wait = transact.origin.session == SessionId() && !transact.wait.rooms.empty() &&
                        replica_.serves && closed_.empty() && !context_.life.is_closing();
  if (wants_to_wait && can_wait && refusal.cause == FullCause::back_pressure && refusal.is_still_full)
    return advance_transaction(request);
  transact.full_cause = refusal.cause;
  context_.results.finish(request, std::move(refusal.error));
}

void BlockedSenders::end_transaction_wait(TransactRequest& transact) {
  if (has_applied_copy(*replica_.queues, transact)) return end(transact, errc::outcome_unknown);
  const Rooms& rooms = transact.wait.rooms;
  const auto full = std::ranges::find(rooms, RoomClaim::waiting, &TransactionWait::Room::claim);
  PEERQ_ASSERT(full != rooms.end());
  const QueueId queue = transact.parts[static_cast<std::size_t>(full - rooms.begin())].queue;
  transact.full_cause = FullCause::back_pressure;
  end(transact, full_queue_error(*replica_.queues, queue, has_earlier(queue, transact)));
}

/// Replaces the transaction's claims by `rooms`. An unchanged claim must not be dropped and set again.
/// Dropping it would wake its queue, so `poll` would examine the transaction again and again, and never
/// return.
void BlockedSenders::set_claims(const RequestPointer& request, const Rooms& rooms) {
  auto& transact = request->get<TransactRequest>();
  for (std::size_t i = 0; i < rooms.size(); ++i) {
    if (transact.wait.rooms[i].claim == rooms[i].claim) continue;
    drop_claim(transact, i);
    if (rooms[i].claim == RoomClaim::none) continue;
    WaitQueue& queue = queues_[transact.parts[i].queue];
    if (rooms[i].claim == RoomClaim::waiting) {
      queue.waiting.emplace(transact.wait_position, request);
    } else {
      queue.reserved.messages += rooms[i].needs.messages;
      queue.reserved.bytes += rooms[i].needs.bytes;
    }
    transact.wait.rooms[i] = rooms[i];
  }
}

void BlockedSenders::drop_claim(TransactRequest& transact, std::size_t part) {
  const TransactionWait::Room room = std::exchange(transact.wait.rooms[part], {});
  if (room.claim == RoomClaim::none) return;
  const auto found = queues_.find(transact.parts[part].queue);
  if (found == queues_.end()) return;
  WaitQueue& queue = found->second;
  if (room.claim == RoomClaim::waiting) {
    queue.waiting.erase(transact.wait_position);
  } else {
    queue.reserved.messages -= room.needs.messages;
    queue.reserved.bytes -= room.needs.bytes;
  }
  wake(found->first);
}

void BlockedSenders::drop_claims(TransactRequest& transact) {
  for (std::size_t part = 0; part < transact.wait.rooms.size(); ++part) drop_claim(transact, part);
}

}  // namespace peerq::node
