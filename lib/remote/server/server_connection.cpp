#include "remote/server/server_connection.hpp"

#include <algorithm>
#include <string>
#include <utility>
#include <variant>

#include "remote/forwarding.hpp"
#include "remote/frame_limits.hpp"

namespace peerq::remote {

namespace {

/// The intervals for `IdleMonitor::take_ping`. Peers give up on a silent connection much sooner than clients
/// do.
constexpr auto client_ping_interval = std::chrono::seconds(10);
constexpr auto peer_ping_interval = std::chrono::milliseconds(500);
/// A pong normally names the leader, so that the client can reconnect to that peer. But a client that has
/// negotiated a long interval between its pings wants to save traffic, and gains nothing by reconnecting
/// while it is idle. Once such a client has sent this many pings without a call, the pongs omit the leader's
/// address.
constexpr std::uint64_t idle_pings_with_leader = 3;

}  // namespace

ServerConnection::ServerConnection(std::shared_ptr<ServerContext> context,
                                   std::shared_ptr<port::Connection> connection, OnEnd on_end)
    : on_end_(std::move(on_end)),
      channel_(std::make_shared<ServerChannel>(std::move(context), std::move(connection))),
      calls_(std::make_shared<CallHandler>(channel_)),
      decoder_(channel_->config().protocol->make_decoder()),
      accepted_at_(channel_->now()),
      peer_(channel_),
      idle_(accepted_at_) {}

void ServerConnection::on_burst_begin() {
  is_in_burst_ = true;
  idle_.on_frame(channel_->now());
}

void ServerConnection::on_burst_end() {
  is_in_burst_ = false;
  submit_received();
}

void ServerConnection::submit_received() {
  calls_->submit_received();
  peer_.deliver_received();
}

void ServerConnection::on_frame(SharedBytes frame) {
  if (!is_in_burst_) idle_.on_frame(channel_->now());
  // As little as possible is parsed before the sender is authenticated.
  auto decoded = channel_->stage() != Stage::ready ? decoder_->decode_handshake(std::move(frame))
                 : is_peer()                       ? decoder_->decode_from_peer(std::move(frame))
                                                   : decoder_->decode(std::move(frame));
  if (!decoded) return channel_->refuse(std::move(decoded).error());
  if (const auto* call = std::get_if<port::Call>(decoded->message)) {
    handle_call(*call, decoded->frame);
  } else {
    std::visit([this](auto& message) { handle(message); }, *decoded->message);
  }
  decoder_->release();
  if (!is_in_burst_) submit_received();
}

/// Answers the hello with a greeting, which names the highest protocol version that both sides support.
void ServerConnection::handle(const port::Hello& hello) {
  if (channel_->stage() != Stage::hello)
    return channel_->refuse({errc::frame_invalid, "received a second hello on one connection"});
  if (hello.version_min > port::protocol_version_max || hello.version_max < port::protocol_version_min) {
    return channel_->refuse(
        {errc::version_mismatch, "the client speaks versions " + std::to_string(hello.version_min) + " to " +
                                     std::to_string(hello.version_max) + ", this server " +
                                     std::to_string(port::protocol_version_min) + " to " +
                                     std::to_string(port::protocol_version_max)});
  }
  port::Greeting& greeting = handshake_.greeting;
  if (!peer_.on_hello(hello, greeting)) return;
  if ((hello.features & feature_last_release) == 0)
    return channel_->refuse(older_release_error(hello.cluster ? "the connecting peer" : "the client"));
  handshake_.hello = hello;
  greeting.version = std::min(hello.version_max, port::protocol_version_max);
  greeting.features = hello.features & (features_of_releases | feature_avoided_parts);
  if (channel_->config().is_lone) greeting.features |= hello.features & feature_lone_server;
  calls_->set_features(greeting.features);
  channel_->config().entropy->fill(greeting.nonce);
  channel_->set_stage(Stage::login);
  channel_->send(greeting);
}

void ServerConnection::handle(const port::Login& login) {
  if (channel_->stage() != Stage::login)
    return channel_->refuse(
        {errc::frame_invalid, "received a login before the hello or after another login"});
  if (login.method == port::LoginMethod::peer) return peer_.on_login(handshake_, login);
  // A removed peer still authenticates clients, so that it can tell them why it does not serve them.
  const ServerContext& context = channel_->context();
  if ((!context.accepts_clients() && !context.was_removed()) || peer_.is_provisional()) return close();
  channel_->set_user(login.user);
  channel_->set_stage(Stage::authenticating);
  context.config.authenticator->identify(handshake_, login, connection().peer(),
                                         [self = shared_from_this()](Result<AcceptedLogin> accepted) {
                                           self->on_authenticated(std::move(accepted));
                                         });
}

void ServerConnection::on_authenticated(Result<AcceptedLogin> login) {
  if (!login) return channel_->refuse(login.error());
  channel_->set_login(std::move(*login));
  if (channel_->login().has_secret()) {
    login_watch_ = channel_->service().watch_users([weak = std::weak_ptr(calls_)](const port::Permissions&) {
      if (const auto calls = weak.lock()) calls->check_login();
    });
  }
  if (channel_->has_login_ended())
    return channel_->refuse({errc::auth_failed, "the password or key changed during the login"});
  connection().allow_frames(call_bytes_max);
  if (!channel_->become_ready(Stage::authenticating)) return;
  if (channel_->context().was_removed())
    return channel_->refuse({errc::peer_rejected, "this server is no longer a member of the cluster"});
  if (!channel_->context().accepts_clients()) return close();
  channel_->send(port::Welcome{.principal = channel_->login().principal, .now = channel_->now()});
}

void ServerConnection::handle(const port::Ping& ping) {
  if (channel_->stage() != Stage::ready) return channel_->refuse(errc::auth_required);
  // Check the membership on pings too. A removed follower may send nothing else, and would otherwise never
  // learn of its removal.
  if (is_peer() && !peer_.is_provisional() && !peer_.check_membership()) return;
  port::Pong pong{.number = ping.number, .now = channel_->now()};
  if (!is_peer()) {
    pong.has_no_leader = !channel_->service().reaches_leader();
    ++pings_since_call_;
    const bool is_idle = idle_.has_granted() && pings_since_call_ > idle_pings_with_leader;
    if (!pong.has_no_leader && !is_idle) pong.leader = calls_->better_peer();
    if (ping.keep_alive_ms != 0) {
      const Milliseconds granted = idle_.grant(Milliseconds(ping.keep_alive_ms));
      connection().expect_idle(granted);
      pong.keep_alive_ms = static_cast<std::uint32_t>(granted.count());
    }
  } else if (!peer_.is_provisional()) {
    pong.has_rival = channel_->config().peers->known().has_rival_with_quorum(pong.now);
  }
  channel_->send(pong);
}

void ServerConnection::handle_call(const port::Call& call, const SharedBytes& frame) {
  if (channel_->stage() != Stage::ready) return channel_->refuse(errc::auth_required);
  pings_since_call_ = 0;
  if (peer_.is_provisional()) {
    return channel_->refuse(
        {errc::frame_invalid, "received a call from a peer that has not joined the cluster"});
  }
  if (channel_->has_login_ended()) return calls_->check_login();
  if (!is_peer() && !may_change_own_password(call)) {
    port::Answer refusal;
    refusal.number = call.number;
    refusal.error = {errc::permission_denied, "to change your own password, log in with the current one"};
    return channel_->send(refusal);
  }
  if (!is_peer()) return calls_->on_call(call, frame, channel_->login().principal, PeerId());
  if (!peer_.check_membership()) return;
  if (!call.principal) return channel_->refuse({errc::frame_invalid, "a forwarded call names no user"});
  calls_->on_call(call, frame, *call.principal, peer_.id());
}

/// Returns false if the call changes the caller's own password, but this connection did not log in with the
/// current password. Returns true for any other call, and for an administrator.
bool ServerConnection::may_change_own_password(const port::Call& call) const {
  const auto* command = std::get_if<engine::Command>(&call.body);
  const auto* put = command != nullptr ? std::get_if<engine::PutUser>(&command->body) : nullptr;
  if (put == nullptr || put->create || !put->password) return true;
  const auto users = channel_->service().permissions();
  const auto user = users != nullptr ? users->find(channel_->login().principal) : nullptr;
  return user == nullptr || user->administrator() || user->name() != put->name ||
         user->info().row.password == channel_->login().password_hash;
}

void ServerConnection::poll(SteadyTime now, std::chrono::nanoseconds login_max) {
  const LinkSample sample = LinkSample::of(connection());
  idle_.sample(now, sample, calls_->is_throttled(sample.unsent_bytes));
  login_max = os::give_up_time(login_max, idle_.round_trip(), os::unauthenticated_time_max);
  if (awaits_login() && accepted_at_ + login_max <= now)
    return channel_->drop({errc::timeout, "the client did not log in within the time limit"});
  if (idle_.is_silent(now)) {
    const auto seconds = std::chrono::floor<std::chrono::seconds>(idle_.silence_max()).count();
    return channel_->drop({errc::timeout, "the client was silent for " + std::to_string(seconds) + " s"});
  }
  if (channel_->stage() != Stage::ready) return;
  if (take_leader_loss() || idle_.take_ping(now, is_peer() ? peer_ping_interval : client_ping_interval))
    channel_->send(port::Ping());
}

/// Returns true if this peer has lost contact with the leader since the last poll, and the client has
/// negotiated a long ping interval. Pongs report the loss, but this client pings rarely and would learn of it
/// late. `poll` therefore pings the client. A client with pending calls reacts with a ping of its own, and so
/// gets a pong at once.
bool ServerConnection::take_leader_loss() {
  if (!idle_.has_granted()) return false;
  const bool has_leader = channel_->service().reaches_leader();
  return std::exchange(had_leader_, has_leader) && !has_leader;
}

void ServerConnection::on_end(const Error& why) {
  calls_->on_end();
  channel_->on_end(why);
  on_end_();
}

}  // namespace peerq::remote
