#include "node/homes.hpp"

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>

namespace peerq::node {

namespace {

/// What all peers know of a session gets here much sooner.
constexpr auto session_patience = std::chrono::seconds(1);

std::string peer_text(std::uint64_t peer) {
  return peer == 0 ? "all peers" : "peer " + std::to_string(peer) + " only";
}

}  // namespace

// What is asked of this peer.

bool Core::Homes::sees_to(const std::shared_ptr<Request>& request) {
  if (request->kind == Kind::create_queue) choose(static_cast<CatalogRequest&>(*request));
  Shard& shard = core_.shard(request->shard);
  const bool is_of_queue = request->kind != Kind::session && request->kind != Kind::copier;
  if (shard.group != nullptr || !is_of_queue) return false;
  if (shard.queues->config(request->queue) != nullptr) {
    const bool can_check =
        request->origin.principal == PrincipalId() || core_.shard(catalog_shard).knows_access();
    if (can_check && meets_session(shard, *request)) return false;
    return wait(request), true;
  }
  const auto config = catalog().find(request->queue);
  Shard& all = core_.shard(catalog_shard);
  if (core_.is_failed()) return core_.finish(request, core_.failed_), true;
  if (core_.has_stopped(all)) return wait(request), true;  // until it is rebuilt
  const bool is_gone =
      config ? engine::shard_of(config->options.durability) != shard.id : has_heard_of(request->queue);
  if (is_gone) {
    core_.finish(request, Error(errc::queue_deleted));
  } else if (config && is_elsewhere(*config)) {
    pass_on(request, PeerId(config->options.home));
  } else if (config && core_.has_stopped(shard)) {
    core_.finish(request, shard.stopped);
  } else {
    wait(request);
  }
  return true;
}

/// Whether its session can be judged here: the first request of each opens it. It ends with that of all
/// peers, and never before; one that these do not know either has ended, which the engine says.
bool Core::Homes::meets_session(Shard& shard, Request& request) {
  const SessionId session = request.origin.session;
  if (session == SessionId()) return true;
  if (const auto open = shard.queues->session(session)) {
    // Of a former life of this process: it is to be kept alive all the same.
    if (!core_.sessions_.contains(session)) core_.note_session(shard, session, open->principal);
    return true;
  }
  const auto known = core_.shard(data_shard).queues->session(session);
  if (!known) {
    if (request.heard_by == SteadyTime()) request.heard_by = core_.now_ + session_patience;
    if (request.heard_by <= core_.now_) return true;
    core_.next_deadline_ = std::min(core_.next_deadline_, request.heard_by);
    return false;
  }
  auto open = std::make_shared<SessionRequest>();
  open->shard = shard.id;
  open->session = session;
  open->idle_ms = limits::session_idle_max.count();
  open->origin.principal = known->principal;
  core_.push_pending(shard, std::move(open), command_bytes);
  return true;
}

/// Until more was applied here, in the order in which all came.
void Core::Homes::wait(const std::shared_ptr<Request>& request) {
  if (request->arrival == 0) {
    request->arrival = ++core_.last_arrival_;
    Error error = OrderGate::concerns(*request) ? core_.check_waiting(*request) : Error();
    if (error.code != errc::ok) return core_.finish(request, std::move(error));
  }
  core_.hold_back(request);
}

/// A home is for ever: who was sent here by another peer is at the wrong one, and goes no further.
void Core::Homes::pass_on(const std::shared_ptr<Request>& request, PeerId home) {
  if (!is_member(home)) {
    return core_.finish(request,
                        Error(errc::no_quorum, "the queue is stored on " + peer_text(home.value) +
                                                   ", which has left the cluster; delete the queue"));
  }
  if (request->is_forwarded || core_.elsewhere_.expired())
    return core_.finish(request, Error(errc::no_quorum));
  request->renew();
  request->home = home;
  request->stage = Stage::elsewhere;
  core_.astray_.push_back(request);
}

// What the catalog says.

bool Core::Homes::is_member(PeerId peer) const {
  const auto members = core_.shard(catalog_shard).group->members();
  return std::any_of(members.begin(), members.end(),
                     [peer](const port::Server& member) { return member.id == peer; });
}

/// Who names no home gets the queue where it is, or makes it at the peer that he asked.
void Core::Homes::choose(CatalogRequest& request) const {
  QueueOptions& options = request.options;
  if (options.durability == Durability::sync || options.home != 0) return;
  options.home = self().value;
  request.flag = true;
}

/// Two that are made at the same moment can get past this: then `reaches` keeps their messages where they
/// are.
Error Core::Homes::check(const CatalogRequest& request) const {
  if (request.kind != Kind::create_queue && request.kind != Kind::update_queue) return {};
  const auto known = catalog().find(request.name);
  const std::uint64_t home = known ? known->options.home : request.options.home;
  if (!known && home != 0 && !is_member(PeerId(home)))
    return {errc::invalid_argument,
            "home is " + std::to_string(home) + ", but the cluster has no peer with that id"};
  const std::string& dead_letters = request.options.dead_letter_queue;
  const auto target = dead_letters.empty() ? std::nullopt : catalog().find(dead_letters);
  if (!target || target->options.home == home) return {};
  return {errc::not_supported, "dead_letter_queue \"" + dead_letters + "\" is stored on " +
                                   peer_text(target->options.home) + ", but the queue on " + peer_text(home) +
                                   "; in a cluster both must have the same home"};
}

bool Core::Homes::is_elsewhere(const engine::QueueConfig& queue) const {
  return queue.options.home != 0 && PeerId(queue.options.home) != self();
}

bool Core::Homes::reaches(const Shard& from, const engine::QueueConfig& target) const {
  return target.options.home == (from.group == nullptr ? self().value : 0);
}

/// Also at the peer that leads, which answers whoever changed the queue: that may have given up.
void Core::Homes::applied(const Shard& shard) {
  core_.has_news_ = true;
  if (shard.id == data_shard) {
    for (const SessionId session : shard.effects.sessions) end_session(session);
  }
  if (shard.id != catalog_shard) return;
  for (const engine::Reply& reply : shard.effects.replies) {
    for (const engine::Configure& target : reply.to_configure) {
      if (PeerId(target.config.options.home) == self()) core_.configure(target, nullptr);
    }
  }
}

void Core::Homes::end_session(SessionId session) {
  core_.sessions_.erase(session);
  for (const ShardId id : {interval_shard, memory_shard}) {
    Shard& shard = core_.shard(id);
    const auto known = core_.has_stopped(shard) ? std::nullopt : shard.queues->session(session);
    if (!known) continue;
    auto close = std::make_shared<SessionRequest>();
    close->shard = id;
    close->session = session;
    close->verb = SessionRequest::Verb::close;
    close->origin.principal = known->principal;
    core_.push_pending(shard, std::move(close), command_bytes);
  }
}

void Core::Homes::resume() {
  core_.resume_catalog();
  core_.resume_calendar();
  drop_deleted(core_.shard(interval_shard));
  drop_deleted(core_.shard(memory_shard));
  core_.has_news_ = true;
}

/// While this peer was away. What the catalog has yet to hear of here is none of these.
void Core::Homes::drop_deleted(Shard& shard) {
  if (core_.has_stopped(shard)) return;
  for (const auto& [queue, version] : shard.queues->queues()) {
    const engine::QueueConfig* const config = shard.queues->config(queue);
    if (config == nullptr || !has_heard_of(queue) || catalog().find(queue)) continue;
    if (core_.has_stopped(core_.shard(catalog_shard))) return;  // damage is no word on the queue
    core_.configure({*config, true}, nullptr);
  }
}

}  // namespace peerq::node
