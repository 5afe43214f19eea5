#include <fmt/format.h>

#include <algorithm>
#include <boost/asio/post.hpp>
#include <chrono>
#include <memory>
#include <string>
#include <utility>

#include "address.hpp"
#include "certificate_hosts.hpp"
#include "connector.hpp"
#include "link.hpp"
#include "listener.hpp"
#include "loop.hpp"
#include "os/descriptors.hpp"
#include "os/listeners.hpp"
#include "os/uncancellable.hpp"
#include "peerq/transports/tcp.hpp"
#include "resolver.hpp"
#include "socket.hpp"
#include "tls.hpp"

namespace peerq {

namespace tcp {

namespace {

/// Applies `DialOptions::rotation`, and returns the number of servers. Each address family is taken by
/// itself, because a server usually has an address in both.
std::size_t rotate_records(Resolver::Addresses& addresses, std::uint64_t rotation) {
  if (addresses.empty()) return 0;
  const auto is_of_first_family = [is_v6 = addresses.front().is_v6()](const auto& address) {
    return address.is_v6() == is_v6;
  };
  const auto middle = std::stable_partition(addresses.begin(), addresses.end(), is_of_first_family);
  std::size_t servers = 0;
  for (const auto& [first, last] :
       {std::pair(addresses.begin(), middle), std::pair(middle, addresses.end())}) {
    const auto count = static_cast<std::size_t>(last - first);
    servers = std::max(servers, count);
    if (count == 0 || rotation == 0) continue;
    std::sort(first, last);
    std::rotate(first, first + static_cast<std::ptrdiff_t>(rotation % count), last);
  }
  return servers;
}

/// Establishes outgoing connections: resolves the name, connects, and sets up the stream.
/// **Thread** construct it on any thread, and use it only on the loop's.
class Dialler : public std::enable_shared_from_this<Dialler> {
 public:
  Dialler(std::shared_ptr<Resolver> resolver, std::shared_ptr<Tls> tls, std::chrono::seconds keepalive_time)
      : resolver_(std::move(resolver)), tls_(std::move(tls)), keepalive_time_(keepalive_time) {}

  /// Any failure ends the link.
  void dial(const std::shared_ptr<Link>& link, const std::string& address, const port::DialOptions& options);

 private:
  struct Target {
    Address address;
    bool accepts_any_host = false;
    std::uint64_t rotation = 0;
  };

  void connect(const std::shared_ptr<Link>& link, const Target& target, const Resolver::Addresses& found);
  void connected(const std::shared_ptr<Link>& link, const Target& target, Link::Socket socket);

  const std::shared_ptr<Resolver> resolver_;
  const std::shared_ptr<Tls> tls_;
  const std::chrono::seconds keepalive_time_;
};

void Dialler::dial(const std::shared_ptr<Link>& link, const std::string& address,
                   const port::DialOptions& options) {
  if (link->has_ended()) return;
  const auto parsed = parse_address(address);
  if (!parsed) return link->end(parsed.error());
  link->set_deadline(std::max(options.timeout, std::chrono::milliseconds(1)));
  const Target target{*parsed, options.accepts_any_host, options.rotation};
  if (const auto ip = parse_ip(options.record.empty() ? parsed->host : options.record))
    return connect(link, target, {*ip});
  link->set_timeout_text("the host name was not resolved");
  resolver_->resolve(
      parsed->host, link,
      [self = shared_from_this(), weak = std::weak_ptr(link), target](Result<Resolver::Addresses> found) {
        const auto waiting = weak.lock();
        if (!waiting) return;
        boost::asio::post(waiting->context(), [self, weak, target, found = std::move(found)] {
          const auto resolved = weak.lock();
          if (!resolved || resolved->has_ended()) return;
          if (!found) return resolved->fail(found.error());
          Resolver::Addresses records = *found;
          resolved->set_record_count(rotate_records(records, target.rotation));
          self->connect(resolved, target, records);
        });
      });
}

void Dialler::connect(const std::shared_ptr<Link>& link, const Target& target,
                      const Resolver::Addresses& found) {
  link->set_timeout_text("no connection");
  const auto connector = std::make_shared<Connector>(
      link->context(), Connector::interleave_families(found, target.address.port),
      [self = shared_from_this(), weak = std::weak_ptr(link), target](Result<Link::Socket> socket) {
        const auto connecting = weak.lock();
        if (!connecting) return;
        if (!socket) return connecting->fail(socket.error());
        self->connected(connecting, target, std::move(*socket));
      });
  link->set_cancel_connect([connector] { connector->cancel(); });
  connector->start();
}

void Dialler::connected(const std::shared_ptr<Link>& link, const Target& target, Link::Socket socket) {
  const int handle = socket.native_handle();
  set_options(handle, keepalive_time_);
  auto stream = target.address.is_tls ? tls_->connect(handle, target.address.host, target.accepts_any_host)
                                      : Result<std::unique_ptr<Stream>>(make_plain_stream(handle));
  if (!stream) return link->fail(stream.error());
  link->set_timeout_text("no TLS handshake");
  link->begin(std::move(socket), std::move(*stream));
}

/// A listener resolves no names except "localhost", which always means loopback (RFC 6761).
std::optional<boost::asio::ip::address> address_to_listen_on(const std::string& host) {
  if (host == "localhost") return boost::asio::ip::address_v4::loopback();
  return parse_ip(host);
}

/// Adds the certificate's validity to a listener.
class TlsListener final : public port::Listener {
 public:
  TlsListener(std::unique_ptr<port::Listener> plain, std::shared_ptr<Tls> tls) noexcept
      : plain_(std::move(plain)), tls_(std::move(tls)) {}

