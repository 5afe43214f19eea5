#pragma once
// Establishes outgoing connections: resolves the name, connects, and sets up the stream.

#include <chrono>
#include <memory>
#include <string>

#include "address.hpp"
#include "link.hpp"
#include "names.hpp"
#include "tls.hpp"

namespace peerq::tcp {

/// **Thread** construct it on any thread, and use it only on the loop's.
class Dialler : public std::enable_shared_from_this<Dialler> {
 public:
  Dialler(std::shared_ptr<Names> names, std::shared_ptr<Tls> tls, std::chrono::seconds keepalive_time)
      : names_(std::move(names)), tls_(std::move(tls)), keepalive_time_(keepalive_time) {}

  /// Any failure ends the link.
  void dial(const std::shared_ptr<Link>& link, const std::string& address, Link::Duration timeout);

 private:
  void connect(const std::shared_ptr<Link>& link, const Address& address, const Names::Addresses& found);
  void connected(const std::shared_ptr<Link>& link, const Address& address, Link::Socket socket);

  const std::shared_ptr<Names> names_;
  const std::shared_ptr<Tls> tls_;
  const std::chrono::seconds keepalive_time_;
};

}  // namespace peerq::tcp
