#pragma once
// Combines the transports of a peer into one, which dials peers on this machine at their local addresses.

#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "peerq/port/transport.hpp"
#include "remote/transport_for.hpp"

namespace peerq::detail {

/// Callers must check an address with `has_scheme` before they pass it. **Thread** any.
class LocalTransport final : public port::Transport {
 public:
  /// `transports` must cover every address in `local_addresses` (see `ClusterOptions`).
  LocalTransport(std::vector<std::shared_ptr<port::Transport>> transports,
                 std::map<std::string, std::string> local_addresses) noexcept
      : transports_(std::move(transports)), local_addresses_(std::move(local_addresses)) {}

  bool has_scheme(std::string_view scheme) const noexcept override {
    return remote::transport_for(transports_, scheme) != nullptr;
  }

  Result<std::unique_ptr<port::Listener>> listen(const std::string& address,
                                                 const port::ListenOptions& options,
                                                 port::Acceptor acceptor) override {
    return remote::transport_for(transports_, address)->listen(address, options, std::move(acceptor));
  }

  std::shared_ptr<port::Connection> dial(const std::string& address, const port::DialOptions& options,
                                         std::shared_ptr<port::ConnectionHandler> handler) override {
    const std::string& to = dial_address(address);
    return remote::transport_for(transports_, to)->dial(to, options, std::move(handler));
  }

  Result<port::PeerIdentity> own_identity(const std::string& address) override {
    return remote::transport_for(transports_, address)->own_identity(address);
  }

  Result<void> check_peer_address(const std::string& address) const override {
    const std::string& to = dial_address(address);
    return remote::transport_for(transports_, to)->check_peer_address(to);
  }

 private:
  const std::string& dial_address(const std::string& address) const {
    const auto local = local_addresses_.find(address);
    return local == local_addresses_.end() ? address : local->second;
  }

  std::vector<std::shared_ptr<port::Transport>> transports_;
  std::map<std::string, std::string> local_addresses_;
};

}  // namespace peerq::detail
