// A client that keeps sending requests and never reads a reply.

#include <poll.h>
#include <sys/socket.h>

#include <catch2/catch_test_macros.hpp>
#include <mutex>
#include <set>

#include "integration/faults/sender.hpp"
#include "integration/support/opened.hpp"
#include "peerq/client.hpp"
#include "peerq/server.hpp"
#include "support/net/client_stream.hpp"
#include "support/net/forwarding.hpp"
#include "support/net/process_facts.hpp"
#include "support/raw_socket.hpp"

namespace peerq::test {

namespace {

/// Why connections ended. **Thread** any.
class Endings {
 public:
  void add(errc why) {
    const std::lock_guard lock(mutex_);
    all_.insert(why);
  }
  bool has(errc why) {
    const std::lock_guard lock(mutex_);
    return all_.contains(why);
  }

 private:
  std::mutex mutex_;
  std::set<errc> all_;
};

/// A server's own handler of a connection, and a note of how it ended.
class NotedEnd final : public ForwardingHandler {
 public:
  NotedEnd(std::shared_ptr<port::ConnectionHandler> server, Endings& endings)
      : ForwardingHandler(std::move(server)), endings_(endings) {}

  void on_end(const Error& why) override {
    endings_.add(why.code);
    ForwardingHandler::on_end(why);
  }

 private:
  Endings& endings_;
};

constexpr std::size_t mebibyte = 1024 * 1024;

/// What a server keeps for a client in this test, at most: more than makes it stop to listen to him, less
/// than two answers.
constexpr std::size_t unsent_bytes_max = 24 * mebibyte;
constexpr std::size_t large_body = 15 * mebibyte;

/// The transport of TCP with a limit that is soon reached; tells why the connections to its listeners ended,
/// which a server keeps to itself.
class NotingTransport final : public ForwardingTransport {
 public:
  explicit NotingTransport(Endings& endings) : ForwardingTransport(make_tcp_transport()), endings_(endings) {}

  Result<std::unique_ptr<port::Listener>> listen(const std::string& address,
                                                 const port::ListenOptions& options,
                                                 port::Acceptor acceptor) override {
    port::ListenOptions narrow = options;
    narrow.limits.unsent_bytes_max = unsent_bytes_max;
    return ForwardingTransport::listen(
        address, narrow, [this, acceptor = std::move(acceptor)](auto connection) mutable {
          return std::make_shared<NotedEnd>(acceptor(std::move(connection)), endings_);
        });
  }

 private:
  Endings& endings_;
};

/// A node with a queue that is worth asking for, its server, and a healthy client that is busy elsewhere.
struct Besieged {
  Besieged(std::size_t messages, std::size_t body_bytes) {
    const std::string body(body_bytes, 'x');
    for (std::size_t i = 0; i < messages; ++i) id = hoard.send(body).value().id.incarnation;
    neighbour.front()->send_next();
  }

  Endings endings;
  OpenedNode there;
  Queue hoard = there.node.create_queue("hoard", {.max_message_size = limits::max_message_size_max}).value();
  QueueId id;
  Server server =
      Server::start(there.node, {"tcp://127.0.0.1:0"},
                    {.insecure = true, .transports = {std::make_shared<NotingTransport>(endings)}})
          .value();
  SendLedger ledger;
  Client client = Client::connect(server.addresses()).value();
  SteadySenders neighbour{
      std::make_shared<SteadySender>(client.create_queue("orders").value(), "neighbour", ledger)};
};

/// A login, and `count` queries for the first page of whole messages.
StreamBytes page_queries(QueueId queue, std::size_t count) {
  StreamBytes bytes = streamed_login();
  for (std::size_t number = 1; number <= count; ++number) {
    const StreamBytes query = streamed_page(queue, number);
    bytes.insert(bytes.end(), query.begin(), query.end());
  }
  return bytes;
}

/// Asks for page after page of whole messages, and reads none.
class Greedy {
 public:
  explicit Greedy(const Besieged& besieged) : socket_(besieged.server.addresses().front()) {
    const StreamBytes said = page_queries(besieged.id, 8'000);
    // Until the server has not listened for a while.
    pollfd room{.fd = socket_.handle(), .events = POLLOUT, .revents = 0};
    for (Bytes left = said; !left.empty() && ::poll(&room, 1, 100) == 1;) {
      const ssize_t count = ::send(socket_.handle(), left.data(), left.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
      if (count < 0) break;
      left = left.subspan(static_cast<std::size_t>(count));
    }
  }

 private:
  RawSocket socket_;
};

}  // namespace

TEST_CASE("faults: a client that never reads", "[faults][heavy]") {
  SECTION("and asks for more than is kept for it is dropped") {
    Besieged besieged(12, large_body);
    const PeakMemory memory;
    const Greedy greedy(besieged);
    CHECK(eventually([&] { return besieged.endings.has(errc::slow_consumer); }));
    // A few answers in flight, but never the whole queue.
    CHECK(memory.grown() < 128 * mebibyte + sanitizer_bytes);
    CHECK(all_go_on(besieged.neighbour));
    REQUIRE(all_stop(besieged.neighbour));
    CHECK(besieged.ledger.count(errc::ok) == besieged.ledger.count());
  }
  SECTION("and asks for little but often is not heard") {
    Besieged besieged(200, 1'000);
    const PeakMemory memory;
    for (int i = 0; i < 20; ++i) {
      const Greedy greedy(besieged);
      for (int j = 0; j < 5; ++j) REQUIRE(all_go_on(besieged.neighbour));
    }
    CHECK(memory.grown() < 64 * mebibyte + sanitizer_bytes);
    CHECK(!besieged.endings.has(errc::slow_consumer));
    REQUIRE(all_stop(besieged.neighbour));
    CHECK(besieged.ledger.count(errc::ok) == besieged.ledger.count());
  }
}

TEST_CASE("faults: a client that reads gets every answer to many large queries at once", "[faults][heavy]") {
  constexpr std::size_t messages = 200;
  constexpr std::size_t body_bytes = 20'000;
  constexpr std::size_t pages = 50;
  constexpr std::size_t all_bodies_bytes = pages * messages * body_bytes;
  Besieged besieged(messages, body_bytes);
  RawSocket socket(besieged.server.addresses().front());
  REQUIRE(socket.write(page_queries(besieged.id, pages)));
  StreamBytes room(mebibyte);
  std::size_t received = 0;
  while (received < all_bodies_bytes) {
    const std::size_t count = socket.read(room);
    if (count == 0) break;
    received += count;
  }
  CHECK(received >= all_bodies_bytes);
  CHECK(!besieged.endings.has(errc::slow_consumer));
  REQUIRE(all_stop(besieged.neighbour));
}

TEST_CASE("faults: a client that reads is shown more than one answer may hold", "[faults]") {
  Besieged besieged(6, large_body);
  const auto page = besieged.client.open_queue("hoard").value().list();
  REQUIRE(page);
  CHECK(page->messages.size() == 6);
  CHECK(!page->next);
  REQUIRE(all_stop(besieged.neighbour));
}

}  // namespace peerq::test
