// The composition root of a server.

#include "peerq/server.hpp"

#include <mutex>
#include <utility>

#include "adapters/security/system_entropy.hpp"
#include "adapters/wire/protocol.hpp"
#include "api/monitoring/monitor.hpp"
#include "api/node_state.hpp"
#include "api/open/authenticator.hpp"
#include "call/completion.hpp"
#include "os/cancellation.hpp"
#include "os/resource_limits.hpp"
#include "peerq/base/input.hpp"
#include "peerq/node_access.hpp"
#include "remote/server/server.hpp"
#include "remote/transport_for.hpp"

namespace peerq {

Result<std::shared_ptr<port::Transport>> listening_transport(
    const std::vector<std::shared_ptr<port::Transport>>& transports, const std::string& address) {
  auto transport = remote::transport_for(transports, address);
  if (transport == nullptr) return Error(errc::invalid_argument, remote::no_transport_text(address));
  return transport;
}

namespace detail {

class ServerState {
 public:
  ServerState(std::shared_ptr<NodeState> node, std::shared_ptr<remote::Server> server,
              std::vector<std::shared_ptr<port::Transport>> transports)
      : node_(std::move(node)), transports_(std::move(transports)), server_(std::move(server)) {}
  ~ServerState() {
    try {
      if (server_ != nullptr) server_->close();
    } catch (const std::bad_alloc&) {
      // The listeners have stopped, and the connections end with their transports.
    }
  }

  Result<void> listen(const std::string& address) {
    const auto transport = listening_transport(transports_, address);
    if (!transport) return transport.error();
    auto at = server_->listen(*transport, address);
    if (!at) return std::move(at).error();
    addresses_.push_back(std::move(*at));
    return {};
  }

  const std::vector<std::string>& addresses() const noexcept { return addresses_; }

  std::size_t connections() const {
    const std::lock_guard lock(mutex_);
    return server_ != nullptr ? server_->connections() : 0;
  }

  /// Also ends the threads of the transports and of the password checks, unless the caller may be one of
  /// them.
  void close() {
    std::vector<std::shared_ptr<port::Transport>> transports;
    std::shared_ptr<remote::Server> open;
    {
      // The copies keep both alive for a concurrent call, and are destroyed without the lock.
      const std::lock_guard lock(mutex_);
      transports = transports_;
      open = server_;
    }
    if (open != nullptr) open->close();
    if (node_->is_stranded() || node::completes_here(node_->core().executor())) return;
    const std::lock_guard lock(mutex_);
    transports_.clear();
    server_.reset();
  }

 private:
  /// Kept alive because its key authenticates the receipts.
  const std::shared_ptr<NodeState> node_;
  /// Guards the next two fields, which `close` empties.
  mutable std::mutex mutex_;
  std::vector<std::shared_ptr<port::Transport>> transports_;
  std::shared_ptr<remote::Server> server_;
  std::vector<std::string> addresses_;
};

}  // namespace detail

Result<Server> Server::start_over(const Node& node, const std::vector<std::string>& addresses,
                                  const ServerOptions& options) {
  const os::CancellationDisabled no_cancellation;
  if (addresses.empty())
    return Error(errc::invalid_argument, "the server needs at least one address to listen on");
  const auto& state = detail::Access::state(node);
  const port::Identity* identity = state->identity();
  if (identity == nullptr) return Error(errc::closed);
  auto client_authenticator =
      os::catch_shortage([&]() -> Result<std::shared_ptr<remote::ClientAuthenticator>> {
        return detail::make_client_authenticator(state->service(), options.insecure);
      });
  if (!client_authenticator) return std::move(client_authenticator).error();
  const bool is_lone = state->monitor() != nullptr && !state->monitor()->local_node().is_clustered();
  auto server = std::make_shared<remote::Server>(
      remote::ServerConfig{.service = state->service(),
                           .protocol = wire::make_protocol_codec(),
                           .sealer = std::shared_ptr<const port::ReceiptSealer>(state, &state->sealer()),
                           .entropy = security::make_system_entropy(),
                           .authenticator = std::move(*client_authenticator),
                           .cluster = identity->cluster,
                           .peer = identity->peer,
                           .is_lone = is_lone});
  // A host that no certificate can name is no reason to refuse clients that dial another one.
  if (const std::string own = NodeAccess(node).peer_address(); own.starts_with("tls://")) {
    if (const auto transport = remote::transport_for(options.transports, own))
      (void)transport->cover_own_address(own);
  }
  auto started = std::make_shared<detail::ServerState>(state, std::move(server), options.transports);
  for (const std::string& address : addresses) {
    const std::string standard =
        detail::input::standard_address(address, !options.tls.certificate_file.empty());
    if (auto listening = started->listen(standard); !listening) return std::move(listening).error();
  }
  return Server(std::move(started));
}

Server::Server(std::shared_ptr<detail::ServerState> state) noexcept : state_(std::move(state)) {}
Server::Server(Server&&) noexcept = default;

Server& Server::operator=(Server&& other) noexcept {
  const os::CancellationDisabled no_cancellation;
  state_ = std::move(other.state_);
  return *this;
}

Server::~Server() {
  const os::CancellationDisabled no_cancellation;
  state_.reset();
}

const std::vector<std::string>& Server::addresses() const noexcept {
  static const std::vector<std::string> none;
  return state_ != nullptr ? state_->addresses() : none;
}

std::size_t Server::connections() const { return state_ != nullptr ? state_->connections() : 0; }

void Server::close() {
  const os::CancellationDisabled no_cancellation;
  if (state_ != nullptr) state_->close();
}

}  // namespace peerq
