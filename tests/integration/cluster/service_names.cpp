// Joining by a service name with real sockets and TLS. Each instance has a loopback address of its own, and
// all have the same port, as behind a name with several records.

#include <catch2/catch_test_macros.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <chrono>
#include <future>
#include <map>
#include <mutex>
#include <stop_token>
#include <string>
#include <thread>
#include <vector>

#include "peerq/peerq.hpp"
#include "peerq/server.hpp"
#include "remote/peer/peer_certificate.hpp"
#include "support/eventually.hpp"
#include "support/net/local_peers.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test::service_names {

using Catch::Matchers::ContainsSubstring;
using Records = std::vector<std::string>;

namespace {

/// Instance n is `n.peers.test` at 127.0.0.n. By default, the certificate does not cover `service.test`.
class Service {
 public:
  /// Starts the initial members 1, 2 and 3.
  explicit Service(const std::vector<std::string>& hosts = {"*.peers.test"}) {
    REQUIRE(create_cluster_credentials(file_, hosts));
    std::map<int, std::future<Result<Node>>> openings;
    for (const int i : {1, 2, 3}) {
      NodeOptions founder = options(i);
      founder.cluster->peers = {address_of(1), address_of(2), address_of(3)};
      openings[i] = std::async(std::launch::async, &Node::open, founder);
    }
    for (auto& [i, opening] : openings) nodes.emplace(i, opening.get().value());
    REQUIRE(nodes.at(1).create_queue("orders").value().send("one"));
  }
  ~Service() { nodes.clear(); }

  std::string address() const { return "tls://service.test:" + port_; }
  std::string address_of(int instance) const {
    return "tls://" + std::to_string(instance) + ".peers.test:" + port_;
  }
  const std::string& file() const { return file_; }
  void set_records(const std::vector<int>& instances) {
    const std::lock_guard lock(mutex_);
    records_.clear();
    for (const int instance : instances) records_.push_back("127.0.0." + std::to_string(instance));
  }
  int look_ups() {
    const std::lock_guard lock(mutex_);
    return look_ups_;
  }

  std::shared_ptr<port::Transport> transport(const TlsOptions& tls) {
    const auto look_up = [this](const std::string& name) -> Result<Records> {
      if (name != "service.test") return Records{"127.0.0." + name.substr(0, name.find('.'))};
      const std::lock_guard lock(mutex_);
      ++look_ups_;
      return records_;
    };
    return make_tcp_transport({.tls = tls, .look_up = look_up});
  }
  NodeOptions options(int instance) {
    return {.data_dir = directory_.inside(std::to_string(instance)),
            .cluster = ClusterOptions{.address = address_of(instance),
                                      .listen = listen_address(instance),
                                      .peers = {address()},
                                      .transports = {transport(credentials_tls(file_))},
                                      .auto_join = true,
                                      .credentials_file = file_}};
  }
  std::string listen_address(int instance) const {
    return "tls://127.0.0." + std::to_string(instance) + ":" + port_;
  }
  void start(int instance) { nodes.emplace(instance, Node::open(options(instance)).value()); }
  bool becomes_ready(int instance) {
    return eventually([&] { return nodes.at(instance).readiness().ready; });
  }

  std::map<int, Node> nodes;

 private:
  const TemporaryDirectory directory_;
  const std::string file_ = directory_.inside("cluster.pem");
  const std::string port_ = free_port();
  std::mutex mutex_;
  Records records_;
  int look_ups_ = 0;
};

}  // namespace

TEST_CASE("service names: each round resolves the name again and tries every record") {
  Service service;
  const TemporaryDirectory directory;
  const std::string foreign = directory.inside("foreign.pem");
  REQUIRE(create_cluster_credentials(foreign, {"*.peers.test", "service.test"}));
  // Records 8 and 9 accept connections, but are no members. Only 8 has a certificate of the cluster.
  Node single = Node::open({.data_dir = directory.inside("single")}).value();
  const auto serve = [&](int instance, const std::string& file) {
    return Server::start(single, {service.listen_address(instance)}, {.tls = credentials_tls(file)}).value();
  };
  const Server trusted = serve(8, service.file());
  const Server untrusted = serve(9, foreign);

  service.set_records({9, 8, 7, 4});
  NodeOptions impatient = service.options(4);
  impatient.cluster->forming_timeout = Milliseconds(500);
  const Error error = Node::open(impatient).error();
  CHECK(error == errc::timeout);
  CHECK_THAT(error.detail, ContainsSubstring(service.address() + " at 127.0.0.7 (unreachable"));
  CHECK_THAT(error.detail, ContainsSubstring(" at 127.0.0.8 (rejected this peer"));
  CHECK_THAT(error.detail, Catch::Matchers::Matches(".* at 127.0.0.9 \\([^)]*certificate.*"));

  const int before = service.look_ups();
  auto opening = std::async(std::launch::async, &Node::open, service.options(4));
  REQUIRE(eventually([&] { return service.look_ups() >= before + 2; }));
  service.set_records({9, 8, 7, 4, 2});
  Node joined = opening.get().value();
  CHECK(joined.open_queue("orders").value().statistics().value().ready == 1);

  // A client still needs a certificate for the name that it dials.
  service.set_records({2});
  ClientOptions client = with_cluster_credentials(service.file()).value();
  client.transports = {service.transport(client.tls)};
  CHECK_THAT(Client::connect({service.address()}, client).error().detail,
             ContainsSubstring("does not cover this host"));
}