  const std::string& address() const noexcept override { return plain_->address(); }
  std::optional<port::CertificateValidity> certificate_validity() const override { return tls_->validity(); }

 private:
  const std::unique_ptr<port::Listener> plain_;
  const std::shared_ptr<Tls> tls_;
};

class TcpTransport final : public port::Transport {
 public:
  explicit TcpTransport(TcpOptions options)
      : options_(std::move(options)),
        resolver_(std::make_shared<Resolver>(options_.look_up)),
        tls_(std::make_shared<Tls>(options_.tls)),
        dialler_(std::make_shared<Dialler>(resolver_, tls_, options_.keepalive_time)) {}
  TcpTransport(const TcpTransport&) = delete;
  TcpTransport& operator=(const TcpTransport&) = delete;
  ~TcpTransport() override {
    resolver_->stop();
    loop_->stop();
  }

  bool has_scheme(std::string_view scheme) const noexcept override {
    return scheme == "tcp" || scheme == "tls";
  }

  Result<std::unique_ptr<port::Listener>> listen(const std::string& address,
                                                 const port::ListenOptions& options,
                                                 port::Acceptor acceptor) override;

  std::shared_ptr<port::Connection> dial(const std::string& address, const port::DialOptions& options,
                                         std::shared_ptr<port::ConnectionHandler> handler) override {
    os::reserve_standard_descriptors();  // Asio creates its own descriptors with the first socket
    const auto link = std::make_shared<Link>(loop_, Link::Options{.limits = options.limits,
                                                                  .address = address,
                                                                  .closing_time = options_.closing_time,
                                                                  .handshake_time = options.handshake_timeout,
                                                                  .is_dialled = true});
    link->set_handler(std::move(handler));
    tls_->log_to(options.observer);
    loop_->add(link);
    // The task must not own the observer.
    const port::DialOptions used{.timeout = options.timeout,
                                 .record = options.record,
                                 .accepts_any_host = options.accepts_any_host,
                                 .rotation = options.rotation};
    boost::asio::post(loop_->context(), [=, dialler = dialler_] { dialler->dial(link, address, used); });
    return link->user_handle();
  }

  Result<port::PeerIdentity> own_identity(const std::string& address) override {
    const auto parsed = parse_address(address);
    if (!parsed) return parsed.error();
    if (!parsed->is_tls) return port::PeerIdentity();
    os::reserve_standard_descriptors();
    return tls_->own_identity();
  }

  Result<void> check_peer_address(const std::string& address) const override {
    const auto parsed = parse_address(address);
    if (!parsed) return parsed.error();
    if (parsed->port == 0)
      return Error(errc::invalid_argument, address + ": a peer needs a fixed port, not 0");
    if (parsed->is_tls && options_.tls.certificate_file.empty())
      return Error(
          errc::invalid_argument,
          address +
              ": peers on tls:// need certificates; set `cluster.tls.certificate_file` on every peer first");
    return {};
  }

