// A peer names a mistake in its options at once, but starts with any options that can work.

#include <array>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <future>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "integration/support/clustered.hpp"
#include "integration/support/recorded_log.hpp"
#include "peerq/server.hpp"
#include "peerq/transports/inproc.hpp"
#include "support/eventually.hpp"
#include "support/net/forwarding.hpp"

namespace peerq::test {
namespace {

using Catch::Matchers::ContainsSubstring;

/// Offers another transport under the scheme `own`.
class OwnSchemeTransport final : public port::Transport {
 public:
  OwnSchemeTransport(std::shared_ptr<port::Transport> real, std::string scheme)
      : real_(std::move(real)), scheme_(std::move(scheme)) {}

  bool has_scheme(std::string_view scheme) const noexcept override { return scheme == "own"; }
  Result<std::unique_ptr<port::Listener>> listen(const std::string& address,
                                                 const port::ListenOptions& options,
                                                 port::Acceptor acceptor) override {
    return real_->listen(scheme_ + address.substr(3), options, std::move(acceptor));
  }
  std::shared_ptr<port::Connection> dial(const std::string& address, const port::DialOptions& options,
                                         std::shared_ptr<port::ConnectionHandler> handler) override {
    return real_->dial(scheme_ + address.substr(3), options, std::move(handler));
  }

 private:
  const std::shared_ptr<port::Transport> real_;
  const std::string scheme_;
};

/// A transport whose one mutex is held while an acceptor is destroyed, and is taken by the destructor of each
/// accepted connection. The mutex is recursive, so that a deadlock is counted instead of hanging the test.
class OneMutexTransport final : public ForwardingTransport {
 public:
  OneMutexTransport()
      : ForwardingTransport(std::make_shared<OwnSchemeTransport>(make_inproc_transport(), "inproc")) {}

  int deadlocks() const {
    const std::lock_guard lock(shared_->mutex);
    return shared_->deadlocks;
  }

  Result<std::unique_ptr<port::Listener>> listen(const std::string& address,
                                                 const port::ListenOptions& options,
                                                 port::Acceptor acceptor) override {
    auto listener = std::make_unique<LockingListener>(shared_, address, std::move(acceptor));
    auto real = ForwardingTransport::listen(address, options,
                                            [own = listener.get()](std::shared_ptr<port::Connection> one) {
                                              return own->accept(std::move(one));
                                            });
    if (!real) return real;
    listener->real = std::move(*real);
    return std::unique_ptr<port::Listener>(std::move(listener));
  }

 private:
  struct Shared {
    std::recursive_mutex mutex;
    bool is_destroying_acceptor = false;
    int deadlocks = 0;
  };

  struct LockingListener final : port::Listener {
    LockingListener(std::shared_ptr<Shared> state, std::string at, port::Acceptor accept)
        : shared(std::move(state)), place(std::move(at)), acceptor(std::move(accept)) {}
    ~LockingListener() override {
      real.reset();
      const std::lock_guard lock(shared->mutex);
      shared->is_destroying_acceptor = true;
      acceptor = port::Acceptor();
      shared->is_destroying_acceptor = false;
    }

    const std::string& address() const noexcept override { return place; }
    std::shared_ptr<port::ConnectionHandler> accept(std::shared_ptr<port::Connection> connection) {
      port::Connection* const pointer = connection.get();
      auto destroy = [state = shared, owner = std::move(connection)](port::Connection*) mutable {
        owner.reset();
        const std::lock_guard lock(state->mutex);
        if (state->is_destroying_acceptor) ++state->deadlocks;
      };
      return acceptor(std::shared_ptr<port::Connection>(pointer, std::move(destroy)));
    }

    const std::shared_ptr<Shared> shared;
    const std::string place;
    port::Acceptor acceptor;
    std::unique_ptr<port::Listener> real;
  };

