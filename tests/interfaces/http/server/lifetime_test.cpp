// Starting and closing, clients that leave, and the worker threads.

#include <catch2/catch_test_macros.hpp>
#include <future>

#include "http/worker_pool.hpp"
#include "interfaces/http/server/echo_server.hpp"
#include "support/latch.hpp"

namespace peerq::test {

TEST_CASE("server: a client that leaves stops its request, and the response is undelivered") {
  std::atomic<bool> is_undelivered = false;
  EchoServer echo;
  HttpClient client = echo.connect();
  client.send({.target = "/hold"});
  EchoServer::Held held = echo.take_held();
  CHECK(!held.stop.stop_requested());
  SECTION("silently") {}
  SECTION("after more input than is kept") { client.send_bytes(std::string(200'000, 'a')); }
  client.close();
  CHECK(eventually([&] { return held.stop.stop_requested(); }));
  held.respond({.undelivered = [&] { is_undelivered = true; }});
  CHECK(eventually([&] { return is_undelivered && echo.server->connections() == 0; }));
}

TEST_CASE("server: a task that throws on the I/O thread fails only its own request") {
  EchoServer echo;
  HttpClient client = echo.connect();
  client.send({.target = "/hold"});
  EchoServer::Held held = echo.take_held();
  held.post([respond = std::move(held.respond)] { throw std::runtime_error("thrown by a task"); });
  CHECK(client.receive().status == 500);
  CHECK(echo.log->has("thrown by a task"));
  CHECK(client.request({}).status == 200);
}

TEST_CASE("server: close stops waiting requests, delivers their responses and ends all connections") {
  EchoServer echo(EchoServer::patient({.threads = 3}));
  HttpClient idle = echo.connect();
  HttpClient partial = echo.connect();
  HttpClient waiting = echo.connect();
  CHECK(idle.request({}).status == 200);
  partial.send({"PUT", "/", {{"Expect", "100-continue"}, {"Content-Length", "2"}}});
  CHECK(partial.receive().status == 100);
  waiting.send({.target = "/hold"});
  EchoServer::Held held = echo.take_held();

  auto closing = std::async(std::launch::async, [&echo] { echo.server->close(); });
  CHECK(eventually([&] { return held.stop.stop_requested(); }));
  CHECK(idle.wait_for_end());
  CHECK(partial.receive().status == 503);
  CHECK(closing.wait_for(std::chrono::seconds(0)) == std::future_status::timeout);
  held.respond({.body = "finished"});
  const HttpReply reply = waiting.receive();
  CHECK(reply.body == "finished");
  CHECK(reply.header("connection") == "close");
  closing.get();
  CHECK(echo.server->connections() == 0);
}

TEST_CASE("server: start refuses unusable addresses and options") {
  const ServedNode served;
  const auto code_of = [&served](const std::vector<std::string>& addresses, const HttpOptions& options = {}) {
    const auto started = HttpServer::start(served.node, addresses, options);
    return started ? std::optional<errc>() : started.error().code;
  };
  const std::string any_port = "http://127.0.0.1:0";
  for (const char* address :
       {"127.0.0.1:0", "tcp://127.0.0.1:0", "http://127.0.0.1", "http://127.0.0.1:65536",
        "http://127.0.0.1:0/path", "http://name.invalid:0", "https://127.0.0.1:0"})
    CHECK(code_of({address}) == errc::invalid_argument);
  CHECK(code_of({}) == errc::invalid_argument);
  CHECK(code_of({"http://0.0.0.0:0"}) == errc::config_insecure);
  CHECK(code_of({any_port, served.url()}) == errc::in_use);
  CHECK(code_of({any_port}, {.public_url = "queues"}) == errc::invalid_argument);
  CHECK(code_of({any_port}, {.max_connections = 0}) == errc::invalid_argument);
  CHECK(code_of({any_port}, {.client_timeout = {}}) == errc::invalid_argument);
  CHECK(code_of({any_port}, {.threads = 0}) == errc::invalid_argument);
  CHECK(code_of({any_port}, {.threads = 65}) == errc::invalid_argument);
  CHECK(!code_of({"HTTP://localhost:0/", any_port}, {.threads = 64}));
}

TEST_CASE("server: each path reaches its handler, and the node outlives the server") {
  ServedNode served({.insecure = true});
  CHECK(served.get("/").header("location") == "/ui/");
  CHECK(served.get("/ui/").header("content-type").starts_with("text/html"));
  CHECK(served.get("/healthz").status == 200);
  CHECK(served.get("/?Action=ListQueues").body.contains("ListQueuesResponse"));
  served.server.close();
  served.server.close();
  CHECK(served.server.connections() == 0);
  CHECK(served.node.create_queue("afterwards"));
}

TEST_CASE("server: workers run blocking tasks in parallel, survive exceptions and finish before closing") {
  const auto log = std::make_shared<RecordedLog>();
  http::WorkerPool pool("peerq-test", 3, log);
  REQUIRE(pool.start());
  Latch all_running(3);
  std::atomic<int> finished = 0;
  for (int task = 0; task < 3; ++task) pool.post([&] { all_running.arrive_and_wait(); });
  pool.post([] { throw std::runtime_error("thrown by the test"); });
  for (int task = 0; task < 100; ++task) pool.post([&] { pool.post([&] { ++finished; }); });
  pool.close();
  CHECK(finished == 100);
  CHECK(log->has("thrown by the test"));
}

TEST_CASE("server: spare workers end, also under a light load, and start again when they are needed") {
  // Each thread that has run one of the blocking tasks owns a copy until it ends.
  const auto token = std::make_shared<int>();
  http::WorkerPool pool("peerq-test", 4, std::make_shared<RecordedLog>(), std::chrono::milliseconds(50));
  REQUIRE(pool.start());
  for (const bool has_load : {false, true}) {
    const auto all_running = std::make_shared<Latch>(5);
    for (int task = 0; task < 4; ++task) {
      pool.post([&token, all_running] {
        thread_local std::shared_ptr<int> held;
        held = token;
        all_running->arrive_and_wait();
      });
    }
    all_running->arrive_and_wait();
    CHECK(eventually([&] {
      if (has_load) pool.post([] {});
      return token.use_count() <= 2;
    }));
    if (!has_load) CHECK(token.use_count() == 2);
  }
  pool.close();
  CHECK(token.use_count() == 1);
}

}  // namespace peerq::test
