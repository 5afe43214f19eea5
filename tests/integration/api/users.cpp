// Users and rights through the API, on real files.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <fstream>
#include <iterator>
#include <string>

#include "integration/support/opened.hpp"
#include "peerq/peerq.hpp"
#include "peerq/server.hpp"
#include "peerq/transports/inproc.hpp"

namespace peerq::test {
namespace {

TEST_CASE("api users: users and their rights are there after a restart", "[api][ways][every_way]") {
  Opened opened;
  const std::string key = create_login_key(opened.directory.inside("key")).value();
  CHECK(public_key_of(opened.directory.inside("key")).value() == key);
  opened.node.add_user("ann", {.password = "hush, hush", .keys = {key}}).value();
  opened.node.add_user("root", {.administrator = true}).value();
  opened.node.grant("ann", "orders.*", Right::send | Right::look).value();
  opened.node.grant("ann", "orders", Right::receive).value();
  const auto look = [&] {
    const auto users = opened.node.list_users().value();
    REQUIRE(users.size() == 2);
    CHECK(users[0].name == "ann");
    CHECK(users[0].has_password);
    CHECK(users[0].keys == std::vector<std::string>{key});
    CHECK(users[0].rights.at("orders.*") == (Right::send | Right::look));
    CHECK(users[0].rights.at("orders") == Rights(Right::receive));
    CHECK_FALSE(users[0].administrator);
    CHECK(users[1].administrator);
    CHECK_FALSE(users[1].has_password);
  };
  look();
  opened.reopen();
  look();
  opened.node.revoke("ann", "orders.*", Right::send).value();
  opened.node.update_user("ann", {.password = "", .keys = std::vector<std::string>()}).value();
  opened.node.remove_user("root").value();
  opened.reopen();
  const auto users = opened.node.list_users().value();
  REQUIRE(users.size() == 1);
  CHECK_FALSE(users[0].has_password);
  CHECK(users[0].keys.empty());
  CHECK(users[0].rights.at("orders.*") == Rights(Right::look));
}

TEST_CASE("api users: invalid requests are rejected with a specific error", "[api][ways]") {
  Opened opened;
  opened.node.add_user("ann").value();
  CHECK(opened.node.add_user("ann").error().text() == "user_exists: user \"ann\" already exists");
  CHECK(opened.node.update_user("eve", {}).error().text() == "user_not_found: user \"eve\" does not exist");
  CHECK(opened.node.remove_user("eve").error() == errc::user_not_found);
  CHECK(opened.node.add_user("a b").error() == errc::invalid_name);
  CHECK(opened.node.add_user("bob", {.password = std::string(1'025, 'x')}).error() == errc::invalid_argument);
  CHECK(opened.node.add_user("bob", {.keys = {"no key"}}).error() == errc::invalid_argument);
  CHECK(opened.node.grant("ann", "a b", Right::send).error() == errc::invalid_argument);
  CHECK(opened.node.revoke("ann", "orders", Right::send).error() == errc::invalid_argument);
  CHECK(opened.node.list_users({.max_users = 0}).error() == errc::invalid_argument);
  CHECK(opened.node.list_users({.after = "ann"}).value().empty());
  CHECK(opened.node.list_users({.after = "", .max_users = 1}).value().size() == 1);
  CHECK(public_key_of(opened.directory.inside("none")).error() == errc::invalid_argument);
}

TEST_CASE("S103 a right on a topic is not taken away while the user can read a subscriber", "[api]") {
  OpenedNode opened;
  const Topic topic = opened.node.declare_topic("events.paid").value();
  for (const char* name : {"ann.copy", "ann.seen", "billing"}) {
    opened.create(name);
    topic.subscribe(name).value();
  }
  opened.node.add_user("ann").value();
  for (const char* pattern : {"events.*", "events.paid", "ann.c*"})
    opened.node.grant("ann", pattern, Right::receive | Right::send).value();
  opened.node.grant("ann", "ann.seen", Right::look).value();
  opened.node.revoke("ann", "events.paid", Right::receive).value();  // the prefix still grants it
  opened.node.revoke("ann", "events.*", Right::send).value();

  const Error refused = opened.node.revoke("ann", "events.*", Rights::all()).error();
  CHECK(refused == errc::in_use);
  CHECK(refused.detail.contains(
      R"("ann.copy" (of topic "events.paid"), "ann.seen" (of topic "events.paid");)"));
  CHECK(opened.node.list_users().value().at(0).rights.at("events.*") == Rights(Right::receive));

  SECTION("unless the subscriptions are to be kept") {
    opened.node.revoke("ann", "events.*", Right::receive, {.keep_subscriptions = true}).value();
    opened.node.update_user("ann", {.administrator = true}).value();
    CHECK(opened.node.update_user("ann", {.administrator = false}).error() == errc::in_use);
    opened.node.update_user("ann", {.administrator = false, .keep_subscriptions = true}).value();
  }
  SECTION("or the rights on them have gone first") {
    opened.node.revoke("ann", "ann.c*", Right::receive).value();
    opened.node.revoke("ann", "ann.seen", Right::look).value();
    opened.node.revoke("ann", "events.*", Right::receive).value();
  }
  SECTION("or the user is removed") { opened.node.remove_user("ann").value(); }
  CHECK(opened.node.list_topics().value().at(0).subscriptions.size() == 3);
}

TEST_CASE("api users: a password is in no file of the directory", "[api][ways]") {
  Opened opened;
  const std::string token = "planted-token-7431";
  opened.node.add_user("ann", {.password = token}).value();
  opened.reopen();
  for (const char* file : {"data/log/data.mdb", "data/state/data.mdb"}) {
    std::ifstream in(opened.directory.inside(file), std::ios::binary);
    const std::string bytes{std::istreambuf_iterator<char>(in), {}};
    CHECK(bytes.size() > 4'096);
    CHECK(!bytes.contains(token));
  }
}

TEST_CASE("api users: a receipt is for who received the message: permission_denied for everybody else (S59)",
          "[api]") {
  OpenedNode opened;
  const Queue owners = opened.create("orders");
  const auto inside = make_inproc_transport();
  const Server server = Server::start(opened.node, {"inproc://users"}, {.transports = {inside}}).value();
  const auto enter = [&](const std::string& name) {
    opened.node.add_user(name, {.password = "right"}).value();
    opened.node.grant(name, "orders", Rights::all()).value();
    const Credentials credentials{.user = name, .password = "right"};
    return Client::connect({"inproc://users"}, {.credentials = credentials, .transports = {inside}}).value();
  };
  Client ann = enter("ann");
  Client bob = enter("bob");
  const Queue hers = ann.open_queue("orders").value();
  const Queue his = bob.open_queue("orders").value();
  owners.send("x").value();
  const std::string receipt = hers.receive().value().at(0).receipt();
  for (const Queue* other : {&his, &owners}) {
    CHECK(other->erase(receipt).error() == errc::permission_denied);
    CHECK(other->reject(receipt).error() == errc::permission_denied);
    CHECK(other->nack(receipt).error() == errc::permission_denied);
    CHECK(other->release(receipt).error() == errc::permission_denied);
    CHECK(other->extend(receipt, std::chrono::seconds(1)).error() == errc::permission_denied);
  }
  CHECK(owners.statistics().value().in_flight == 1);
  CHECK_FALSE(hers.erase(receipt).value().already_gone);
}

}  // namespace
}  // namespace peerq::test
