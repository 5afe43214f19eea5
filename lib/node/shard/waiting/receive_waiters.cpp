#include "node/shard/waiting/receive_waiters.hpp"

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <memory>
#include <set>
#include <string_view>

#include "call/completion.hpp"
#include "node/shard/outdated_routes.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::node {
namespace {

/// The maximum number of one queue's waiters that are piggybacked on one entry.
constexpr std::size_t piggybacked_max = 1'000;

/// Returns how many of a send's messages and groups can be delivered in the entry that contains the send.
/// `filter` is the subscriber's filter if the send is a publish, and otherwise null.
Available deliverable_in(const std::vector<engine::SendItem>& items, const engine::QueueConfig* config,
                         const engine::SubjectFilter* filter) {
  if (config == nullptr || config->paused || config->options.delay.count() > 0) return {};
  Available out;
  std::set<std::string_view> groups;
  for (const auto& item : items) {
    if (item.due.ms != 0 || (filter != nullptr && !filter->matches(as_text(item.subject)))) continue;
    ++out.messages;
    if (config->options.type == QueueType::fifo) groups.insert(as_text(item.group_id));
  }
  out.groups = groups.size();
  return out;
}

std::uint64_t saturating_minus(std::uint64_t count, std::uint64_t by) { return count - std::min(count, by); }

/// Returns whether both requests came from this process or over the same connection, and therefore arrived in
/// the order of their calls.
bool came_by_same_route(const Request& a, const Request& b) {
  return (a.call_number == 0 && b.call_number == 0) || a.caller == b.caller;
}

/// Ends the receive with `cancelled` when `release` has ended, so that a worker that stops knows that its
/// messages are back (S93). The release has no deadline, so a timer limits the wait.
void cancel_after(Request& release, const RequestPointer& receive, const Context& context) {
  receive->move_to(Stage::fetching);
  receive->error = errc::cancelled;
  const SteadyTime latest = std::min(receive->deadline, context.now + limits::settlement_patience);
  struct Waiting {
    Done done;
    std::atomic<bool> has_ended{false};
  };
  auto end = [executor = context.executor, waiting = std::make_shared<Waiting>(Done{receive})] {
    if (!waiting->has_ended.exchange(true)) complete(*executor, waiting->done);
  };
  release.inline_done = true;
  release.on_done = [end](Request&) { end(); };
  context.executor->set_timer(nullptr, latest, std::move(end));
}

}  // namespace

std::optional<Error> ReceiveWaiters::admit(const RequestPointer& request) {
  const auto& receive = request->get<ReceiveRequest>();
  const bool is_single = receive.several.empty();
  if (is_single && !waiters_.copies_of(receive).empty()) {
    wait(pointer_as<ReceiveRequest>(request));
    return std::nullopt;
  }
  const bool may_wait = receive.wait_until > context_.now;
  bool are_known = true;
  bool can_get_some = false;
  receive.visit_queues([&](QueueId queue) {
    are_known = are_known && (is_single || replica_.queues->config(queue) != nullptr);
    can_get_some = can_get_some || (can_get(queue) && !(may_wait && waiters_.waiting(queue)));
  });
  if (!is_single && (!are_known || replica_.machine->damage() != errc::ok)) return Error(errc::queue_deleted);
  const bool may_be_stale = !may_wait && !replica_.may_read_for(receive);
  if (can_get_some || may_be_stale || (is_single && is_repeated(receive.queue, receive.attempt_id))) {
    propose(request);
  } else if (may_wait) {
    receive.visit_queues([this](QueueId queue) { wake(queue); });
    wait(pointer_as<ReceiveRequest>(request));
  } else {
    return Error();
  }
  return std::nullopt;
}

/// Returns whether a new receive could get a message: the queue has more deliverable messages than the
/// earlier receives will take, or a timer is due that may make a message ready.
bool ReceiveWaiters::can_get(QueueId queue) {
  const std::size_t ahead = waiters_.count(queue);
  if (ahead == 0 && ticker_.due_at() <= context_.now) return true;
  if (replica_.queues->deliverable(queue) <= promised_on(queue).messages + ahead) return false;
  return !is_fifo(queue) || available(queue, {}, ahead + 1).groups > ahead;
}

