// QueueService: receiving from several queues (S27).
//
// Queues of one shard need a single request. The engine divides it by the quotas planned for this call, so
// that the weights hold over many calls (receive_shares.hpp). Queues of several shards need one request per
// shard. The shards are first polled in turn, starting with one chosen by weight. If all are empty, a request
// waits on each, and the first to get messages cancels the others. Messages beyond `max_messages` and
// `max_bytes` are released, which does not count as a receive.
//
// In a cluster, the shards can be on different peers. A request that stays unanswered becomes overdue, and
// the receive continues without it. All requests share one deadline.

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <mutex>
#include <new>
#include <optional>

#include "api/arguments.hpp"
#include "api/deadline.hpp"
#include "api/handles.hpp"
#include "api/queue/receive.hpp"
#include "api/queue/stoppable.hpp"
#include "call/retries.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq {

namespace {

using detail::Access;
using detail::HandlePointer;
using detail::NodeState;
using node::ReceiveRequest;
using Deliveries = std::vector<Delivery>;

/// The queues that share a shard and, in a cluster, a home peer.
struct Part {
  ShardId shard;
  std::uint64_t home = 0;
  std::uint64_t weight = 0;
  std::vector<HandlePointer> queues = {};
  std::vector<engine::WeightedQueue> weighted = {};
  /// The quota of each queue in this call.
  std::vector<engine::WeightedQueue> plan = {};
  /// A recent call has passed it over.
  bool is_silent = false;