  const std::shared_ptr<Shared> shared_ = std::make_shared<Shared>();
};

/// `timeout` means that the peer has accepted its options, and has looked for the others.
Error first_error_of_peer(NodeOptions options) {
  options.cluster->forming_timeout = Milliseconds(1);
  return Node::open(options).error();
}

NodeOptions with_certificate_for(const Clustered& cluster, const std::string& usage,
                                 bool is_expired = false) {
  NodeOptions options = cluster.options(0);
  CertificateWishes wishes = of_peer(peer_id_of(options.data_dir).value());
  wishes.usage = usage;
  wishes.is_expired = is_expired;
  const auto files = cluster.authority().issue("limited", wishes);
  options.cluster->tls = {files.certificate, files.key, cluster.authority().file()};
  return options;
}

}  // namespace

TEST_CASE("options of a peer: a new one refuses a certificate that the others would reject") {
  const Clustered cluster(2, 2, "tls");
  const auto refusal = [&](const std::string& usage, bool is_expired = false) {
    return first_error_of_peer(with_certificate_for(cluster, usage, is_expired)).text();
  };
  const auto names_field = ContainsSubstring("invalid_argument: cluster: `certificate_file`");
  CHECK_THAT(refusal("serverAuth"), names_field && ContainsSubstring("not valid for a TLS client"));
  CHECK_THAT(refusal("clientAuth"), names_field && ContainsSubstring("not valid for a TLS server"));
  CHECK_THAT(refusal("", true), names_field && ContainsSubstring("has expired"));
  CHECK_THAT(refusal("serverAuth,clientAuth"), ContainsSubstring("the cluster is not formed yet"));
}

TEST_CASE("options of a peer: a certificate that can still work is only logged") {
  const auto log = std::make_shared<RecordedLog>();
  const std::size_t peers = GENERATE(1U, 2U);
  Clustered cluster(peers, peers, "tls");
  if (peers == 2) {
    NodeOptions options = cluster.options(0);
    options.cluster->tls.authority_file = Authority(cluster.directory().path(), "of the others").file();
    options.observer = log;
    CHECK(first_error_of_peer(options) == errc::timeout);
    CHECK(log->count(LogLevel::warning, "this peer's own `authority_file`") == 1);
    cluster.open();
    cluster.abandon(0);
  }
  NodeOptions options = with_certificate_for(cluster, "serverAuth");
  options.observer = log;
  CHECK(cluster.open(0, options));
  CHECK(log->count(peers == 1 ? LogLevel::warning : LogLevel::error, "not valid for a TLS client") == 1);
}

TEST_CASE("options of a peer: a joining one checks its address before it asks for admission") {
  const Clustered cluster(2, 1, "tcp");
  NodeOptions options = cluster.options(1);
  options.cluster->address = "tcp://127.0.0.1:0";
  CHECK_THAT(first_error_of_peer(options).detail, ContainsSubstring("needs a fixed port"));
  options.cluster->address = "tcp://b.localhost:7400";
  CHECK_THAT(first_error_of_peer(options).detail, ContainsSubstring("`listen`"));
  options.cluster->listen = "tcp://0.0.0.0:7400";
  CHECK_THAT(first_error_of_peer(options).detail, ContainsSubstring("plain_tcp"));
  options.cluster->listen = cluster.address(1);
  CHECK(first_error_of_peer(options) == errc::timeout);
}

TEST_CASE("options of a peer: a restarted one with a malformed address gets no advice about listen") {
  OpenedCluster cluster(1, 1, "tcp");
  cluster.abandon(0);
  NodeOptions options = cluster.options(0);
  options.cluster->address = "tcp://127.0.0.1";
  const Error error = first_error_of_peer(options);
  CHECK_THAT(error.detail, ContainsSubstring("port"));
  CHECK_THAT(error.detail, !ContainsSubstring("`listen`"));
}

TEST_CASE("options of a peer: an own transport needs a key only if it authenticates nobody") {
  const std::string scheme = GENERATE("tcp", "inproc");
  const Clustered cluster(2, 2, scheme);
  NodeOptions options = cluster.options(0);
  ClusterOptions& peer = *options.cluster;
  for (std::string& address : peer.peers) address.replace(0, scheme.size(), "own");
  peer.address = peer.peers.front();
  peer.transports = {std::make_shared<OwnSchemeTransport>(
      scheme == "tcp" ? make_tcp_transport() : make_inproc_transport(), scheme)};
  CHECK(first_error_of_peer(options) == errc::timeout);
  if (scheme == "inproc") return;
  peer.key_file.clear();
  CHECK_THAT(first_error_of_peer(options).text(),
             ContainsSubstring("config_insecure") && ContainsSubstring("key_file"));
  peer.insecure = true;
  CHECK(first_error_of_peer(options) == errc::timeout);
}

TEST_CASE("an own transport may hold its mutex while it destroys an acceptor") {
  const TemporaryDirectory directory;
  const auto transport = std::make_shared<OneMutexTransport>();
  {
    const std::vector<std::string> peers{"own://a", "own://b", "own://c"};
    const auto open = [&](std::size_t peer) {
      ClusterOptions cluster{.address = peers[peer], .peers = peers};
      cluster.transports = {transport};
      return Node::open({.data_dir = directory.inside(std::to_string(peer)), .cluster = cluster}).value();
    };
    auto second = std::async(std::launch::async, open, 1);
    auto third = std::async(std::launch::async, open, 2);
    const std::array<Node, 3> nodes{open(0), second.get(), third.get()};
    const auto server = Server::start(nodes[0], {"own://clients"}, {.transports = {transport}}).value();
    auto client = Client::connect(server.addresses(), {.transports = {transport}}).value();
    // A catalog change that meets the first leadership transfer may end with outcome_unknown.
    REQUIRE(eventually([&] { return client.declare_queue("jobs").has_value(); }));
    const Queue jobs = client.open_queue("jobs").value();
    REQUIRE(jobs.send("carried"));
    CHECK(next_body(jobs) == "carried");
  }
  CHECK(transport->deadlocks() == 0);
}

}  // namespace peerq::test