std::uint64_t ReceiveWaiters::unclaimed(QueueId queue, bool counts_due) {
  constexpr std::size_t groups_counted_max = 64;
  const Available left = available(queue, {}, groups_counted_max);
  const std::uint64_t count = is_fifo(queue) ? std::min(left.messages, left.groups) : left.messages;
  return count == 0 && counts_due && ticker_.due_at() <= context_.now ? 1 : count;
}

bool ReceiveWaiters::is_repeated(QueueId queue, std::string_view attempt_id) const {
  return !attempt_id.empty() && (replica_.queues->remembers(queue, attempt_id) ||
                                 intake_.attempts.has(queue, std::string(attempt_id)));
}

void ReceiveWaiters::propose(const RequestPointer& request) {
  intake_.push(request, command_bytes + 16 * request->get<ReceiveRequest>().several.size());
}

/// Makes the receive wait, unless the limit on the number of waiters is reached (S83). If copies of the
/// receive (receives with the same attempt id) are waiting, it takes the position of the first copy (S21).
void ReceiveWaiters::wait(const Receive& receive) {
  Results& results = context_.results;
  if (!replica_.serves) return results.hand_back(Results::Next::forward, receive);
  if (is_outdated(*replica_.queues, *receive)) return hand_back(receive);
  // The user's right may have been revoked while the receive was pending or in flight.
  if (results.refuse(receive, access_.check(*replica_.queues, *receive))) return;
  for (const ReceiveRequest* copy : waiters_.copies_of(*receive)) {
    if (receive->ticket == 0 || copy->ticket < receive->ticket) receive->ticket = copy->ticket;
    if (came_by_same_route(*copy, *receive) || waiters_.count() >= limits::waiters_max) {
      results.finish(waiters_.remove(*copy), errc::cancelled);
    } else {
      waiters_.move(*copy, 0);
    }
  }
  if (receive->ticket == 0 && waiters_.count() >= limits::waiters_max)
    return results.finish(receive, engine::limit_reached(limits::waiters_max, "waiting receives"));
  waiters_.add(receive);
}

void ReceiveWaiters::wake(QueueId queue) {
  if (waiters_.waiting(queue)) woken_.insert(queue);
}

void ReceiveWaiters::append_waiters(std::vector<RequestPointer>& requests) {
  if (waiters_.empty()) return woken_.clear();
  arriving_.clear();
  const auto note_queue = [this](QueueId queue, const Outgoing& sent, const engine::SubjectFilter* filter) {
    if (sent.items.empty() || !waiters_.waiting(queue)) return;
    woken_.insert(queue);
    arriving_.emplace_back(queue, deliverable_in(sent.items, replica_.queues->config(queue), filter));
  };
  const auto note = [&](QueueId target, const Outgoing& sent) {
    const engine::QueueConfig* const topic = sent.is_publish ? replica_.queues->config(target) : nullptr;
    if (topic == nullptr) return note_queue(target, sent, nullptr);
    for (const auto& subscriber : topic->topic.subscribers)
      note_queue(subscriber.queue, sent, &subscriber.filter);
  };
  for (const auto& request : requests) {
    if (const auto* send = request->as<SendRequest>()) note(send->queue, *send);
    if (const auto* settle = request->as<SettleRequest>()) note_opened_groups(*settle);
    if (const auto* transact = request->as<TransactRequest>()) {
      for (const auto& part : transact->parts) note(part.queue, part.sends);
    }
  }
  if (woken_.empty()) return;

  std::sort(arriving_.begin(), arriving_.end(),
            [](const auto& a, const auto& b) { return a.first < b.first; });
  woken_in_order_.assign(woken_.begin(), woken_.end());
  std::sort(woken_in_order_.begin(), woken_in_order_.end());
  auto sent = arriving_.begin();
  for (const QueueId queue : woken_in_order_) {
    Available more;
    for (; sent != arriving_.end() && sent->first == queue; ++sent) {
      more.messages += sent->second.messages;
      more.groups += sent->second.groups;
    }
    take_waiters(queue, available(queue, more, std::min(waiters_.count(queue), piggybacked_max)), requests);
  }
}

