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
const PeerAuthenticator* Server::Visit::peers() const noexcept {
  if (is_guest()) return guests_;
  return parts().peer_listener == nullptr ? nullptr : parts().peers.get();
}

/// Founders and newcomers each have an id of a cluster under which they ask; null: it is neither.
const PeerAuthenticator* Server::Visit::guests_of(const port::Hello& hello) const noexcept {
  const auto* const founders = parts().founders ? &parts().founders->authenticator() : nullptr;
  const auto* const newcomers = parts().joining ? parts().joining->authenticator.get() : nullptr;
  for (const PeerAuthenticator* const one : {founders, newcomers}) {
    if (one != nullptr && hello.cluster == one->rules().cluster) return one;
  }
  return nullptr;
}

/// One that is about to begin a cluster alone only hangs up: who is refused calls ever more seldom, and would
/// not be heard at its next start.
void Server::Visit::turn_stranger_away(ClusterId wanted) {
  const bool is_forming = parts().peers == nullptr && parts().founders;
  if (!is_forming) return refuse(Error(errc::peer_rejected, "this server belongs to another cluster"));
  if (!parts().founders->is_alone()) {
    return refuse(Error(errc::peer_rejected,
                        "this peer has not joined a cluster yet, which is normal during bootstrap; if "
                        "it persists, check that all members have the same list of peers"));
  }
  if (wanted != joining_cluster()) parts().founders->note_sought();
  connection_->close();
}

void Server::Visit::take_peer(const port::Login& login) {
  const PeerAuthenticator* const peers = this->peers();
  if (peers == nullptr)
    return refuse(Error(errc::peer_rejected, "this server does not accept connections from peers"));
  const auto peer = peers->identify(handshake_, connection_->peer(), login);
  if (!peer) return refuse(peer.error());
  peer_ = *peer;
  is_peers_ = true;
  if (!is_guest()) peer_login_ = server_->hearing_.login();
  way_ = std::make_shared<node::PassingWay>();
  connection_->allow_frames(is_guest() ? founding_bytes_max : peer_frame_bytes_max);
  port::Welcome welcome = peers->welcome(handshake_, connection_->peer(), peer_);
  welcome.now = parts().service->clock().steady();
  Stage expected = Stage::login;
  if (!stage_.compare_exchange_strong(expected, Stage::ready)) return;
  send(welcome);
  if (!is_guest()) peers->known().met(peer_);
}

/// False: it was refused, since it has left.
bool Server::Visit::is_member() {
  if (parts().peers->known().has(peer_)) return true;
  refuse(Error(errc::peer_rejected,
               "peer " + std::to_string(peer_.value) + " is no longer a member of this cluster"));
  return false;
}

void Server::Visit::take(port::PeerWords& said) {
  if (is_guest())
    return refuse(
        Error(errc::frame_invalid, "received peer messages from a peer that has not joined the cluster"));
  if (!is_member()) return;
  for (port::PeerWord& word : said.words) {
    if (auto* message = std::get_if<port::PeerMessage>(&word.what)) message->peer = peer_;
  }
  if (report_partial_at_ == SteadyTime::never()) report_partial_at_ = {};
  if (!server_->hearing_.hear(peer_, peer_login_, std::move(said.words))) connection_->cancel();
}

void Server::Visit::on_partial_frame() {
  if (report_partial_at_ == SteadyTime::never()) return;
  const SteadyTime now = parts().service->clock().steady();
  if (now < report_partial_at_) return;
  report_partial_at_ = now + partial_report_interval;
  if (!server_->hearing_.hear(peer_, peer_login_, {})) connection_->cancel();
}

void Server::Visit::take(const port::Founding& asked) {
  if (!is_guest())
    return refuse(Error(errc::frame_invalid,
                        "received a bootstrap request from neither an initial member nor a joining peer"));
  if (const Error error = check_certified_id(connection_->peer(), asked.peer); error.code != errc::ok)
    return refuse(error);
  if (parts().joining != nullptr && guests_ == parts().joining->authenticator.get()) return admit(asked.peer);
  send(parts().founders->answer());
}

/// A newcomer says under which id it comes. The catalog decides: nobody comes in the place of another.
void Server::Visit::admit(PeerId newcomer) {
  const auto place = guests_->known().find(peer_);
  if (!place)
    return refuse(Error(errc::peer_rejected, "the cluster no longer expects a new peer at that address"));
  auto request = std::make_shared<node::MembersRequest>();
  request->verb = engine::MemberVerb::claim;
  request->peer = newcomer;
  request->address = place->address;
  request->deadline = parts().service->clock().steady() + admission_max;
  request->inline_done = true;
  request->on_done = [self = shared_from_this()](node::Request& ended) { self->admitted(ended.error); };
  parts().service->submit(std::move(request));
}

void Server::Visit::admitted(const Error& error) {
  if (error.code != errc::ok) return refuse(error);
  send(port::Founding{.peer = parts().peer,
                      .identity = parts().joining->identity,
                      .members = parts().peers->known().agreed().servers});
}

}  // namespace peerq::remote
