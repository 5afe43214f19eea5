#include "dial.hpp"

#include <unistd.h>

#include <algorithm>

#include "socket_file.hpp"
#include "system_error.hpp"

namespace peerq::shm {

namespace {

/// The system does not tell when there is room again for one more that waits to be accepted.
constexpr auto retry_interval = std::chrono::milliseconds(2);

}  // namespace

void Dial::begin() {
  const auto now = Clock::now();
  if (now >= deadline_) return finish(Error(errc::timeout, "timed out connecting to shm://" + path_));
  if (is_connected_) return;
  if (!socket_) socket_ = make_socket();
  if (!socket_) return finish(system_error(errc::limit_exceeded, "cannot create a socket"));
  switch (connect_to(socket_, path_)) {
    case Connected::busy:
      return loop_->set_timer(shared_from_this(), std::min(deadline_, now + retry_interval));
    case Connected::failed: {
      const std::string cause = os::error_text(errno);
      return finish(Error(errc::unreachable, "cannot connect to shm://" + path_ + ": " + cause));
    }
    case Connected::no_one:
      return finish(Error(errc::unreachable, "no server is listening on shm://" + path_));
    case Connected::no_right:
      return finish(
          Error(errc::peer_rejected,
                "cannot connect to shm://" + path_ +
                    ": Permission denied; check the owner and mode of the socket and its directory"));
    case Connected::yes: is_connected_ = true;
  }
  const auto peer = peer_of(socket_);
  if (!peer) return finish(Error(errc::peer_rejected, "cannot determine which user runs the server"));
  if (!users_.allow(*peer)) {
    return finish(Error(errc::peer_rejected, "the server runs as another user, uid " +
                                                 std::to_string(peer->uid) +
                                                 "; if you trust it, add that id to allowed_uids"));
  }
  peer_ = *peer;
  loop_->set_timer(shared_from_this(), deadline_);
  if (!send_hello(socket_)) return finish(Error(errc::unreachable, "the server closed the connection"));
  if (!loop_->watch(shared_from_this(), socket_.get(), EPOLLIN | EPOLLRDHUP)) {
    return finish(system_error(errc::limit_exceeded, "cannot watch a socket"));
  }
}

void Dial::on_event(int, std::uint32_t) {
  loop_->forget(socket_.get());
  // A process that began as root may have become the server's user since.
  const bool is_trusted = users_.trust(peer_) || (users_.own == 0 && peer_.uid == ::geteuid());
  auto wire = receive_welcome(std::move(socket_), is_trusted);
  if (!wire) return finish(wire.error());
  loop_->clear_timer(*this);
  const auto link = std::exchange(link_, nullptr);
  link->open(std::move(*wire), identity_of(peer_, "shm://" + path_));
}

void Dial::finish(const Error& why) {
  if (const auto link = link_) link->end(why);
}

void Dial::on_stop() {
  const auto self = shared_from_this();
  loop_->clear_timer(*this);
  if (socket_) loop_->forget(socket_.get());
  socket_ = {};
  if (const auto link = std::exchange(link_, nullptr)) link->end(errc::closed);
}

}  // namespace peerq::shm
