// QueueService: receiving from several queues (S27).
//
// Queues of one shard need a single request. The engine divides it by the quotas planned for this call, so
// that the weights hold over many calls (receive_shares.hpp). Queues of several shards need one request per
// shard. The shards are first polled in turn, starting with one chosen by weight. If all are empty, a request
// waits on each, and the first to get messages cancels the others. Messages beyond `max_messages` and
// `max_bytes` are released, which does not count as a receive.

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <mutex>
#include <new>

#include "api/arguments.hpp"
#include "api/handles.hpp"
#include "api/queue/receive.hpp"
#include "api/queue/stoppable.hpp"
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
  std::vector<Part> parts;
  for (const auto& [queue, weight] : queues) {
    const HandlePointer& handle = Access::handle(queue);
    const auto has_shard = [&](const Part& part) {
      return part.shard == handle->shard && part.home == handle->home;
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
  if (parts.size() > 1 && options.request != RequestId{}) {
    return Error(errc::cross_shard,
                 "a session request cannot receive from queues that differ in durability or home; "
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

/// Returns surplus deliveries to their queues, without counting the receive (S27).
void release(NodeState& node, std::span<const Delivery> deliveries) {
  for (const auto& delivery : deliveries) {
    const auto& state = *Access::state(delivery);
    auto request = std::make_shared<node::SettleRequest>();
    detail::address(*request, *state.queue);
    request->verb = engine::Verb::release;
    request->items.push_back({.lease = state.lease, .value_ms = -1, .reason = {}, .result = {}});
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

/// One receive from the queues of several shards. It keeps itself alive until it has answered.
/// **Thread** any: requests complete on arbitrary threads.
class MultiShardReceive : public std::enable_shared_from_this<MultiShardReceive> {
 public:
  using Answer = UniqueFunction<void(Result<Deliveries>)>;

  MultiShardReceive(std::shared_ptr<NodeState> node, std::vector<Part> parts, const ReceiveOptions& options,
                    Answer answer)
      : node_(std::move(node)),
        parts_(std::move(parts)),
        options_(options),
        wait_until_(detail::wait_until(*node_, options)),
        answer_(std::move(answer)) {}

  void start() {
    if (options_.stop.stop_possible()) {
      on_stop_.emplace(options_.stop, OnStop{weak_from_this()});
    }
    poll(0);
  }

 private:
  struct OnStop {
    std::weak_ptr<MultiShardReceive> weak;
    void operator()() const {
      if (const auto self = weak.lock()) self->stop();
    }
  };

  /// If memory is short, the caller is answered at once, and the leases of what was received expire.
  template <class Step>
  void step(Step work) {
    try {
      work();
    } catch (const std::bad_alloc&) {
      if (has_answered_.exchange(true)) throw;
      answer_(detail::out_of_memory());
      cancel_running();
    }
  }

  /// Receives from shard `index` without waiting.
  void poll(std::size_t index) {
    auto options = options_;
    options.max_messages -= static_cast<std::uint32_t>(got_.size());
    for (const auto& delivery : got_) options.max_bytes -= counted_bytes(delivery);
    auto request = make_request(parts_[index], options);
    {
      const std::lock_guard lock(mutex_);
      if (stopped_ && got_.empty()) error_ = errc::cancelled;
      running_.assign(1, request);
    }
    if (error_.code != errc::ok) return end();
    request->on_done = [self = shared_from_this(), index](node::Request& done) {
      self->step([&] { self->polled(index, done); });
    };
    node_->submit(std::move(request), detail::whole_timeout(options_, node_->call_timeout()),
                  RunOn::any_thread);
  }

  void polled(std::size_t index, node::Request& done) {
    take(index, done);
    const bool full = is_full();
    if (full || (got_.empty() && error_.code != errc::ok)) return end();
    if (index + 1 < parts_.size()) return poll(index + 1);
    if (got_.empty() && wait_until_ > node_->core().clock().steady()) return wait();
    end();
  }

  /// The first message may be larger than `max_bytes`.
  bool is_full() const {
    std::uint64_t bytes = 0;
    for (const auto& delivery : got_) bytes += counted_bytes(delivery);
    return got_.size() >= options_.max_messages || bytes >= options_.max_bytes;
  }

  /// All shards were empty: waits on all of them at once.
  void wait() {
    std::vector<std::shared_ptr<ReceiveRequest>> requests;
    for (std::size_t i = 0; i < parts_.size(); ++i) {
      auto request = make_request(parts_[i], options_);
      request->wait_until = wait_until_;
      request->on_done = [self = shared_from_this(), i](node::Request& done) {
        self->step([&] { self->waited(i, done); });
      };
      requests.push_back(std::move(request));
    }
    bool stopped = false;
    {
      const std::lock_guard lock(mutex_);
      running_ = requests;
      waiting_ = requests.size();
      stopped = stopped_;
    }
    for (const auto& request : requests) {
      node_->submit(request, detail::whole_timeout(options_, node_->call_timeout()), RunOn::any_thread);
    }
    if (stopped) cancel_running();
  }

  void waited(std::size_t index, node::Request& done) {
    bool won = false;
    bool last = false;
    {
      const std::lock_guard lock(mutex_);
      take(index, done);
      won = !std::exchange(ending_, ending_ || !got_.empty() || error_.code != errc::ok) && ending_;
      last = --waiting_ == 0;
    }
    if (won && !last) cancel_running();
    if (last) end();
  }

  /// Collects the result of one request. Its error is ignored if another request has already ended the
  /// receive.
  void take(std::size_t index, node::Request& done) {
    auto result = detail::deliveries_of(done.get<ReceiveRequest>(), parts_[index].queues);
    if (result) {
      for (auto& delivery : *result) got_.push_back(std::move(delivery));
    } else if (error_.code == errc::ok && !ending_) {
      error_ = result.error();
    }
  }

  void stop() {
    {
      const std::lock_guard lock(mutex_);
      stopped_ = true;
    }
    cancel_running();
  }

  void cancel_running() {
    std::vector<std::shared_ptr<ReceiveRequest>> requests;
    {
      const std::lock_guard lock(mutex_);
      requests = running_;
    }
    for (auto& request : requests) node_->cancel(std::move(request));
  }

  void end() {
    on_stop_.reset();
    {
      const std::lock_guard lock(mutex_);
      running_.clear();
    }
    const std::size_t kept = within(got_, options_);
    release(*node_, std::span(got_).subspan(kept));
    got_.erase(got_.begin() + static_cast<std::ptrdiff_t>(kept), got_.end());
    Result<Deliveries> result = got_.empty() && error_.code != errc::ok
                                    ? Result<Deliveries>(std::move(error_))
                                    : Result<Deliveries>(std::move(got_));
    for (const Part& part : parts_) end_plan(*node_, part, result);
    if (!has_answered_.exchange(true)) answer_(std::move(result));
  }

  const std::shared_ptr<NodeState> node_;
  const std::vector<Part> parts_;
  const ReceiveOptions options_;
  const SteadyTime wait_until_;
  Answer answer_;
  std::atomic<bool> has_answered_{false};
  std::optional<std::stop_callback<OnStop>> on_stop_;
  /// Guards the fields below while several requests are in flight. Never held during a call that may complete
  /// one.
  std::mutex mutex_;
  std::vector<std::shared_ptr<ReceiveRequest>> running_;
  std::size_t waiting_ = 0;
  bool stopped_ = false;
  /// One request has received messages or failed, so the others only need to finish.
  bool ending_ = false;
  Deliveries got_;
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
    answer(std::move(*result));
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
