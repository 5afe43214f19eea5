#include "remote/client/connection_manager.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "peerq/base/assert.hpp"
#include "remote/forwarding.hpp"
#include "remote/peer/known_peers.hpp"

namespace peerq::remote {

namespace {

using ConnectorStage = Connector::Stage;

constexpr Milliseconds idle_ping_interval{3'000};
/// The ping interval while only long polls are pending. It is longer than `busy_ping_interval`, because
/// consumers always have a long poll open, and a server may have thousands of consumers.
constexpr Milliseconds long_poll_ping_interval{1'000};
constexpr Milliseconds busy_ping_interval{250};
/// The longest round-trip time of a fast network. A slower network is likely to be a mobile or satellite
/// link, on which the client saves traffic (`favours_speed`).
constexpr Milliseconds fast_round_trip_max{100};
/// An idle client delays its dials more and more (`Slowdown`). The delay normally stops growing at the
/// client's keep-alive interval. While the server refuses the client's logins, the delay may grow beyond that
/// interval, up to this time, because each refused login costs a whole handshake.
constexpr Milliseconds refused_delay_max{115'000};
constexpr Milliseconds dormant_after{60'000};

/// On a fast network, a server that is silent for this long is considered dead. The limit is well below a
/// call's default timeout of 30 s, so that another server has time to answer the call. It must exceed 10 s,
/// because a healthy server may send nothing for that long while it is receiving a large frame.
constexpr std::chrono::seconds server_silence_max{15};
/// The limit on silence before the login has succeeded. It must exceed 5 s, because a dial may take that
/// long, and so may a login, even at an idle server. The limit is multiplied by `Connector::patience`.
constexpr std::chrono::seconds login_silence_max{6};
/// The limit on silence for an old connection that is being reused (`SpareLinks`). It is short, because a
/// network partition may have interrupted the connection, and a new dial is then much faster than waiting for
/// TCP to retransmit.
constexpr std::chrono::seconds spare_silence_max{1};

bool needs_leader(const PendingCall& call) {
  if (call.is_abandoned) return false;
  const node::Request& request = *call.request;
  const bool is_replicated = node::shard_for_caller(request) <= data_shard;
  return is_replicated && !request.stale_ok && !node::asks<node::ReadCluster>(request) &&
         !node::is_for_monitor(request);
}

bool expects_prompt_answer(const PendingCall& call) { return !call.is_long_poll(); }

/// Returns when the ping that `pong` answers was sent. The client uses the time of sending as a ping's
/// number.
SteadyTime ping_time(const port::Pong& pong) { return {static_cast<std::int64_t>(pong.number)}; }

void add_time_sample(ClientLink& link, const port::Pong& pong, SteadyTime now) {
  link.server_time.add_sample(ping_time(pong), now, pong.now);
}

}  // namespace

ConnectionManager::ConnectionManager(const ClientConfig& config, const port::Clock& clock, ClientTimer& timer,
                                     std::minstd_rand& random, CallDispatcher& dispatcher,
                                     Connector::Dial dial)
    : forwards_(config.forwards),
      dials_on_demand_(config.spread_shard != ShardId()),
      is_local_(config.directory != nullptr),
      known_peers_(config.known_peers),
      clock_(clock),
      timer_(timer),
      random_(random),
      dispatcher_(dispatcher),
      connector_(config.addresses, config.forwards, std::move(dial), random, is_local_),
      keep_alive_(config.keep_alive),
      locator_(random),
      follows_leader_(!config.forwards && !is_local_) {}

ClientLink* ConnectionManager::find(std::uint64_t id) noexcept {
  if (id == connector_.link().id) return &connector_.link();
  if (ClientLink* const spare = connector_.spares().find_unfinished(id)) return spare;
  return id == locator_.link().id ? &locator_.link() : search_.find(id);
}

Error ConnectionManager::timeout_error() const {
  if (connector_.is_ready()) return {errc::timeout, "the server did not answer in time"};
  const Error& last = connector_.last_error();
  if (last.code == errc::ok) return {errc::unreachable, "no server answered in time"};
  return last.code == errc::unreachable ? last : Error(errc::unreachable, last.text());
}

void ConnectionManager::connect() {
  health_.dialled(clock_.steady());
  if (!is_local_) keep_alive_.date_change(clock_.steady());
  has_new_long_poll_ = false;
  connector_.dial_next();
  timer_.fire_by(std::min(silent_at(), search_at()));
}

std::shared_ptr<port::Connection> ConnectionManager::redirect(std::vector<std::string> addresses,
                                                              node::Done& done) {
  dispatcher_.backoff().unpause();
  // If the current link works and leads to one of the new addresses, keep it, because a new link would have
  // to resend the pending calls. This case is common: a forwarding peer often connects to the new leader
  // before it learns who has won the election. A former leader may also be elected again.
  const ClientLink& link = connector_.link();
  const bool stays = link.id != 0 && std::ranges::contains(addresses, link.address) &&
                     health_.works_both_ways(clock_.steady());
  if (!stays) {
    // Abandon the dials in progress. A network partition may just have ended, and a new dial is then faster
    // than waiting for TCP to retransmit an old one.
    connector_.spares().abandon_unfinished(clock_.steady());
    timer_.fire_by(connector_.spares().next_deadline());
    return start_over(std::move(addresses), done);
  }
  connector_.set_addresses(std::move(addresses));
  timer_.fire_by(std::min(dispatcher_.next_deadline(), next_deadline()));
  return nullptr;
}

std::shared_ptr<port::Connection> ConnectionManager::start_over(std::vector<std::string> addresses,
                                                                node::Done& done) {
  const SteadyTime now = clock_.steady();
  // Keep the link open for later reuse (`SpareLinks`) only if it has no calls in flight. Calls in flight are
  // about to be resent, so the server must cancel them, and it does that only when the connection ends.
  const bool keeps_link = is_link_reusable() && !has_calls_in_flight() && health_.works_both_ways(now);
  ClientLink link = connector_.link();
  auto previous = connector_.reset(std::move(addresses));
  if (keeps_link) {
    previous = connector_.spares().keep(std::move(link), now);
    timer_.fire_by(connector_.spares().next_deadline());
  }
  dispatcher_.requeue_all(done);
  if (!connector_.addresses().empty() && wants_link()) connect();
  return previous;
}

std::shared_ptr<port::Connection> ConnectionManager::leave_unfinished(ClientLink link, SteadyTime now) {
  if (!forwards_) return std::move(link.connection);
  auto unwanted = connector_.spares().keep_unfinished(std::move(link), now);
  timer_.fire_by(connector_.spares().next_deadline());
  return unwanted;
}

Connections ConnectionManager::stop_search(SteadyTime now) {
  Connections unwanted;
  for (const ClientLink& probe : search_.stop())
    unwanted.push_back(probe.is_logged_in ? probe.connection : leave_unfinished(probe, now));
  std::erase(unwanted, nullptr);
  return unwanted;
}

bool ConnectionManager::is_link_reusable() const {
  const ClientLink& link = connector_.link();
  const bool is_logged_in = connector_.is_ready() || (link.id != 0 && link.is_logged_in);
  return forwards_ && is_logged_in;
}

bool ConnectionManager::has_calls_in_flight() const {
  return dispatcher_.calls().any_of([](const PendingCall& call) { return call.sent; });
}

void ConnectionManager::connect_if_idle() {
  if (connector_.stage() != ConnectorStage::waiting || connector_.addresses().empty()) return;
  const SteadyTime at = connector_.dial_at();
  if (at != SteadyTime::never() && at > clock_.steady()) return timer_.fire_by(at);
  // Reset the health, so that the time in which the client did not dial does not count as silence of the
  // server.
  if (!search_.is_running()) health_ = {};
  connect();
}

std::shared_ptr<port::Connection> ConnectionManager::stop_following_leader() noexcept {
  follows_leader_ = false;
  return locator_.cancel();
}

Connections ConnectionManager::close() {
  Connections all{connector_.close()};
  for (ClientLink& probe : search_.stop()) all.push_back(std::move(probe.connection));
  all.push_back(locator_.cancel());
  connector_.spares().expire(SteadyTime::never(), all);
  return all;
}

void ConnectionManager::on_call_added() {
  if (dials_on_demand_ && !connector_.is_ready()) connect_if_idle();
  const bool is_first = keep_alive_.note_change();
  if (is_first && search_.is_running()) search_.set_pace(health_.progress().round_trip(), {});
  if (is_first) timer_.fire_by(next_deadline());
  if (is_local_) return;
  if (connector_.is_ready()) timer_.fire_by(health_.pinged_at() + ping_interval(true));
  const bool may_search = !connector_.is_ready() || health_.leaderless_since() != SteadyTime::never();
  if (may_search && !search_.is_running()) timer_.fire_by(search_at());
}

void ConnectionManager::on_long_poll_added(SteadyTime wait_until) {
  if (is_local_ || watches_server()) return on_call_added();
  const SteadyTime now = clock_.steady();
  if (wait_until <= now) return on_call_added();
  if (!connector_.is_ready() || health_.leaderless_since() != SteadyTime::never()) {
    has_new_long_poll_ = true;
    return timer_.fire_by(next_deadline());
  }
  if (health_.progress().progress_at() + idle_ping_interval < now) return on_call_added();
  timer_.fire_by(wait_until + idle_ping_interval);
}

void ConnectionManager::on_open(std::uint64_t id) {
  if (ClientLink* const link = find(id)) link->opened_at = clock_.steady();
  if (id == connector_.link().id) health_.received(clock_.steady());
}

/// Handles a ping from the server. A server pings its idle clients when it loses its leader, but the ping
/// does not say so. Only the server's pongs say whether it has a leader. A client with pending calls
/// therefore soon sends a ping of its own, to get such a pong.
void ConnectionManager::on_ping(std::uint64_t id) {
  if (id != connector_.link().id) return;
  health_.received(clock_.steady());
  if (dispatcher_.calls().empty()) return;
  keep_alive_.note_change();
  timer_.fire_by(ping_at());
}

ConnectionManager::GreetingResult ConnectionManager::on_greeting(std::uint64_t id,
                                                                 const port::Greeting& greeting) {
  ClientLink* const link = find(id);
  if (link == nullptr) return GreetingResult::accepted;
  link->features = greeting.features;
  link->peer = greeting.peer;
  const SteadyTime now = clock_.steady();
  link->greeting_time = now - std::min(link->opened_at, now);
  const ClusterId known = connector_.link().cluster;
  const bool is_other_cluster = known != ClusterId() && greeting.cluster != known;
  if (link == &connector_.link()) {
    health_.received(now);
    if (greeting.cluster == ClusterId()) return GreetingResult::accepted;  // The peer is still bootstrapping.
    link->cluster = greeting.cluster;
    return is_other_cluster ? GreetingResult::cluster_changed : GreetingResult::accepted;
  }
  link->cluster = greeting.cluster;
  if (search_.find(id) != nullptr) {
    // This link is a probe of the search for another server. End it if it has reached the current server at
    // the same address, because a second login there would gain nothing. That happens if the address has no
    // load balancer, or if the load balancer chose the same peer again.
    const ClientLink& current = connector_.link();
    if (connector_.is_ready() && link->address == current.address && link->peer == current.peer)
      return GreetingResult::unexpected;
    search_.greeted(id, now);
  }
  const bool is_expected = link != &locator_.link()
                               ? !is_other_cluster
                               : greeting.cluster == known && greeting.peer == locator_.leader();
  return is_expected ? GreetingResult::accepted : GreetingResult::unexpected;
}

void ConnectionManager::on_welcome(std::uint64_t id, const port::Welcome& welcome, SteadyTime login_sent_at,
                                   ClientEffects& effects) {
  ClientLink* const link = find(id);
  const bool is_current = link == &connector_.link();
  if (link == nullptr || (is_current && connector_.is_ready())) return;
  const SteadyTime now = clock_.steady();
  link->principal = welcome.principal;
  // `greeting_time` serves as an estimate of the round trip. Use the login's response time instead if that is
  // shorter, so that a server that was paused before its greeting is not mistaken for a distant server.
  link->greeting_time = std::min(link->greeting_time, now - login_sent_at);
  link->server_time = {};  // The previous connection may have led to another server.
  if (is_local_) link->server_time.assume_same_clock();
  link->server_time.add_sample(login_sent_at, now, welcome.now);
  if (is_current) {
    become_ready(now);
    effects.ends_first_connect = effects.flushes = true;
    if (is_local_) effects.made_progress = true;
    return;
  }
  // Use the new link only if its server has logged the client in as the same user as before. As a different
  // user, the client would have different rights.
  const bool is_same_user = !has_logged_in_ || welcome.principal == principal();
  if (link == &locator_.link()) {
    locator_.logged_in(is_same_user, now);
    if (is_same_user) dispatcher_.recall_long_polls();
    effects.flushes = true;
  } else if (SpareLinks& spares = connector_.spares(); spares.find_unfinished(id) != nullptr) {
    ClientLink spare = *link;
    auto connection = spares.remove(id);
    if (is_same_user) connection = spares.keep(std::move(spare), now);
    effects.cancel.push_back(std::move(connection));
  } else if (is_same_user) {
    search_.logged_in(id, now);
  } else {
    return end_probe(id, true, effects);
  }
  timer_.fire_by(now);
}

/// Records that the current link has logged in.
void ConnectionManager::become_ready(SteadyTime now) {
  connector_.logged_in();
  health_.connected(now, connector_.link().greeting_time);
  keep_alive_.connected(now);
  is_first_connect_ = false;
  has_logged_in_ = true;
  principal_.store(connector_.link().principal.value, std::memory_order_relaxed);
  timer_.fire_by(search_.is_running() ? now : ping_at());
}

/// Makes `next` the current link, and requeues the pending calls for it. Returns the previous connection.
std::shared_ptr<port::Connection> ConnectionManager::move_to(ClientLink next, SteadyTime now,
                                                             node::Done& done) {
  const bool is_unfinished = connector_.is_unfinished();
  ClientLink link = connector_.link();
  auto previous = connector_.replace(std::move(next));
  if (is_unfinished) previous = leave_unfinished(std::move(link), now);
  become_ready(now);
  dispatcher_.requeue_all(done);
  return previous;
}

void ConnectionManager::on_pong(std::uint64_t id, const port::Pong& pong, ClientEffects& effects) {
  const SteadyTime now = clock_.steady();
  if (ClientLink* const probe = search_.find(id)) return on_probe_pong(*probe, pong, now, effects);
  ClientLink& link = connector_.link();
  if (id != link.id) return;
  health_.ping_answered(ping_time(pong), now);
  const bool had_leader = health_.leaderless_since() == SteadyTime::never();
  const bool may_move = follows_leader_ && !dispatcher_.only_monitors();
  if ((had_leader && pong.has_no_leader && !is_local_) || (may_move && locator_.is_news(pong)))
    keep_alive_.note_change();
  if (pong.keep_alive_ms != 0) keep_alive_.grant(Milliseconds(pong.keep_alive_ms));
  health_.reported(!pong.has_no_leader, now);
  add_time_sample(link, pong, now);
  if (connector_.is_ready()) {
    connector_.answered();
  } else if (link.is_logged_in) {  // The spare link is alive.
    become_ready(now);
    effects.flushes = true;
  }
  if (may_move && connector_.is_ready() &&
      locator_.on_pong(pong, dispatcher_.calls(), connector_.addresses(), link.address, now)) {
    connector_.dial(locator_.link());
    timer_.fire_by(locator_.deadline());
  }
  timer_.fire_by(std::min(search_at(), ping_at()));
}

void ConnectionManager::on_probe_pong(ClientLink& probe, const port::Pong& pong, SteadyTime now,
                                      ClientEffects& effects) {
  if (!probe.is_logged_in) return;
  // If the probe has reached the same leaderless peer as the current link, the probe's address may be a load
  // balancer. End the probe, because a new dial there may reach a different peer.
  const bool is_same_peer = probe.peer != PeerId() && probe.peer == connector_.link().peer;
  if (pong.has_no_leader && is_same_peer && connector_.is_ready()) return end_probe(probe.id, false, effects);
  if (pong.has_no_leader || now < search_at()) {
    effects.cancel.push_back(search_.declined(probe.id, now));
    return timer_.fire_by(search_.next_poll());
  }
  add_time_sample(probe, pong, now);
  auto previous = move_to(std::move(probe), now, effects.done);
  health_.moved();
  effects.cancel = stop_search(now);
  effects.cancel.push_back(std::move(previous));
  effects.cancel.push_back(locator_.cancel());
  effects.ends_first_connect = effects.made_progress = effects.flushes = true;
}

void ConnectionManager::on_answer() {
  const SteadyTime now = clock_.steady();
  health_.received(now);
  health_.call_answered();
  connector_.answered();
  if (locator_.holds_calls()) timer_.fire_by(now);  // This may have been the last call in flight.
}

void ConnectionManager::on_end(std::uint64_t id, const Error& why, ClientEffects& effects) {
  if (id == locator_.link().id) {
    effects.cancel.push_back(locator_.fail());
    effects.flushes = true;
    return;
  }
  if (search_.find(id) != nullptr) return end_probe(id, is_refusal(why.code), effects);
  if (id != connector_.link().id) return effects.cancel.push_back(connector_.spares().remove(id));
  const bool was_ready = connector_.is_ready();
  effects.cancel = {connector_.lost(why, clock_.steady()), locator_.cancel()};
  if (was_ready) {
    dispatcher_.requeue_all(effects.done);
    if (!is_local_) keep_alive_.note_change();
  }
  if (connector_.is_refused() && !forwards_) dispatcher_.fail_all(connector_.last_error(), effects.done);
  timer_.fire_by(dial_at());
  if (connector_.has_tried_all()) is_first_connect_ = false;
  effects.ends_first_connect = connector_.has_tried_all();
  effects.made_progress = true;
}

void ConnectionManager::end_probe(std::uint64_t id, bool was_refused, ClientEffects& effects) {
  effects.cancel.push_back(search_.ended(id, was_refused, clock_.steady()));
  timer_.fire_by(search_.next_poll());
}

std::shared_ptr<port::Connection> ConnectionManager::maybe_switch(SteadyTime now, node::Done& done) {
  if (dispatcher_.backoff().restart_at() <= now) {
    if (is_link_reusable() && has_calls_in_flight() && dispatcher_.backoff().postpone_restart(now))
      return nullptr;
    // The current server has refused the calls, so move its address to the end of the list.
    std::vector<std::string> addresses = connector_.addresses();
    const auto refused = std::ranges::find(addresses, connector_.link().address);
    if (refused != addresses.end()) std::ranges::rotate(addresses, std::next(refused));
    return start_over(std::move(addresses), done);
  }
  auto leader = locator_.poll(dispatcher_.calls(), now);
  if (!leader) return nullptr;
  return leader->is_logged_in ? move_to(std::move(*leader), now, done) : std::move(leader->connection);
}

ConnectionManager::Actions ConnectionManager::poll(SteadyTime now) {
  if (connector_.stage() == ConnectorStage::waiting && dial_at() <= now) connect();
  const ClientLink& link = connector_.link();
  // Read the connection's traffic counters only when they are needed, because reading them takes system
  // calls, and the timer of a busy client fires often.
  const bool is_sample_due = std::min({sample_at(), ping_at(), silent_at(), health_.stalls_at(false)}) <= now;
  if (link.connection != nullptr && is_sample_due) health_.sample(LinkSample::of(*link.connection), now);
  Actions actions = poll_search(now);
  connector_.spares().expire(now, actions.cancel);
  if (ping_at() <= now) {
    health_.pinged(now);
    keep_alive_.date_change(now);
    const bool may_slow_down = !forwards_ && !is_local_ && (dispatcher_.calls().empty() || !watches_server());
    if (may_slow_down && keep_alive_.needs_grant(now)) {
      link.connection->expect_idle(keep_alive_.wanted());
      actions.keep_alive_ms = static_cast<std::uint32_t>(keep_alive_.wanted().count());
    }
    actions.ping.push_back(link.id);
  }
  if (silent_at() <= now || has_outlived_partition()) actions.silent_link = link.id;
  return actions;
}

/// Starts, continues or stops the search.
ConnectionManager::Actions ConnectionManager::poll_search(SteadyTime now) {
  if (now < search_at()) return {.cancel = stop_search(now), .ping = {}};
  if (!search_.is_running()) {
    // Probe the other addresses, starting at a random one, so that clients that lose the same server do not
    // all move to the same new server. If the client is not logged in, probe the current address too, because
    // a fresh dial may succeed sooner than the dial that is in progress.
    std::vector<std::string> others = connector_.addresses();
    std::erase(others, connector_.link().address);
    // A forwarding peer does not start at random, because its list is ordered so that the replica that
    // refused it most recently comes last.
    if (!forwards_ && !others.empty())
      std::rotate(others.begin(), others.begin() + random_() % others.size(), others.end());
    if (!connector_.is_ready()) others.push_back(connector_.link().address);
    search_.start(others, forwards_, now);
    if (others.empty()) search_.add_current(connector_.link().address, health_.leaderless_since(), now);
    PEERQ_ASSERT(search_.is_running());
  }
  search_.set_pace(health_.progress().round_trip(), dial_slowdown());
  ServerSearch::Actions actions = search_.poll(now);
  if (ClientLink* const probe = actions.dial) {
    connector_.dial(*probe);
    if (probe->is_logged_in) search_.logged_in(probe->id, now);
  }
  return {.cancel = std::move(actions.cancel), .ping = std::move(actions.ping)};
}

SteadyTime ConnectionManager::next_deadline() const {
  const bool is_waiting = connector_.stage() == ConnectorStage::waiting;
  return std::min({locator_.deadline(), ping_at(), search_.is_running() ? search_.next_poll() : search_at(),
                   is_waiting ? dial_at() : silent_at(), sample_at(), connector_.spares().next_deadline()});
}

/// Returns the time at which the client starts to search for another server, or `never` if it has no reason
/// to search.
SteadyTime ConnectionManager::search_at() const {
  const CallTable& calls = dispatcher_.calls();
  if (calls.empty() && !is_first_connect_) return SteadyTime::never();
  if (health_.stalls_at(true) == SteadyTime::never()) return SteadyTime::never();
  if (connector_.has_other_address()) return health_.stalls_at(calls.any_of(needs_leader));
  const bool may_be_balanced = !forwards_ && !is_local_ && connector_.is_ready();
  return may_be_balanced && calls.any_of(needs_leader) ? health_.lacks_leader_at() : SteadyTime::never();
}

/// Returns whether a quick recovery from a failed connection is more important than saving traffic.
bool ConnectionManager::favours_speed() const noexcept {
  return forwards_ || is_local_ ||
         (keep_alive_.is_automatic() && health_.progress().fastest_exchange() <= fast_round_trip_max);
}

/// Returns whether the client keeps pinging frequently while calls are pending. That is worthwhile only if it
/// could fail over to another server.
bool ConnectionManager::watches_server() const {
  const bool is_lone = (connector_.link().features & feature_lone_server) != 0;
  return favours_speed() && (!is_lone || connector_.has_other_address());
}

bool ConnectionManager::is_dormant() const {
  return connector_.is_ready() && !is_local_ && !watches_server() &&
         health_.leaderless_since() == SteadyTime::never() &&
         keep_alive_.unchanged_since() + dormant_after <= health_.progress().progress_at();
}

Slowdown ConnectionManager::dial_slowdown() const {
  const bool is_urgent = favours_speed() && !dispatcher_.calls().empty();
  if (forwards_ || is_local_ || is_first_connect_ || is_urgent) return {};
  Milliseconds delay_max = keep_alive_.wanted();
  if (connector_.last_error() != errc::unreachable && connector_.last_error() != errc::timeout)
    delay_max = std::max(delay_max, refused_delay_max);
  // The delay normally grows with the time since the client's last activity, such as a new call. But while
  // the server refuses the logins, an application may keep making calls that fail at once, and the dials
  // would never slow down. In that case use the time since the last successful login instead.
  if (connector_.is_refused() && dispatcher_.calls().empty() && !keep_alive_.has_changed())
    return {keep_alive_.connected_at(), delay_max};
  return {keep_alive_.unchanged_since(), delay_max};
}

/// Returns when to dial next. The result is meaningful only in the waiting stage.
SteadyTime ConnectionManager::dial_at() const {
  if (!wants_link()) return SteadyTime::never();
  return has_new_long_poll_ ? connector_.dial_at() : dial_slowdown()(connector_.dial_at());
}

/// Returns the ping interval while calls are pending, before any slowdown. `is_busy` means that at least one
/// of the calls is not a long poll. Frequent pings detect a stall early. That helps a client that has another
/// address to move to. It also helps a forwarding peer, which tells its own clients when the leader is
/// stalled.
std::chrono::nanoseconds ConnectionManager::ping_interval(bool is_busy) const {
  std::chrono::nanoseconds interval = long_poll_ping_interval;
  if (forwards_ || connector_.has_other_address()) {
    if (is_busy) interval = busy_ping_interval;
  } else if (is_local_ || (connector_.link().features & feature_lone_server) != 0) {
    interval = idle_ping_interval;
  }
  return std::max(interval, health_.sample_interval());
}

/// Returns when to send the next ping. The client of a shared directory pings only after a call, and only to
/// improve its estimate of the server's clock.
SteadyTime ConnectionManager::ping_at() const {
  if (!connector_.is_ready() || (is_local_ && !keep_alive_.has_changed())) return SteadyTime::never();
  const CallTable& calls = dispatcher_.calls();
  const bool is_busy = calls.any_of(expects_prompt_answer);
  SteadyTime at = health_.pinged_at() + (calls.empty() ? idle_ping_interval : ping_interval(is_busy));
  const bool slows_down = !forwards_ && !keep_alive_.has_changed() && (calls.empty() || !watches_server());
  if (slows_down && (is_busy || health_.leaderless_since() != SteadyTime::never())) {
    at = Slowdown{keep_alive_.unchanged_since(), keep_alive_.wanted()}(at);
  } else if (slows_down) {
    at = std::max(at, idle_ping_at());
  }
  return std::min(at, health_.pinged_at() + keep_alive_.interval_max());
}

/// Returns when an idle client sends its next ping. The interval doubles with each ping: if the client pings
/// when the connection is 10 s old, it pings again when the connection is 20 s and 40 s old. An occasional
/// call does not reset the interval. The client pings earlier if the answer to a receive is overdue.
SteadyTime ConnectionManager::idle_ping_at() const {
  const SteadyTime last = health_.pinged_at();
  SteadyTime at = last + (last - keep_alive_.connected_at());
  dispatcher_.calls().for_each([&](const PendingCall& call) {
    const auto* receive = call.request->as<node::ReceiveRequest>();
    if (receive == nullptr) return;
    const SteadyTime overdue_at = receive->wait_until + idle_ping_interval + health_.progress().round_trip();
    if (overdue_at > last) at = std::min(at, overdue_at);
  });
  return at;
}

SteadyTime ConnectionManager::sample_at() const {
  const ProgressMonitor& progress = health_.progress();
  if (!progress.owes_answer() || is_local_ || connector_.link().connection == nullptr)
    return SteadyTime::never();
  // Without pending calls, a stall delays nobody, so sample less often.
  if (dispatcher_.calls().empty()) return progress.sampled_at() + idle_ping_interval;
  return progress.sampled_at() + health_.sample_interval();
}

/// Returns the time at which the client gives up the current link, unless the link makes progress before
/// then.
SteadyTime ConnectionManager::silent_at() const {
  const ProgressMonitor& progress = health_.progress();
  if (!connector_.is_ready()) {
    const auto time =
        connector_.link().is_logged_in ? spare_silence_max : login_silence_max * connector_.patience();
    return progress.progress_at() + os::give_up_time(time, progress.round_trip());
  }
  if (is_local_) return SteadyTime::never();
  // An idle client pings rarely, and the server has no reason to send anything between pings. Therefore count
  // at most `idle_ping_interval` of the silence that came before the unanswered ping.
  const auto time = os::give_up_time(server_silence_max, progress.round_trip());
  return std::max(progress.progress_at() + time, progress.asked_at() + (time - idle_ping_interval));
}

/// Returns whether the current link is still stalled although the network works again. The evidence is that
/// this peer's Raft connection (`PeerLink`) to the same server has reconnected since the stall began. The
/// link is then only waiting for a TCP retransmission, so a new connection is faster.
bool ConnectionManager::has_outlived_partition() const {
  const SteadyTime since = health_.suspect_since();
  if (known_peers_ == nullptr || !connector_.is_ready() || since == SteadyTime::never()) return false;
  return known_peers_->has_connected_after(connector_.link().address, since);
}

}  // namespace peerq::remote
