// Logins, the monitor right and the audit log, on every route of a real server.

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <memory>
#include <string>
#include <vector>

#include "http/encoding.hpp"
#include "http/monitoring/basic_login.hpp"
#include "http/worker_pool.hpp"
#include "integration/support/awaited.hpp"
#include "integration/support/recorded_log.hpp"
#include "interfaces/http/support/served_node.hpp"
#include "peerq/client.hpp"
#include "peerq/server.hpp"

namespace peerq::test::http_logins {
namespace {

HttpReply scrape_as(const ServedNode& served, const std::string& login) {
  return served.get("/metrics", {{"Authorization", "Basic " + http::base64_encode(login)}});
}

HttpReply dashboard_call(const ServedNode& served, const std::string& name, const std::string& arguments,
                         const std::string& cookie = {}) {
  return served.post("/ui/api/" + name, arguments, {{"X-Peerq-Dashboard", "1"}, {"Cookie", cookie}});
}

HttpReply dashboard_login(const ServedNode& served, const std::string& user, const std::string& password,
                          const std::string& cookie = {}) {
  return dashboard_call(served, "login", R"({"user":")" + user + R"(","password":")" + password + "\"}",
                        cookie);
}

std::string cookie_of(const HttpReply& login) {
  REQUIRE(login.status == 200);
  const std::string set = login.header("set-cookie");
  return set.substr(0, set.find(';'));
}

std::string device_cookie_of(const HttpReply& login) {
  for (const auto& [name, value] : login.headers) {
    if (name == "set-cookie" && value.starts_with("peerq_device_")) return value.substr(0, value.find(';'));
  }
  return {};
}

TEST_CASE("http logins: the monitor right shows figures but no message") {
  ServedNode served;
  const MessageId id = served.node.create_queue("orders").value().send("private").value().id;
  served.node.add_user("eye", {.password = "secret"}).value();
  served.node.grant("eye", "*", Right::monitor).value();
  const std::string page = scrape_as(served, "eye:secret").body;
  CHECK(page.find(R"(peerq_queue_messages{queue="orders",partition="0",state="ready"} 1)") != page.npos);
  CHECK(page.find("\npeerq_queues 1\n") != page.npos);

  const std::string cookie = cookie_of(dashboard_login(served, "eye", "secret"));
  const std::string arguments = R"({"queue":"orders","id":")" + to_string(id) + "\"}";
  for (const char* call : {"messages", "message"})
    CHECK(dashboard_call(served, call, arguments, cookie).status == 403);
}

TEST_CASE("http logins: a new or removed password ends sessions and scrapes at once") {
  ServedNode served;
  for (const char* name : {"ann", "bob"}) served.node.add_user(name, {.password = "leaked"}).value();
  const std::string ann = cookie_of(dashboard_login(served, "ann", "leaked"));
  const std::string bob = cookie_of(dashboard_login(served, "bob", "leaked"));
  REQUIRE(scrape_as(served, "ann:leaked").status == 200);
  served.node.grant("ann", "*", Right::look).value();
  served.node.update_user("ann", {.administrator = true}).value();
  CHECK(dashboard_call(served, "topics", "{}", ann).status == 200);

  SECTION("new") {
    served.node.update_user("ann", {.password = "fresh"}).value();
    CHECK(scrape_as(served, "ann:fresh").status == 200);
    CHECK(dashboard_call(served, "topics", "{}", cookie_of(dashboard_login(served, "ann", "fresh"))).status ==
          200);
  }
  SECTION("removed") { served.node.update_user("ann", {.password = ""}).value(); }
  CHECK(dashboard_call(served, "topics", "{}", ann).status == 401);
  CHECK(scrape_as(served, "ann:leaked").status == 401);
  CHECK(dashboard_call(served, "topics", "{}", bob).status == 200);
}

TEST_CASE("http logins: a connection with a leaked password cannot set the next one") {
  ServedNode served;
  served.node.add_user("ann", {.password = "leaked"}).value();
  const std::string address = "shm://" + served.directory.inside("socket");
  const Server server = Server::start(served.node, {address}).value();
  Client thief = Client::connect({address}, {.credentials = {.user = "ann", .password = "leaked"}}).value();
  served.node.update_user("ann", {.password = "fresh"}).value();
  CHECK(thief.update_user("ann", {.password = "stolen"}).error() != errc::ok);
  CHECK(thief.list_queues().error() == errc::auth_failed);
  CHECK(scrape_as(served, "ann:fresh").status == 200);
}

TEST_CASE("http logins: wrong passwords of one user do not lock out another at the same address") {
  ServedNode served;
  for (const char* name : {"ann", "bob"}) served.node.add_user(name, {.password = "secret"}).value();
  // On a slow machine the window may end in between.
  const auto fails_until_throttled = [](const auto& attempt) {
    unsigned status = 401;
    for (int i = 0; i < 100 && status == 401; ++i) status = attempt().status;
    return status == 429;
  };
  CHECK(fails_until_throttled([&] { return dashboard_login(served, "ann", "wrong"); }));
  CHECK(dashboard_login(served, "bob", "secret").status == 200);
  CHECK(fails_until_throttled([&] { return scrape_as(served, "ann:wrong"); }));
  CHECK(scrape_as(served, "bob:secret").status == 200);
}

