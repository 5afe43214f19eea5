// The TCP transport of a build with PEERQ_WITH_TCP=OFF: it refuses every address and names the option.

#include <chrono>
#include <future>
#include <list>
#include <mutex>
#include <utility>

#include "peerq/transports/credentials.hpp"
#include "peerq/transports/tcp.hpp"

namespace peerq {

namespace {

Error built_without_tcp(const std::string& address) {
  return {errc::not_supported,
          address + ": this build of peerq has no tcp:// or tls://; build it with -DPEERQ_WITH_TCP=ON"};
}

class EndedConnection final : public port::Connection {
 public:
  Result<void> send(std::span<const SharedBytes>) override { return errc::closed; }
  std::size_t unsent_bytes() const noexcept override { return 0; }
  void pause_reading() override {}
  void resume_reading() override {}
  void allow_frames(std::size_t) override {}
  const port::PeerIdentity& peer() const noexcept override { return peer_; }
  void close() override {}
  void cancel() override {}

 private:
  port::PeerIdentity peer_;
};

class DisabledTransport final : public port::Transport {
 public:
  bool has_scheme(std::string_view scheme) const noexcept override {
    return scheme == "tcp" || scheme == "tls";
  }

  Result<std::unique_ptr<port::Listener>> listen(const std::string& address, const port::ListenOptions&,
                                                 port::Acceptor) override {
    return built_without_tcp(address);
  }

  std::shared_ptr<port::Connection> dial(const std::string& address, const port::DialOptions&,
                                         std::shared_ptr<port::ConnectionHandler> handler) override {
    const std::lock_guard lock(mutex_);
    refusals_.remove_if([](const std::future<void>& refusal) {
      return refusal.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
    });
    // A handler is never called on the stack of `dial`.
    refusals_.push_back(std::async(std::launch::async, [address, handler = std::move(handler)]() mutable {
      std::exchange(handler, nullptr)->on_end(built_without_tcp(address));
    }));
    return std::make_shared<EndedConnection>();
  }

  Result<port::PeerIdentity> own_identity(const std::string& address) override {
    return built_without_tcp(address);
  }
  Result<void> check_peer_address(const std::string& address) const override {
    return built_without_tcp(address);
  }

 private:
  std::mutex mutex_;
  /// Destroying one waits until its handler has returned.
  std::list<std::future<void>> refusals_;
};

}  // namespace

std::shared_ptr<port::Transport> make_tcp_transport(const TcpOptions&) {
  return std::make_shared<DisabledTransport>();
}

Result<CredentialsSummary> create_cluster_credentials(const std::string& path,
                                                      const std::vector<std::string>&,
                                                      const CertificateOptions&) {
  return built_without_tcp(path);
}

Result<CredentialsSummary> renew_cluster_credentials(const std::string& path, const std::vector<std::string>&,
                                                     const CertificateOptions&) {
  return built_without_tcp(path);
}

}  // namespace peerq