  Result<void> prepare_to_dial() override { return loop_->start(); }

  Result<void> check_listen_address(const std::string& address) const override {
    const auto parsed = parse_address(address);
    if (!parsed) return parsed.error();
    if (const auto host = allowed_listen_host(*parsed); !host) return host.error();
    return {};
  }

  Result<void> check_own_certificate(const std::string& address, port::CertificateRole role) override {
    const auto parsed = parse_address(address);
    if (!parsed || !parsed->is_tls) return {};
    os::reserve_standard_descriptors();
    return tls_->check_own_certificate(role);
  }

  void look_up_records(const std::string& address, const std::weak_ptr<const void>& owner,
                       OnRecordsFound done) override {
    const auto parsed = parse_address(address);
    if (!parsed || parse_ip(parsed->host)) return done({});
    resolver_->resolve(parsed->host, owner,
                       [done = std::move(done)](Result<Resolver::Addresses> found) mutable {
                         std::vector<std::string> records;
                         if (!found) return done({});
                         for (const auto& ip : *found) {
                           if (!std::ranges::contains(records, ip.to_string()))
                             records.push_back(ip.to_string());
                         }
                         done(std::move(records));
                       });
  }

  Result<void> cover_own_address(const std::string& address) override {
    const auto parsed = parse_address(address);
    if (!parsed) return parsed.error();
    if (!parsed->is_tls) return {};
    const auto hosts = read_certificate_hosts({parsed->host});
    if (!hosts) return hosts.error();
    tls_->cover_host(hosts->front());
    return {};
  }

 private:
  Result<boost::asio::ip::address> allowed_listen_host(const Address& address) const {
    const auto host = address_to_listen_on(address.host);
    if (!host)
      return Error(errc::invalid_argument,
                   fmt::format("cannot listen on {}: the host must be an IP address or "
                               "localhost; use 0.0.0.0 or [::] for all interfaces",
                               address.text));
    if (address.is_tls || host->is_loopback() || options_.insecure) return *host;
    return Error(errc::config_insecure,
                 fmt::format("cannot listen on {}: tcp:// is unencrypted and other machines can "
                             "reach this address; use tls:// or 127.0.0.1, or allow it with "
                             "`plain_tcp` (TcpOptions::insecure for your own transport)",
                             address.text));
  }

  const TcpOptions options_;
  const std::shared_ptr<Loop> loop_ = std::make_shared<Loop>();
  const std::shared_ptr<Resolver> resolver_;
  const std::shared_ptr<Tls> tls_;
  const std::shared_ptr<Dialler> dialler_;
};

Result<std::unique_ptr<port::Listener>> TcpTransport::listen(const std::string& address,
                                                             const port::ListenOptions& options,
                                                             port::Acceptor acceptor) {
  if (auto started = loop_->start(); !started) return std::move(started).error();
  const auto parsed = parse_address(address);
  if (!parsed) return parsed.error();
  const auto host = allowed_listen_host(*parsed);
  if (!host) return host.error();
  if (parsed->is_tls) {
    if (const auto usable = tls_->check_for_listening(); !usable) return usable.error();
    tls_->log_to(options.observer);
  }

  Listener::Options listener_options{
      .listen = options,
      .tls = parsed->is_tls ? tls_ : nullptr,
      .keepalive_time = options_.keepalive_time,
      .link = {options.limits, {}, options_.closing_time, options_.first_byte_time, options_.handshake_time}};
  const auto listener = std::make_shared<Listener>(loop_, std::move(listener_options), std::move(acceptor));
  const auto bound = listener->listen({*host, parsed->port});
  if (!bound)
    return Error(bound.error().code, fmt::format("cannot listen on {}: {}", address, bound.error().detail));
  loop_->add(listener);
  boost::asio::post(loop_->context(), [listener] { listener->accept_next(); });
  auto handle = os::make_listener(*bound, [loop = loop_, listener] {
    listener->stop();
    loop->remove(listener.get());
  });
  if (parsed->is_tls) handle = std::make_unique<TlsListener>(std::move(handle), tls_);
  return handle;
}

}  // namespace

}  // namespace tcp

std::shared_ptr<port::Transport> make_tcp_transport(const TcpOptions& options) {
  return os::make_uncancellable<tcp::TcpTransport>(options);
}

}  // namespace peerq
