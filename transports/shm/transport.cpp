// The shared-memory transport, and the client's side of its handshake.

#include "transport.hpp"

#include <unistd.h>

#include <algorithm>
#include <memory>
#include <new>
#include <string>

#include "link.hpp"
#include "listener.hpp"
#include "memory.hpp"
#include "os/listeners.hpp"
#include "os/resource_limits.hpp"
#include "os/uncancellable.hpp"
#include "peerq/base/assert.hpp"
#include "socket_file.hpp"
#include "system_error.hpp"
#include "users.hpp"

namespace peerq::shm {

namespace {

/// The client's side of the handshake: connects to the listener's socket, sends the `Hello`, and then opens
/// or ends the link.
class Connector final : public Source, public std::enable_shared_from_this<Connector> {
 public:
  Connector(std::shared_ptr<Loop> loop, std::shared_ptr<Link> link, const Users& users, std::string path,
            Clock::time_point deadline)
      : loop_(std::move(loop)),
        link_(std::move(link)),
        users_(users),
        path_(std::move(path)),
        deadline_(deadline) {}

  void begin();
  void on_event(int descriptor, std::uint32_t events) override;
  void on_timer() override { begin(); }
  /// Called when the link has ended or the loop stops.
  void on_stop() override;

 private:
  void try_connect();
  void finish(const Error& why);

  const std::shared_ptr<Loop> loop_;
  /// Null once the link has opened or ended. Until then the connector has a timer, through which the loop can
  /// stop it.
  std::shared_ptr<Link> link_;
  const Users& users_;
  const std::string path_;
  const Clock::time_point deadline_;
  os::Descriptor socket_;
  bool is_connected_ = false;
  PeerCredentials peer_;
};

/// The system does not signal when a full backlog has space again, so the connect is retried.
constexpr auto retry_interval = std::chrono::milliseconds(2);

void Connector::begin() {
  try {
    try_connect();
  } catch (const std::bad_alloc&) {
    on_stop();  // the loop cannot stop a connector whose timer is not set
  }
}

void Connector::try_connect() {
  const auto now = Clock::now();
  if (now >= deadline_) return finish(Error(errc::timeout, "timed out connecting to shm://" + path_));
  if (is_connected_) return;
  if (!socket_) socket_ = make_socket();
  if (!socket_) return finish(system_error(errc::limit_exceeded, "cannot create a socket"));
  switch (connect_to(socket_, path_)) {
    case ConnectResult::busy:
      return loop_->set_timer(shared_from_this(), std::min(deadline_, now + retry_interval));
    case ConnectResult::failed: {
      const std::string cause = os::error_text(errno);
      return finish(Error(errc::unreachable, "cannot connect to shm://" + path_ + ": " + cause));
    }
    case ConnectResult::no_listener:
      return finish(Error(errc::unreachable, "no server is listening on shm://" + path_));
    case ConnectResult::denied:
      return finish(
          Error(errc::peer_rejected,
                "cannot connect to shm://" + path_ +
                    ": Permission denied; check the owner and mode of the socket and its directory"));
    case ConnectResult::connected: is_connected_ = true;
  }
  const auto peer = credentials_of(socket_);
  if (!peer) return finish(Error(errc::peer_rejected, "cannot determine which user runs the server"));
  if (!users_.allow(*peer)) {
    return finish(Error(errc::peer_rejected, "the server runs as another user, uid " +
                                                 std::to_string(peer->uid) +
                                                 "; if you trust it, add that id to `allowed_uids`"));
  }
  peer_ = *peer;
  loop_->set_timer(shared_from_this(), deadline_);
  if (!send_hello(socket_)) return finish(Error(errc::unreachable, "the server closed the connection"));
  if (!loop_->watch(shared_from_this(), socket_.number(), EPOLLIN | EPOLLRDHUP)) {
    return finish(system_error(errc::limit_exceeded, "cannot watch a socket"));
  }
}

void Connector::on_event(int, std::uint32_t) {
  PEERQ_ASSERT(link_ != nullptr);
  loop_->unwatch(socket_.number());
  // A process that began as root may have become the server's user since.
  const bool is_trusted = users_.trust(peer_) || (users_.own == 0 && peer_.uid == ::geteuid());
  auto channel = receive_welcome(std::move(socket_), is_trusted);
  if (!channel) return finish(channel.error());
  link_->open(std::move(*channel), identity_of(peer_, "shm://" + path_));
  link_ = nullptr;
  loop_->clear_timer(*this);
}

void Connector::finish(const Error& why) {
  if (const auto link = link_) link->end(why);
}

void Connector::on_stop() {
  const auto self = shared_from_this();
  loop_->clear_timer(*this);
  if (socket_) loop_->unwatch(socket_.number());
  socket_ = {};
  if (const auto link = std::exchange(link_, nullptr)) link->end(errc::closed);
}

class ShmTransport final : public port::Transport {
 public:
  ShmTransport(const ShmOptions& options, Users users)
      : ring_bytes_(options.ring_bytes), users_(std::move(users)), loop_(std::make_shared<Loop>()) {}
  ShmTransport(const ShmTransport&) = delete;
  ShmTransport& operator=(const ShmTransport&) = delete;
  ~ShmTransport() override { loop_->stop(); }