/// A FIFO group delivers nothing while one of its messages is leased, and a delete or reject may end that
/// lease. Each settled message therefore counts as one newly available group. If that guess is wrong, the
/// waiter that was added to the entry finds nothing and waits again.
void ReceiveWaiters::note_opened_groups(const SettleRequest& settle) {
  const bool removes = settle.verb == engine::Verb::erase || settle.verb == engine::Verb::reject;
  if (!removes || !waiters_.waiting(settle.queue) || !is_fifo(settle.queue)) return;
  const auto facts = replica_.queues->facts(settle.queue, replica_.stamper->peek());
  if (!facts || facts->paused || facts->counters.ready == 0) return;
  woken_.insert(settle.queue);
  arriving_.emplace_back(settle.queue, Available{facts->counters.ready, settle.items.size()});
}

void ReceiveWaiters::take_waiters(QueueId queue, Available left, std::vector<RequestPointer>& requests) {
  woken_.erase(queue);
  const bool has_groups = is_fifo(queue);
  for (std::size_t taken = 0; left.messages > 0 && left.groups > 0 && waiters_.waiting(queue); ++taken) {
    if (taken == piggybacked_max) return wake(queue);
    Receive waiter = waiters_.remove(*waiters_.first(queue));
    waiter->move_to(Stage::proposed);
    // A FIFO group is reserved only for a receive that leases its messages. A receive that deletes them at
    // once does not block their group.
    waiter->promised = {std::min<std::uint64_t>(waiter->max_messages, left.messages),
                        has_groups && !waiter->erase ? 1U : 0U};
    waiter->promised_on = queue;
    Available& promised = promised_[queue];
    promised.messages += waiter->promised.messages;
    promised.groups += waiter->promised.groups;
    left.messages -= waiter->promised.messages;
    left.groups -= waiter->promised.groups;
    requests.push_back(std::move(waiter));
    intake_.attempts.add(requests.back());
  }
}

bool ReceiveWaiters::is_fifo(QueueId queue) const {
  const engine::QueueConfig* config = replica_.queues->config(queue);
  return config != nullptr && config->options.type == QueueType::fifo;
}

Available ReceiveWaiters::promised_on(QueueId queue) const {
  const auto promised = promised_.find(queue);
  return promised == promised_.end() ? Available{} : promised->second;
}

/// Returns the messages and groups that are available to `receivers` receivers. The result includes `sent`,
/// which the new entry adds to the queue. It excludes what is already promised to receives in flight.
///
/// In a FIFO queue, each receiver needs a group of its own, so a long backlog in one group wakes only one
/// receiver (S22). Other queues have no such limit, and report one group for each receiver.
Available ReceiveWaiters::available(QueueId queue, Available sent, std::size_t receivers) const {
  const Available promised = promised_on(queue);
  const std::uint64_t messages =
      saturating_minus(replica_.queues->deliverable(queue) + sent.messages, promised.messages);
  if (messages == 0 || !is_fifo(queue)) return {messages, receivers};
  const std::uint64_t open = replica_.queues->open_groups(queue, receivers + promised.groups);
  return {messages, saturating_minus(open + sent.groups, promised.groups)};
}

void ReceiveWaiters::release_promise(ReceiveRequest& receive) {
  const Available had = std::exchange(receive.promised, {});
  if (had.messages == 0) return;
  const QueueId queue = receive.promised_on;
  const auto promised = promised_.find(queue);
  if (promised == promised_.end()) return;  // another peer was the leader meanwhile
  promised->second.messages -= had.messages;
  promised->second.groups -= had.groups;
  if (promised->second.messages == 0) promised_.erase(promised);
  if (!waiters_.waiting(queue)) return;
  // Decide whether to wake the queue's other waiters:
  // - After a receive on several queues, always wake them. The receive may have taken its messages from
  //   another queue, and left the promised ones.
  // - After a receive that got messages or failed, wake them if anything deliverable may be left.
  // - After a receive that found nothing, do not wake them. Each would in turn find nothing and wake the
  //   next.
  const bool has_ended = !receive.reply.grants.empty() || receive.reply.code != errc::ok;
  const auto leaves_some = [&] {
    return is_fifo(queue) || replica_.queues->deliverable(queue) > promised_on(queue).messages;
  };
  if (!receive.several.empty() || (has_ended && leaves_some())) woken_.insert(queue);
}

void ReceiveWaiters::propose_copies(const ReceiveRequest& receive) {
  for (const ReceiveRequest* copy : waiters_.copies_of(receive)) propose(waiters_.remove(*copy));
}

