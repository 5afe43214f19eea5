#include "remote/server/server_connection.hpp"

#include <algorithm>
#include <utility>

#include "remote/client/calls.hpp"

namespace peerq::remote {

namespace {

/// A client says something in this time; its pings come more often.
constexpr auto silence_max = std::chrono::seconds(60);
/// While a frame takes long, the client's pings wait behind it: it hears something all the same.
constexpr auto ping_interval = std::chrono::seconds(10);
/// A peer takes one that it does not hear for gone much sooner.
constexpr auto peer_ping_interval = std::chrono::milliseconds(500);
/// Answers that wait for the client: beyond that nothing more is read, and no messages are sent.
constexpr std::size_t answers_unsent_max = 16 * 1024 * 1024;
/// Messages that wait for the client: what it may ask for at once (`OpenCalls`), and as much again, since
/// each of many receives gets its first message, however large.
constexpr std::size_t undelivered_bytes_max = 512 * 1024 * 1024;

void give_up(node::Service& service, std::shared_ptr<node::Request> target, bool may_ask_again) {
  auto cancel = std::make_shared<node::CancelRequest>();
  cancel->target = std::move(target);
  cancel->may_ask_again = may_ask_again;
  service.submit(std::move(cancel));
}

std::size_t granted_bytes(const node::Request& receive) {
  if (receive.error.code != errc::ok) return 0;  // its answer carries no messages
  std::size_t bytes = 0;
  for (const auto& grant : receive.reply.grants) bytes += grant.payload.bytes.size();
  return bytes;
}

}  // namespace

Server::ServerConnection::ServerConnection(std::shared_ptr<Server> server,
                                           std::shared_ptr<port::Connection> connection)
    : server_(std::move(server)),
      connection_(std::move(connection)),
      decoder_(config().protocol->make_decoder()),
      began_(config().service->clock().steady()),
      heard_ns_(began_.ns) {}

void Server::ServerConnection::on_open() { stage_ = Stage::hello; }

void Server::ServerConnection::on_frame(SharedBytes frame) {
  heard_ns_.store(config().service->clock().steady().ns, std::memory_order_relaxed);
  // Little is looked into before it is known who sends it.
  const bool known = stage_ == Stage::ready;
  auto decoded = !known              ? decoder_->decode_handshake(std::move(frame))
                 : peer_ != PeerId() ? decoder_->decode_from_peer(std::move(frame))
                                     : decoder_->decode(std::move(frame));
  if (!decoded) return refuse(std::move(decoded).error());
  frame_ = std::move(decoded->frame);
  std::visit([this](auto& message) { take(message); }, *decoded->message);
  frame_ = {};
  decoder_->release();
}

/// Both sides speak the highest version that both know.
void Server::ServerConnection::take(const port::Hello& hello) {
  if (stage_ != Stage::hello)
    return refuse(Error(errc::frame_invalid, "received a second hello on one connection"));
  if (hello.version_min > port::protocol_version_max || hello.version_max < port::protocol_version_min) {
    return refuse(Error(errc::version_mismatch, "the client speaks versions " +
                                                    std::to_string(hello.version_min) + " to " +
                                                    std::to_string(hello.version_max) + ", this server " +
                                                    std::to_string(port::protocol_version_min) + " to " +
                                                    std::to_string(port::protocol_version_max)));
  }
  guests_ = guests_of(hello);
  if (hello.cluster && !is_guest() && *hello.cluster != config().cluster)
    return turn_stranger_away(*hello.cluster);
  handshake_.hello = hello;
  port::Greeting& greeting = handshake_.greeting;
  greeting.version = std::min(hello.version_max, port::protocol_version_max);
  greeting.features = hello.features & port::feature_guarded_calls;
  greeting.cluster = is_guest() ? guests_->rules().cluster : config().cluster;
  greeting.peer = is_guest() ? guests_->rules().self : config().peer;
  config().entropy->fill(greeting.nonce);
  stage_ = Stage::login;
  send(greeting);
}

void Server::ServerConnection::take(const port::Login& login) {
  if (stage_ != Stage::login)
    return refuse(Error(errc::frame_invalid, "received a login before the hello or after another login"));
  if (login.method == port::LoginMethod::peer) return take_peer(login);
  const bool is_in_vain = !server_->takes_clients() && !server_->has_left();
  if (is_in_vain || is_guest()) return connection_->close();
  {
    const std::lock_guard lock(mutex_);
    user_ = login.user;
  }
  stage_ = Stage::identifying;
  config().authenticator->identify(
      handshake_, login, connection_->peer(),
      [self = shared_from_this()](const Result<PrincipalId>& who) { self->identified(who); });
}

void Server::ServerConnection::identified(const Result<PrincipalId>& principal) {
  if (!principal) return refuse(principal.error());
  principal_ = *principal;
  connection_->allow_frames(call_bytes_max);
  Stage expected = Stage::identifying;
  if (!stage_.compare_exchange_strong(expected, Stage::ready)) return;
  if (server_->has_left())
    return refuse(Error(errc::peer_rejected, "this server is no longer a member of the cluster"));
  if (!server_->takes_clients()) return connection_->close();
  send(port::Welcome{.principal = principal_, .now = config().service->clock().steady()});
}

void Server::ServerConnection::take(const port::Ping& ping) {
  if (stage_ != Stage::ready) return refuse(errc::auth_required);
  // One that only follows has nothing else to say, and would never learn that it has left.
  if (peer_ != PeerId() && !is_guest() && !is_member()) return;
  port::Pong pong{.number = ping.number, .now = config().service->clock().steady()};
  if (!is_peers()) {
    pong.has_no_leader = !config().service->reaches_leader();
    if (!pong.has_no_leader) pong.leader = config().service->leader();
  }
  send(pong);
}

CallContext Server::ServerConnection::context(PrincipalId principal) const {
  return {.codec = config().service->codec(),
          .calendar = config().service->calendar(),
          .sealer = *config().sealer,
          .principal = principal,
          .is_forwarded = peer_ != PeerId()};
}

void Server::ServerConnection::take(const port::Call& call) {
  if (stage_ != Stage::ready) return refuse(errc::auth_required);
  if (is_guest())
    return refuse(Error(errc::frame_invalid, "received a call from a peer that has not joined the cluster"));
  const bool is_peers = peer_ != PeerId();
  if (is_peers && !is_member()) return;
  if (is_peers && !call.principal)
    return refuse(Error(errc::frame_invalid, "a forwarded call names no user"));
  auto made = request_of(call, frame_, config().service->clock().steady(),
                         context(is_peers ? *call.principal : principal_));
  if (!made) return answer(call.number, std::move(made).error());
  const auto& request = *made;
  request->call_number = call.number;
  request->is_forwarded = is_peers;
  if (is_peers && node::OrderGate::concerns(*request)) request->way = way_;
  request->inline_done = true;
  request->on_done = [self = shared_from_this()](node::Request& ended) { self->finished(ended); };
  if (request->kind == node::Kind::send) request->wait_observer = shared_from_this();
  const bool waits =
      (request->kind == node::Kind::receive && call.wait_ms > 0) || request->kind == node::Kind::outcome;
  if (waits) request->source = {};  // nothing of it points there, and there may be many
  Error refused;
  {
    const std::lock_guard lock(mutex_);
    refused = calls_.add(request, waits);
  }
  if (refused.code == errc::limit_exceeded) return answer(call.number, std::move(refused));
  if (refused.code != errc::ok) return refuse(std::move(refused));
  config().service->submit(request);
  hold_back();
}

void Server::ServerConnection::take(const port::CancelCall& cancel) {
  std::shared_ptr<node::Request> target;
  {
    const std::lock_guard lock(mutex_);
    target = calls_.find(cancel.number);
  }
  if (target != nullptr) give_up(*config().service, std::move(target), cancel.may_ask_again);
}

void Server::ServerConnection::waits(std::uint64_t call_number, bool is_elsewhere) {
  {
    const std::lock_guard lock(mutex_);
    calls_.mark_waiting(call_number, is_elsewhere);
  }
  hold_back();
}

void Server::ServerConnection::finished(node::Request& request) {
  bool ended = false;
  bool is_slow = false;
  const bool is_receive = request.kind == node::Kind::receive;
  {
    const std::lock_guard lock(mutex_);
    auto call = calls_.remove(request.call_number);
    ended = ended_;
    if (is_receive && !ended) {
      undelivered_bytes_ += granted_bytes(*call);
      is_slow = undelivered_bytes_ > undelivered_bytes_max;
      deliveries_.push_back(std::move(call));
    }
  }
  if (is_slow) return drop({errc::slow_consumer, "the client is not reading the messages that it requested"});
  if (is_receive && ended) return give_back(static_cast<const node::ReceiveRequest&>(request));
  if (is_receive) deliver();
  if (!is_receive && !ended) send(answer_of(request, request.call_number, context(request.origin.principal)));
  hold_back();
}

/// Messages go out one receive after the other, as the client takes them: all that it has asked for may be
/// more than a connection holds. Whoever finds nobody sending sends for all.
void Server::ServerConnection::deliver() {
  std::unique_lock lock(mutex_);
  if (delivering_) return;
  while (!deliveries_.empty() && connection_->unsent_bytes() <= answers_unsent_max) {
    const auto request = std::move(deliveries_.front());
    deliveries_.pop_front();
    undelivered_bytes_ -= granted_bytes(*request);
    delivering_ = true;
    lock.unlock();
    send(answer_of(*request, request->call_number, context(request->origin.principal)));
    lock.lock();
    delivering_ = false;
  }
}

void Server::ServerConnection::answer(std::uint64_t number, Error error) {
  port::Answer answer;
  answer.number = number;
  answer.error = std::move(error);
  send(answer);
}

void Server::ServerConnection::send(const port::ProtocolMessage& message) {
  // When the connection has ended, its end tells.
  (void)connection_->send(config().protocol->encode(message));
}

/// The client is told why, then the connection ends. Before it is known who it is, it is told no more than
/// the error's name, but for the versions, which help nobody but who has the wrong one.
void Server::ServerConnection::refuse(Error error) {
  const Stage before = stage_.exchange(Stage::refused);
  if (before == Stage::refused) return;
  note(before, error);
  if (before != Stage::ready && error.code != errc::version_mismatch) error.detail.clear();
  send(port::Refusal{std::move(error)});
  connection_->close();
}

/// Who does not listen is told nothing.
void Server::ServerConnection::drop(const Error& why) {
  const Stage before = stage_.exchange(Stage::refused);
  if (before != Stage::refused) note(before, why);
  connection_->cancel();
}

/// Where it comes from is known when the connection is open; before, the error says it.
void Server::ServerConnection::note(Stage stage, const Error& why) {
  std::string user;
  {
    const std::lock_guard lock(mutex_);
    user = user_;
  }
  const std::string address = stage == Stage::connecting ? "" : connection_->peer().address;
  server_->refusals_.record(address, user, why);
}

/// Nobody takes what this receive was granted: back to the queue, uncounted (S23).
void Server::ServerConnection::give_back(const node::ReceiveRequest& request) {
  if (request.erase || request.error.code != errc::ok || node::is_repeatable(request)) return;
  const auto& grants = request.reply.grants;
  std::vector<port::LeaseProof> proofs;
  for (std::size_t i = 0; i < grants.size(); ++i) proofs.push_back({request.epoch_of(i), request.seal_of(i)});
  node::Service& service = *config().service;
  for (auto& release : releases_of(grants, proofs, request.shard, service.clock().steady()))
    service.submit(std::move(release));
}

/// A client that asks for more than it takes is not heard until it has caught up. All under the lock: whoever
/// finds room must come after the one who found none, or nobody would resume.
void Server::ServerConnection::hold_back() {
  const std::lock_guard lock(mutex_);
  const bool takes_little = connection_->unsent_bytes() > answers_unsent_max;
  if (holding_) {
    if (takes_little || !calls_.has_drained()) return;
    holding_ = false;
    connection_->resume_reading();
  } else if (!ended_ && (takes_little || calls_.is_overloaded())) {
    holding_ = true;
    connection_->pause_reading();
  }
}

void Server::ServerConnection::on_writable() {
  deliver();
  hold_back();
}

/// A client lives that says something or takes what it is sent. One that is not heard because the node has
/// much to do for it is not silent; it hears a ping now and then, as its own are not answered.
void Server::ServerConnection::look(SteadyTime now, std::chrono::nanoseconds login_max) {
  const SteadyTime heard{heard_ns_.load(std::memory_order_relaxed)};
  const std::uint64_t received = connection_->received_bytes();
  const std::size_t unsent = connection_->unsent_bytes();
  bool holding = false;
  {
    const std::lock_guard lock(mutex_);
    holding = holding_;
  }
  const bool is_unheard = holding && unsent <= answers_unsent_max;
  if (received != received_bytes_ || unsent < unsent_bytes_ || is_unheard) alive_ = now;
  received_bytes_ = received;
  unsent_bytes_ = unsent;
  const Stage stage = stage_;
  if (is_at_the_door(stage) && began_ + login_max <= now)
    return drop({errc::timeout, "the client did not log in within the time limit"});
  if (std::max(heard, alive_) + silence_max <= now)
    return drop({errc::timeout, "the client was silent for a minute"});
  if (stage != Stage::ready || alive_ != now) return;
  const std::chrono::nanoseconds interval = peer_ == PeerId() ? ping_interval : peer_ping_interval;
  if (heard + interval > now || pinged_ + interval > now) return;
  pinged_ = now;
  send(port::Ping());
}

/// Whoever waits for a message, an outcome or room has gone. A client that comes back asks again: it must not
/// stand in line twice.
void Server::ServerConnection::on_end(const Error& why) {
  std::vector<std::shared_ptr<node::Request>> waiting;
  std::deque<std::shared_ptr<node::Request>> undelivered;
  {
    const std::lock_guard lock(mutex_);
    ended_ = true;
    waiting = calls_.to_cancel_on_disconnect();
    undelivered.swap(deliveries_);
    undelivered_bytes_ = 0;
  }
  // The youngest first: who waits behind others for room in a queue does not overtake them now (S61).
  std::reverse(waiting.begin(), waiting.end());
  for (auto& request : waiting) {
    const bool may_ask_again = node::is_repeatable(*request);
    give_up(*config().service, std::move(request), may_ask_again);
  }
  for (const auto& request : undelivered) give_back(static_cast<const node::ReceiveRequest&>(*request));
  const Stage stage = stage_.exchange(Stage::refused);
  const bool is_usual = why.code == errc::closed || (stage == Stage::ready && why.code == errc::unreachable);
  if (stage != Stage::refused && !is_usual) note(stage, why);
  server_->remove(*this);
}

}  // namespace peerq::remote
