#include "node/routing/parts/part_receiver.hpp"

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>

#include "call/joint_watch.hpp"
#include "call/reply_queues.hpp"
#include "call/retries.hpp"
#include "call/tasks.hpp"
#include "node/routing/parts/assignment.hpp"
#include "node/routing/shard_monitor.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::routing {
namespace {

using node::CountAvailable;
using node::QueryOf;
using node::ReceiveRequest;

/// How long a watch waits for messages. A queue also stays watched for this long after its last receive.
constexpr auto watch_time = std::chrono::seconds(20);
/// If a part has more than two misses (`Part::misses`), each further miss delays its next watch by this time.
/// The delay grows to at most ten times this value.
constexpr auto miss_pause = std::chrono::milliseconds(10);
/// When a probe finds a part empty, other receives whose waits end within this time reuse that answer.
constexpr auto probe_reuse_time = std::chrono::milliseconds(250);
/// How long a receive whose wait has ended waits for the probe of another receive, before it probes the parts
/// itself.
constexpr auto probe_join_time = std::chrono::milliseconds(250);
/// While at least this many parts are being probed, a receive whose wait ends postpones its own probe. The
/// delay is at most a quarter of the receive's wait time, and at most `probe_defer_time`.
constexpr std::size_t probed_parts_max = 512;
constexpr Milliseconds probe_defer_time{2'000};
/// When more parts than this are watched, the *quiet* parts share joint watches. A part is quiet if it has
/// had no messages lately, so that `Part::needs_own_watch` is false.
constexpr std::size_t separate_watches_max = 256;
/// How long a quiet part waits for other parts of its shard, so that they can share one joint watch.
constexpr auto watch_gather_time = std::chrono::milliseconds(5);
/// A joint watch is small if it has at most half of the maximum number of parts. A small watch ends early,
/// when the clock next reaches a multiple of this period. All small watches thus end together, and their
/// parts can be regrouped into fewer watches.
constexpr Milliseconds watch_merge_period{2'000};

template <class Query>
RequestPointer make_watch(Query asked, ShardId shard, SteadyTime now) {
  auto query = node::make_query(std::move(asked));
  query->shard = shard;
  query->deadline = now + query->query.wait + part_patience;
  query->inline_done = query->is_background = true;
  return query;
}

/// Returns whether the error concerns only one part, so that the other parts can still serve the receive.
bool is_of_part(const Error& error) {
  return node::is_unanswered(error) || error == errc::corrupt || error == errc::node_failed;
}

/// A part that fails to answer may still have applied the receive. Returns whether the receive must then end,
/// instead of trying the other parts. That is so in two cases:
/// - The receive deletes the messages that it takes. If it went on and succeeded elsewhere, the caller would
///   never learn that the messages deleted by the first part are lost.
/// - The receive is in a session. Its sequence number must not be used at two parts (S18).
bool binds_part(const ReceiveRequest& receive) {
  return receive.erase || receive.origin.session != SessionId();
}

void take_grants(ReceiveRequest& whole, ReceiveRequest& part, QueueId queue, std::size_t number) {
  whole.take_result(part);
  for (std::size_t i = 0; i < whole.reply.grants.size(); ++i) {
    whole.reply.grants[i].queue = queue;
    whole.epochs.push_back(epoch_with_part(part.epoch_of(i), number));
  }
  whole.epoch = whole.epochs.front();
  whole.shard = part.shard.load();
}

}  // namespace

Error check_may_receive(const ReceiveRequest& receive, const node::CatalogView& catalog) {
  const PrincipalId principal = receive.origin.principal;
  Error error;
  if (catalog.permissions->administrator(principal)) return error;
  receive.visit_queues([&](QueueId queue) {
    const node::QueuePlace* const place = catalog.queues.find(queue);
    if (error == errc::ok && place != nullptr && !node::is_reply_queue(place->name))
      error = catalog.permissions->check(principal, engine::Receive::traits.right, place->name);
  });
  return error;
}

/// Runs `change` under the lock, and then runs the actions that it has collected without the lock.
template <class Change>
void PartReceiver::update(Change change) {
  Actions actions;
  {
    const std::lock_guard lock(mutex_);
    change(actions);
  }
  for (Task& action : actions) action();
}

void PartReceiver::receive(const RequestPointer& request, const node::CatalogView& catalog) {
  const auto receive =
      std::make_shared<Receive>(Receive{.request = node::pointer_as<ReceiveRequest>(request)});
  const SteadyTime now = router_.now();
  receive->is_long_poll = receive->request->wait_until > now;
  if (receive->is_long_poll) {
    const auto wait_time = std::chrono::floor<Milliseconds>(receive->request->wait_until - now);
    receive->defer_time = std::min(wait_time / 4, probe_defer_time);
  }
  auto weighted = receive->request->several;
  if (weighted.empty()) weighted.push_back({request->queue});
  update([&](Actions& actions) {
    if (receives_.size() >= limits::waiters_max)
      return finish(receive, engine::limit_reached(limits::waiters_max, "waiting receives"), actions);
    receive->ticket = ++last_ticket_;
    receives_.emplace(request.get(), receive);
    for (const engine::WeightedQueue& one : weighted)
      receive->queues.push_back(queue_for(one.queue, *catalog.queues.find(one.queue), actions));
    const bool may_be_repeat = node::is_repeatable(*request) && !receive->request->is_first_try;
    if (may_be_repeat) {
      probe(receive, true, actions);
    } else {
      advance(receive, actions);
    }
  });
}

PartReceiver::QueuePointer PartReceiver::queue_for(QueueId id, const node::QueuePlace& place,
                                                   Actions& actions) {
  if (queues_.empty()) schedule_sweep();
  QueuePointer& queue = queues_[id];
  if (queue == nullptr) {
    queue = std::make_shared<Queue>(
        Queue{.id = id, .is_fifo = place.spread != nullptr && place.spread->options.type == QueueType::fifo});
  }
  add_parts(queue, place, actions);
  queue->used_at = router_.now();
  return queue;
}

/// Sets a timer that removes unused queues from `queues_`. A queue is unused if no receive or watch refers to
/// it, and its last receive began more than `watch_time` ago. The timer repeats as long as any queue is left.
void PartReceiver::schedule_sweep() {
  Task sweep = node::while_alive(*this, [](PartReceiver& self) {
    const std::lock_guard lock(self.mutex_);
    std::erase_if(self.queues_, [now = self.router_.now()](const auto& one) {
      return one.second.use_count() == 1 && one.second->used_at + watch_time < now;
    });
    if (!self.queues_.empty()) self.schedule_sweep();
  });
  router_.environment().executor->set_timer(&queues_, router_.now() + watch_time, std::move(sweep));
}

void PartReceiver::add_parts(const QueuePointer& queue, const node::QueuePlace& place, Actions& actions) {
  if (place.parts() <= queue->parts.size()) return;
  queue->parts.resize(place.parts());
  for (Source source{queue, 0}; source.number < queue->parts.size(); ++source.number) {
    Part& part = source.part();
    part.id = queue->id;
    part.shard = place.shard;
    if (const engine::QueueConfig* const spread = place.spread.get()) {
      const std::size_t generation = spread->spreading.generation();
      part.id = engine::part_id(*spread, source.number);
      part.shard = spread->shards[source.number];
      part.generation = spread->spreading.last_handover(source.number, generation);
      part.is_draining = (active_parts(*spread, generation) & engine::part_bit(source.number)) == 0;
    }
    if (!queue->waiters.empty()) maybe_watch(source, actions);
  }
}

void PartReceiver::follow_parts(const node::CatalogView& catalog) {
  update([&](Actions& actions) {
    for (const auto& [id, queue] : queues_) {
      if (const node::QueuePlace* const place = catalog.queues.find(id)) add_parts(queue, *place, actions);
    }
  });
}

/// Takes the next step of a receive: tries a part, waits, starts the final probe, or ends the receive.
void PartReceiver::advance(const ReceivePointer& receive, Actions& actions) {
  PEERQ_ASSERT(!receive->is_waiting && receive->trying == nullptr);
  const ReceiveRequest& request = *receive->request;
  if (is_closed_ || request.cancelled) {
    for (const Source& source : std::exchange(receive->first, {})) maybe_watch(source, actions);
    return finish(receive, is_closed_ ? errc::closed : errc::cancelled, actions);
  }
  if (const auto source = pick(*receive)) return try_part(receive, *source, actions);
  if (router_.now() < std::min(request.wait_until, request.deadline)) return wait(receive, actions);
  if (receive->has_probed) {
    finish(receive, result_if_empty(*receive), actions);
  } else {
    probe(receive, false, actions);
  }
}

bool PartReceiver::is_unavailable(const Source& source) const {
  return router_.monitor().state_of(source.part().shard) >= ShardState::unavailable;
}

/// Returns the result of a receive that has found no messages. If the receive has skipped an unavailable
/// shard, the result depends on whether the receive waits:
/// - A receive that does not wait gets an error, because its caller may take an empty answer as proof that
///   the queue is drained.
/// - A long poll gets an empty answer, provided that some part has answered. An error would make its consumer
///   pause, which would delay the messages of the working parts.
Error PartReceiver::result_if_empty(const Receive& receive) const {
  if (receive.failure != errc::ok || receive.skipped == ShardId()) return receive.failure;
  const bool has_answer = !receive.passed.empty();
  return receive.is_long_poll && has_answer ? Error() : router_.monitor().error_for(receive.skipped);
}

/// Returns the next part that the receive should try, if any. If a part's shard is not `available`, the
/// receive tries the part only if a watch or a probe has added it to `receive.first`.
std::optional<PartReceiver::Source> PartReceiver::pick(Receive& receive) const {
  if (!receive.first.empty()) {
    Source source = std::move(receive.first.front());
    receive.first.erase(receive.first.begin());
    return source;
  }
  for (const QueuePointer& queue : receive.queues) {
    for (std::size_t i = 0; i < queue->parts.size(); ++i) {
      Source source{queue, (queue->next + i) % queue->parts.size()};
      if (!source.part().may_have || std::ranges::contains(receive.passed, source.id())) continue;
      if (router_.monitor().state_of(source.part().shard) != ShardState::available) continue;
      queue->next = source.number + (source.part().is_draining ? 0 : 1);
      return source;
    }
  }
  return std::nullopt;
}

void PartReceiver::try_part(const ReceivePointer& receive, const Source& source, Actions& actions) {
  const ReceiveRequest& whole = *receive->request;
  const auto part = make_part<ReceiveRequest>(receive->request, source.id(), source.part().shard);
  part->generation = source.part().generation;
  part->ask_like(whole);
  if (!binds_part(whole)) part->deadline = std::min(whole.deadline, router_.now() + part_patience);
  part->inline_done = true;
  part->on_done = [self = shared_from_this(), receive, source](node::Request& ended) {
    self->update([&](Actions& next) { self->tried(receive, source, ended.get<ReceiveRequest>(), next); });
  };
  receive->trying = part;
  ++source.part().tries;
  actions.emplace_back([this, part] { router_.send(part); });
}

void PartReceiver::tried(const ReceivePointer& receive, const Source& source, ReceiveRequest& ended,
                         Actions& actions) {
  PEERQ_ASSERT(receive->trying.get() == &ended);
  actions.emplace_back([keep = std::move(receive->trying)] {});
  Part& part = source.part();
  PEERQ_ASSERT(part.tries > 0);
  --part.tries;
  // A retried receive from several queues may have come to the wrong part. A shard stores a call's result by
  // session and sequence number, not by queue, so the probe finds the result in every part on that shard.
  // Only the part that served the earlier attempt repeats the result. The others answer `invalid_argument`,
  // so try the next part.
  if (ended.error == errc::invalid_argument && !receive->first.empty()) {
    maybe_watch(source, actions);
    return advance(receive, actions);
  }
  const bool has_grants = ended.error == errc::ok && !ended.reply.grants.empty();
  // Decide whether the part may have applied the sub-request despite an error. For a receive that deletes its
  // messages, the error `outcome_unknown` says so. Other kinds of receive do not always get that error, so
  // for them every unanswered sub-request counts as possibly applied.
  const bool may_be_applied =
      ended.erase ? ended.error == errc::outcome_unknown : node::is_unanswered(ended.error);
  const bool is_binding = may_be_applied && binds_part(ended);
  const bool is_passed = !has_grants && !is_binding && (ended.error == errc::ok || is_of_part(ended.error));
  if (has_grants) part.needs_own_watch = true;
  if (has_grants || is_passed) {
    const std::size_t granted = has_grants ? ended.reply.grants.size() : 0;
    // If the receive has taken all the messages that the last watch reported, and other receives are waiting,
    // treat the part as empty. This saves a try that would probably find nothing. The waiting receives need a
    // new watch anyway, and that watch tells whether more messages have arrived.
    const bool is_emptied = granted == part.reported && !source.queue->waiters.empty();
    part.reported -= std::min<std::uint64_t>(part.reported, granted);
    part.may_have = has_grants && !is_emptied;
    part.misses = has_grants ? 0 : part.misses + 1;
    part.is_unreachable = ended.error != errc::ok;
  }
  maybe_watch(source, actions);
  if (has_grants) take_grants(*receive->request, ended, source.queue->id, source.number);
  receive->request->cause = ended.cause;
  if (!is_passed) return finish(receive, ended.error, actions);
  receive->passed.push_back(source.id());
  if (ended.error != errc::ok)
    receive->failure = ended.error == errc::outcome_unknown ? Error(errc::timeout) : ended.error;
  advance(receive, actions);
}

/// Queries in parallel all parts that are not in `receive->passed`. With `finds_attempt`, the probe looks for
/// a part that has the stored result of an earlier attempt of the receive. Otherwise it is the final probe,
/// which looks for messages before the receive ends empty.
void PartReceiver::probe(const ReceivePointer& receive, bool finds_attempt, Actions& actions) {
  const ReceiveRequest& whole = *receive->request;
  const CountAvailable asked = finds_attempt
                                   ? CountAvailable{.attempt_id = whole.attempt_id, .retried = whole.origin}
                                   : CountAvailable();
  // A retry in a session needs an answer from every part. A retry outside a session, which is recognized by
  // its attempt id (S21), skips the parts that do not answer. If the earlier attempt leased messages in such
  // a part, those leases simply expire.
  const bool needs_all = finds_attempt && whole.origin.session != SessionId();
  const bool skips_silent = finds_attempt && !needs_all;
  receive->has_probed = !finds_attempt;
  receive->ticket_at_probe = last_ticket_;
  std::vector<Source> sources;
  Requests questions;
  for (const QueuePointer& queue : receive->queues) {
    for (Source source{queue, 0}; source.number < queue->parts.size(); ++source.number) {
      if (std::ranges::contains(receive->passed, source.id()) ||
          (skips_silent && source.part().is_unreachable))
        continue;
      if (!needs_all && is_unavailable(source)) {
        if (!finds_attempt) receive->skipped = source.part().shard;
        continue;
      }
      const auto& question = questions.emplace_back(
          make_part<QueryOf<CountAvailable>>(receive->request, source.id(), source.part().shard, asked));
      question->generation = source.part().generation;
      question->origin = {};
      question->deadline = std::min(whole.deadline, router_.now() + part_patience);
      sources.push_back(source);
      if (!finds_attempt) queue->prober = receive;
    }
  }
  probed_parts_ += sources.size();
  actions.emplace_back([self = shared_from_this(), receive, sources = std::move(sources),
                        questions = std::move(questions)]() mutable {
    self->router_.fan_out(receive->request, std::move(questions),
                          [self, receive, sources = std::move(sources)](const Requests& ended) {
                            self->update([&](Actions& next) {
                              self->probed(receive, sources, ended, next);
                              self->release_joiners(receive, next);
                            });
                          });
  });
}

void PartReceiver::probed(const ReceivePointer& receive, const std::vector<Source>& sources,
                          const Requests& ended, Actions& actions) {
  PEERQ_ASSERT(probed_parts_ >= sources.size());
  probed_parts_ -= sources.size();
  if (!deferred_.empty()) resume_deferred();
  const bool needs_all = !receive->has_probed && receive->request->origin.session != SessionId();
  for (std::size_t i = 0; i < sources.size(); ++i) {
    const Error& error = ended[i]->error;
    if (error != errc::ok && (needs_all || !is_of_part(error))) return finish(receive, error, actions);
    Part& part = sources[i].part();
    part.is_unreachable = error != errc::ok;
    const node::Availability& found = node::result_in<CountAvailable>(ended[i]);
    const std::uint64_t count = error == errc::ok ? found.count : 0;
    if (error == errc::ok && found.is_remembered) {
      receive->first.push_back(sources[i]);
      continue;
    }
    part.may_have = count != 0;
    part.probed_at = router_.now();
    part.empty_for_ticket = error == errc::ok && count == 0 ? receive->ticket_at_probe : 0;
    if (count == 0) receive->passed.push_back(sources[i].id());
    if (count != 0 && receive->has_probed)
      receive->first.push_back(sources[i]);  // Try the part even if other receives find it empty meanwhile.
    if (error != errc::ok) receive->failure = error;
    maybe_watch(sources[i], actions);
  }
  advance(receive, actions);
}

void PartReceiver::wait(const ReceivePointer& receive, Actions& actions) {
  // Check the rights again, because `check_rights` skips a receive while it is trying or probing parts.
  if (Error error = check_may_receive(*receive->request, *router_.catalog()); error != errc::ok)
    return finish(receive, std::move(error), actions);
  receive->passed.clear();
  receive->failure = {};
  set_timer(receive, std::min(receive->request->wait_until, receive->request->deadline));
  for (const QueuePointer& queue : receive->queues) {
    queue->waiters.emplace(receive->ticket, receive);
    for (Source source{queue, 0}; source.number < queue->parts.size(); ++source.number)
      maybe_watch(source, actions);
  }
}

void PartReceiver::set_timer(const ReceivePointer& receive, SteadyTime until) {
  Task expire = node::while_alive(*this, [weak = std::weak_ptr(receive)](PartReceiver& self) {
    const ReceivePointer late = weak.lock();
    self.update([&](Actions& next) {
      if (late == nullptr || !late->is_waiting) return;
      if (!self.join_probe(late) && !self.defer_probe(late)) self.end_wait(late, next);
    });
  });
  receive->is_waiting = true;
  router_.environment().executor->set_timer(receive.get(), until, std::move(expire));
}

/// Extends a receive's wait after its wait time is over, so that it can reuse the result of another receive's
/// pending probe. This happens at most once for a receive, and only if its deadline still leaves time for a
/// probe of its own. Returns whether the wait was extended.
bool PartReceiver::join_probe(const ReceivePointer& receive) {
  const ReceivePointer prober = receive->queues.front()->prober.lock();
  const SteadyTime until = router_.now() + probe_join_time;
  if (receive->has_joined || prober == nullptr || prober->ticket_at_probe < receive->ticket ||
      receive->request->deadline < until + part_patience)
    return false;
  receive->has_joined = true;
  prober->joiners.emplace_back(receive);
  set_timer(receive, until);
  return true;
}

/// Postpones the final probe of a receive whose wait time is over, if too many parts are being probed. This
/// happens at most once for a receive, and only if its deadline still leaves time for the probe. Returns
/// whether the probe was postponed.
bool PartReceiver::defer_probe(const ReceivePointer& receive) {
  const SteadyTime until = router_.now() + receive->defer_time;
  if (probed_parts_ < probed_parts_max || receive->defer_time == Milliseconds(0) ||
      receive->request->deadline < until + part_patience)
    return false;
  receive->defer_time = Milliseconds(0);
  deferred_.emplace_back(receive);
  set_timer(receive, until);
  return true;
}

/// Starts the postponed probes of the receives in `deferred_`, as far as `probed_parts_max` allows. The work
/// runs from a timer, because a probe that ends at once would otherwise start the next probe recursively.
void PartReceiver::resume_deferred() {
  Task resume = node::while_alive(*this, [](PartReceiver& self) {
    self.update([&self](Actions& actions) {
      while (!self.deferred_.empty() && self.probed_parts_ < probed_parts_max) {
        const ReceivePointer receive = self.deferred_.front().lock();
        self.deferred_.pop_front();
        if (receive != nullptr && receive->is_waiting && !self.join_probe(receive))
          self.end_wait(receive, actions);
      }
    });
  });
  router_.environment().executor->set_timer(&deferred_, router_.now(), std::move(resume));
}

void PartReceiver::release_joiners(const ReceivePointer& prober, Actions& actions) {
  for (const QueuePointer& queue : prober->queues) {
    if (queue->prober.lock() == prober) queue->prober.reset();
  }
  for (const std::weak_ptr<Receive>& weak : std::exchange(prober->joiners, {})) {
    const ReceivePointer joiner = weak.lock();
    if (joiner != nullptr && joiner->is_waiting) end_wait(joiner, actions);
  }
}

/// Ends the wait. If a recent probe has found a part empty, this receive's final probe skips that part. This
/// matters because many waits often end together. If each of those receives probed every part, the queries
/// would delay deliveries.
void PartReceiver::end_wait(const ReceivePointer& receive, Actions& actions) {
  stop_waiting(*receive);
  const SteadyTime now = router_.now();
  for (const QueuePointer& queue : receive->queues) {
    for (Source source{queue, 0}; source.number < queue->parts.size(); ++source.number) {
      const Part& part = source.part();
      const bool was_empty =
          receive->ticket <= part.empty_for_ticket && now < part.probed_at + probe_reuse_time;
      if (was_empty && !part.may_have && !part.is_unreachable) receive->passed.push_back(source.id());
    }
  }
  advance(receive, actions);
}

void PartReceiver::stop_waiting(Receive& receive) {
  PEERQ_ASSERT(receive.is_waiting);
  receive.is_waiting = false;
  router_.environment().executor->cancel_timer(&receive);
  for (const QueuePointer& queue : receive.queues) queue->waiters.erase(receive.ticket);
}

void PartReceiver::finish(const ReceivePointer& receive, Error error, Actions& actions) {
  PEERQ_ASSERT(!receive->is_waiting);
  receives_.erase(receive->request.get());
  actions.emplace_back([this, receive, error = std::move(error)] { router_.end(receive->request, error); });
}

/// Starts a watch if the part is believed to be empty, or if receives are waiting for its queue. No watch
/// starts while the part already has one, or while a receive is trying the part.
void PartReceiver::maybe_watch(const Source& source, Actions& actions) {
  Part& part = source.part();
  if (part.is_watched || part.tries != 0 || is_closed_ || (part.may_have && source.queue->waiters.empty()))
    return;
  part.is_watched = true;
  ++watched_parts_;
  if (watched_parts_ > separate_watches_max && !part.needs_own_watch && engine::is_spread(part.shard))
    return gather(source);
  Task start = node::while_alive(*this, [source, address = static_cast<const Address&>(part)](
                                            PartReceiver& self) { self.watch(source, address); });
  if (part.misses <= 2) return actions.push_back(std::move(start));
  router_.environment().executor->set_timer(
      nullptr, router_.now() + std::min(part.misses - 2, 10U) * miss_pause, std::move(start));
}

/// Sends the query of a separate watch. The caller must not hold `mutex_`.
void PartReceiver::watch(const Source& source, const Address& address) {
  const auto query = make_watch(CountAvailable{.wait = watch_time}, address.shard, router_.now());
  query->queue = address.id;
  query->generation = address.generation;
  query->on_done = [self = shared_from_this(), source](node::Request& ended) {
    const std::uint64_t count = ended.get<QueryOf<CountAvailable>>().result.count;
    self->update([&](Actions& actions) {
      source.part().needs_own_watch =
          count != 0 || (ended.error != errc::ok && !node::is_unanswered(ended.error));
      self->watched(source, ended.error.code, count, actions);
    });
  };
  router_.send(query);
}

/// Adds the part to those that wait for the next joint watch of its shard. If the last call to the part got
/// no answer, the joint watch starts after a longer delay, as a separate watch would.
void PartReceiver::gather(const Source& source) {
  const Part& part = source.part();
  std::vector<Source>& gathered = gathered_[part.shard];
  gathered.push_back(source);
  if (gathered.size() > 1) return;
  Task start = node::while_alive(*this, [shard = part.shard](PartReceiver& self) {
    self.update([&](Actions& actions) { self.watch_gathered(shard, actions); });
  });
  const Milliseconds delay = part.is_unreachable ? 10 * miss_pause : watch_gather_time;
  router_.environment().executor->set_timer(nullptr, router_.now() + delay, std::move(start));
}

void PartReceiver::watch_gathered(ShardId shard, Actions& actions) {
  const std::vector<Source> sources = std::move(gathered_.extract(shard).mapped());
  for (auto first = sources.begin(); first != sources.end();) {
    const auto end = first + std::min<std::ptrdiff_t>(sources.end() - first, node::joint_watch_queues_max);
    watch_jointly({first, end}, actions);
    first = end;
  }
}

void PartReceiver::watch_jointly(std::vector<Source> sources, Actions& actions) {
  std::string list;
  for (const Source& source : sources) node::append_watched_queue(list, source.id());
  const SteadyTime now = router_.now();
  Milliseconds wait = watch_time;
  if (sources.size() <= node::joint_watch_queues_max / 2)
    wait = watch_merge_period - std::chrono::floor<Milliseconds>(now - SteadyTime()) % watch_merge_period;
  const auto query = make_watch(node::WatchQueues{wait, std::move(list)}, sources.front().part().shard, now);
  query->on_done = [self = shared_from_this(), sources = std::move(sources)](node::Request& ended) {
    const auto& watch = ended.get<QueryOf<node::WatchQueues>>();
    self->update([&](Actions& next) { self->watched_jointly(sources, watch, next); });
  };
  actions.emplace_back([this, query] { router_.send(query); });
}

/// Handles the end of a joint watch. In three cases, a part's next watch is a separate one:
/// - The answer names the part, which may therefore have messages.
/// - The leader refused the query.
/// - The query got no answer and the part's queue was deleted, so the shard may be gone too.
void PartReceiver::watched_jointly(const std::vector<Source>& sources,
                                   const QueryOf<node::WatchQueues>& ended, Actions& actions) {
  const bool is_unanswered = node::is_unanswered(ended.error);
  const auto catalog = router_.catalog();
  for (std::size_t i = 0; i < sources.size(); ++i) {
    Part& part = sources[i].part();
    if (is_unanswered) {
      part.needs_own_watch = catalog->has_deleted(part.id);
    } else if (ended.error != errc::ok || ((ended.result >> i) & 1U) != 0) {
      part.needs_own_watch = true;
      part.misses = 0;  // The separate watch must start without a delay.
    }
    watched(sources[i], is_unanswered ? ended.error.code : errc::ok, 0, actions);
  }
}

/// Handles the end of a part's watch, and wakes as many receives as the part can serve. If the queue was
/// deleted or the node has closed, wakes all of the queue's waiting receives. Each then tries the part, and
/// so gets the error.
void PartReceiver::watched(const Source& source, errc code, std::uint64_t count, Actions& actions) {
  Queue& queue = *source.queue;
  Part& part = source.part();
  PEERQ_ASSERT(part.is_watched && watched_parts_ > 0);
  part.is_watched = false;
  --watched_parts_;
  part.is_unreachable = code != errc::ok;
  std::uint64_t left = code == errc::ok ? count : 0;
  part.reported = left;
  if (code == errc::queue_deleted || code == errc::closed) left = ~std::uint64_t{0};
  if (code != errc::ok) part.misses += 3;
  const bool is_used = !queue.waiters.empty() || queue.used_at + watch_time > router_.now();
  part.may_have = left != 0 || !is_used;
  while (left != 0 && !queue.waiters.empty()) {
    const ReceivePointer receive = queue.waiters.begin()->second;
    left -= queue.is_fifo ? 1 : std::min<std::uint64_t>(left, receive->request->max_messages);
    stop_waiting(*receive);
    receive->first.push_back(source);
    advance(receive, actions);
  }
  maybe_watch(source, actions);
}

/// Marks the request as cancelled first, so that a receive that is moving from one part to the next sees the
/// mark.
bool PartReceiver::cancel(const node::Cancellation& cancellation) {
  bool is_here = false;
  update([&](Actions& actions) {
    const auto found = receives_.find(cancellation.target.get());
    is_here = found != receives_.end();
    if (!is_here) return;
    const ReceivePointer receive = found->second;
    receive->request->cancelled = true;
    if (receive->is_waiting) {
      stop_waiting(*receive);
      return advance(receive, actions);
    }
    actions.emplace_back([this, cancellation, trying = receive->trying] {
      if (trying != nullptr) {
        router_.cancel_sent({trying, cancellation.may_ask_again});
      } else {
        (void)router_.cancel_split(cancellation);
      }
    });
  });
  return is_here;
}

void PartReceiver::check_rights(const node::CatalogView& catalog) {
  update([&](Actions& actions) {
    for (auto next = receives_.begin(); next != receives_.end();) {
      const ReceivePointer receive = (next++)->second;
      Error error = receive->is_waiting ? check_may_receive(*receive->request, catalog) : Error();
      if (error == errc::ok) continue;
      stop_waiting(*receive);
      finish(receive, std::move(error), actions);
    }
  });
}

void PartReceiver::discard() noexcept {
  const std::lock_guard lock(mutex_);
  for (const auto& [request, receive] : receives_) {
    if (receive->trying != nullptr) drop_result(*receive->trying);
  }
}

void PartReceiver::close() {
  update([this](Actions& actions) {
    is_closed_ = true;
    for (const auto& [id, queue] : queues_) {
      while (!queue->waiters.empty()) {
        const ReceivePointer receive = queue->waiters.begin()->second;
        stop_waiting(*receive);
        advance(receive, actions);
      }
    }
  });
}

}  // namespace peerq::routing
