#pragma once
// Establishes outgoing connections: resolves the name, connects, and sets up the stream.

#include <chrono>
#include <memory>
#include <string>

#include "address.hpp"
#include "link.hpp"
#include "resolver.hpp"
#include "tls.hpp"

namespace peerq::tcp {

/// **Thread** construct it on any thread, and use it only on the loop's.
class Dialler : public std::enable_shared_from_this<Dialler> {
 public:
  Dialler(std::shared_ptr<Resolver> resolver, std::shared_ptr<Tls> tls, std::chrono::seconds keepalive_time)
      : resolver_(std::move(resolver)), tls_(std::move(tls)), keepalive_time_(keepalive_time) {}

  /// Any failure ends the link.
  void dial(const std::shared_ptr<Link>& link, const std::string& address, Link::Duration timeout);

 private:
  void connect(const std::shared_ptr<Link>& link, const Address& address, const Resolver::Addresses& found);
  void connected(const std::shared_ptr<Link>& link, const Address& address, Link::Socket socket);

  const std::shared_ptr<Resolver> resolver_;
  const std::shared_ptr<Tls> tls_;
  const std::chrono::seconds keepalive_time_;
};

}  // namespace peerq::tcp
