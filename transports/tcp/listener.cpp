#include "listener.hpp"

#include <cerrno>
#include <utility>

#include "os/descriptors.hpp"
#include "os/resource_limits.hpp"
#include "peerq/base/assert.hpp"
#include "socket.hpp"

namespace peerq::tcp {

namespace {

Error bind_error(int code, std::uint16_t port) {
  std::string text = os::error_text(code);
  if (code == EADDRINUSE)
    return {errc::in_use, text + "; stop whatever listens there, or choose another port"};
  if (code == EADDRNOTAVAIL) text += "; use an address of this machine, or 0.0.0.0 for all of them";
  if (code == EACCES && port < 1024) text += "; ports below 1024 need the capability CAP_NET_BIND_SERVICE";
  return {errc::invalid_argument, std::move(text)};
}

}  // namespace

Listener::Listener(std::shared_ptr<Loop> loop, Options options, port::Acceptor acceptor)
    : loop_(std::move(loop)),
      options_(std::move(options)),
      acceptor_(std::move(acceptor)),
      socket_(loop_->context()) {}

std::string Listener::url_of(const os::TcpEndpoint& endpoint) const {
  return os::endpoint_url(options_.tls != nullptr ? "tls" : "tcp", endpoint);
}

Result<std::string> Listener::listen(const os::TcpEndpoint& endpoint) {
  const std::lock_guard lock(mutex_);
  const int error =
      socket_.listen(endpoint, [this](int socket) { set_options(socket, options_.keepalive_time); });
  if (os::is_resource_error(error)) return os::shortage(error);
  if (error != 0) return bind_error(error, endpoint.port());
  std::string address = url_of(socket_.endpoint());
  log_ = os::AcceptLog(options_.listen.observer, address);
  return address;
}

void Listener::accept_next() {
  if (is_waiting_) return;
  if (connections_count_ >= options_.listen.connections_max)
    return log_.full(options_.listen.connections_max);
  const std::lock_guard lock(mutex_);
  if (!socket_.is_open()) return;
  socket_.wait([self = shared_from_this()] { self->on_readable(); });
  is_waiting_ = true;
}

bool Listener::resume() {
  accept_next();
  return true;
}

void Listener::on_readable() {
  PEERQ_ASSERT(is_waiting_);
  is_waiting_ = false;
  std::unique_lock lock(mutex_);
  if (!socket_.is_open()) return;
  os::reserve_standard_descriptors();
  os::ListeningSocket::Accepted accepted{{}, {}, EMFILE};
  if (os::has_descriptor_for_client()) accepted = socket_.accept();
  lock.unlock();
  if (accepted.error == EAGAIN) return accept_next();
  if (accepted.error != 0) return pause(accepted.error);
  Link::Socket socket(loop_->context());
  if (const int error = os::adopt_socket(socket, accepted.from.protocol(), std::move(accepted.socket)))
    return pause(error);
  log_.accepted();
  admit(std::move(socket), accepted.from);
  accept_next();
}

void Listener::pause(int error_number) {
  log_.paused(os::error_text(error_number));
  socket_.pause([self = shared_from_this()] {
    self->is_waiting_ = false;
    self->accept_next();
  });
  is_waiting_ = true;
}

void Listener::admit(Link::Socket socket, const os::TcpEndpoint& from) {
  const int handle = socket.native_handle();
  Link::Options options = options_.link;
  options.address = url_of(from);
  const auto link = std::make_shared<Link>(loop_, std::move(options));
  link->set_slot(acquire_slot());
  loop_->add(link);  // from here on, the loop ends the link after an exception
  std::shared_ptr<port::ConnectionHandler> handler;
  {
    const std::lock_guard lock(mutex_);
    if (socket_.is_open()) handler = acceptor_(link->user_handle());
  }
  if (!handler) return link->end(errc::peer_rejected);
  link->set_handler(std::move(handler));
  auto stream = options_.tls ? options_.tls->accept(handle)
                             : Result<std::unique_ptr<Stream>>(make_plain_stream(handle));
  if (!stream) return link->end(std::move(stream).error());
  link->begin(std::move(socket), std::move(*stream));
}

std::shared_ptr<void> Listener::acquire_slot() {
  ++connections_count_;
  return {this, [self = shared_from_this()](void*) { self->release_slot(); }};
}

void Listener::release_slot() noexcept {
  PEERQ_ASSERT(connections_count_ > 0);
  --connections_count_;
  // Posted, because this may run inside `admit` or a destructor.
  loop_->post([weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->accept_next();
  });
}

void Listener::on_stop() {
  stop();
  socket_.cancel_pause();
}

void Listener::stop() {
  port::Acceptor acceptor;  // destroyed without the lock
  const std::lock_guard lock(mutex_);
  std::swap(acceptor, acceptor_);
  socket_.close();
}

}  // namespace peerq::tcp
