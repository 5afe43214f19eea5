#include "routing/shard_route.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "call/reorder_buffer.hpp"

namespace peerq::spread {
namespace {

/// Longer than a peer takes to try the other replicas.
constexpr auto return_time = std::chrono::seconds(5);
/// After this time the peer is refused again, so that it finds out whether it can reach the leader.
constexpr auto relay_time = std::chrono::seconds(30);

remote::TimerExecutor::Source source_of(const std::shared_ptr<Timers>& timers) {
  return [weak = std::weak_ptr(timers)](SteadyTime at, Task task) {
    if (const auto alive = weak.lock()) alive->at(at, std::move(task));
  };
}

}  // namespace

ShardRoute::ShardRoute(const Dependencies& dependencies, ShardId shard, const std::shared_ptr<Timers>& timers)
    : self_(dependencies.self),
      completions_(dependencies.core->environment().executor),
      gate_(std::make_shared<RequestGate>(timers, completions_, dependencies.make_client != nullptr)),
      known_(dependencies.known),
      client_(dependencies.make_client != nullptr ? dependencies.make_client(shard, source_of(timers))
                                                  : nullptr) {}

void ShardRoute::submit(RequestPointer request, Caller caller) {
  switch (gate_->enter(request)) {
    case RequestGate::Entry::held: return;
    case RequestGate::Entry::full: return end_request(*completions_, request, too_many_held());
    case RequestGate::Entry::passed: pass_on(std::move(request), caller); return gate_->leave();
  }
}

void ShardRoute::pass_on(RequestPointer request, Caller caller) {
  std::unique_lock lock(mutex_);
  const auto replica = is_running_ ? replica_ : nullptr;
  const Error failure = is_closed_ ? Error(errc::closed) : replica == nullptr ? failure_ : Error();
  lock.unlock();
  if (failure != errc::ok) return end_request(*completions_, request, failure);
  if (replica == nullptr) {
    if (request->is_forwarded || client_ == nullptr)
      return end_request(*completions_, request, errc::no_quorum);
    request->stage = node::Stage::forwarded;  // for a replica that starts meanwhile and is asked to cancel it
    if (request->arrival == 0) request->arrival = node::next_arrival();  // or to take it back, in order
    return client_->submit(std::move(request));
  }
  switch (caller) {
    case Caller::blocking: return replica->begin_call(request);
    case Caller::asynchronous: return replica->submit(std::move(request));
    case Caller::network: return replica->submit_all(std::span(&request, 1));
  }
}

std::shared_ptr<node::LocalNode> ShardRoute::running_replica() const {
  const std::lock_guard lock(mutex_);
  return is_running_ ? replica_ : nullptr;
}

void ShardRoute::cancel(const node::Cancellation& cancellation) {
  if (gate_->remove(*cancellation.target))
    return end_request(*completions_, cancellation.target, errc::cancelled);
  if (const auto replica = running_replica()) return replica->cancel(cancellation);
  client_ != nullptr ? client_->cancel(cancellation) : void(cancellation.target->cancelled = true);
}

void ShardRoute::update(const engine::ShardPlace& place) {
  {
    const std::lock_guard lock(mutex_);
    if (place.version >= place_.version) place_ = place;
  }
  steer();
}

void ShardRoute::stop_awaiting_leader() {
  {
    const std::lock_guard lock(mutex_);
    if (!std::exchange(awaits_first_leader_, false)) return;
  }
  steer();
}

std::optional<port::Server> ShardRoute::leader() const {
  const std::lock_guard lock(mutex_);
  const engine::ReplicaPlace* const leader =
      replica_ != nullptr ? place_.find(leader_) : place_.on(place_.leader);
  if (known_ == nullptr || leads_here_ || leader == nullptr || leader->peer == self_) return std::nullopt;
  return known_->find(leader->peer);
}

SteadyTime ShardRoute::admit_relay(PeerId from, SteadyTime now) {
  if (client_ == nullptr) return {};
  const bool reaches_leader = !client_->is_stalled();
  std::unique_lock lock(mutex_);
  const engine::ReplicaPlace* const leader = place_.find(leader_);
  if (leads_here_ || leader == nullptr || leader->peer == from) return {};
  std::erase_if(expected_back_, [now](const auto& one) { return one.second <= now; });
  const SteadyTime until = reaches_leader && expected_back_.contains(from) ? now + relay_time : SteadyTime();
  expected_back_[from] = std::max(now, until) + return_time;
  lock.unlock();
  if (!reaches_leader) client_->connect_if_idle();  // to be ready when the peer comes back
  return until;
}

void ShardRoute::pause(Task then) {
  gate_->close([replica = running_replica(), then = std::move(then)]() mutable {
    replica != nullptr ? replica->flush(std::move(then)) : then();
  });
}

void ShardRoute::set_replica(std::shared_ptr<node::LocalNode> replica) {
  {
    const std::lock_guard lock(mutex_);
    replica_.swap(replica);
    is_running_ = leads_here_ = false;
    leader_ = {};
  }
  steer();
}

void ShardRoute::resume(Error failure) {
  if (failure != errc::ok) stop_awaiting_leader();
  {
    const std::lock_guard lock(mutex_);
    is_running_ = replica_ != nullptr;
    if (client_ == nullptr) failure_ = std::move(failure);
  }
  gate_->open([this](RequestPointer request) { pass_on(std::move(request), Caller::network); });
}

Result<void> ShardRoute::close(SteadyTime deadline) {
  {
    const std::lock_guard lock(mutex_);
    is_closed_ = true;
  }
  gate_->open([this](const RequestPointer& request) { end_request(*completions_, request, errc::closed); });
  return client_ != nullptr ? client_->close(deadline) : Result<void>();
}

void ShardRoute::abandon() {
  if (client_ != nullptr) client_->abandon();
  {
    const std::lock_guard lock(mutex_);
    is_closed_ = true;
  }
  gate_->open([this](const RequestPointer& request) { end_request(*completions_, request, errc::closed); });
}

void ShardRoute::shut() {
  abandon();
  set_replica(nullptr);
  if (client_ != nullptr) client_->shut();
}

void ShardRoute::take(RequestPointer request) { client_->submit(std::move(request)); }

/// As `remote::Router::forward_cancellation`.
void ShardRoute::forward_cancellation(const node::Cancellation& cancellation) {
  client_->cancel(cancellation);
  if (const auto replica = running_replica())
    replica->cancel(
        {.target = cancellation.target, .may_ask_again = cancellation.may_ask_again, .was_forwarded = true});
}

void ShardRoute::leader_changed(node::LeaderChange change) {
  std::unique_lock lock(mutex_);
  const auto replica = replica_;
  leads_here_ = replica != nullptr && change.is_here;
  leader_ = replica != nullptr ? ReplicaId(change.peer.value) : ReplicaId();
  if (leads_here_ || leader_ != ReplicaId()) awaits_first_leader_ = false;
  lock.unlock();
  if (replica != nullptr && change.is_here) {
    for (RequestPointer& request : client_->withdraw()) replica->submit(std::move(request));
  }
  steer();
  change.done();
}

/// A redirect completes requests, so no lock may be held.
void ShardRoute::steer() {
  if (client_ == nullptr || steers_.fetch_add(1) != 0) return;
  for (std::uint32_t seen = 1;;) {
    client_->redirect(addresses());
    if (steers_.compare_exchange_strong(seen, 0)) return;
  }
}

/// The leader's if it is known. Otherwise the preferred leader's and, unless the first leader is awaited,
/// those of the other replicas.
std::vector<std::string> ShardRoute::addresses() const {
  const std::lock_guard lock(mutex_);
  std::vector<std::string> out;
  if (leads_here_) return out;
  const bool knows_leader = place_.find(leader_) != nullptr;
  const engine::ReplicaPlace* const own = place_.on(self_);
  const bool awaits_leader =
      awaits_first_leader_ && own != nullptr && own->stage == engine::ReplicaStage::member && !own->is_lost;
  for (const engine::ReplicaPlace& replica : place_.replicas) {
    const bool may_lead =
        knows_leader ? replica.id == leader_ : !awaits_leader || replica.peer == place_.leader;
    const bool is_wanted = replica.peer != self_ && may_lead;
    if (const auto server = is_wanted ? known_->find(replica.peer) : std::nullopt)
      out.insert(replica.peer == place_.leader ? out.begin() : out.end(), server->address);
  }
  return out;
}

}  // namespace peerq::spread
