#include "listener.hpp"

#include <boost/asio/error.hpp>
#include <boost/asio/ip/v6_only.hpp>
#include <cerrno>
#include <utility>

#include "address.hpp"
#include "os/resource_limits.hpp"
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
      socket_(loop_->context()),
      pause_(loop_->context()) {}

Result<std::string> Listener::listen(const Endpoint& endpoint) {
  boost::system::error_code error;
  const std::lock_guard lock(mutex_);
  error = open_socket(socket_, endpoint.protocol());
  if (!error) {
    close_on_fork_ = os::CloseOnFork(socket_.native_handle());
    set_options(socket_.native_handle(), options_.keepalive_time);
    socket_.set_option(boost::asio::socket_base::reuse_address(true), error);
  }
  // [::] stands for every address, those of IPv4 too.
  if (!error && endpoint.address().is_v6()) socket_.set_option(boost::asio::ip::v6_only(false), error);
  if (!error) socket_.bind(endpoint, error);
  if (!error) socket_.listen(boost::asio::socket_base::max_listen_connections, error);
  if (os::is_resource_error(error.value())) return os::shortage(error.value());
  if (error) return bind_error(error.value(), endpoint.port());
  std::string address = address_text(options_.tls != nullptr, socket_.local_endpoint());
  log_ = os::AcceptLog(options_.listen.observer, address);
  return address;
}

void Listener::accept_next() {
  if (is_waiting_) return;
  if (connections_count_ >= options_.listen.connections_max)
    return log_.full(options_.listen.connections_max);
  const std::lock_guard lock(mutex_);
  if (is_stopped_) return;
  socket_.async_wait(Link::Socket::wait_read, [self = shared_from_this()](boost::system::error_code error) {
    self->is_waiting_ = false;
    Link::Socket socket(self->loop_->context());
    if (!error) error = self->accept(socket);
    self->accepted(error, std::move(socket));
  });
  is_waiting_ = true;
}

bool Listener::resume() {
  accept_next();
  return true;
}

boost::system::error_code Listener::accept(Link::Socket& socket) {
  const std::lock_guard lock(mutex_);
  if (is_stopped_) return boost::asio::error::operation_aborted;
  return accept_socket(socket_, socket, from_);
}

void Listener::accepted(const boost::system::error_code& error, Link::Socket socket) {
  if (error == boost::asio::error::operation_aborted) return;
  if (error == boost::asio::error::would_block) return accept_next();
  if (error) return pause(error);
  log_.accepted();
  admit(std::move(socket));
  accept_next();
}

void Listener::pause(const boost::system::error_code& error) {
  log_.paused(os::error_text(error.value()));
  pause_.expires_after(os::accept_retry_interval);
  pause_.async_wait([self = shared_from_this()](const boost::system::error_code&) {
    self->is_waiting_ = false;
    self->accept_next();
  });
  is_waiting_ = true;
}

void Listener::admit(Link::Socket socket) {
  const int handle = socket.native_handle();
  Link::Options options = options_.link;
  options.address = address_text(options_.tls != nullptr, from_);
  const auto link = std::make_shared<Link>(loop_, std::move(options));
  link->set_slot(acquire_slot());
  std::shared_ptr<port::ConnectionHandler> handler;
  {
    const std::lock_guard lock(mutex_);
    if (is_stopped_) return;
    handler = acceptor_(link->user_handle());
  }
  if (!handler) return link->end(errc::peer_rejected);
  link->set_handler(std::move(handler));
  loop_->add(link);
  auto stream = options_.tls ? options_.tls->accept(handle)
                             : Result<std::unique_ptr<Stream>>(make_plain_stream(handle));
  if (!stream) return link->end(std::move(stream).error());
  link->begin(std::move(socket), std::move(*stream));
}

std::shared_ptr<void> Listener::acquire_slot() {
  ++connections_count_;
  return {this, [self = shared_from_this()](void*) {
            // Not at once: a connection may be refused while another is being accepted.
            self->loop_->post([weak = self->weak_from_this()] {
              const auto listener = weak.lock();
              if (!listener) return;
              --listener->connections_count_;
              listener->accept_next();
            });
          }};
}

void Listener::on_stop() {
  stop();
  pause_.cancel();
}

void Listener::stop() {
  port::Acceptor acceptor;  // destroyed without the lock
  const std::lock_guard lock(mutex_);
  is_stopped_ = true;
  std::swap(acceptor, acceptor_);
  boost::system::error_code ignored;
  close_on_fork_ = {};
  socket_.close(ignored);
}

}  // namespace peerq::tcp
