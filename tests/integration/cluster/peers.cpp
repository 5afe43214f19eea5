// The peers of one cluster over each transport, in real time.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <numeric>
#include <optional>
#include <string>
#include <vector>

#include "adapters/security/login_key.hpp"
#include "integration/support/recorded_log.hpp"
#include "peerq/transports/all.hpp"
#include "peerq/transports/inproc.hpp"
#include "support/certificates.hpp"
#include "support/eventually.hpp"
#include "support/temporary_directory.hpp"
#include "support/test_peer.hpp"

namespace peerq::test {
namespace {

constexpr std::size_t large_message_bytes = 1024 * 1024;

/// Peers 1 to 3 of one cluster, each with transports of its own, as if in another process.
class Peers {
 public:
  explicit Peers(std::string way) : way_(std::move(way)) {
    if (way_ == "inproc") inside_ = make_inproc_transport();
    if (way_ == "tcp") key_ = security::generate_login_key();
  }

  /// Of `tls`, a peer's certificate is for its host, and its id.
  static std::string host(std::uint64_t id) { return "peer" + std::to_string(id) + ".test"; }

  TestPeerOptions options(std::uint64_t id, const std::optional<CertificateWishes>& shows = {}) {
    TestPeerOptions out{.id = PeerId(id), .key = key_};
    if (way_ == "inproc") out.address = "inproc://" + host(id);
    if (way_ == "shm") out.address = "shm://" + directory_.inside(host(id));
    if (way_ == "tcp" || way_ == "tls") out.address = way_ + "://127.0.0.1:0";
    TcpOptions tcp;
    tcp.look_up = [](const std::string&) { return std::vector<std::string>{"127.0.0.1"}; };
    if (way_ == "tls") {
      const auto files = authority_.issue(host(id), shows.value_or(of_peer(id, host(id))));
      tcp.tls = {files.certificate, files.key, authority_.file()};
    }
    if (inside_ != nullptr) {
      out.transports = {inside_};
    } else {
      out.transports = all_transports(tcp);
    }
    return out;
  }

  std::unique_ptr<TestPeer> open(const TestPeerOptions& options) const {
    return std::make_unique<TestPeer>(node, options);
  }
  port::Server known_as(const TestPeer& peer) const {
    return peer.server_at(way_ == "tls" ? host(peer.id.value) : "");
  }

  std::shared_ptr<RecordedLog> log = std::make_shared<RecordedLog>();

 private:
  const std::string way_;
  TemporaryDirectory directory_;
  Authority authority_{directory_.path(), "authority"};
  std::shared_ptr<port::Transport> inside_;
  std::shared_ptr<const port::LoginKey> key_;

 public:
  Node node = Node::open({.data_dir = directory_.inside("data"), .observer = log}).value();
};

std::vector<std::uint64_t> numbers_to(std::uint64_t end) {
  std::vector<std::uint64_t> out(end);
  std::iota(out.begin(), out.end(), 0);
  return out;
}

/// Hears nothing more until it is told to.
struct SlowListener final : port::PeerListener {
  void on_messages(PeerId, std::vector<port::PeerEnvelope>&&) override {
    std::unique_lock lock(mutex);
    changed.wait(lock, [this] { return is_open; });
    ++count;
  }
  void open() {
    const std::lock_guard lock(mutex);
    is_open = true;
    changed.notify_all();
  }

