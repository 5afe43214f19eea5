// Another peer's connection: it says who it is, then it tells things, or passes on the calls of others. Or a
// founder's, who asks how the cluster begins.

#include <string>
#include <utility>

#include "remote/peer/peer_certificate.hpp"
#include "remote/server/server_connection.hpp"

namespace peerq::remote {

namespace {

/// Who asks waits for 2 s.
constexpr auto admission_max = std::chrono::milliseconds(1'500);
/// Well below any heartbeat interval that is of use on a network.
constexpr auto partial_report_interval = std::chrono::milliseconds(10);

}  // namespace

/// Null: no peers are taken.
const PeerAuthenticator* Server::ServerConnection::peers() const noexcept {
  if (is_guest()) return guests_;
  return config().peer_listener == nullptr ? nullptr : config().peers.get();
}

/// Founders and newcomers each have an id of a cluster under which they ask; null: it is neither.
const PeerAuthenticator* Server::ServerConnection::guests_of(const port::Hello& hello) const noexcept {
  const auto* const bootstrap = config().bootstrap ? &config().bootstrap->authenticator() : nullptr;
  const auto* const newcomers = config().joining ? config().joining->authenticator.get() : nullptr;
  for (const PeerAuthenticator* const one : {bootstrap, newcomers}) {
    if (one != nullptr && hello.cluster == one->rules().cluster) return one;
  }
  return nullptr;
}

/// One that is about to begin a cluster alone only hangs up: who is refused calls ever more seldom, and would
/// not be heard at its next start.
void Server::ServerConnection::turn_stranger_away(ClusterId wanted) {
  const bool is_forming = config().peers == nullptr && config().bootstrap;
  if (!is_forming) return refuse(Error(errc::peer_rejected, "this server belongs to another cluster"));
  if (!config().bootstrap->is_alone()) {
    return refuse(Error(errc::peer_rejected,
                        "this peer has not joined a cluster yet, which is normal during bootstrap; if "
                        "it persists, check that all members have the same list of peers"));
  }
  if (wanted != joining_cluster()) config().bootstrap->note_contacted();
  connection_->close();
}

void Server::ServerConnection::take_peer(const port::Login& login) {
  const PeerAuthenticator* const peers = this->peers();
  if (peers == nullptr)
    return refuse(Error(errc::peer_rejected, "this server does not accept connections from peers"));
  const auto peer = peers->identify(handshake_, connection_->peer(), login);
  if (!peer) return refuse(peer.error());
  peer_ = *peer;
  is_peers_ = true;
  if (!is_guest()) peer_login_ = server_->inbox_.next_login();
  way_ = std::make_shared<node::PassingWay>();
  connection_->allow_frames(is_guest() ? bootstrap_bytes_max : peer_frame_bytes_max);
  port::Welcome welcome = peers->welcome(handshake_, connection_->peer(), peer_);
  welcome.now = config().service->clock().steady();
  Stage expected = Stage::login;
  if (!stage_.compare_exchange_strong(expected, Stage::ready)) return;
  send(welcome);
  if (!is_guest()) peers->known().notify_login(peer_);
}

/// False: it was refused, since it has left.
bool Server::ServerConnection::is_member() {
  if (config().peers->known().has(peer_)) return true;
  refuse(Error(errc::peer_rejected,
               "peer " + std::to_string(peer_.value) + " is no longer a member of this cluster"));
  return false;
}

void Server::ServerConnection::take(port::PeerWords& said) {
  if (is_guest())
    return refuse(
        Error(errc::frame_invalid, "received peer messages from a peer that has not joined the cluster"));
  if (!is_member()) return;
  for (port::PeerWord& word : said.words) {
    if (auto* message = std::get_if<port::PeerMessage>(&word.what)) message->peer = peer_;
  }
  if (report_partial_at_ == SteadyTime::never()) report_partial_at_ = {};
  if (!server_->inbox_.deliver(peer_, peer_login_, std::move(said.words))) connection_->cancel();
}

void Server::ServerConnection::on_partial_frame() {
  if (report_partial_at_ == SteadyTime::never()) return;
  const SteadyTime now = config().service->clock().steady();
  if (now < report_partial_at_) return;
  report_partial_at_ = now + partial_report_interval;
  if (!server_->inbox_.deliver(peer_, peer_login_, {})) connection_->cancel();
}

void Server::ServerConnection::take(const port::Founding& asked) {
  if (!is_guest())
    return refuse(Error(errc::frame_invalid,
                        "received a bootstrap request from neither an initial member nor a joining peer"));
  if (const Error error = check_certified_id(connection_->peer(), asked.peer); error.code != errc::ok)
    return refuse(error);
  if (config().joining != nullptr && guests_ == config().joining->authenticator.get())
    return admit(asked.peer);
  send(config().bootstrap->answer());
}

/// A newcomer says under which id it comes. The catalog decides: nobody comes in the place of another.
void Server::ServerConnection::admit(PeerId newcomer) {
  const auto place = guests_->known().find(peer_);
  if (!place)
    return refuse(Error(errc::peer_rejected, "the cluster no longer expects a new peer at that address"));
  auto request = std::make_shared<node::MembersRequest>();
  request->verb = engine::MemberVerb::claim;
  request->peer = newcomer;
  request->address = place->address;
  request->deadline = config().service->clock().steady() + admission_max;
  request->inline_done = true;
  request->on_done = [self = shared_from_this()](node::Request& ended) { self->admitted(ended.error); };
  config().service->submit(std::move(request));
}

void Server::ServerConnection::admitted(const Error& error) {
  if (error.code != errc::ok) return refuse(error);
  send(port::Founding{.peer = config().peer,
                      .identity = config().joining->identity,
                      .members = config().peers->known().committed().servers});
}

}  // namespace peerq::remote