TEST_CASE("http logins: an address that keeps changing the user name is throttled", "[heavy]") {
  ServedNode served;
  served.node.add_user("bob", {.password = "secret"}).value();
  REQUIRE(scrape_as(served, "bob:secret").status == 200);
  // On a slow machine the window may end in between.
  const auto fails_until_throttled = [](const auto& attempt) {
    unsigned status = 401;
    for (int i = 0; i < 200 && status == 401; ++i) status = attempt("user" + std::to_string(i)).status;
    return status == 429;
  };
  CHECK(
      fails_until_throttled([&](const std::string& name) { return dashboard_login(served, name, "wrong"); }));
  CHECK(fails_until_throttled([&](const std::string& name) { return scrape_as(served, name + ":wrong"); }));
  CHECK(scrape_as(served, "bob:secret").status == 200);  // it is remembered
}

TEST_CASE("http logins: a device cookie lets only its user past a throttled address", "[heavy]") {
  ServedNode served;
  for (const char* name : {"ann", "bob"}) served.node.add_user(name, {.password = "secret"}).value();
  std::string cookie = device_cookie_of(dashboard_login(served, "ann", "secret"));
  REQUIRE_FALSE(cookie.empty());
  CHECK(dashboard_call(served, "topics", "{}", cookie).status == 401);
  // On a slow machine the window may end in between, so this tries again until the address is throttled both
  // before and after the login.
  const auto status_while_throttled = [&](const std::string& user) {
    unsigned status = 0;
    for (int i = 0; i < 200; ++i) {
      if (dashboard_login(served, "user" + std::to_string(i), "wrong").status != 429) {
        status = 0;
        continue;
      }
      if (status != 0) return status;
      status = dashboard_login(served, user, "secret", cookie).status;
    }
    return 0U;
  };
  CHECK(status_while_throttled("ann") == 200);
  CHECK(status_while_throttled("bob") == 429);

  SECTION("its own guesses are limited") {
    unsigned status = 401;
    for (int i = 0; i < 100 && status == 401; ++i)
      status = dashboard_login(served, "ann", "wrong", cookie).status;
    CHECK(status == 429);
  }
  SECTION("an altered cookie is ignored") {
    cookie.back() = cookie.back() == '0' ? '1' : '0';
    CHECK(status_while_throttled("ann") == 429);
  }
  SECTION("a new password ends it") {
    served.node.update_user("ann", {.password = "fresh"}).value();
    CHECK(status_while_throttled("ann") == 429);
  }
}

TEST_CASE("http logins: a scraper passes a throttled address for as long as it keeps scraping", "[heavy]") {
  using http::monitoring::BasicLogin;
  ServedNode served;
  served.node.add_user("eye", {.password = "secret"}).value();
  http::WorkerPool workers("peerq-test", 1, std::make_shared<RecordedLog>());
  workers.start().value();
  const http::Context context{NodeAccess(served.node), {}, workers, workers, workers};
  BasicLogin login(context);
  BasicLogin::Instant now;
  const auto check = [&](const std::string& credentials) {
    const Awaited<UserIdentity> user;
    login.check({.headers = {{"authorization", "Basic " + http::base64_encode(credentials)}}}, now, user);
    return user.get().error().code;
  };
  const auto throttle_address = [&] {
    for (std::size_t i = 0; i < http::LoginThrottle::address_attempts_max; ++i)
      REQUIRE(check("user" + std::to_string(i) + ":wrong") == errc::auth_failed);
    REQUIRE(check("another:wrong") == errc::limit_exceeded);
  };
  // The first scrape verifies the password, and the second renews it.
  for (int scrape = 0; scrape < 2; ++scrape) {
    CHECK(check("eye:secret") == errc::ok);
    now += BasicLogin::verified_time - std::chrono::seconds(1);
  }
  throttle_address();
  CHECK(check("eye:secret") == errc::ok);
  now += BasicLogin::verified_time;
  throttle_address();
  CHECK(check("eye:secret") == errc::limit_exceeded);
}

TEST_CASE("http audit: changes through the dashboard and SQS are logged once") {
  using Lines = std::vector<std::string>;
  const auto audit = std::make_shared<RecordedLog>();
  SECTION("the dashboard") {
    ServedNode served({}, {.observer = audit});
    served.node.create_queue("orders").value().send("one").value();
    served.node.add_user("ann", {.password = "secret", .administrator = true}).value();
    CHECK(audit->take("audit: ") ==
          Lines{R"(audit: the owner: create queue "orders": ok)",
                R"(audit: the owner: add user "ann" (administrator, new password): ok)"});
    const std::string cookie = cookie_of(dashboard_login(served, "ann", "secret"));
    CHECK(dashboard_call(served, "purge", R"({"queue":"orders","confirm":"orders"})", cookie).status == 200);
    CHECK(audit->take("audit: ") == Lines{R"(audit: user "ann": purge queue "orders": ok, 1 message)"});
  }
  SECTION("SQS") {
    const ServedNode served({.insecure = true}, {.observer = audit});
    for (int i = 0; i < 2; ++i) CHECK(served.get("/?Action=CreateQueue&QueueName=orders").status == 200);
    CHECK(served.get("/?Action=DeleteQueue&QueueUrl=" + served.url() + "/000000000000/orders").status == 200);
    CHECK(audit->take("audit: ") == Lines{R"(audit: the owner: create queue "orders": ok)",
                                          R"(audit: the owner: delete queue "orders": ok)"});
  }
}

}  // namespace
}  // namespace peerq::test::http_logins
