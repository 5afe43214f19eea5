#include "remote/peer/member_search.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "remote/forwarding.hpp"
#include "remote/transport_for.hpp"

namespace peerq::remote {

namespace {

/// The search runs in rounds, each of which logs in at every server behind the *service addresses* (names at
/// which any member may answer). The first round starts after `first_search_delay`, so that the links to the
/// known peers have time to connect. Because rounds are costly, each lasts twice as long as the previous
/// round, up to `search_round_max`.
constexpr Milliseconds first_search_delay{2'000};
constexpr Milliseconds search_round_max{10'000};

}  // namespace

SteadyTime MemberSearch::poll() {
  const KnownPeers& known = config_.authenticator->known();
  const bool is_needed = !known.reaches_majority(config_.authenticator->rules().self) && !known.is_excluded();
  const SteadyTime now = config_.clock->steady();
  std::unique_lock lock(mutex_);
  if (!is_needed || transports_.empty()) {
    const Queries abandoned = std::exchange(queries_, {});  // Releasing a connection cancels it.
    round_ = nullptr;
    next_round_at_ = SteadyTime::never();
    lock.unlock();
    return SteadyTime::never();
  }
  if (next_round_at_ == SteadyTime::never()) {
    round_time_ = first_search_delay;
    next_round_at_ = now + round_time_;
  }
  if (next_round_at_ <= now) {
    lock.unlock();
    begin_round(now);
    lock.lock();
  }
  for (auto& [link, query] : queries_) {
    if (query.connection == nullptr) dial(link, query);
  }
  return next_round_at_;
}

/// This function unlocks `mutex_` before it calls `look_up_records`. A transport may run the callback before
/// that call returns, and the callback locks `mutex_`.
void MemberSearch::begin_round(SteadyTime now) {
  const auto round = std::make_shared<Round>();
  std::unique_lock lock(mutex_);
  const Queries abandoned = std::exchange(queries_, {});
  const auto transports = transports_;
  round_ = round;
  round_time_ = std::min(2 * round_time_, search_round_max);
  next_round_at_ = now + round_time_;
  lock.unlock();
  if (transports.empty()) return;
  const auto members = config_.authenticator->known().all();
  for (const std::string& address : addresses_) {
    const auto is_linked = [&](const port::Server& member) {
      return member.address == address && config_.authenticator->known().is_connected(member.id);
    };
    if (std::ranges::any_of(members, is_linked)) continue;
    transport_for(transports, address)
        ->look_up_records(address, round,
                          [weak = weak_from_this(), address](std::vector<std::string> records) {
                            if (const auto self = weak.lock()) self->add_queries(address, std::move(records));
                          });
  }
}

void MemberSearch::add_queries(const std::string& address, std::vector<std::string> records) {
  if (records.empty()) records.emplace_back();
  const std::lock_guard lock(mutex_);
  if (round_ == nullptr || transports_.empty()) return;
  for (std::string& record : records) queries_.emplace(++last_link_, Query{address, std::move(record)});
  alarm_(config_.clock->steady());
}

/// The caller must hold `mutex_`. That is safe, because a transport never calls the handler from within
/// `dial`.
void MemberSearch::dial(std::uint64_t link, Query& query) {
  DialHandler::Config handler{
      .link = link,
      .hello = {.features = feature_exclusion, .cluster = config_.authenticator->rules().cluster},
      .identification = make_service_identification(config_.authenticator),
      .clock = config_.clock,
      .frame_bytes_max = welcome_bytes_max};
  query.connection =
      transport_for(transports_, query.address)
          ->dial(query.address, {.timeout = round_time_, .record = query.record, .accepts_any_host = true},
                 std::make_shared<DialHandler>(weak_from_this(), std::move(handler), *config_.protocol,
                                               *config_.entropy));
}

std::shared_ptr<port::Connection> MemberSearch::connection_of(std::uint64_t link) {
  const std::lock_guard lock(mutex_);
  const auto found = queries_.find(link);
  return found == queries_.end() ? nullptr : found->second.connection;
}

Error MemberSearch::on_greeting(std::uint64_t link, const port::Greeting& greeting) {
  const std::lock_guard lock(mutex_);
  if (const auto found = queries_.find(link); found != queries_.end()) found->second.peer = greeting.peer;
  return {};
}

void MemberSearch::on_welcome(std::uint64_t link, port::Welcome& welcome, SteadyTime) {
  const Query query = take(link);
  if (query.connection == nullptr) return;
  // Check the sender's certificate against its address in the welcome's list of members, or against the
  // service address. Skip the check for an exclusion (a welcome that says that this peer is not a member),
  // because it has no such list. That is acceptable, because an exclusion does not make this peer dial
  // anyone.
  if (!welcome.peers.empty() &&
      check_certified_service(query.connection->peer(), query.address, query.peer, welcome.peers) != errc::ok)
    return;
  const KnownPeers& known = config_.authenticator->known();
  const bool was_known = known.has(query.peer);
  config_.authenticator->learn_from(query.peer, welcome);
  if (!was_known && known.has(query.peer)) {
    config_.observer->log(LogLevel::info, fmt::format("learned the current members from peer {} through {}",
                                                      query.peer.value, query.address));
  }
  alarm_(config_.clock->steady());
}

Error MemberSearch::on_message(std::uint64_t, port::ProtocolMessage&) {
  return {errc::frame_invalid, "received a frame of an unexpected type"};
}

/// Failures are expected, and are not logged. A DNS record may lead to a dead host, to this peer itself, or
/// to a server that is not a member yet.
void MemberSearch::on_end(std::uint64_t link, const Error&) { take(link); }

/// Removes and returns the query. If the query has been abandoned, the result has no connection.
MemberSearch::Query MemberSearch::take(std::uint64_t link) {
  const std::lock_guard lock(mutex_);
  auto found = queries_.extract(link);
  return found ? std::move(found.mapped()) : Query();
}

void MemberSearch::close() {
  std::vector<std::shared_ptr<port::Transport>> transports;
  Queries abandoned;
  const std::lock_guard lock(mutex_);
  transports.swap(transports_);
  abandoned.swap(queries_);
  round_ = nullptr;
}

}  // namespace peerq::remote
