// A server is killed or closed while many clients send continuously.

#include <fmt/format.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <boost/asio/thread_pool.hpp>
#include <catch2/catch_test_macros.hpp>

#include "integration/faults/sender.hpp"
#include "peerq/asio.hpp"
#include "peerq/client.hpp"
#include "peerq/node.hpp"
#include "peerq/server.hpp"
#include "support/net/process_facts.hpp"
#include "support/net/told_process.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {

namespace {

/// A free port that the system gives to nobody who dials: such a one could keep the server from coming back.
std::uint16_t lasting_port() {
  sockaddr_in at{};
  at.sin_family = AF_INET;
  at.sin_addr.s_addr = ::htonl(INADDR_LOOPBACK);
  for (std::uint16_t port = static_cast<std::uint16_t>(10'000 + ::getpid() % 10'000); port < 32'000; ++port) {
    at.sin_port = ::htons(port);
    const int socket = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    const bool is_free = ::bind(socket, reinterpret_cast<const sockaddr*>(&at), sizeof at) == 0;
    ::close(socket);
    if (is_free) return port;
  }
  throw std::runtime_error("no port is free");
}

/// Told directory and address, it serves them until it is told to end.
int serve_as_told(TextChannel& channel) {
  raise_descriptors();
  Node node = Node::open({.data_dir = channel.hear()}).value();
  Server server = Server::start(node, {channel.hear()}, {.insecure = true}).value();
  channel.tell("serving");
  channel.hear();
  server.close();
  return node.close() ? 0 : 1;
}

/// One life of the server, in a process of its own.
class ServerLife {
 public:
  void begin(const std::string& directory, const std::string& address) {
    process_.tell(directory);
    process_.tell(address);
    process_.hear();
  }
  void kill() { process_.kill(); }
  std::string close() {
    process_.tell("close");
    return process_.wait();
  }

 private:
  ToldProcess process_{serve_as_told};
};

/// Clients of their own connections, sessions and timers, on the threads of one pool.
class ManyClients {
 public:
  ManyClients(const std::string& address, std::size_t count, SendLedger& ledger) {
    const ClientOptions options{.executor = executor_, .transports = {make_tcp_transport()}};
    for (std::size_t i = 0; i < count; ++i) {
      clients_.push_back(Client::connect({address}, options).value());
      senders_.push_back(std::make_shared<SteadySender>(clients_.back().open_queue("orders").value(),
                                                        std::to_string(i), ledger));
    }
    for (const auto& sender : senders_) sender->send_next();
  }

  const SteadySenders& senders() const { return senders_; }

 private:
  boost::asio::thread_pool pool_{4};
  std::shared_ptr<HostExecutor> executor_ = make_asio_executor(pool_.get_executor(), pool_.get_executor());
  SteadySenders senders_;
  std::vector<Client> clients_;
};

/// Even when sanitizers slow down logins, no client may be rejected because of the others.
constexpr std::size_t clients_count = 1'000;

}  // namespace

TEST_CASE("faults: a server that restarts under a thousand clients", "[faults][kill][heavy]") {
  std::array<ServerLife, 3> lives;
  raise_descriptors();
  const TemporaryDirectory directory;
  const std::string data = directory.inside("data");
  {
    Node node = Node::open({.data_dir = data}).value();
    REQUIRE(node.create_queue("orders"));
    REQUIRE(node.close());  // the next one needs the directory at once
  }
  const std::string address = fmt::format("tcp://127.0.0.1:{}", lasting_port());
  lives[0].begin(data, address);

  SendLedger ledger;
  {
    const ManyClients clients(address, clients_count, ledger);
    REQUIRE(all_go_on(clients.senders()));
    lives[0].kill();
    lives[1].begin(data, address);
    REQUIRE(all_go_on(clients.senders()));
    CHECK(lives[1].close() == "exit status 0");
    lives[2].begin(data, address);
    REQUIRE(all_go_on(clients.senders()));
    REQUIRE(all_stop(clients.senders()));
  }
  CHECK(lives[2].close() == "exit status 0");

  CHECK(ledger.count(errc::ok) == ledger.count());
  Node node = Node::open({.data_dir = data}).value();
  CHECK(ledger.compare(node.open_queue("orders").value()) == "");
}

}  // namespace peerq::test
