// Clients whose connection breaks after an arbitrary byte of their output.

#include <fmt/format.h>
#include <sys/socket.h>

#include <catch2/catch_test_macros.hpp>
#include <set>

#include "integration/faults/sender.hpp"
#include "integration/support/opened.hpp"
#include "peerq/client.hpp"
#include "peerq/server.hpp"
#include "support/certificates.hpp"
#include "support/net/client_stream.hpp"
#include "support/net/fault_proxy.hpp"
#include "support/net/process_facts.hpp"
#include "support/raw_socket.hpp"

namespace peerq::test {

namespace {

/// A server, and a client of it that has nothing to do with those that break off.
struct Interrupted {
  explicit Interrupted(std::string where) : address(std::move(where)) { neighbour.front()->send_next(); }

  const std::string address;
  OpenedNode there;
  Queue queue = there.node.create_queue("orders").value();
  QueueId id = queue.send("first").value().id.incarnation;
  Authority authority{there.directory.path(), "authority"};
  CertificateFiles files = authority.issue("server");
  Server server =
      Server::start(there.node, {address},
                    {.tls = {.certificate_file = files.certificate, .key_file = files.key}, .insecure = true})
          .value();
  FaultProxy network{server.addresses().front()};
  SendLedger ledger;
  Client client = Client::connect(server.addresses(), {.tls = {.authority_file = authority.file()}}).value();
  SteadySenders neighbour{
      std::make_shared<SteadySender>(client.create_queue("others").value(), "neighbour", ledger)};

  /// All that a client says to send one message, as many bytes whatever the number is.
  StreamBytes saying(std::size_t number) const {
    StreamBytes bytes = streamed_login();
    const StreamBytes send = streamed_send(id, fmt::format("{:05}", number));
    bytes.insert(bytes.end(), send.begin(), send.end());
    return bytes;
  }
};

int socket_of(const RawSocket& stream) { return stream.handle(); }
int socket_of(const RawTls& stream) { return SSL_get_fd(stream.handle()); }

/// Says it, and waits for the connection to end; what comes meanwhile is not looked at.
template <class Stream>
void say(Stream& stream, const StreamBytes& bytes) {
  stream.write(bytes);
  std::array<std::byte, 1'024> room{};
  while (::recv(socket_of(stream), room.data(), room.size(), 0) > 0) {
  }
}

/// How many bytes go over the network for one message.
template <class Stream>
std::size_t size_on_the_way(Interrupted& scene) {
  Stream stream(scene.network.address());
  stream.write(scene.saying(0));
  REQUIRE(eventually([&] { return scene.queue.statistics().value().sent == 2; }));
  return scene.network.bytes_to_server();
}

/// Breaks off after each byte.
template <class Stream>
void cut_everywhere(Interrupted& scene) {
  const std::size_t size = size_on_the_way<Stream>(scene);
  REQUIRE(eventually([&] { return scene.server.connections() == 1; }));
  const std::size_t descriptors = open_descriptors();
  for (std::size_t missing = 0; missing <= size; ++missing) {
    scene.network.cut_after(size - missing);
    Stream stream(scene.network.address());
    say(stream, scene.saying(missing + 1));
  }
  CHECK(all_go_on(scene.neighbour));
  CHECK(eventually([&] { return scene.server.connections() == 1; }));
  CHECK(eventually([&] { return open_descriptors() <= descriptors; }));

  std::multiset<std::string> bodies;
  for (const auto& message : scene.queue.receive_and_delete({.max_messages = 1'000}).value())
    bodies.insert(std::string(message.body()));
  // Of the one that was said to its end nobody knows.
  if (!bodies.contains("00001")) bodies.insert("00001");
  CHECK(bodies == std::multiset<std::string>{"00000", "00001", "first"});
  REQUIRE(all_stop(scene.neighbour));
  CHECK(scene.ledger.count(errc::ok) == scene.ledger.count());
}

}  // namespace

TEST_CASE("faults: a peer killed at any byte of a frame", "[faults][heavy]") {
  SECTION("over TCP") {
    Interrupted scene("tcp://127.0.0.1:0");
    cut_everywhere<RawSocket>(scene);
  }
  SECTION("over TLS") {
    Interrupted scene("tls://127.0.0.1:0");
    cut_everywhere<RawTls>(scene);
  }
}

}  // namespace peerq::test