  detail::SilentShards::Key key() const { return {shard, home}; }
};

Error check(const NodeState& node, std::span<const WeightedQueue> queues, const ReceiveOptions& options) {
  if (queues.empty() || queues.size() > limits::receive_queues_max) {
    return engine::out_of_range("the number of queues", queues.size(), 1, limits::receive_queues_max);
  }
  for (const auto& [queue, weight] : queues) {
    if (weight < 1 || weight > limits::receive_weight_max) {
      return engine::out_of_range("the weight of queue " + engine::in_quotes(queue.name()), weight, 1,
                                  limits::receive_weight_max);
    }
    if (Access::handle(queue)->origin != engine::Origin{}) {
      return {
          errc::invalid_argument,
          fmt::format("queue \"{}\" was made by Queue::in; set the session request in the options instead",
                      queue.name())};
    }
    if (Error error = detail::check_opened_by(node, *Access::handle(queue)); error.code != errc::ok)
      return error;
  }
  if (!options.attempt_id.empty()) {
    return {errc::not_supported,
            "attempt_id cannot be used with several queues; use a "
            "session request to make the receive repeatable"};
  }
  if (options.bind_to_session && options.request == RequestId{})
    return {errc::invalid_argument, "bind_to_session needs a session request in the options"};
  return detail::check_receive(options);
}

/// Validates the call, groups its queues into parts and plans their quotas.
Result<std::vector<Part>> plan_parts(NodeState& node, std::span<const WeightedQueue> queues,
                                     const ReceiveOptions& options) {
  if (Error error = check(node, queues, options); error.code != errc::ok) return error;
  // A session request cannot be split, so the node checks its homes. Those in the handles may be out of date.
  const bool is_in_session = options.request != RequestId{};
  std::vector<Part> parts;
  for (const auto& [queue, weight] : queues) {
    const HandlePointer& handle = Access::handle(queue);
    const auto has_shard = [&](const Part& part) {
      return part.shard == handle->shard && (is_in_session || part.home == handle->home);
    };
    auto part = std::find_if(parts.begin(), parts.end(), has_shard);
    if (part == parts.end()) part = parts.insert(part, Part{.shard = handle->shard, .home = handle->home});
    const auto matches = [&](const HandlePointer& other) { return other->id == handle->id; };
    if (std::any_of(part->queues.begin(), part->queues.end(), matches)) {
      return Error(errc::invalid_argument, fmt::format("queue \"{}\" is listed twice", handle->name));
    }
    part->weight += weight;
    part->queues.push_back(handle);
    part->weighted.push_back({handle->id, weight});
  }
  if (parts.size() > 1 && is_in_session) {
    return Error(errc::cross_shard,
                 "a session request cannot receive from queues that differ in durability; "
                 "use a request for each");
  }
  if (options.stop.stop_requested()) return errc::cancelled;
  for (Part& part : parts) part.plan = node.shares().plan(part.weighted, options.max_messages);
  return parts;
}

std::shared_ptr<ReceiveRequest> make_request(const Part& part, const ReceiveOptions& options) {
  auto request = detail::receive_request(options);
  detail::address(*request, *part.queues.front());
  request->several = part.plan;
  return request;
}

/// After the call: corrects the credits for the difference between the plan and what was delivered.
void end_plan(NodeState& node, const Part& part, const Result<Deliveries>& got) {
  std::vector<std::uint32_t> given(part.plan.size());
  if (got) {
    for (const auto& delivery : *got) {
      const QueueId queue = Access::state(delivery)->queue->id;
      const auto matches = [&](const engine::WeightedQueue& one) { return one.queue == queue; };
      const auto at = std::find_if(part.plan.begin(), part.plan.end(), matches);
      if (at != part.plan.end()) ++given[static_cast<std::size_t>(at - part.plan.begin())];
    }
  }
  node.shares().ended(part.weighted, part.plan, given);
}

std::uint64_t counted_bytes(const Delivery& delivery) {
  const auto& parts = Access::state(delivery)->parts;
  if (parts == nullptr) return delivery.bytes().size();
  return port::counted_size({parts->body, parts->attributes, parts->reply_to, parts->correlation_id});
}

/// Returns how many leading deliveries fit the limits. The first one always does.
std::size_t within(const Deliveries& got, const ReceiveOptions& options) {
  std::uint64_t left = options.max_bytes;
  std::size_t count = 0;
  for (; count < std::min<std::size_t>(got.size(), options.max_messages); ++count) {
    const std::uint64_t bytes = counted_bytes(got[count]);
    if (bytes > left && count > 0) break;
    left -= std::min(bytes, left);
  }
  return count;
}

/// Returns surplus deliveries to their queues, as if they had not been leased (S27, S110).
void release_at_once(NodeState& node, std::span<const Delivery> deliveries) {
  for (const auto& delivery : deliveries) {
    const auto& state = *Access::state(delivery);
    auto request = std::make_shared<node::SettleRequest>();
    detail::address(*request, *state.queue);
    request->verb = engine::Verb::release;
    request->items.push_back({.lease = state.lease, .value_ms = engine::released_unseen});
    request->epochs.push_back(state.epoch);
    request->seals.push_back(state.seal);
    node.submit(std::move(request), limits::timeout_default, RunOn::any_thread);
  }
}

/// The result of a receive whose queues are all in one part.
Result<Deliveries> part_result(NodeState& node, const Part& part, ReceiveRequest& finished) {
  auto got = detail::deliveries_of(finished, part.queues);
  end_plan(node, part, got);
  return got;
}

/// How long a receive waits for one shard before it continues with the others. The shards of a single node
/// fail together, so it has no limit.
std::optional<Milliseconds> shard_patience(const NodeState& node, const std::vector<Part>& parts,
                                           const ReceiveOptions& options) {
  constexpr Milliseconds patience_max{1'000};
  if (node.is_stranded() || std::ranges::all_of(parts, [](const Part& part) { return part.home == 0; }))
    return std::nullopt;
  return std::min<Milliseconds>(patience_max,
                                options.timeout.value_or(node.call_timeout()) / std::ssize(parts));
}

/// One receive from the queues of several shards. Its requests keep it alive.
/// **Thread** any: requests complete on arbitrary threads.
class MultiShardReceive : public std::enable_shared_from_this<MultiShardReceive> {
 public:
  using Answer = UniqueFunction<void(Result<Deliveries>)>;

  MultiShardReceive(std::shared_ptr<NodeState> node, std::vector<Part> parts, const ReceiveOptions& options,
                    Answer answer)
      : node_(std::move(node)),
        parts_(std::move(parts)),
        options_(options),
        patience_(shard_patience(*node_, parts_, options)),
        wait_until_(detail::wait_until(*node_, options)),
        deadline_(detail::deadline_after(now(), detail::whole_timeout(options, node_->call_timeout()))),
        answer_(std::move(answer)) {}

  void start() {
    if (patience_) {
      for (Part& part : parts_) part.is_silent = node_->silent_shards().contains(part.key(), now());
      std::stable_partition(parts_.begin(), parts_.end(), [](const Part& part) { return !part.is_silent; });
    }
    on_stop_.emplace(options_.stop, Wake{weak_from_this()});
    advance();
  }

 private:
  /// In order. During `cancelling` the result is decided, and the open requests only need to finish.
  enum class Phase : std::uint8_t { polling, waiting, cancelling, ended };

  /// A request for one part.
  struct Attempt {
    const Part* part;
    /// Null once it has finished.
    std::shared_ptr<ReceiveRequest> request;
    SteadyTime due;
    bool is_overdue = false;
    Error error = {};
  };

  /// What is to be done once the lock is released, because it may complete requests.
  struct Actions {
    /// With their indices in `attempts_`.
    std::vector<std::pair<std::size_t, std::shared_ptr<ReceiveRequest>>> to_submit;
    std::vector<std::shared_ptr<ReceiveRequest>> to_cancel;
    bool ends = false;
  };

  /// The callback of the timer and of the stop token.
  struct Wake {
    std::weak_ptr<MultiShardReceive> weak;
    void operator()() const {
      if (const auto self = weak.lock()) self->step([&] { self->advance(); });
    }
  };

  SteadyTime now() const { return node_->core().clock().steady(); }
  SteadyTime due_after(SteadyTime time) const { return patience_ ? time + *patience_ : SteadyTime::never(); }

  /// If memory is short, the caller is answered at once, and the leases of what was received expire.
  template <class Step>
  void step(Step work) {
    try {
      work();
    } catch (const std::bad_alloc&) {
      if (has_answered_.exchange(true)) throw;
      {
        const std::lock_guard lock(mutex_);
        phase_ = Phase::ended;
      }
      answer_(detail::out_of_memory());
      cancel_open_requests();
    }
  }

  void advance() {
    Actions actions;
    {
      const std::lock_guard lock(mutex_);
      if (phase_ == Phase::ended) return;
      decide(actions);
      if (actions.ends) phase_ = Phase::ended;
      if (patience_) set_timer();
    }
    for (const auto& [index, request] : actions.to_submit) submit(index, request);
    for (const auto& request : actions.to_cancel) node_->cancel(request);
    if (actions.ends) end();
  }

  void submit(std::size_t index, const std::shared_ptr<ReceiveRequest>& request) {
    request->on_done = [self = shared_from_this(), index](node::Request& done) {
      self->step([&] { self->finished(index, done.get<ReceiveRequest>()); });
    };
    const auto left = std::chrono::duration_cast<Milliseconds>(deadline_ - now());
    node_->submit(request, std::max(left, limits::timeout_min), RunOn::any_thread);
  }

  void finished(std::size_t index, ReceiveRequest& request) {
    std::unique_lock lock(mutex_);
    const Part& part = *attempts_[index].part;
    lock.unlock();
    auto result = detail::deliveries_of(request, part.queues);
    if (result && patience_) node_->silent_shards().remove(part.key());
    lock.lock();
    if (phase_ == Phase::ended) {
      lock.unlock();
      if (result) release_at_once(*node_, *result);
      return;
    }
    take(attempts_[index], std::move(result));
    lock.unlock();
    advance();
  }

  // These require the lock.

  void take(Attempt& attempt, Result<Deliveries> result) {
    attempt.request = nullptr;
    if (!result) {
      attempt.error = std::move(result).error();
      const bool is_passed_over = patience_ && node::is_unanswered(attempt.error);
      if (!is_passed_over && error_ == errc::ok) error_ = attempt.error;
      return;
    }
    for (Delivery& delivery : *result) {
      if (patience_) return_by_ = std::min(return_by_, now() + delivery.lease_left() / 4);
      got_.push_back(std::move(delivery));
    }
  }

  void decide(Actions& actions) {
    if (options_.stop.stop_requested() && error_ == errc::ok) error_ = errc::cancelled;
    if (phase_ != Phase::cancelling && is_decided()) begin_cancelling(actions);
    mark_overdue();
    if (std::ranges::any_of(attempts_, is_awaited)) return;
    if (phase_ == Phase::polling) {
      const bool will_wait = got_.empty() && wait_until_ > now();
      const std::size_t next = attempts_.size();
      // A silent part is polled only if the call would otherwise end empty without having asked it.
      if (next < parts_.size() && (!parts_[next].is_silent || (got_.empty() && !will_wait)))
        return poll(parts_[next], actions);
      if (will_wait) return wait(actions);
    }
    if (phase_ != Phase::cancelling && got_.empty()) {
      for (const Attempt& attempt : std::span(attempts_).last(parts_.size())) {
        if (may_pass_over(*attempt.part)) continue;
        if (attempt.request != nullptr) return;
        if (attempt.error != errc::ok) error_ = attempt.error;
        if (error_ != errc::ok) break;
      }
    }
    actions.ends = true;
  }

  /// Whether no further answer is wanted. The first message may be larger than `max_bytes`.
  bool is_decided() const {
    if (got_.empty()) return error_ != errc::ok;
    return phase_ == Phase::waiting || error_ == errc::cancelled || now() >= return_by_ ||
           got_.size() >= options_.max_messages || received_bytes() >= options_.max_bytes;
  }

  /// Whether the result may be empty without this part's answer. Replicated queues are awaited, so that a
  /// failover stays invisible (S22).
  bool may_pass_over(const Part& part) const {
    const auto has_succeeded = [](const Attempt& one) {
      return one.request == nullptr && one.error == errc::ok;
    };
    return part.home != 0 && std::ranges::any_of(attempts_, has_succeeded);
  }

  static bool is_awaited(const Attempt& attempt) { return attempt.request != nullptr && !attempt.is_overdue; }

  std::uint64_t received_bytes() const {
    std::uint64_t bytes = 0;
    for (const auto& delivery : got_) bytes += counted_bytes(delivery);
    return bytes;
  }

  /// Receives from the part without waiting.
  void poll(const Part& part, Actions& actions) {
    auto request = make_request(part, options_);
    request->max_messages -= static_cast<std::uint32_t>(got_.size());
    request->max_bytes -= received_bytes();
    actions.to_submit.emplace_back(attempts_.size(), request);
    attempts_.push_back({&part, std::move(request), due_after(now())});
  }

  /// No part had a message: waits on all of them at once.
  void wait(Actions& actions) {
    phase_ = Phase::waiting;
    for (const Part& part : parts_) {
      auto request = make_request(part, options_);
      request->wait_until = wait_until_;
      actions.to_submit.emplace_back(attempts_.size(), request);
      attempts_.push_back({&part, std::move(request), due_after(wait_until_)});
    }
  }

  void begin_cancelling(Actions& actions) {
    phase_ = Phase::cancelling;
    for (Attempt& attempt : attempts_) {
      if (!is_awaited(attempt)) continue;
      attempt.due = std::min(attempt.due, due_after(now()));
      attempt.is_overdue = patience_ && node_->silent_shards().contains(attempt.part->key(), now());
      if (!attempt.is_overdue) actions.to_cancel.push_back(attempt.request);
    }
  }

  void mark_overdue() {
    for (Attempt& attempt : attempts_) {
      if (!is_awaited(attempt) || now() < std::min(attempt.due, return_by_)) continue;
      attempt.is_overdue = true;
      node_->silent_shards().add(attempt.part->key(), now());
    }
  }

  void set_timer() {
    SteadyTime at = SteadyTime::never();
    for (const Attempt& attempt : attempts_) {
      if (is_awaited(attempt)) at = std::min({at, attempt.due, return_by_});
    }
    port::Executor& executor = node_->core().executor();
    if (at == SteadyTime::never()) return executor.cancel_timer(this);
    executor.set_timer(this, at, Wake{weak_from_this()});
  }

  // After the phase `ended` has begun, other threads change nothing.

  void cancel_open_requests() {
    for (const Attempt& attempt : attempts_) {
      if (attempt.request != nullptr) node_->cancel(attempt.request);
    }
  }

  void end() {
    cancel_open_requests();
    const std::size_t kept = within(got_, options_);
    release_at_once(*node_, std::span(got_).subspan(kept));
    got_.erase(got_.begin() + static_cast<std::ptrdiff_t>(kept), got_.end());
    Result<Deliveries> result = got_.empty() && error_.code != errc::ok
                                    ? Result<Deliveries>(std::move(error_))
                                    : Result<Deliveries>(std::move(got_));
    for (const Part& part : parts_) end_plan(*node_, part, result);
    if (!has_answered_.exchange(true)) std::exchange(answer_, {})(std::move(result));
  }

  const std::shared_ptr<NodeState> node_;
  /// In the order of polling. Constant after `start`.
  std::vector<Part> parts_;
  const ReceiveOptions options_;
  const std::optional<Milliseconds> patience_;
  const SteadyTime wait_until_;
  const SteadyTime deadline_;
  Answer answer_;
  std::atomic<bool> has_answered_{false};
  std::optional<std::stop_callback<Wake>> on_stop_;
  /// Guards the fields below. Never held during a call that may complete a request.
  std::mutex mutex_;
  Phase phase_ = Phase::polling;
  /// The polls in the order of `parts_`, and then a waiting request for each part.
  std::vector<Attempt> attempts_;
  Deliveries got_;
  /// When a quarter of the shortest lease in `got_` has passed.
  SteadyTime return_by_ = SteadyTime::never();
  /// The result if `got_` stays empty.
  Error error_;
};

/// Chooses the shard to poll first, each in proportion to its weight.
void rotate_by_weight(NodeState& node, std::vector<Part>& parts) {
  std::vector<engine::WeightedQueue> shards;
  for (const auto& part : parts)
    shards.push_back({part.queues.front()->id, static_cast<std::uint32_t>(part.weight)});
  const QueueId chosen = node.shares().plan(shards, 1).front().queue;
  const auto matches = [&](const Part& part) { return part.queues.front()->id == chosen; };
  std::rotate(parts.begin(), std::find_if(parts.begin(), parts.end(), matches), parts.end());
}

}  // namespace

Result<Deliveries> QueueService::receive_from(std::span<const WeightedQueue> queues,
                                              const ReceiveOptions& options) {
  auto parts = plan_parts(*state_, queues, options);
  if (!parts) return std::move(parts).error();
  if (parts->size() == 1) {
    const auto request = make_request(parts->front(), options);
    request->wait_until = detail::wait_until(*state_, options);
    detail::call(*state_, request, detail::whole_timeout(options, state_->call_timeout()), options.stop);
    return part_result(*state_, parts->front(), *request);
  }
  rotate_by_weight(*state_, *parts);
  struct Ended {
    std::atomic<std::uint32_t> flag{0};
    Result<Deliveries> result{Deliveries()};
  };
  const auto ended = std::make_shared<Ended>();
  const auto answer = [ended, state = state_](Result<Deliveries> result) {
    ended->result = std::move(result);
    ended->flag.store(1, std::memory_order_release);
    state->core().executor().wake(ended->flag);
  };
  std::make_shared<MultiShardReceive>(state_, std::move(*parts), options, answer)->start();
  state_->core().await_word(ended->flag);
  return std::move(ended->result);
}

void QueueService::receive_from_async(std::span<const WeightedQueue> queues, const ReceiveOptions& options,
                                      UniqueFunction<void(Result<Deliveries>)> answer, RunOn where) {
  auto parts = plan_parts(*state_, queues, options);
  if (!parts) return state_->respond(std::move(answer), std::move(parts).error(), where);
  if (parts->size() == 1) {
    Part& part = parts->front();
    const auto request = make_request(part, options);
    request->wait_until = detail::wait_until(*state_, options);
    auto ended = [state = state_, part = std::move(part),
                  answer = std::move(answer)](ReceiveRequest& finished) mutable {
      detail::answer_with(answer, [&] { return part_result(*state, part, finished); });
    };
    const Milliseconds whole = detail::whole_timeout(options, state_->call_timeout());
    return detail::submit(state_, request, whole, options.stop, where, std::move(ended));
  }
  rotate_by_weight(*state_, *parts);
  // The request that carries the result to the callback lane is made now, when a failure can still be thrown.
  const auto result = std::make_shared<Result<Deliveries>>(Deliveries());
  auto carrier = std::make_shared<node::Notification>();
  carrier->on_done = [result, answer = std::move(answer)](node::Request&) mutable {
    if (answer) answer(std::move(*result));
  };
  auto deliver = [state = state_, result, carrier = std::move(carrier),
                  where](Result<Deliveries> got) mutable {
    *result = std::move(got);
    if (where == RunOn::any_thread) return std::exchange(carrier->on_done, {})(*carrier);
    state->submit(std::move(carrier), Milliseconds::max(), where);
  };
  std::make_shared<MultiShardReceive>(state_, std::move(*parts), options, std::move(deliver))->start();
}

}  // namespace peerq
