#include "api/open/peer_checks.hpp"

#include <atomic>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "call/stoppable_wait.hpp"
#include "remote/transport_for.hpp"

namespace peerq::detail {

namespace {

const std::string& peer_listen_address(const ClusterOptions& options) {
  return options.listen.empty() ? options.address : options.listen;
}

/// The listed peers that this one does not reach through `local_addresses`.
std::vector<std::string> distant_peers(const ClusterOptions& options) {
  std::vector<std::string> peers = options.peers;
  std::erase_if(peers, [&options](const std::string& peer) {
    return peer == options.address || options.local_addresses.contains(peer);
  });
  return peers;
}

Result<void> check_peer_can_listen(const PeerSetup& setup) {
  const std::string& place = peer_listen_address(setup.options);
  const auto transport = remote::transport_for(setup.transports, place);
  if (transport == nullptr)
    return Error(errc::invalid_argument, "cluster: " + remote::no_transport_text(place));
  auto checked = transport->check_listen_address(place);
  if (checked.error() != errc::invalid_argument || !setup.options.listen.empty()) return checked;
  if (!transport->check_peer_address(place)) return checked;  // such as a malformed address
  return Error(errc::invalid_argument,
               checked.error().detail + ". Set that as `listen`, and keep the name in `address`");
}

/// Returns the most certain fault; see `port::Transport::check_own_certificate`.
Error peer_certificate_fault(const PeerSetup& setup) {
  const auto check = [&setup](const std::string& address, port::CertificateRole role) -> Error {
    return remote::transport_for(setup.transports, address)->check_own_certificate(address, role).error();
  };
  Error fault = check(peer_listen_address(setup.options), port::CertificateRole::server);
  std::vector<std::string> dialled = distant_peers(setup.options);
  if (dialled.empty()) dialled.push_back(setup.options.address);  // stands for the peers that are added later
  for (const std::string& address : dialled) {
    if (fault == errc::invalid_argument) break;
    if (Error found = check(address, port::CertificateRole::client); found != errc::ok)
      fault = std::move(found);
  }
  if (fault != errc::ok) fault.detail.insert(0, "cluster: ");
  return fault;
}

/// Notes whether a connection opens, and ignores what it receives.
class OpeningProbe final : public port::ConnectionHandler {
 public:
  explicit OpeningProbe(const std::shared_ptr<port::Executor>& executor) noexcept : executor_(executor) {}

  /// Returns whether the connection has opened in time.
  bool await(const NodeDependencies& parts) {
    const SteadyTime deadline = parts.clock->steady() + std::chrono::seconds(2);
    node::await_flag(*parts.executor, *parts.clock, is_over_, deadline, parts.stop);
    return has_opened_;
  }

 private:
  void on_open() override {
    has_opened_ = true;
    finish();
  }
  void on_frame(SharedBytes) override {}
  void on_end(const Error&) override { finish(); }

  void finish() {
    if (const auto executor = executor_.lock()) node::raise_flag(*executor, is_over_);
  }

  /// The transport may keep this handler for longer than the node lives.
  const std::weak_ptr<port::Executor> executor_;
  std::atomic<std::uint32_t> is_over_{0};
  std::atomic<bool> has_opened_{false};
};

/// Only a connection shows what an application's transport verifies, so the peer connects to itself. Returns
/// false if that fails.
bool transport_verifies_nobody(const PeerSetup& setup, const NodeDependencies& parts) {
  struct Accepted {
    std::mutex mutex;
    std::vector<std::shared_ptr<port::Connection>> connections;
  };
  const std::string& place = peer_listen_address(setup.options);
  const auto transport = remote::transport_for(setup.transports, place);
  // The acceptor must not own the connections: a transport may destroy it while holding a lock that their
  // destructors take. This pointer outlives the listener.
  const auto kept = std::make_shared<Accepted>();
  auto accept = [weak = std::weak_ptr(kept)](std::shared_ptr<port::Connection> connection) {
    if (const auto accepted = weak.lock()) {
      const std::lock_guard lock(accepted->mutex);
      accepted->connections.push_back(std::move(connection));  // releasing it would cancel it
    }
    return std::make_shared<OpeningProbe>(nullptr);
  };
  const auto listener = transport->listen(place, {}, std::move(accept));
  if (!listener) return false;
  const auto probe = std::make_shared<OpeningProbe>(parts.executor);
  const auto connection = transport->dial(place, {}, probe);
  if (!probe->await(parts)) return false;
  const port::PeerIdentity& identity = connection->peer();
  return !identity.same_process && !identity.uid && !identity.is_private;
}

bool lacks_key_for_own_transport(const PeerSetup& setup, const NodeDependencies& parts) {
  if (setup.key != nullptr || setup.options.insecure) return false;
  for (const char* built_in : {"inproc://", "shm://", "tls://"}) {
    if (setup.options.address.starts_with(built_in)) return false;
  }
  return transport_verifies_nobody(setup, parts);
}

/// Why the distant peers could never work with this one.
Error obstacle_to_distant_peers(const PeerSetup& setup, const NodeDependencies& parts,
                                const Error& certificate) {
  const std::string& address = setup.options.address;
  if (certificate == errc::invalid_argument) return certificate;
  if (auto usable = remote::transport_for(setup.transports, address)->check_peer_address(address); !usable)
    return {usable.error().code, "cluster: `address` " + usable.error().detail};
  if (!lacks_key_for_own_transport(setup, parts)) return {};
  return {errc::config_insecure,
          "cluster: the transport of " + address +
              " does not authenticate the peers; give all of them the same `cluster.key_file`"};
}

}  // namespace

Result<void> check_new_peer(const PeerSetup& setup, const NodeDependencies& parts) {
  if (auto usable = check_peer_can_listen(setup); !usable) return usable;
  const Error certificate = peer_certificate_fault(setup);
  if (!distant_peers(setup.options).empty()) {
    if (Error error = obstacle_to_distant_peers(setup, parts, certificate); error != errc::ok) return error;
  }
  if (certificate != errc::ok) parts.observer->log(LogLevel::warning, certificate.detail);
  return {};
}

bool is_own_address_open(const PeerSetup& setup, const NodeDependencies& parts) {
  const std::string& address = setup.options.address;
  const auto probe = std::make_shared<OpeningProbe>(parts.executor);
  const auto connection = remote::transport_for(setup.transports, address)->dial(address, {}, probe);
  return probe->await(parts) || parts.stop.stop_requested();
}

Result<void> check_restarted_peer(const PeerSetup& setup, Observer& observer) {
  if (auto usable = check_peer_can_listen(setup); !usable) return usable;
  const Error certificate = peer_certificate_fault(setup);
  const bool is_cut_off = certificate == errc::invalid_argument && !distant_peers(setup.options).empty();
  if (certificate != errc::ok)
    observer.log(is_cut_off ? LogLevel::error : LogLevel::warning, certificate.detail);
  return {};
}

}  // namespace peerq::detail
