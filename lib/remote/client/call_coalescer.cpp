#include "remote/client/call_coalescer.hpp"

#include <algorithm>
#include <memory>
#include <utility>

#include "remote/forwarding.hpp"

namespace peerq::remote {

namespace {

// A topic limits the total size of the copies that one publish makes. The largest coalesced call must stay
// within that limit, or a topic could refuse publishes that it would accept one by one.
static_assert(CallCoalescer::payload_bytes_max * limits::subscribers_max <= limits::publish_bytes_max);

/// Blocking calls are coalesced only if the client has at least this many pending calls, because coalescing
/// them can delay a commit. For example, after a shard has answered 4 requests, it delays its next commit
/// briefly until 4 new requests have arrived (`CommitDelay`). If the next calls of those 4 callers arrive as
/// one coalesced request, the shard waits for 3 more that never come. With few pending calls, that wait costs
/// more than coalescing saves.
constexpr std::size_t calls_for_blocked_min = 16;

/// Returns whether the call may be part of a coalesced call. A request that already has a sequence number,
/// from its caller or from an earlier attempt, cannot share that number with other requests.
bool is_coalescible(const PendingCall& call, const CallTable& calls) noexcept {
  const node::Request& request = *call.request;
  if (request.holds_caller && calls.size() < calls_for_blocked_min) return false;
  return request.coalescing != node::Coalescing::never && request.origin == engine::Origin() &&
         !call.sent_before;
}

/// Settlements are coalesced only if they have the same verb (such as delete or nack), and all their receipts
/// are for the same part of the queue. A receipt stores the index of its part in the top bits of its epoch
/// (the number by which a queue recognises outdated receipts), so the function compares the epochs.
bool fits_same_batch(const node::SettleRequest& first, const node::SettleRequest& next) noexcept {
  const auto is_same_epoch = [&first](std::uint32_t epoch) { return epoch == first.epochs.front(); };
  return first.verb == next.verb && std::ranges::all_of(next.epochs, is_same_epoch);
}

/// Adds up the sizes and deadlines of the requests in a coalesced call, and checks them against the limits in
/// `CallCoalescer`.
class CoalescedTotals {
 public:
  CoalescedTotals(const node::Request& first, SteadyTime now) noexcept
      : first_(first), now_(now), earliest_(first.deadline), latest_(first.deadline) {}

  /// Adds the request, and returns whether it can join the call. Do not call `add` again after it has
  /// returned false.
  bool add(const node::Request& next) noexcept {
    if (next.kind != first_.kind || next.queue != first_.queue || next.coalescing != first_.coalescing ||
        next.is_of_consumer != first_.is_of_consumer || !add_deadline(next.deadline))
      return false;
    if (const auto* settle = next.as<node::SettleRequest>()) {
      items_ += settle->items.size();
      return items_ <= limits::batch_max && fits_same_batch(first_.get<node::SettleRequest>(), *settle);
    }
    const auto& send = next.get<node::SendRequest>();
    PEERQ_ASSERT(send.items.size() == 1 && !send.atomic);
    ++items_;
    payload_bytes_ += send.payload_bytes;
    if (send.coalescing == node::Coalescing::undivided && items_ > node::undivided_batch_max) return false;
    return payload_bytes_ <= CallCoalescer::payload_bytes_max;
  }

 private:
  bool add_deadline(SteadyTime deadline) noexcept {
    earliest_ = std::min(earliest_, deadline);
    latest_ = std::max(latest_, deadline);
    const auto spread = latest_ - earliest_;
    return spread <= CallCoalescer::deadline_spread_max && spread <= (earliest_ - now_) / 100;
  }

  const node::Request& first_;
  const SteadyTime now_;
  SteadyTime earliest_;
  SteadyTime latest_;
  std::size_t items_ = 0;
  std::size_t payload_bytes_ = 0;
};

void append_member(const node::SendRequest& member, node::SendRequest& batch) {
  batch.items.push_back(member.items.front());
  batch.payload_bytes += member.payload_bytes;
}

void append_member(const node::SettleRequest& member, node::SettleRequest& batch) {
  PEERQ_ASSERT(member.results.empty());
  batch.verb = member.verb;
  batch.items.insert(batch.items.end(), member.items.begin(), member.items.end());
  batch.epochs.insert(batch.epochs.end(), member.epochs.begin(), member.epochs.end());
  batch.seals.insert(batch.seals.end(), member.seals.begin(), member.seals.end());
}

/// Builds the batch request from `members`, and replaces their calls by one call. The batch's items point
/// into the members, and another thread may still be encoding the batch when the members finish. The batch
/// therefore owns the members. The batch gets the earliest of the members' deadlines, so that no member takes
/// effect after its own deadline (S61).
template <class Batch>
void join_members(CallTable& calls, PendingCall& first, std::vector<node::RequestPointer>&& members) {
  struct Owner {
    std::vector<node::RequestPointer> members;
    Batch batch;
  };
  const auto owner = std::make_shared<Owner>();
  owner->members = std::move(members);
  Batch& batch = owner->batch;
  batch.queue = first.request->queue;
  batch.shard = first.request->shard.load();
  batch.is_of_consumer = first.request->is_of_consumer;
  batch.calls = static_cast<std::uint16_t>(owner->members.size());
  batch.items.reserve(owner->members.size());
  for (const node::RequestPointer& member : owner->members) {
    append_member(member->get<Batch>(), batch);
    batch.deadline = std::min(batch.deadline, member->deadline);
    batch.holds_caller = batch.holds_caller || member->holds_caller;
  }
  calls.join(first, node::RequestPointer(owner, &batch), owner->members);
}

}  // namespace

void CallCoalescer::coalesce(PendingCall& first, std::deque<std::uint64_t>& waiting, SteadyTime now) {
  if (!is_coalescible(first, calls_)) return;
  if (first.is_send && refused_queues_.contains(first.request->queue)) return;
  CoalescedTotals totals(*first.request, now);
  if (!totals.add(*first.request)) return;

  std::vector<node::RequestPointer> members;
  std::size_t count = 1;
  for (const std::uint64_t number : waiting) {
    if (number != first.number + count || count == members_max) break;
    const PendingCall* const next = calls_.find(number);
    if (next == nullptr || !is_coalescible(*next, calls_) || !totals.add(*next->request)) break;
    if (members.empty()) {
      members.reserve(std::min(waiting.size() + 1, members_max));
      members.push_back(first.request);
    }
    members.push_back(next->request);
    ++count;
  }
  if (members.empty()) return;

  if (first.is_send) {
    join_members<node::SendRequest>(calls_, first, std::move(members));
  } else {
    join_members<node::SettleRequest>(calls_, first, std::move(members));
  }
  waiting.erase(waiting.begin(), waiting.begin() + static_cast<std::ptrdiff_t>(count - 1));
}

bool CallCoalescer::note_skipped(std::uint64_t number) {
  skipped_.push_back(number);
  if (skipped_.size() > 1) return false;
  if (const PendingCall* const call = calls_.find(number)) note_refused(call->request->queue);
  return true;
}

}  // namespace peerq::remote
