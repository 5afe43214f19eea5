#include "node/routing/shard_route.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "call/reorder_buffer.hpp"
#include "call/retries.hpp"
#include "call/shard_errors.hpp"
#include "node/shard/shard_runner.hpp"
#include "peerq/port/replica_stores.hpp"

namespace peerq::routing {
namespace {

/// A follower refuses the requests that another peer forwards to it. If that peer comes back within this
/// time, the follower assumes that the peer cannot reach the leader, and *relays* its requests there. The
/// time is longer than the peer needs to try the other replicas.
constexpr auto return_time = std::chrono::seconds(5);
/// How long a follower relays for another peer. After this time the follower refuses that peer again, so that
/// the peer finds out whether it can reach the leader now.
constexpr auto relay_time = std::chrono::seconds(30);

/// Ends the calls that the local replica proposed while it was the leader, without waiting for their
/// deadlines. This cannot reorder a caller's sends. The entry of an ended send is either dropped, or
/// committed at its present position in the log, ahead of any later send.
void give_up_proposed(node::ShardRunner& shard, const Error& error) {
  if (shard.replica.serves) return;
  shard.replica.log.visit_open([&](const RequestPointer& request) {
    if (request->deadline == SteadyTime::never() || !node::fails_if_shard_is_down(*request)) return;
    request->is_shard_down = true;
    if (!request->cancelled) request->keeps_leases = node::is_repeatable(*request);
    shard.services.context.results.finish(
        request, node::may_change(*request) ? node::unanswered_change(error) : error);
  });
}

}  // namespace

std::shared_ptr<remote::Client> HomeClients::client_for(PeerId home) {
  const std::lock_guard lock(mutex_);
  if (const auto found = clients_.find(home); found != clients_.end()) return found->second;
  if (!forwarding_.make_client) return nullptr;
  auto client = forwarding_.make_client(environment_, data_shard, home);
  return clients_[home] = std::move(client);
}

std::vector<RequestPointer> HomeClients::disconnect_removed() {
  std::unique_lock lock(mutex_);
  const auto clients = clients_;
  lock.unlock();
  std::vector<RequestPointer> waiting;
  for (const auto& [home, client] : clients) {
    if (forwarding_.known->has(home)) continue;
    for (RequestPointer& request : client->withdraw()) waiting.push_back(std::move(request));
  }
  return waiting;
}

std::vector<std::shared_ptr<remote::Client>> HomeClients::all() const {
  std::vector<std::shared_ptr<remote::Client>> out;
  const std::lock_guard lock(mutex_);
  for (const auto& [home, client] : clients_) out.push_back(client);
  return out;
}

void HomeClients::stop() noexcept {
  const std::lock_guard lock(mutex_);
  forwarding_.make_client = nullptr;
}

ShardRoute::ShardRoute(const node::LocalNode& node, ShardId shard, const Forwarding& forwarding)
    : self_(node.self()),
      completions_(node.environment().executor),
      gate_(engine::is_spread(shard)
                ? std::make_shared<RequestGate>(node.environment(), forwarding.known != nullptr)
                : nullptr),
      known_(forwarding.known),
      to_leader_(known_ != nullptr ? make_leader_clients(node.environment(), shard, forwarding) : nullptr),
      homes_(known_ != nullptr && is_root() ? std::make_unique<HomeClients>(node.environment(), forwarding)
                                            : nullptr),
      replica_(is_root() ? node.root() : nullptr) {}

std::unique_ptr<LeaderClients> ShardRoute::make_leader_clients(const node::Environment& environment,
                                                               ShardId shard, const Forwarding& forwarding) {
  auto make_client = [make = forwarding.make_client, environment, shard] {
    return make(environment, shard, PeerId());
  };
  return std::make_unique<LeaderClients>(std::move(make_client), [this] { steer(); });
}

void ShardRoute::submit(RequestPointer request, Caller caller) {
  if (is_root()) return submit_to(*replica_, std::move(request), caller);
  switch (gate_->enter(request)) {
    case RequestGate::Entry::held: return;
    case RequestGate::Entry::full: return end_request(*completions_, request, too_many_held());
    case RequestGate::Entry::passed: break;
  }
  deliver(std::move(request), caller);
  gate_->leave();
}

void ShardRoute::deliver(RequestPointer request, Caller caller) {
  std::unique_lock lock(mutex_);
  const auto replica = is_running_ ? replica_ : nullptr;
  const Error failure = is_closed_ ? Error(errc::closed) : replica == nullptr ? failure_ : Error();
  lock.unlock();
  if (failure != errc::ok) return end_request(*completions_, request, failure);
  if (replica == nullptr) {
    if (request->is_forwarded || to_leader_ == nullptr)
      return end_request(*completions_, request, errc::no_quorum);
    // A local replica may start while the client has the request, and cancellations then go to that replica.
    // `Stage::forwarded` tells the replica to pass a cancellation on to the client.
    request->move_to(node::Stage::forwarded);
    // If a local replica becomes the leader, it takes the forwarded requests back from the client. It needs
    // their arrival numbers to restore their order.
    if (request->arrival == 0) request->arrival = node::next_arrival();
    return to_leader_->submit(std::move(request));
  }
  submit_to(*replica, std::move(request), caller);
}

/// Puts the request on the replica's strand. A network thread must also serve all connections, so it runs the
/// step of a spread shard itself only if such steps have taken little of its time.
void ShardRoute::submit_to(node::StoreRunner& replica, RequestPointer request, Caller caller) const {
  node::Scheduler& scheduler = replica.strands().scheduler;
  node::Strand& strand = replica.strand_of(*request);
  if (caller == Caller::blocking) return scheduler.begin_call(strand, request);
  if (caller == Caller::asynchronous || is_root()) return scheduler.submit(strand, std::move(request));
  strand.mailbox().push(std::move(request));
  scheduler.poke_if_light(strand);
}

std::shared_ptr<node::StoreRunner> ShardRoute::running_replica() const {
  const std::lock_guard lock(mutex_);
  return is_running_ ? replica_ : nullptr;
}

void ShardRoute::cancel(const node::Cancellation& cancellation) {
  if (!is_root() && gate_->remove(*cancellation.target))
    return end_request(*completions_, cancellation.target, errc::cancelled);
  if (const auto replica = running_replica()) return replica->cancel(cancellation);
  if (to_leader_ != nullptr) {
    to_leader_->cancel(cancellation);
  } else {
    cancellation.target->cancelled = true;
  }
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

void ShardRoute::skip_peers(std::vector<PeerId> peers) {
  {
    const std::lock_guard lock(mutex_);
    if (skipped_peers_ == peers) return;
    skipped_peers_ = std::move(peers);
  }
  steer();
}

/// Returns the peer that hosts the leader, or 0 if it is unknown. In a spread shard's Raft group, `leader_`
/// is the id of a replica, which must be mapped to its peer. The caller must hold `mutex_`.
PeerId ShardRoute::leading_peer() const {
  if (is_root()) return leader_;
  const engine::ReplicaPlace* const leader = place_.find(port::replica_id(leader_));
  return leader != nullptr ? leader->peer : PeerId();
}

std::optional<port::Server> ShardRoute::leader() const {
  const std::lock_guard lock(mutex_);
  const PeerId preferred = place_.on(place_.leader) != nullptr ? place_.leader : PeerId();
  const PeerId leader = replica_ != nullptr ? leading_peer() : preferred;
  if (known_ == nullptr || leads_here_ || leader == PeerId() || leader == self_) return std::nullopt;
  return known_->find(leader);
}

bool ShardRoute::leads_with_spare_capacity() const {
  const std::lock_guard lock(mutex_);
  return is_running_ && (leads_here_ || to_leader_ == nullptr) && replica_->has_spare_capacity();
}

bool ShardRoute::finds_no_leader() const {
  PEERQ_ASSERT(to_leader_ != nullptr);
  if (to_leader_->finds_no_leader()) return true;
  const std::lock_guard lock(mutex_);
  return has_stepped_down_;
}

void ShardRoute::give_up(const Error& error) {
  PEERQ_ASSERT(to_leader_ != nullptr && !is_root());
  to_leader_->give_up(error);
  std::unique_lock lock(mutex_);
  const auto replica = is_running_ && has_stepped_down_ ? replica_ : nullptr;
  lock.unlock();
  if (replica != nullptr)
    replica->visit(data_shard, [error](node::ShardRunner& shard) { give_up_proposed(shard, error); });
}

SteadyTime ShardRoute::admit_relay(PeerId from, SteadyTime now) {
  if (to_leader_ == nullptr) return {};
  const bool reaches_leader = !is_stalled();
  std::unique_lock lock(mutex_);
  const PeerId leader = leading_peer();
  if (leads_here_ || leader == PeerId() || leader == from) return {};
  std::erase_if(expected_back_, [now](const auto& one) { return one.second <= now; });
  const SteadyTime until = reaches_leader && expected_back_.contains(from) ? now + relay_time : SteadyTime();
  expected_back_[from] = std::max(now, until) + return_time;
  lock.unlock();
  // Connect to the leader now, so that this follower can relay when the refused peer returns.
  if (!reaches_leader) to_leader_->main_client().connect_if_idle();
  return until;
}

void ShardRoute::pause(Task then) {
  gate_->close([replica = running_replica(), then = std::move(then)]() mutable {
    if (replica != nullptr) {
      replica->flush(std::move(then));
    } else {
      then();
    }
  });
}

void ShardRoute::set_replica(std::shared_ptr<node::StoreRunner> replica) {
  {
    const std::lock_guard lock(mutex_);
    PEERQ_ASSERT(!is_root() && (replica == nullptr || replica_ == nullptr));
    replica_.swap(replica);
    is_running_ = leads_here_ = has_stepped_down_ = false;
    leader_ = {};
  }
  steer();
}

void ShardRoute::resume(Error failure) {
  if (failure != errc::ok) stop_awaiting_leader();
  {
    const std::lock_guard lock(mutex_);
    is_running_ = replica_ != nullptr;
    if (to_leader_ == nullptr) failure_ = std::move(failure);
  }
  gate_->open([this](RequestPointer request) { deliver(std::move(request), Caller::network); });
}

/// Ends the held requests, and all later ones, with `closed`. The root's route has nothing to do, because the
/// root refuses requests itself when it closes.
void ShardRoute::refuse_requests() {
  if (is_root()) return;
  {
    const std::lock_guard lock(mutex_);
    is_closed_ = true;
  }
  gate_->open([this](const RequestPointer& request) { end_request(*completions_, request, errc::closed); });
}

std::vector<std::shared_ptr<remote::Client>> ShardRoute::clients() const {
  auto out = homes_ != nullptr ? homes_->all() : std::vector<std::shared_ptr<remote::Client>>();
  if (to_leader_ == nullptr) return out;
  const auto of_leader = to_leader_->all();
  out.insert(out.begin(), of_leader.begin(), of_leader.end());
  return out;
}

Result<void> ShardRoute::close(SteadyTime deadline) {
  if (to_leader_ != nullptr) to_leader_->stop();
  refuse_requests();
  Result<void> result;
  for (const auto& client : clients()) {
    if (auto closed = client->close(deadline); !closed) result = std::move(closed);
  }
  return result;
}

void ShardRoute::abandon() {
  if (to_leader_ != nullptr) to_leader_->stop();
  for (const auto& client : clients()) client->abandon();
  refuse_requests();
}

void ShardRoute::stop_dialling() noexcept {
  if (to_leader_ != nullptr) to_leader_->stop();
  if (homes_ != nullptr) homes_->stop();
}

void ShardRoute::shut() {
  stop_dialling();
  abandon();
  if (!is_root()) set_replica(nullptr);
  for (const auto& client : clients()) client->shut();
}

/// Returns the client for the request's home peer. Returns null if the request goes to the leader. Also
/// returns null if the node is shutting down, in which case the leader's client ends the request.
std::shared_ptr<remote::Client> ShardRoute::home_client_for(const node::Request& request) const {
  return request.home != PeerId() ? homes_->client_for(request.home) : nullptr;
}

void ShardRoute::take(RequestPointer request) {
  PEERQ_ASSERT(request->stage == node::Stage::forwarded);
  const auto client = home_client_for(*request);
  if (client == nullptr) return to_leader_->submit(std::move(request));
  if (const auto home = known_->find(request->home)) client->redirect({home->address});
  client->submit(std::move(request));
}

/// Cancels a request that the local replica has handed back for forwarding. The request may be on its way
/// between the replica and the forwarding client, where neither can find it. The client's `cancel` therefore
/// also marks the request as cancelled, so that the side that gets it next ends it. The cancellation then
/// goes to the replica once more, in case the request arrived there just before it was marked.
void ShardRoute::forward_cancellation(const node::Cancellation& cancellation) {
  if (const auto client = home_client_for(*cancellation.target)) {
    client->cancel(cancellation);
  } else {
    to_leader_->cancel(cancellation);
  }
  if (const auto replica = running_replica())
    replica->cancel(
        {.target = cancellation.target, .may_ask_again = cancellation.may_ask_again, .was_forwarded = true});
}

/// If this peer is the new leader, withdraws the forwarded requests and submits them to the local replica.
/// This happens before `change.done`, which tells the replica that all requests are back.
void ShardRoute::leader_changed(node::LeaderChange change) {
  std::unique_lock lock(mutex_);
  const auto replica = replica_;
  const bool has_led = leads_here_ || has_stepped_down_;
  leads_here_ = replica != nullptr && change.is_here;
  leader_ = replica != nullptr ? change.peer : PeerId();
  has_stepped_down_ = has_led && !leads_here_ && leader_ == PeerId();
  if (leads_here_ || leader_ != PeerId()) awaits_first_leader_ = false;
  lock.unlock();
  if (replica != nullptr && change.is_here) {
    for (RequestPointer& request : to_leader_->withdraw())
      submit_to(*replica, std::move(request), Caller::asynchronous);
  }
  steer();
  if (homes_ != nullptr) {
    for (RequestPointer& request : homes_->disconnect_removed())
      submit_to(*replica, std::move(request), Caller::asynchronous);
  }
  change.done();
}

/// Redirects the clients to the current `addresses`. If another thread is already doing so, that thread
/// repeats the redirect instead. The caller must hold no lock, because a redirect can complete requests.
void ShardRoute::steer() {
  if (to_leader_ == nullptr || steers_.fetch_add(1) != 0) return;
  for (std::uint32_t seen = 1;;) {
    to_leader_->redirect(addresses());
    if (steers_.compare_exchange_strong(seen, 0)) return;
  }
}

/// Returns the addresses at which the clients look for the leader. If the leader is known, only its address
/// is returned. Otherwise the preferred leader comes first, followed by the other replicas. While the local
/// replica awaits its first leader, only the preferred leader is returned.
std::vector<std::string> ShardRoute::addresses() const {
  const std::lock_guard lock(mutex_);
  std::vector<std::string> out;
  if (leads_here_) return out;
  if (const PeerId leader = leading_peer(); leader != PeerId()) {
    if (const auto server = leader != self_ ? known_->find(leader) : std::nullopt)
      out.push_back(server->address);
    return out;
  }
  const engine::ReplicaPlace* const own = place_.on(self_);
  const bool awaits_leader =
      awaits_first_leader_ && own != nullptr && own->stage == engine::ReplicaStage::member && !own->is_lost;
  for (const engine::ReplicaPlace& replica : place_.replicas) {
    const bool is_skipped = std::ranges::contains(skipped_peers_, replica.peer);
    const bool is_wanted =
        replica.peer != self_ && (awaits_leader ? replica.peer == place_.leader : !is_skipped);
    if (const auto server = is_wanted ? known_->find(replica.peer) : std::nullopt)
      out.insert(replica.peer == place_.leader ? out.begin() : out.end(), server->address);
  }
  return out;
}

}  // namespace peerq::routing