  std::mutex mutex;
  std::condition_variable changed;
  bool is_open = false;
  std::size_t count = 0;
};

}  // namespace

TEST_CASE("peers: words arrive in order over each way, and again when a peer was restarted") {
  const std::string way = GENERATE("inproc", "shm", "tcp", "tls");
  CAPTURE(way);
  Peers peers(way);
  std::vector<std::unique_ptr<TestPeer>> three;
  std::vector<port::Server> servers;
  for (const std::uint64_t id : {1, 2, 3}) {
    three.push_back(peers.open(peers.options(id)));
    servers.push_back(peers.known_as(*three.back()));
  }
  const auto connect = [&](const TestPeer& peer) {
    peer.links->connect(servers, {});
    return eventually([&] {
      return std::all_of(servers.begin(), servers.end(),
                         [&](const auto& to) { return to.id == peer.id || peer.reaches(to.id); });
    });
  };
  for (const auto& peer : three) peer->links->connect(servers, {});
  for (const auto& peer : three) REQUIRE(connect(*peer));
  for (const auto& from : three) {
    for (const auto& to : three) {
      for (std::uint64_t i = 0; i < 200 && from != to; ++i) from->say(to->id, i, i % 7 * 10'001);
    }
  }
  for (const auto& from : three) {
    for (const auto& to : three) {
      if (from == to) continue;
      CHECK(eventually([&] { return to->heard->numbers(from->id).size() == 200; }));
      CHECK(to->heard->numbers(from->id) == numbers_to(200));
    }
  }

  auto again = peers.options(2);
  again.address = three[1]->address;
  three[1].reset();
  CHECK(eventually([&] { return !three[0]->reaches(PeerId(2)); }));
  three[1] = peers.open(again);
  CHECK(connect(*three[1]));
  REQUIRE(eventually([&] { return three[0]->reaches(PeerId(2)); }));
  three[0]->say(PeerId(2), 9);
  CHECK(eventually([&] { return three[1]->heard->numbers(PeerId(1)) == std::vector<std::uint64_t>{9}; }));
}

TEST_CASE("peers: a large frame is reported while it is still arriving") {
  const std::string way = GENERATE("tcp", "tls");
  CAPTURE(way);
  Peers peers(way);
  const auto one = peers.open(peers.options(1));
  const auto two = peers.open(peers.options(2));
  const std::vector<port::Server> servers{peers.known_as(*one), peers.known_as(*two)};
  two->links->connect(servers, {});
  one->links->connect(servers, {});
  REQUIRE(eventually([&] { return one->reaches(two->id); }));
  one->say(two->id, 0);
  one->say(two->id, 1, 8 * large_message_bytes);
  REQUIRE(eventually([&] { return two->heard->numbers(one->id) == numbers_to(2); }));
  const auto frames = two->heard->frames();
  REQUIRE(frames.size() > 2);
  CHECK(frames[1].words.empty());
}

TEST_CASE("peers: one that does not read holds nobody up, and costs a bounded amount of memory") {
  const std::string way = GENERATE("shm", "tcp", "tls");
  CAPTURE(way);
  Peers peers(way);
  const auto slow = std::make_shared<SlowListener>();
  auto slow_options = peers.options(3);
  slow_options.listener = slow;
  const auto one = peers.open(peers.options(1));
  const auto two = peers.open(peers.options(2));
  const auto three = peers.open(slow_options);
  const std::vector<port::Server> servers{peers.known_as(*one), peers.known_as(*two), peers.known_as(*three)};
  two->links->connect(servers, {});
  three->links->connect(servers, {});
  one->links->connect(servers, {});
  REQUIRE(eventually([&] { return one->reaches(two->id) && one->reaches(three->id); }));
  std::size_t most = 0;
  for (std::uint64_t i = 0; i < 200; ++i) {
    one->say(three->id, i, large_message_bytes);
    one->say(two->id, i);
    most = std::max(most, one->links->unsent_bytes(three->id).value_or(0));
  }
  CHECK(most > large_message_bytes);
  CHECK(most < 18 * large_message_bytes);
  CHECK(eventually([&] { return two->heard->numbers(one->id) == numbers_to(200); }));
  slow->open();
}

TEST_CASE("peers: a certificate or a key of somebody else is no peer's") {
  SECTION("tls") {
    Peers peers("tls");
    const auto one = peers.open(peers.options(1));
    // What peer 2 shows is that of a client or another peer of its host, or is for another host.
    const auto refused = GENERATE(table<CertificateWishes, std::string>(
        {{CertificateWishes{"peer2.test", "DNS:peer2.test"}, "no certificate with a peer id"},
         {of_peer(3, "peer2.test"), "names urn:peerq:peer:3, not peer 2"},
         {of_peer(2, "peer3.test"), "the certificate for peer3.test does not match"}}));
    const auto two = peers.open(peers.options(2, std::get<0>(refused)));
    const std::vector<port::Server> servers{peers.known_as(*one), peers.known_as(*two)};
    one->links->connect(servers, {});
    two->links->connect(servers, {});
    CHECK(eventually([&] { return peers.log->has(std::get<1>(refused)); }));
    CHECK(eventually([&] { return peers.log->has("peer 2 at " + servers[1].address + ": no connection"); }));
    CHECK_FALSE(one->reaches(two->id));
    CHECK_FALSE(two->reaches(one->id));
  }
  SECTION("tcp") {
    Peers peers("tcp");
    auto options = peers.options(2);
    options.key = GENERATE(true, false) ? security::generate_login_key() : nullptr;
    options.insecure = true;
    const auto one = peers.open(peers.options(1));
    const auto two = peers.open(options);
    const std::vector<port::Server> servers{peers.known_as(*one), peers.known_as(*two)};
    one->links->connect(servers, {});
    two->links->connect(servers, {});
    CHECK(eventually([&] { return peers.log->has("give all peers the same `cluster.key_file`"); }));
    CHECK_FALSE(one->reaches(two->id));
    CHECK_FALSE(two->reaches(one->id));
  }
}

}  // namespace peerq::test
