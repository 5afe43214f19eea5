// Connections end with the password or key with which they logged in.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <future>
#include <memory>
#include <string>
#include <vector>

#include "integration/support/clustered.hpp"
#include "integration/support/opened.hpp"
#include "peerq/client.hpp"
#include "peerq/node_access.hpp"
#include "peerq/server.hpp"
#include "peerq/transports/inproc.hpp"
#include "support/eventually.hpp"

namespace peerq::test::changed_secrets {
namespace {

/// A connection of ann, with a waiting receive.
struct Worker {
  explicit Worker(Client connected) : client(std::move(connected)) {
    const auto answer = std::make_shared<std::promise<std::string>>();
    received = answer->get_future();
    queue.receive_async({.wait = wait_limit}, [answer](const Result<std::vector<Delivery>>& got) {
      if (!got) return answer->set_value(std::string(name_of(got.error().code)));
      answer->set_value(got->empty() ? "nothing" : std::string(got->front().body()));
    });
    queue.statistics().value();  // the receive has arrived before it
  }

  Client client;
  Queue queue = client.open_queue("work").value();
  std::future<std::string> received;
};

/// A server of `node`, where ann has a password and two keys.
struct Site {
  explicit Site(Node& served) : node(served) {
    node.add_user("ann", {.password = "old", .keys = keys}).value();
    node.grant("ann", "work", Rights::all()).value();
    REQUIRE(eventually([&] { return NodeAccess(node).check_password("ann", "old").has_value(); }));
  }
  Client connect(const Credentials& credentials) const {
    return Client::connect(server.addresses(), {.credentials = credentials, .transports = {inside}}).value();
  }
  Client with_password() const { return connect({.user = "ann", .password = "old"}); }
  Client with_key(const char* file) const { return connect({.user = "ann", .key_file = files.inside(file)}); }

  Node& node;
  Queue work = node.create_queue("work").value();
  TemporaryDirectory files{"keys"};
  std::vector<std::string> keys{create_login_key(files.inside("first")).value(),
                                create_login_key(files.inside("second")).value()};
  std::shared_ptr<port::Transport> inside = make_inproc_transport();
  Server server = Server::start(node, {"inproc://secrets"}, {.transports = {inside}}).value();
};

void check_only_first_ends(const Site& site, Worker& ended, Worker& kept) {
  site.work.send("job").value();
  CHECK(ended.received.get() == "auth_failed");
  CHECK(ended.queue.send("more").error() == errc::auth_failed);
  CHECK(kept.received.get() == "job");
}

TEST_CASE("api secrets: a changed or removed secret ends the connections that logged in with it", "[api]") {
  OpenedNode opened;
  const Site site(opened.node);
  const bool is_key = GENERATE(false, true);
  Worker ended(is_key ? site.with_key("second") : site.with_password());
  Worker kept(site.with_key("first"));
  if (is_key) {
    opened.node.update_user("ann", {.keys = std::vector{site.keys[0]}}).value();
  } else {
    opened.node.update_user("ann", {.password = GENERATE("new", "")}).value();
  }
  check_only_first_ends(site, ended, kept);
}

TEST_CASE("api secrets: a new password has ended the connections of a follower when it is acknowledged",
          "[api]") {
  OpenedCluster cluster(3, 0, "inproc");
  const Site site(cluster.node(cluster.follower()));
  Worker ended(site.with_password());
  Worker kept(site.with_key("first"));
  const NodeAccess access(site.node);
  const UserIdentity before = access.check_password("ann", "old").value();
  cluster.node(cluster.leader()).update_user("ann", {.password = "new"}).value();
  CHECK(access.find_user(before.id).value().password_version != before.password_version);
  check_only_first_ends(site, ended, kept);
}

TEST_CASE("api secrets: users who change their own password get the answer, and then need the new one",
          "[api]") {
  OpenedNode opened;
  const Site site(opened.node);
  Worker ended(site.with_password());
  Worker kept(site.with_key("first"));
  CHECK(ended.client.update_user("ann", {.password = "new"}).error() == errc::ok);
  check_only_first_ends(site, ended, kept);
}

TEST_CASE("api secrets: setting the same password and keys again ends nothing", "[api]") {
  OpenedNode opened;
  const Site site(opened.node);
  Worker worker(site.with_password());
  const NodeAccess access(opened.node);
  const UserIdentity before = access.check_password("ann", "old").value();
  const UserChanges same{.password = "old", .keys = site.keys};
  opened.node.update_user("ann", same).value();
  site.connect({}).update_user("ann", same).value();
  CHECK(access.find_user(before.id).value().password_version == before.password_version);
  // Ann may not read her hash, so she stores another one. Her client logs in again by itself.
  worker.client.update_user("ann", {.password = "old"}).value();
  site.work.send("job").value();
  CHECK(worker.received.get() == "job");
}

}  // namespace
}  // namespace peerq::test::changed_secrets
