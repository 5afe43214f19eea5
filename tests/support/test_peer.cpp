#include "support/test_peer.hpp"

#include <unistd.h>

#include "adapters/security/credentials.hpp"
#include "adapters/security/system_entropy.hpp"
#include "adapters/wire/protocol.hpp"
#include "api/node_state.hpp"
#include "api/open/authenticator.hpp"
#include "remote/transport_for.hpp"

namespace peerq::test {

std::vector<std::uint64_t> HeardWords::numbers(PeerId from) const {
  std::vector<std::uint64_t> out;
  for (const Frame& frame : frames()) {
    if (frame.from != from) continue;
    for (const auto& word : frame.words) out.push_back(std::get<port::SnapshotChunk>(word.what).chunk);
  }
  return out;
}

TestPeer::TestPeer(const Node& node, const TestPeerOptions& options) : id(options.id) {
  const auto state = detail::Access::state(node);
  const auto service = state->service();
  const std::shared_ptr<port::Entropy> entropy = security::make_system_entropy();
  const std::shared_ptr<const port::ProtocolCodec> protocol = wire::make_protocol_codec();
  authenticator = std::make_shared<remote::PeerAuthenticator>(
      remote::PeerRules{.cluster = options.cluster,
                        .self = id,
                        .uid = ::geteuid(),
                        .key = options.key,
                        .credentials = security::make_credentials(),
                        .insecure = options.insecure},
      std::make_shared<remote::KnownPeers>());
  const std::shared_ptr<port::Executor> executor(state, &service->executor());
  links = std::make_shared<remote::PeerLinks>(
      remote::PeerLinksConfig{.link = {.clock = std::shared_ptr<port::Clock>(state, &service->clock()),
                                       .entropy = entropy,
                                       .observer = std::shared_ptr<Observer>(state, &service->observer()),
                                       .protocol = protocol,
                                       .authenticator = authenticator},
                              .executor = executor,
                              .transports = options.transports});
  server = std::make_shared<remote::Server>(
      remote::ServerConfig{.service = options.service == nullptr ? service : options.service,
                           .protocol = protocol,
                           .sealer = std::shared_ptr<const port::ReceiptSealer>(state, &state->sealer()),
                           .entropy = entropy,
                           .authenticator = detail::make_client_authenticator(service, false),
                           .cluster = options.cluster,
                           .peer = id,
                           .peers = authenticator,
                           .peer_listener = options.listener == nullptr ? heard : options.listener});
  const auto transport = remote::transport_for(options.transports, options.address);
  if (transport != nullptr) address = server->listen(transport, options.address).value();
}

TestPeer::~TestPeer() {
  links->close();
  server->close();
}

port::Server TestPeer::server_at(const std::string& host) const {
  if (host.empty()) return {id, address, port::ServerRole::voter};
  const std::string scheme = address.substr(0, address.find("://") + 3);
  return {id, scheme + host + address.substr(address.rfind(':')), port::ServerRole::voter};
}

void TestPeer::say(PeerId to, std::uint64_t number, std::size_t size) const {
  std::vector<port::PeerEnvelope> words(1);
  words[0].shard = data_shard;
  words[0].what = port::SnapshotChunk{1, number, SharedBytes::allocate(size).first};
  links->send(to, std::move(words));
}

}  // namespace peerq::test