TEST_CASE("service names: a member whose peers were all replaced finds the new ones by the name") {
  Service service;
  service.set_records({4, 1, 2, 3, 5, 6, 7});
  service.start(4);
  REQUIRE(service.becomes_ready(4));
  service.nodes.erase(4);
  for (const int old : {1, 2, 3}) {
    service.start(old + 4);
    REQUIRE(service.becomes_ready(old + 4));
    REQUIRE(service.nodes.at(old).leave_cluster(wait_limit));
    service.nodes.erase(old);
  }
  service.start(4);
  REQUIRE(service.becomes_ready(4));
  CHECK(service.nodes.at(4).open_queue("orders").value().statistics().value().ready == 1);
}

TEST_CASE("service names: a client tries the other records if a server does not serve it (R46)") {
  Service service({"*.peers.test", "service.test"});
  ClientOptions options = with_cluster_credentials(service.file()).value();
  options.transports = {service.transport(options.tls)};
  const auto connect = [&] { return Client::connect({service.address()}, options); };
  // A client that has lost its server returns to the name.
  service.set_records({1});
  Client client = connect().value();
  const Queue orders = client.open_queue("orders").value();
  REQUIRE(service.nodes.at(1).leave_cluster(wait_limit));
  REQUIRE(eventually([&] { return connect().error() == errc::peer_rejected; }));

  // Record 4 is waiting to form a cluster, and 9 has the certificate of another one.
  const TemporaryDirectory directory;
  const std::string foreign = directory.inside("foreign.pem");
  REQUIRE(create_cluster_credentials(foreign, {"service.test"}));
  Node single = Node::open({.data_dir = directory.inside("single")}).value();
  const Server stray =
      Server::start(single, {service.listen_address(9)}, {.tls = credentials_tls(foreign)}).value();
  NodeOptions waiting = service.options(4);
  waiting.cluster->peers = {service.address_of(4), service.address_of(5), service.address_of(6)};
  const std::jthread founder([&waiting](const std::stop_token& stop) {
    waiting.stop = stop;
    (void)Node::open(waiting);
  });

  auto sent = std::async(std::launch::async, [&] { return orders.send("two"); });
  sent.wait_for(std::chrono::milliseconds(300));
  for (const int first : {1, 4, 9}) {
    CAPTURE(first);
    service.set_records({first, 1, 4, 9, 7, 3});
    CHECK(connect().error().text() == Error().text());
  }
  CHECK(sent.get().error().text() == Error().text());
  CHECK(service.nodes.at(2).open_queue("orders").value().statistics().value().ready == 2);

  // The server at record 7 may be about to start.
  service.set_records({1, 7});
  CHECK(connect().error() == errc::unreachable);
}

TEST_CASE("service names: a member's certificate must cover the name or the member's own address") {
  port::PeerIdentity shown;
  shown.is_private = true;
  shown.certificate_hosts = {"*.peers.test"};
  const std::vector<port::Server> members{{PeerId(1), "tls://a.peers.test:1"}, {PeerId(2), "tls://b.test:1"}};
  const auto check = [&](const char* address, std::uint64_t peer) {
    return remote::check_certified_service(shown, address, PeerId(peer), members).code;
  };
  CHECK(check("tls://service.test:1", 1) == errc::ok);
  CHECK(check("tls://service.test:1", 2) == errc::peer_rejected);
  CHECK(check("tls://service.test:1", 3) == errc::peer_rejected);
  CHECK(check("tls://service.peers.test:1", 3) == errc::ok);
}

TEST_CASE("removed peer: without auto_join, it is told that an administrator must add it again") {
  const TemporaryDirectory directory;
  const LocalPeers peers = LocalPeers::choose(directory.path(), {.peers = 3, .over_shm = 3});
  const auto options = [&](std::size_t peer) {
    NodeOptions out = peers.options(peer);
    out.cluster->key_file.clear();  // The exclusion then has no signature.
    return out;
  };
  std::vector<std::future<Result<Node>>> openings;
  for (std::size_t i = 0; i < 3; ++i)
    openings.push_back(std::async(std::launch::async, &Node::open, options(i)));
  std::vector<Node> nodes;
  for (auto& opening : openings) nodes.push_back(opening.get().value());
  REQUIRE(nodes.front().create_queue("orders"));
  REQUIRE(nodes.back().leave_cluster(wait_limit));
  nodes.clear();

  for (std::size_t i = 0; i < 3; ++i) nodes.push_back(Node::open(options(i)).value());
  const auto is_removed = [&] {
    return nodes.back().readiness().reason ==
           "this peer has left the cluster or was removed; to join again, start it with an empty directory "
           "and with only other members in peers, and add it with peerq cluster add";
  };
  CHECK(eventually(is_removed, 1min));
}

}  // namespace peerq::test::service_names
