#include "remote/peer/router.hpp"

#include <string>
#include <utility>

namespace peerq::remote {

Router::Router(RouterParts parts) : Service(parts.core->surroundings()), parts_(std::move(parts)) {}

void Router::serve(std::shared_ptr<Server> server) {
  const std::lock_guard lock(mutex_);
  server_ = std::move(server);
}

std::shared_ptr<Server> Router::server() const {
  const std::lock_guard lock(mutex_);
  return server_;
}

/// The next one is asked before the last has answered where that is far.
std::size_t Router::standing_receives() const noexcept { return parts_.core->serves_queues() ? 1 : 2; }

/// A learner remembers a leader that it no longer hears, so the connections count as well.
bool Router::reaches_leader() const {
  if (parts_.core->serves_queues()) return true;
  return parts_.links->unsent_bytes(PeerId(leader_.load())).has_value() && !parts_.others->is_stalled();
}

/// What another peer handed out is not damaged here.
void Router::report_damage(ShardId shard, Error damage) {
  const bool is_own = shard == interval_shard || shard == memory_shard || parts_.core->serves_queues();
  node::Service& where = is_own ? static_cast<node::Service&>(*parts_.core) : *parts_.others;
  where.report_damage(shard, std::move(damage));
}

/// To who leads, or to the peer on which the request's queue lives.
std::shared_ptr<Client> Router::way_of(const node::Request& request) {
  if (request.home == PeerId()) return parts_.others;
  const std::lock_guard lock(mutex_);
  if (!parts_.make_way) return parts_.others;  // the node ends
  auto& way = homes_[request.home];
  if (way == nullptr) way = parts_.make_way(request.home);
  return way;
}

std::vector<std::shared_ptr<Client>> Router::ways() const {
  std::vector<std::shared_ptr<Client>> out{parts_.others};
  const std::lock_guard lock(mutex_);
  for (const auto& [home, way] : homes_) out.push_back(way);
  return out;
}

/// Who has left is not dialled any more.
void Router::forget_homes() {
  std::vector<std::shared_ptr<Client>> left;
  {
    const std::lock_guard lock(mutex_);
    for (const auto& [home, way] : homes_) {
      if (!parts_.known->has(home)) left.push_back(way);
    }
  }
  for (const auto& way : left) way->redirect({});
}

void Router::take(std::shared_ptr<node::Request> request) {
  const auto way = way_of(*request);
  const auto home = request->home == PeerId() ? std::nullopt : parts_.known->find(request->home);
  if (home) way->redirect({home->address});
  way->submit(std::move(request));
}

/// The request may be on its way here, or back to the core by now: it is marked, so whoever gets it ends it;
/// and the core is asked again, in case it got it before the mark.
void Router::cancel(std::shared_ptr<node::CancelRequest> cancel) {
  way_of(*cancel->target)->cancel(*cancel);
  auto again = std::make_shared<node::CancelRequest>();
  again->target = cancel->target;
  again->may_ask_again = cancel->may_ask_again;
  again->was_elsewhere = true;
  parts_.core->submit(std::move(again));
}

/// What was passed on comes back before the word that it did.
void Router::served_anew(std::shared_ptr<node::LeaderRequest> leader) {
  leader_ = leader->is_here ? 0 : leader->peer.value;
  if (leader->is_here) {
    for (auto& request : parts_.others->withdraw()) parts_.core->submit(std::move(request));
  } else {
    const auto peer = parts_.known->find(leader->peer);
    parts_.others->redirect(peer ? std::vector{peer->address} : std::vector<std::string>());
  }
  forget_homes();
  parts_.core->submit(std::move(leader));
}

Result<void> Router::close(SteadyTime deadline) {
  const auto server = this->server();
  if (server != nullptr) server->retire();
  // What other peers have yet to answer must not take all of the time.
  const SteadyTime now = clock().steady();
  Result<void> passed_on;
  for (const auto& way : ways()) {
    auto closed = way->close(now + (deadline - now) / 2);
    if (!closed) passed_on = std::move(closed);
  }
  auto closed = parts_.core->close(deadline);
  parts_.links->close();
  if (server != nullptr) server->close(deadline);
  return closed ? passed_on : closed;
}

void Router::abandon() {
  parts_.core->abandon();
  for (const auto& way : ways()) way->abandon();
}

/// Server and router hold each other until now.
void Router::shut() {
  parts_.links->close();
  std::shared_ptr<Server> server;
  {
    const std::lock_guard lock(mutex_);
    server.swap(server_);
    parts_.make_way = nullptr;
  }
  if (server != nullptr) server->abandon();
  for (const auto& way : ways()) way->shut();
  parts_.core->shut();
  parts_.transports.clear();
}

}  // namespace peerq::remote
