// Ten thousand connections from another process that are idle or send only an occasional byte.

#include <fmt/format.h>
#include <malloc.h>

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <memory>
#include <thread>

#include "integration/faults/sender.hpp"
#include "integration/support/opened.hpp"
#include "peerq/client.hpp"
#include "peerq/server.hpp"
#include "support/net/client_stream.hpp"
#include "support/net/drip.hpp"
#include "support/net/process_facts.hpp"
#include "support/net/told_process.hpp"

namespace peerq::test {

namespace {

constexpr std::size_t crowd_size = 10'000;
/// Besides those: so many drip a login, and so many say nothing.
constexpr std::size_t anonymous_count = 500;
/// For everything else that a process has open.
constexpr std::size_t spare_descriptors = 256;

/// The process that all of them come from. It says how many have logged in; and how many of these are left
/// when the server has ended all others.
int crowd_as_told(TextChannel& channel) {
  const std::string address = channel.hear();
  const std::size_t room = raise_descriptors() - spare_descriptors - 2 * anonymous_count;
  // An authenticated client may take a minute for a call.
  Drip members(address, std::min(crowd_size, room), streamed_login(),
               streamed_send(QueueId(1), "never complete"));
  Drip anonymous(address, anonymous_count, {}, streamed_login());
  const Drip silent(address, anonymous_count, {}, {});
  channel.tell(std::to_string(members.open_count()));
  while (anonymous.open_count() + silent.open_count() != 0) {
    members.go_on();
    anonymous.go_on();
    std::this_thread::sleep_for(std::chrono::milliseconds(500));
  }
  channel.tell(std::to_string(members.open_count()));
  channel.hear();
  return 0;
}

/// Memory of the process, without files' and what its allocator can give back.
std::size_t kept_bytes() {
  ::malloc_trim(0);
  return size_in_status("RssAnon");
}

/// What the allocator cannot give back: pages between those that are still in use.
constexpr std::size_t kept_bytes_max = std::size_t{96} * 1024 * 1024 + sanitizer_bytes;
/// Of what is still allocated: a few hundred bytes for each connection, which Asio keeps for the next one.
constexpr std::size_t allocated_bytes_max = std::size_t{8} * 1024 * 1024;
/// For each message of the neighbour, which sends as fast as the machine allows: its row, its entry in the
/// log's cache, its line in the ledger. Seen: 350.
constexpr std::size_t sent_bytes_max = 512;

}  // namespace

TEST_CASE("faults: ten thousand connections", "[faults][heavy]") {
  ToldProcess crowd(crowd_as_told);
  const std::size_t limit = raise_descriptors();
  OpenedNode there;
  Server server = Server::start(there.node, {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
  SendLedger ledger;
  Client client = Client::connect(server.addresses()).value();
  const Queue orders = client.create_queue("orders").value();
  const SteadySenders neighbour{std::make_shared<SteadySender>(orders, "neighbour", ledger)};
  neighbour.front()->send_next();
  REQUIRE(all_go_on(neighbour));
  const std::size_t descriptors = open_descriptors();
  const std::size_t kept = kept_bytes();
  const std::size_t allocated = ::mallinfo2().uordblks;

  crowd.tell(server.addresses().front());
  const std::size_t count = std::stoull(crowd.hear());
  CHECK(eventually([&] { return server.connections() >= count + 1; }));
  CHECK(all_go_on(neighbour));
  CHECK(orders.receive({.wait = wait_limit}).value().size() == 1);
  CHECK(std::stoull(crowd.hear()) == count);
  CHECK(eventually([&] { return server.connections() == count + 1; }));
  CHECK(all_go_on(neighbour));
  crowd.kill();

  CHECK(eventually([&] { return server.connections() == 1 && open_descriptors() <= descriptors; }));
  CHECK(kept_bytes() < kept + kept_bytes_max);
  CHECK(::mallinfo2().uordblks < allocated + allocated_bytes_max + ledger.count() * sent_bytes_max);
  CHECK(all_go_on(neighbour));
  REQUIRE(all_stop(neighbour));
  CHECK(ledger.count(errc::ok) == ledger.count());
  INFO("this process may have " << limit << " descriptors; so many connections need "
                                << crowd_size + 2 * anonymous_count + spare_descriptors);
  CHECK(count == crowd_size);
}

}  // namespace peerq::test
