#include "testkit/sim_network.hpp"

#include <algorithm>
#include <charconv>
#include <optional>

#include "os/listeners.hpp"
#include "testkit/sim_socket.hpp"

namespace peerq::testkit {

namespace {

std::optional<std::size_t> host_at(const std::string& address) {
  std::size_t host = 0;
  const char* const number = address.data() + address.rfind('/') + 1;
  std::from_chars(number, address.data() + address.size(), host);
  return address == SimCluster::address(host) ? std::optional(host) : std::nullopt;
}

}  // namespace

// SimNetwork

std::shared_ptr<SimTransport> SimNetwork::attach(std::size_t host, port::PeerIdentity certificate) {
  certificate.is_private = true;
  certificate.address = SimCluster::address(host);
  auto transport = std::make_shared<SimTransport>(*this, host, std::move(certificate));
  hosts_[host].transport = transport;
  hosts_[host].has_power = true;
  return transport;
}

void SimNetwork::heal() {
  cuts_.clear();
  for (const auto& socket : std::exchange(stalled_, {})) socket->resume();
}

std::uint64_t SimNetwork::received_bytes(std::size_t host) const {
  const auto found = hosts_.find(host);
  return found == hosts_.end() ? 0 : found->second.received_bytes;
}

std::uint64_t SimNetwork::rate(std::size_t from, std::size_t to) {
  const std::uint64_t out = hosts_[from].rate;
  const std::uint64_t in = hosts_[to].rate;
  return out == 0 || in == 0 ? std::max(out, in) : std::min(out, in);
}

SteadyTime SimNetwork::occupy(std::size_t from, std::size_t to, std::size_t bytes) {
  SteadyTime& until = busy_until_[{from, to}];
  until =
      std::max(until, scheduler_.now()) + std::chrono::nanoseconds(bytes * 1'000'000'000 / rate(from, to));
  return until;
}

// SimTransport

SimTransport::~SimTransport() {
  crash(false);
  while (!sockets_.empty()) sockets_.back()->detach();
}

Result<std::unique_ptr<port::Listener>> SimTransport::listen(const std::string& address,
                                                             const port::ListenOptions& options,
                                                             port::Acceptor acceptor) {
  if (host_at(address) != host_)
    return Error(errc::invalid_argument, address + " is not the address of this simulated machine");
  if (!port_.expired()) return Error(errc::in_use, address + " already has a listener");
  auto port = std::make_shared<Port>(Port{options.limits, std::move(acceptor)});
  port_ = port;
  return os::make_listener(address, [port]() mutable { port.reset(); });
}

std::shared_ptr<port::Connection> SimTransport::dial(const std::string& address,
                                                     const port::DialOptions& options,
                                                     std::shared_ptr<port::ConnectionHandler> handler) {
  const auto to = host_at(address);
  const auto socket = add_socket(to.value_or(host_), options.limits);
  if (!to || is_dead_) socket->abort(errc::invalid_argument);
  socket->connect(std::move(handler), options);
  return socket->handle();
}

std::shared_ptr<SimSocket> SimTransport::add_socket(std::size_t to, const port::ConnectionLimits& limits) {
  return sockets_.emplace_back(std::make_shared<SimSocket>(*this, to, limits));
}

void SimTransport::set_frozen(bool frozen) {
  if (std::exchange(is_frozen_, frozen) == frozen) return;
  for (const auto& socket : sockets_) socket->notify();
}

void SimTransport::crash(bool loses_power) {
  if (std::exchange(is_dead_, true)) return;
  if (loses_power) network_.hosts_[host_].has_power = false;
  for (const auto& socket : sockets_) {
    if (loses_power) {
      socket->vanish();
    } else {
      socket->cancel();
    }
  }
}

}  // namespace peerq::testkit