void ReceiveWaiters::found_nothing(const Receive& receive) {
  const bool may_have_more = receive->reply.skipped;
  if (may_have_more) receive->visit_queues([this](QueueId queue) { woken_.insert(queue); });
  if (receive->answered || context_.life.is_closing()) return context_.results.finish(receive);
  if (receive->wait_until > context_.now) return wait(receive);
  // If the engine stopped its search early (`skipped`), the queue may still have a message to deliver.
  // Propose the receive again instead of returning an empty answer.
  if (may_have_more) {
    propose(receive);
  } else {
    context_.results.finish(receive);
  }
}

/// Submits a release request for each queue from which the receive got messages. Such a request may be
/// forwarded to the next leader, which checks it like a caller's request. It must therefore carry the queue's
/// current *receipt epoch*, the number by which a leader detects receipts from before a restore.
void ReceiveWaiters::give_back(const Receive& receive) {
  RequestPointer last;
  receive->visit_queues([&](QueueId queue) {
    auto release = std::make_shared<SettleRequest>();
    release->queue = queue;
    release->shard = replica_.id;
    release->verb = engine::Verb::release;
    for (const auto& grant : receive->reply.grants) {
      if (grant.queue == queue)
        release->items.push_back({.lease = grant.lease, .value_ms = engine::released_unseen});
    }
    if (release->items.empty()) return;
    release->epochs.assign(release->items.size(), replica_.queues->receipt_epoch(queue));
    release->seals.assign(release->items.size(), 0);
    last = std::move(release);
    intake_.push(last, 128);
  });
  PEERQ_ASSERT(last != nullptr);
  if (receive->stage != Stage::finished) cancel_after(*last, receive, context_);
}

/// Cancels a waiter. Earlier copies of the same receive may be waiting behind it, because it has taken their
/// position (see `wait`):
/// - If the waiter is cancelled because its connection has ended, the first copy gets the position back.
/// - If the caller has given up, the copies are cancelled too, because they would lease messages that no
///   consumer processes.
void ReceiveWaiters::cancel(const ReceiveRequest& receive) {
  const Receive waiter = waiters_.remove(receive);
  PEERQ_ASSERT(waiter != nullptr);
  context_.results.finish(waiter, errc::cancelled);
  for (const ReceiveRequest* copy : waiters_.copies_of(*waiter)) {
    if (copy->ticket < waiter->ticket) continue;
    if (waiter->keeps_leases) return waiters_.move(*copy, waiter->ticket);
    context_.results.finish(waiters_.remove(*copy), errc::cancelled);
  }
}

void ReceiveWaiters::expire() {
  while (const auto waiter = waiters_.expired(context_.now)) context_.results.finish(waiter);
}

void ReceiveWaiters::queue_deleted(QueueId queue) {
  for (const auto& waiter : waiters_.take_all(queue)) context_.results.finish(waiter, errc::queue_deleted);
}

void ReceiveWaiters::check_rights(const port::Permissions& checked) {
  const auto refusal = [this](const ReceiveRequest& waiter) {
    return access_.check_waiter(*replica_.queues, waiter);
  };
  const auto is_refused = [&](const ReceiveRequest& waiter) {
    const auto user = access_.current().find(waiter.origin.principal);
    const bool is_unchanged = user != nullptr && user == checked.find(waiter.origin.principal);
    return !is_unchanged && refusal(waiter) != errc::ok;
  };
  for (const auto& waiter : waiters_.take_if(is_refused)) context_.results.finish(waiter, refusal(*waiter));
}

void ReceiveWaiters::hand_back_outdated(QueueId part) {
  const auto is_it = [this](const ReceiveRequest& waiter) { return is_outdated(*replica_.queues, waiter); };
  for (const auto& waiter : waiters_.take_if(part, is_it)) hand_back(waiter);
}

void ReceiveWaiters::hand_back(const Receive& receive) {
  receive->renew();
  context_.results.hand_back(Results::Next::route, receive);
}

std::vector<ReceiveWaiters::Receive> ReceiveWaiters::take_all() {
  std::vector<Receive> all;
  for (const QueueId queue : waiters_.queues()) {
    for (auto& waiter : waiters_.take_all(queue)) all.push_back(std::move(waiter));
  }
  return all;
}

void ReceiveWaiters::reset() {
  woken_.clear();
  promised_.clear();
}

}  // namespace peerq::node
