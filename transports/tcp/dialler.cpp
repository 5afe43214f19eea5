#include "dialler.hpp"

#include <boost/asio/post.hpp>
#include <utility>

#include "connector.hpp"
#include "socket.hpp"

namespace peerq::tcp {

void Dialler::dial(const std::shared_ptr<Link>& link, const std::string& address, Link::Duration timeout) {
  if (link->has_ended()) return;
  const auto parsed = parse_address(address);
  if (!parsed) return link->end(parsed.error());
  link->set_deadline(timeout);
  if (const auto ip = parse_ip(parsed->host)) return connect(link, *parsed, {*ip});
  link->set_timeout_text("the host name was not resolved");
  resolver_->resolve(parsed->host, link,
                     [self = shared_from_this(), weak = std::weak_ptr(link),
                      address = *parsed](Result<Resolver::Addresses> found) mutable {
                       const auto waiting = weak.lock();
                       if (!waiting) return;
                       boost::asio::post(waiting->context(), [self, weak, address = std::move(address),
                                                              found = std::move(found)] {
                         const auto resolved = weak.lock();
                         if (!resolved || resolved->has_ended()) return;
                         if (!found) return resolved->fail(found.error());
                         self->connect(resolved, address, *found);
                       });
                     });
}

void Dialler::connect(const std::shared_ptr<Link>& link, const Address& address,
                      const Resolver::Addresses& found) {
  link->set_timeout_text("no connection");
  const auto connector = std::make_shared<Connector>(
      link->context(), Connector::interleave_families(found, address.port),
      [self = shared_from_this(), weak = std::weak_ptr(link), address](Result<Link::Socket> socket) {
        const auto connecting = weak.lock();
        if (!connecting) return;
        if (!socket) return connecting->fail(socket.error());
        self->connected(connecting, address, std::move(*socket));
      });
  link->set_cancel_connect([connector] { connector->cancel(); });
  connector->start();
}

void Dialler::connected(const std::shared_ptr<Link>& link, const Address& address, Link::Socket socket) {
  const int handle = socket.native_handle();
  set_options(handle, keepalive_time_);
  auto stream = address.is_tls ? tls_->connect(handle, address.host)
                               : Result<std::unique_ptr<Stream>>(make_plain_stream(handle));
  if (!stream) return link->fail(stream.error());
  link->set_timeout_text("no TLS handshake");
  link->begin(std::move(socket), std::move(*stream));
}

}  // namespace peerq::tcp