  bool has_scheme(std::string_view asked) const noexcept override { return asked == "shm"; }

  Result<std::unique_ptr<port::Listener>> listen(const std::string& address,
                                                 const port::ListenOptions& options,
                                                 port::Acceptor acceptor) override {
    if (!is_valid_ring_size(ring_bytes_)) {
      return Error(errc::invalid_argument, "`ring_bytes` is " + std::to_string(ring_bytes_) +
                                               "; it must be a power of two from 4 KiB to 1 GiB");
    }
    const auto path = path_of(address);
    if (!path) return path.error();
    if (auto ready = prepare_to_dial(); !ready) return std::move(ready).error();
    if (auto allowed = check_shared_memory(); !allowed) return std::move(allowed).error();
    // Root needs no permission.
    const bool allows_other_users =
        std::ranges::any_of(users_.others, [](std::uint32_t uid) { return uid != 0; });
    auto file = SocketFile::make(*path, allows_other_users);
    if (!file) return file.error();
    auto listener =
        std::make_shared<Listener>(loop_, Listener::Options{options, ring_bytes_, users_, address},
                                   std::move(*file), std::move(acceptor));
    loop_->post_or_throw([listener] { listener->resume(); });
    return os::make_listener(address, [listener] { listener->end(); });
  }

  std::shared_ptr<port::Connection> dial(const std::string& address, const port::DialOptions& options,
                                         std::shared_ptr<port::ConnectionHandler> handler) override {
    loop_->start();
    const auto link = std::make_shared<Link>(loop_, options.limits);
    link->set_handler(std::move(handler));
    auto connection = link->user_handle();
    auto path = path_of(address);
    if (!path) {
      loop_->post_or_throw([link, why = path.error()] { link->end(why); });
      return connection;
    }
    const auto connector =
        std::make_shared<Connector>(loop_, link, users_, std::move(*path), Clock::now() + options.timeout);
    link->set_connector(connector);
    loop_->post_or_throw([connector] { connector->begin(); });
    return connection;
  }

  Result<void> prepare_to_dial() override {
    return os::catch_shortage([this]() -> Result<void> {
      loop_->start();
      return {};
    });
  }

 private:
  const std::size_t ring_bytes_;
  const Users users_;
  const std::shared_ptr<Loop> loop_;
};

}  // namespace

port::PeerIdentity identity_of(const PeerCredentials& peer, std::string address) {
  port::PeerIdentity identity;
  identity.same_process = peer.pid == ::getpid();
  identity.uid = peer.uid;
  identity.is_private = true;
  identity.address = std::move(address);
  return identity;
}

std::shared_ptr<port::Transport> make_transport(const ShmOptions& options, Users users) {
  return os::make_uncancellable<ShmTransport>(options, std::move(users));
}

}  // namespace peerq::shm

namespace peerq {

std::shared_ptr<port::Transport> make_shm_transport(const ShmOptions& options) {
  return shm::make_transport(options, {::geteuid(), options.allowed_uids});
}

}  // namespace peerq
