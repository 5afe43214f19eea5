// The web server's limits on sizes, connections and time.

#include <sys/resource.h>

#include <catch2/catch_test_macros.hpp>
#include <thread>

#include "interfaces/http/server/echo_server.hpp"

namespace peerq::test {

TEST_CASE("server: headers are accepted up to their limits") {
  const EchoServer echo;
  const http::server::SizeLimits limits;
  const auto with_size = [&echo](std::size_t size) {
    std::string text = "GET / HTTP/1.1\r\nHost: a\r\nPadding: ";
    text.resize(size - 4, 'p');
    return echo.exchange(text + "\r\n\r\n").status;
  };
  CHECK(with_size(limits.header_bytes) == 200);
  CHECK(with_size(limits.header_bytes + 1) == 431);
  CHECK(echo.connect().request({.headers = HttpHeaders(limits.header_count - 1, {"a", "b"})}).status == 200);
  CHECK(echo.connect().request({.headers = HttpHeaders(limits.header_count, {"a", "b"})}).status == 431);
  const std::string endless(4 * limits.header_bytes, 'a');
  CHECK(echo.exchange("GET /" + endless).status == 431);
  CHECK(echo.exchange("PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n1;" + endless).status ==
        431);
}

TEST_CASE("server: a body is accepted up to its limit, and a client that sends more can read the refusal") {
  const EchoServer echo;
  const std::string body(http::server::SizeLimits().body_bytes, 'b');
  CHECK((echo.connect().request({"PUT", "/", {}, body}).body == "PUT /  " + body));
  const HttpReply refused = echo.connect().request({"PUT", "/", {}, body + "b"});
  CHECK(refused.status == 413);
  CHECK(refused.body == "the request's body exceeds 8388608 bytes\n");
  CHECK(echo.exchange("PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n800000\r\n" + body +
                      "\r\n1\r\nb\r\n0\r\n\r\n")
            .status == 413);
}

TEST_CASE("server: while large requests fill the buffers, only small ones are served") {
  EchoServer echo(EchoServer::patient(), {.buffered_bytes = 100'000});
  const std::string body(100'000, 'b');
  HttpClient holder = echo.connect();
  holder.send({"PUT", "/hold", {}, body});
  EchoServer::Held held = echo.take_held();
  const HttpReply refused = echo.connect().request({"PUT", "/", {}, body});
  CHECK(refused.status == 503);
  CHECK(refused.header("retry-after") == "1");
  CHECK(echo.connect().request({"PUT", "/", {}, "small"}).status == 200);
  held.respond({});
  CHECK(holder.receive().status == 200);
  CHECK(echo.connect().request({"PUT", "/", {}, body}).status == 200);
}

TEST_CASE("server: a connection beyond the limit gets status 503 until another has closed") {
  const EchoServer echo(EchoServer::patient({.max_connections = 2, .threads = 2}));
  HttpClient first = echo.connect();
  HttpClient second = echo.connect();
  CHECK(first.request({}).status == 200);
  CHECK(second.request({}).status == 200);
  // A surplus connection has only a second for its request, which a busy machine can miss.
  HttpReply refused;
  REQUIRE(eventually([&] { return (refused = echo.connect().request({})).status != 0; }));
  CHECK(refused.body == "the server has reached its limit of 2 connections\n");
  CHECK(refused.status == 503);
  first.close();
  REQUIRE(eventually([&] { return echo.server->connections() == 1; }));
  CHECK(echo.connect().request({}).status == 200);
}

TEST_CASE("server: the connection limit leaves descriptors for the node") {
  rlimit usual{};
  REQUIRE(::getrlimit(RLIMIT_NOFILE, &usual) == 0);
  const rlimit low{.rlim_cur = 256, .rlim_max = usual.rlim_max};
  REQUIRE(::setrlimit(RLIMIT_NOFILE, &low) == 0);
  const EchoServer echo;
  REQUIRE(::setrlimit(RLIMIT_NOFILE, &usual) == 0);
  CHECK(echo.log->has("HTTP is limited to 160 connections, because ulimit -n is 256"));
}

TEST_CASE("server: silent, idle and trickling clients are disconnected") {
  using namespace std::chrono_literals;
  const EchoServer echo({.client_timeout = 200ms, .idle_timeout = 200ms});
  CHECK(echo.connect().wait_for_end());
  // On a busy machine, a connection can time out before its first byte.
  CHECK(eventually([&] {
    HttpClient client = echo.connect();
    return client.request({}).status == 200 && client.wait_for_end();
  }));
  for (const char* start : {"GET /", "PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 999999\r\n\r\n"}) {
    CHECK(eventually([&] {
      HttpClient client = echo.connect();
      client.send_bytes(start);
      return eventually([&] { return client.is_readable() || !client.send_bytes("a"); }) &&
             client.receive().status == 408;
    }));
  }
  CHECK(eventually([&] { return echo.server->connections() == 0; }));
}

TEST_CASE("server: a request that keeps arriving, but too slowly as a whole, is refused") {
  using namespace std::chrono_literals;
  const EchoServer echo({.client_timeout = 300ms});
  CHECK(eventually([&] {
    HttpClient client = echo.connect();
    client.send_bytes("PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 8000000\r\n\r\n");
    while (!client.is_readable() && client.send_bytes(std::string(65'536, 'a')))
      std::this_thread::sleep_for(50ms);
    return client.receive().status == 408;
  }));
}

TEST_CASE("server: a response that the client does not read is reported as undelivered") {
  std::atomic<bool> is_undelivered = false;
  EchoServer echo({.client_timeout = std::chrono::seconds(3)});
  HttpClient client = echo.connect();
  client.send({.target = "/hold"});
  echo.take_held().respond(
      {.body = std::string(std::size_t{64} << 20, 'b'), .undelivered = [&] { is_undelivered = true; }});
  CHECK(eventually([&] { return is_undelivered && echo.server->connections() == 0; }));
}

}  // namespace peerq::test
