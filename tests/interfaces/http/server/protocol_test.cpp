// HTTP/1.1 as the web server speaks it.

#include <catch2/catch_test_macros.hpp>

#include "http/server/request_reader.hpp"
#include "interfaces/http/server/echo_server.hpp"

namespace peerq::test {

TEST_CASE("server: one connection carries many requests, and the handler sees each as it was sent") {
  const EchoServer echo;
  HttpClient client = echo.connect();
  const HttpReply first = client.request({"POST", "/a%20b?c=%2F&d", {{"Mixed-Case", "Value"}}, "body"});
  CHECK(first.body == "POST /a%20b c=%2F&d body");
  CHECK(first.header("x-mixed-case") == "Value");
  CHECK(first.header("client") == "127.0.0.1 loopback");
  CHECK(first.header("date").size() == std::string_view("Sun, 06 Nov 1994 08:49:37 GMT").size());
  CHECK(client.request({.method = "HEAD"}).header("content-length") == "8");
  CHECK(client.request({.target = "http://localhost/absolute?q"}).body == "GET /absolute q ");
  CHECK(client.request({.headers = {{"Connection", "close"}}}).header("connection") == "close");
  CHECK(client.wait_for_end());
}

TEST_CASE("server: an HTTP/1.0 connection stays open only on request") {
  const EchoServer echo;
  HttpClient client = echo.connect();
  client.send_bytes("GET /1 HTTP/1.0\r\nConnection: keep-alive\r\n\r\n");
  CHECK(client.receive().header("connection") == "keep-alive");
  client.send_bytes("GET /2 HTTP/1.0\r\n\r\n");
  CHECK(client.receive().body == "GET /2  ");
  CHECK(client.wait_for_end());
}

TEST_CASE("server: pipelined requests are answered in order") {
  EchoServer echo;
  HttpClient client = echo.connect();
  client.send_bytes("GET /hold HTTP/1.1\r\nHost: a\r\n\r\n\r\nGET /2 HTTP/1.1\r\nHost: a\r\n\r\nGET /3 HT");
  EchoServer::Held held = echo.take_held();
  client.send_bytes("TP/1.1\r\nHost: a\r\n\r\n");
  held.respond({.body = "1"});
  CHECK(client.receive().body == "1");
  CHECK(client.receive().body == "GET /2  ");
  CHECK(client.receive().body == "GET /3  ");
}

TEST_CASE("server: a chunked request reads the same wherever it is split, and trailers are dropped") {
  using Reader = http::server::RequestReader;
  const std::string_view text =
      "POST /p HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"
      "3;ext=1\r\nabc\r\n2\r\nde\r\n0\r\nAuthorization: late\r\n\r\n";
  const http::server::SizeLimits limits;
  for (std::size_t first = 1; first < text.size(); ++first) {
    for (const std::size_t step : {std::size_t{1}, std::size_t{3}, text.size()}) {
      CAPTURE(first, step);
      Reader reader(limits);
      Reader::Status status = reader.read(text.substr(0, first));
      for (std::size_t at = first; at < text.size(); at += step) status = reader.read(text.substr(at, step));
      REQUIRE(status == Reader::Status::complete);
      const http::Request request = reader.take_request();
      REQUIRE(request.body == "abcde");
      REQUIRE(request.headers.size() == 2);
      REQUIRE(reader.buffered_bytes() == 0);
    }
  }
}

TEST_CASE("server: an empty chunked body can arrive byte by byte") {
  using Reader = http::server::RequestReader;
  const http::server::SizeLimits limits;
  Reader reader(limits);
  CHECK(reader.read("PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n") ==
        Reader::Status::incomplete);
  for (const char* byte : {"0", "\r", "\n", "\r"}) CHECK(reader.read(byte) == Reader::Status::incomplete);
  CHECK(reader.read("\n") == Reader::Status::complete);
}

TEST_CASE("server: a client that expects 100 Continue gets it, or the refusal in its place") {
  const EchoServer echo;
  HttpClient client = echo.connect();
  client.send({"PUT", "/", {{"Expect", "100-continue"}, {"Content-Length", "2"}}});
  CHECK(client.receive().status == 100);
  client.send_bytes("ab");
  CHECK(client.receive().body == "PUT /  ab");
  CHECK(client.request({"PUT", "/", {{"Expect", "100-continue"}, {"Content-Length", "999999999"}}}).status ==
        413);
}

TEST_CASE("server: malformed and ambiguous requests are refused, and end the connection") {
  const EchoServer echo;
  const std::string post = "POST / HTTP/1.1\r\nHost: a\r\n";
  const std::vector<std::pair<std::string, unsigned>> cases{
      {"\x16\x03\x01 nonsense", 400},
      {"GET / HTTP/2.0\r\n\r\n", 400},
      {"GET / HTTP/1.1\r\n\r\n", 400},
      {"GET relative HTTP/1.1\r\nHost: a\r\n\r\n", 400},
      {post + "Host: b\r\n\r\n", 400},
      {post + "Content-Length: -1\r\n\r\n", 400},
      {post + "Content-Length: 1\r\nContent-Length: 2\r\n\r\nab", 400},
      {post + "Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", 400},
      {post + "Transfer-Encoding: chunked\r\nContent-Length: 5\r\n\r\n0\r\n\r\n", 400},
      {post + "Transfer-Encoding: chunked\r\n\r\nxyz\r\n", 400},
      {post + "Transfer-Encoding: gzip\r\n\r\n", 501},
      {post + "Expect: more\r\n\r\n", 417}};
  for (const auto& [text, status] : cases) {
    CAPTURE(text);
    HttpClient client = echo.connect();
    client.send_bytes(text);
    CHECK(client.receive().status == status);
    CHECK(client.wait_for_end());
  }
}

TEST_CASE("server: a handler that throws or drops its request causes status 500") {
  EchoServer echo;
  HttpClient client = echo.connect();
  CHECK(client.request({.target = "/throw"}).status == 500);
  CHECK(echo.log->has("thrown by the test"));
  client.send({.target = "/hold"});
  echo.take_held();
  CHECK(client.receive().status == 500);
  CHECK(client.request({}).status == 200);
}

TEST_CASE("server: a header's value cannot add headers to a response") {
  EchoServer echo;
  HttpClient client = echo.connect();
  client.send({.target = "/hold"});
  echo.take_held().respond({.headers = {{"Location", "/a\r\nSet-Cookie: b"}}});
  CHECK(client.receive().header("location") == "/aSet-Cookie: b");
}

TEST_CASE("server: an insecure loopback server refuses host names that a web site could own") {
  const EchoServer echo(EchoServer::patient({.insecure = true, .public_url = "https://q.example.com:8443"}));
  const auto status_for = [](const EchoServer& server, const char* host) {
    return server.connect().request({.headers = {{"Host", host}}}).status;
  };
  for (const char* host :
       {"127.0.0.1:1", "[::1]:1", "localhost", "app.LOCALHOST:1", "queues:1", "Q.example.com"})
    CHECK(status_for(echo, host) == 200);
  for (const char* host : {"example.com", "localhost.example.com:1", "127.0.0.1.example.com", "example.com."})
    CHECK(status_for(echo, host) == 403);
  CHECK(status_for(EchoServer(), "example.com") == 200);
}

}  // namespace peerq::test
