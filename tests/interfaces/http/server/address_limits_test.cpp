// What one client address may hold in the web server.

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <string>
#include <vector>

#include "http/server/upload_table.hpp"
#include "interfaces/http/server/echo_server.hpp"

namespace peerq::test {

TEST_CASE("server: an unread response counts against its address until the client reads it or leaves") {
  std::atomic<bool> is_undelivered = false;
  EchoServer echo(EchoServer::patient(), {.address_bytes = 1'000'000});
  const std::size_t size = std::size_t{48} << 20;  // more than the sockets' buffers take
  HttpClient stalled = echo.connect();
  stalled.send({.target = "/hold"});
  echo.take_held().respond({.body = std::string(size, 'b')});
  REQUIRE(eventually([&] { return stalled.is_readable(); }));

  const std::string body(100'000, 'b');
  HttpClient other = echo.connect();
  other.send({"PUT", "/hold", {}, body});
  echo.take_held().respond({});
  CHECK(other.receive().status == 200);
  other.send({.target = "/hold"});
  echo.take_held().respond({.body = body, .undelivered = [&] { is_undelivered = true; }});
  CHECK(other.receive().status == 503);
  CHECK(is_undelivered);
  CHECK(echo.log->has("the responses that this address has not read yet exceed 1000000 bytes"));

  SECTION("it reads") { CHECK(stalled.receive().body.size() == size); }
  SECTION("it leaves") { stalled.close(); }
  CHECK(eventually([&] { return echo.connect().request({"PUT", "/", {}, body}).status == 200; }));
}

TEST_CASE("server: the address that holds the most loses its newest upload, to an address that holds less") {
  using http::server::AddressUsage;
  using http::server::UploadTable;
  UploadTable table;
  std::atomic<std::size_t> sum = 0;
  std::vector<UploadTable::Ticket> evicted;
  const auto begin = [&](AddressUsage& address, std::size_t bytes) {
    const auto ticket = table.add(address, [&evicted](UploadTable::Ticket own) { evicted.push_back(own); });
    table.set_bytes(address, ticket, bytes);
    address.request_bytes += bytes;
    sum += bytes;
    return ticket;
  };
  AddressUsage heavy;
  AddressUsage light;
  begin(heavy, 40);
  const auto newest = begin(heavy, 30);
  begin(light, 40);
  CHECK(table.make_room(light, sum, 110));
  CHECK_FALSE(table.make_room(heavy, sum, 109));
  CHECK(evicted.empty());
  CHECK(table.make_room(light, sum, 109));
  CHECK(table.make_room(light, sum, 80));        // the evicted upload is about to end
  CHECK_FALSE(table.make_room(light, sum, 79));  // both now hold the same
  table.remove(heavy, newest);
  sum -= 30;
  CHECK_FALSE(table.make_room(light, sum, 79));
  CHECK(evicted == std::vector{newest});
}

TEST_CASE("server: one address cannot take the last tenth of the connections") {
  const EchoServer echo(EchoServer::patient({.max_connections = 40}));
  std::vector<HttpClient> clients;
  while (clients.size() < 36) REQUIRE(clients.emplace_back(echo.connect()).request({}).status == 200);
  // A surplus connection has only a second for its request, which a busy machine can miss.
  HttpReply refused;
  REQUIRE(eventually([&] { return (refused = echo.connect().request({})).status != 0; }));
  CHECK(refused.status == 503);
  CHECK(echo.log->has("connection_limit: the server is near its limit of 40 connections"));
  clients.pop_back();
  CHECK(eventually([&] { return echo.connect().request({}).status == 200; }));
}

}  // namespace peerq::test
