#include <atomic>
#include <cstring>
#include <memory>
#include <string>
#include <utility>

#include "adapters/security/login_key.hpp"
#include "adapters/wire/protocol.hpp"
#include "harness/fuzz/fuzz.hpp"
#include "peerq/port/framing.hpp"
#include "peerq/server.hpp"
#include "support/joined.hpp"
#include "support/temporary_directory.hpp"
#include "support/test_peer.hpp"

namespace peerq::test {

namespace {

/// An unauthenticated network client that sends the fuzzer's bytes.
class UntrustedConnection final : public port::Connection {
 public:
  explicit UntrustedConnection(bool is_private) { identity_.is_private = is_private; }

  Result<void> send(std::span<const SharedBytes> parts) override {
    if (has_ended_) return errc::closed;
    const auto frame = joined({parts.begin(), parts.end()});
    const auto decoder = wire::make_protocol_codec()->make_decoder();
    const auto said = decoder->decode(frame);
    PEERQ_ASSERT(said.has_value());
    PEERQ_ASSERT(!std::holds_alternative<port::Welcome>(*said->message));
    PEERQ_ASSERT(!std::holds_alternative<port::Answer>(*said->message));
    return {};
  }
  std::size_t unsent_bytes() const noexcept override { return 0; }
  void pause_reading() override {}
  void resume_reading() override {}
  void allow_frames(std::size_t) override { PEERQ_ASSERT(false); }
  const port::PeerIdentity& peer() const noexcept override { return identity_; }
  void close() override { has_ended_ = true; }
  void cancel() override { has_ended_ = true; }

  bool has_ended() const noexcept { return has_ended_; }

 private:
  port::PeerIdentity identity_;
  /// Passwords are verified on a separate thread.
  std::atomic<bool> has_ended_{false};
};

/// Exposes the server's acceptor, so that the fuzz target can connect.
class UntrustedConnectionsTransport final : public port::Transport {
 public:
  bool has_scheme(std::string_view scheme) const noexcept override { return scheme == "untrusted"; }
  Result<std::unique_ptr<port::Listener>> listen(const std::string& address, const port::ListenOptions&,
                                                 port::Acceptor acceptor) override {
    accept = std::move(acceptor);
    return std::unique_ptr<port::Listener>(std::make_unique<Here>(address));
  }
  std::shared_ptr<port::Connection> dial(const std::string&, const port::DialOptions&,
                                         std::shared_ptr<port::ConnectionHandler>) override {
    return nullptr;
  }

  port::Acceptor accept;

 private:
  struct Here final : port::Listener {
    explicit Here(std::string at) : where(std::move(at)) {}
    const std::string& address() const noexcept override { return where; }
    std::string where;
  };
};

/// A server with users, and a peer of a cluster with a key, as long as the process lives.
struct UntrustedConnectionsServer {
  UntrustedConnectionsServer() {
    node.add_user("ann", {.password = "hush, hush"}).value();
    node.add_user("bob", {.keys = {create_login_key(directory.inside("key")).value()}}).value();
    peer.authenticator->known().set_committed({peer.server_at(), {PeerId(2), "untrusted://two"}});
  }

  TemporaryDirectory directory;
  std::shared_ptr<UntrustedConnectionsTransport> transport =
      std::make_shared<UntrustedConnectionsTransport>();
  Node node = Node::open({.data_dir = directory.inside("data")}).value();
  Server server = Server::start(node, {"untrusted://here"}, {.transports = {transport}}).value();
  std::shared_ptr<UntrustedConnectionsTransport> to_peer = std::make_shared<UntrustedConnectionsTransport>();
  TestPeer peer{node,
                {.id = PeerId(1),
                 .address = "untrusted://one",
                 .transports = {to_peer},
                 .key = security::generate_login_key()}};
};

}  // namespace

void fuzz_handshake(Bytes input) {
  static UntrustedConnectionsServer server;
  if (input.empty()) return;
  const auto untrusted = std::make_shared<UntrustedConnection>((input[0] & std::byte{1}) != std::byte{0});
  const bool wants_peer = (input[0] & std::byte{2}) != std::byte{0};
  const auto visit = (wants_peer ? server.to_peer : server.transport)->accept(untrusted);
  PEERQ_ASSERT(visit != nullptr);
  visit->on_open();
  port::FrameSplitter splitter(port::ConnectionLimits().frame_bytes_max);
  for (Bytes rest = input.subspan(1); !rest.empty() && !untrusted->has_ended();) {
    const auto room = splitter.room();
    const std::size_t count = std::min(room.size(), rest.size());
    std::memcpy(room.data(), rest.data(), count);
    splitter.filled(count);
    rest = rest.subspan(count);
    auto frame = splitter.next();
    for (; frame && *frame && !untrusted->has_ended(); frame = splitter.next()) visit->on_frame(**frame);
    if (!frame) break;
  }
  untrusted->cancel();
  visit->on_end(errc::closed);
}

}  // namespace peerq::test
