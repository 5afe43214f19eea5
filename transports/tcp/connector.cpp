#include "connector.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <boost/asio/post.hpp>
#include <iterator>
#include <utility>

#include "os/resource_limits.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::tcp {

namespace {

/// If a local port has no listener, the kernel may choose it as the source port, and the socket connects to
/// itself.
bool is_self_connected(const Connector::Socket& socket) {
  boost::system::error_code error;
  return socket.local_endpoint(error) == socket.remote_endpoint(error);
}

/// After a connect, Asio keeps asking epoll whether the socket is writable, so every wait for input would
/// wake the loop once for nothing. Registering the socket again ends that.
Result<Connector::Socket> registered_again(Connector::Socket socket) {
  boost::system::error_code error;
  const auto protocol = socket.local_endpoint(error).protocol();
  if (error) return Error(errc::unreachable, os::error_text(error.value()));
  os::Descriptor descriptor(socket.release());
  if (const int code = os::adopt_socket(socket, protocol, std::move(descriptor)))
    return Error(errc::unreachable, os::error_text(code));
  return socket;
}

}  // namespace

Connector::Endpoints Connector::interleave_families(const std::vector<boost::asio::ip::address>& addresses,
                                                    std::uint16_t port) {
  Endpoints first;
  Endpoints second;
  for (const auto& address : addresses)
    (address.is_v6() == addresses.front().is_v6() ? first : second).emplace_back(address, port);
  Endpoints interleaved;
  for (std::size_t i = 0; i != std::max(first.size(), second.size()); ++i) {
    if (i < first.size()) interleaved.push_back(first[i]);
    if (i < second.size()) interleaved.push_back(second[i]);
  }
  return interleaved;
}

void Connector::start() {
  try_next();
  retry_after(first_retry);
}

void Connector::cancel() {
  done_ = {};
  timer_.cancel();
  retry_timer_.cancel();
  boost::system::error_code ignored;
  if (retry_ != nullptr) retry_->close(ignored);
  for (Socket& socket : attempts_) socket.close(ignored);
}

void Connector::try_next() {
  PEERQ_ASSERT(next_ < endpoints_.size());
  const auto& endpoint = endpoints_[next_++];
  Socket& socket = attempts_.emplace_back(context_);
  auto finished = [self = shared_from_this(), &socket, &endpoint](const boost::system::error_code& error) {
    self->on_connect(socket, endpoint, error);
  };
  if (const int code = os::open_socket(socket, endpoint.protocol())) {
    const boost::system::error_code error(code, boost::system::system_category());
    boost::asio::post(context_, [finished, error] { finished(error); });
  } else {
    socket.async_connect(endpoint, std::move(finished));
  }
  if (next_ == endpoints_.size()) return;
  timer_.expires_after(stagger);
  timer_.async_wait([self = shared_from_this(), expected = next_](const auto& error) {
    if (!error && self->done_ && self->next_ == expected) self->try_next();
  });
}

void Connector::retry_after(std::chrono::milliseconds pause) {
  retry_timer_.expires_after(pause);
  retry_timer_.async_wait([self = shared_from_this()](const auto& error) {
    if (!error && self->done_) self->retry();
  });
}

void Connector::retry() {
  retry_after(retry_interval);
  boost::system::error_code ignored;
  if (retry_ != nullptr) retry_->close(ignored);
  retry_ = std::make_shared<Socket>(context_);
  const auto& endpoint = endpoints_[retries_++ % next_];
  if (os::open_socket(*retry_, endpoint.protocol()) != 0) return;
  retry_->async_connect(endpoint, [self = shared_from_this(), socket = retry_](const auto& error) {
    if (!error && self->done_ && socket->is_open() && !is_self_connected(*socket))
      self->finish(registered_again(std::move(*socket)));
  });
}

void Connector::on_connect(Socket& socket, const os::TcpEndpoint& endpoint,
                           const boost::system::error_code& error) {
  if (!done_) return;
  if (error) return on_failure(endpoint, os::error_text(error.value()));
  if (is_self_connected(socket)) return on_failure(endpoint, "no server is listening there");
  finish(registered_again(std::move(socket)));
}

void Connector::on_failure(const os::TcpEndpoint& endpoint, const std::string& why) {
  // The caller's message names the address, so list the addresses only if there are several.
  if (endpoints_.size() == 1) return finish(Error(errc::unreachable, why));
  fmt::format_to(std::back_inserter(failures_), "{}{}: {}", failures_.empty() ? "" : "; ",
                 endpoint.address().to_string(), why);
  if (++failed_count_ == endpoints_.size()) return finish(Error(errc::unreachable, failures_));
  if (next_ != endpoints_.size()) try_next();
}

void Connector::finish(Result<Socket> result) {
  Done done = std::exchange(done_, {});
  cancel();
  done(std::move(result));
}

}  // namespace peerq::tcp
