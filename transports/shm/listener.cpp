#include "listener.hpp"

#include <sys/socket.h>

#include <cerrno>
#include <utility>

#include "os/descriptors.hpp"
#include "os/listeners.hpp"
#include "os/resource_limits.hpp"
#include "peerq/base/assert.hpp"
#include "system_error.hpp"

namespace peerq::shm {

namespace {

constexpr auto hello_timeout = std::chrono::seconds(2);
/// Connections beyond this number get no eventfds: at that scale, descriptors matter more than latency.
constexpr std::size_t events_max = 1'000;

/// An accepted socket whose `Hello` has not arrived yet. It holds a connection slot until `on_stop`.
class Handshake final : public Source, public std::enable_shared_from_this<Handshake> {
 public:
  Handshake(std::shared_ptr<Loop> loop, std::shared_ptr<Listener> listener, os::Descriptor socket,
            PeerCredentials peer)
      : loop_(std::move(loop)), listener_(std::move(listener)), socket_(std::move(socket)), peer_(peer) {}

  void begin() {
    loop_->set_timer(shared_from_this(), Clock::now() + hello_timeout);
    listener_->acquire_slot();
    if (!loop_->watch(shared_from_this(), socket_.number(), EPOLLIN | EPOLLRDHUP)) on_stop();
  }

  void on_event(int, std::uint32_t) override {
    if (!receive_hello(socket_)) return on_stop();
    loop_->unwatch(socket_.number());
    // The timer is still set, so the loop calls `on_stop` if this throws.
    listener_->admit(std::move(socket_), peer_);
    on_stop();
  }
  void on_timer() override { on_stop(); }
  void on_stop() override {
    loop_->clear_timer(*this);
    loop_->unwatch(socket_.number());
    socket_ = {};
    listener_->release_slot();
  }

 private:
  const std::shared_ptr<Loop> loop_;
  const std::shared_ptr<Listener> listener_;
  os::Descriptor socket_;
  const PeerCredentials peer_;
};

}  // namespace

void Listener::end() {
  {
    const std::lock_guard lock(mutex_);
    if (!acceptor_) return;
    acceptor_ = {};
    file_.remove();
  }
  loop_->post([self = shared_from_this()] { self->on_stop(); });
}

void Listener::on_stop() {
  is_ended_ = true;
  if (std::exchange(is_watched_, false)) loop_->unwatch(file_.socket().number());
  loop_->clear_timer(*this);
  const std::lock_guard lock(mutex_);
  acceptor_ = {};
  file_.remove();
  file_.close();
}

void Listener::watch() {
  if (is_watched_) return loop_->set_events(file_.socket().number(), EPOLLIN);
  is_watched_ = loop_->watch(shared_from_this(), file_.socket().number(), EPOLLIN);
  if (!is_watched_) back_off("cannot watch the socket: " + os::error_text(errno));
}

void Listener::pause() {
  if (is_watched_) loop_->set_events(file_.socket().number(), 0);
}

void Listener::back_off(const std::string& cause) {
  log_.paused(cause);
  loop_->set_timer(shared_from_this(), Clock::now() + os::accept_retry_interval);
  is_backing_off_ = true;
  pause();
}

void Listener::on_timer() {
  is_backing_off_ = false;
  resume();
}

void Listener::resume() {
  if (!is_ended_ && !is_backing_off_ && !is_full()) watch();
}

/// Accepts one connection per event, so that the standard descriptors are reserved after it has arrived.
void Listener::accept_one() {
  if (is_ended_ || is_backing_off_ || is_full()) return;
  os::reserve_standard_descriptors();
  if (!os::has_descriptor_for_client()) return back_off(os::error_text(EMFILE));
  os::Descriptor socket = os::Descriptor::closed_on_fork(
      [this] { return ::accept4(file_.socket().number(), nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK); });
  if (!socket) {
    if (errno != EAGAIN && errno != EINTR && errno != ECONNABORTED) back_off(os::error_text(errno));
    return;
  }
  const auto peer = credentials_of(socket);
  if (!peer || !options_.users.allow(*peer)) return send_refusal(socket);
  std::make_shared<Handshake>(loop_, shared_from_this(), std::move(socket), *peer)->begin();
  if (!is_full()) return;
  log_.full(options_.listen.connections_max);
  pause();
}

void Listener::admit(os::Descriptor socket, const PeerCredentials& peer) {
  const bool with_events = options_.users.trust(peer) && connections_count_ <= events_max;
  auto offer = make_offer(std::move(socket), options_.ring_bytes, with_events);
  if (!offer) return back_off(offer.error().detail);
  log_.accepted();
  const auto link = std::make_shared<Link>(loop_, options_.listen.limits);
  link->set_cleanup([self = shared_from_this()] { self->release_slot(); });
  acquire_slot();
  try {
    auto handler = call_acceptor(link, offer->channel.socket);
    if (handler == nullptr) return link->end(errc::peer_rejected);
    link->set_handler(std::move(handler));
    const bool is_sent = send_offer(*offer);
    if (!is_sent && errno != EPIPE)
      return link->end(system_error(errc::unreachable, "cannot pass the shared memory to the client"));
    link->open(std::move(offer->channel), identity_of(peer, "process " + std::to_string(peer.pid)));
    // A client that leaves just before the offer is reported like one that leaves just after it.
    if (!is_sent) link->end(Error(errc::unreachable, "the other process exited or dropped the connection"));
  } catch (...) {
    link->on_stop();  // it may not be registered with the loop yet
    throw;
  }
}

std::shared_ptr<port::ConnectionHandler> Listener::call_acceptor(const std::shared_ptr<Link>& link,
                                                                 const os::Descriptor& socket) {
  const std::lock_guard lock(mutex_);
  // A late client is not rejected: it finds no listener and may retry.
  if (!acceptor_) return nullptr;
  auto handler = acceptor_(link->user_handle());
  if (handler == nullptr) send_refusal(socket);
  return handler;
}

void Listener::release_slot() {
  PEERQ_ASSERT(connections_count_ > 0);
  --connections_count_;
  resume();
}

}  // namespace peerq::shm
