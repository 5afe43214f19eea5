// Access keys through the API, on real files.

#include <catch2/catch_test_macros.hpp>
#include <string>
#include <vector>

#include "api/calls.hpp"
#include "integration/support/opened.hpp"
#include "peerq/backup.hpp"
#include "peerq/client.hpp"
#include "peerq/server.hpp"
#include "peerq/transports/inproc.hpp"
#include "support/eventually.hpp"

namespace peerq::test {
namespace {

/// No call returns a stored secret, but adding a key again succeeds only with its secret.
void check_has_access_key(QueueService& service, const AccessKey& key) {
  CHECK(service.add_access_key("ann", {.id = key.id, .secret = "another"}).error() == errc::in_use);
  CHECK(service.add_access_key("ann", {.id = key.id, .secret = key.secret}).error() == errc::ok);
}

TEST_CASE("api access keys: generated and given keys are there after a restart", "[api][ways][every_way]") {
  Opened opened;
  opened.node.add_user("ann").value();
  const AccessKey key = opened.node.add_access_key("ann").value();
  CHECK(key.id.size() == 20);
  CHECK(key.id.find_first_not_of("ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789") == std::string::npos);
  CHECK(key.secret.size() == 40);
  const AccessKey second = opened.node.add_access_key("ann").value();
  CHECK(second.secret != key.secret);
  const AccessKey given =
      opened.node.add_access_key("ann", {.id = "test", .secret = "a-long-enough-secret"}).value();
  CHECK(given.secret == "a-long-enough-secret");
  opened.node.remove_access_key("ann", second.id).value();
  opened.node.update_user("ann", {.keys = std::vector<std::string>(), .administrator = true}).value();

  opened.reopen();
  CHECK(opened.node.list_users().value().at(0).access_keys == std::vector<std::string>{key.id, "test"});
  check_has_access_key(opened.node, key);
  check_has_access_key(opened.node, given);
  CHECK(opened.node.remove_access_key("ann", second.id).error() == errc::invalid_argument);
  CHECK(opened.node.add_access_key("ann", {.id = "a/b"}).error() == errc::invalid_argument);
  CHECK(opened.node.add_access_key("eve").error() == errc::user_not_found);
}

TEST_CASE("api access keys: a short secret is refused, unless the key is stored already", "[api][ways]") {
  Opened opened;
  opened.node.add_user("ann").value();
  CHECK(opened.node.add_access_key("ann", {.secret = std::string(15, 'x')}).error() ==
        errc::invalid_argument);
  CHECK(opened.node.list_users().value().at(0).access_keys.empty());
  CHECK(opened.node.add_access_key("ann", {.secret = std::string(16, 'x')}).error() == errc::ok);
  const auto stored = node::make_command(engine::AddAccessKey{"ann", "old", "x"});
  stored->condition.is_unchecked = true;
  detail::Access::state(opened.node)->service()->submit(stored);
  REQUIRE(eventually([&] { return stored->finished(); }));
  check_has_access_key(opened.node, {.id = "old", .secret = "x"});
}

TEST_CASE("api access keys: a restored backup has the same keys", "[api]") {
  OpenedNode opened;
  opened.node.add_user("ann").value();
  const AccessKey key = opened.node.add_access_key("ann").value();
  opened.node.backup(opened.directory.inside("backup")).value();
  restore(opened.directory.inside("backup"), opened.directory.inside("restored")).value();
  Node restored = Node::open({.data_dir = opened.directory.inside("restored")}).value();
  check_has_access_key(restored, key);
}

TEST_CASE("api access keys: only an administrator manages them", "[api]") {
  OpenedNode opened;
  opened.node.add_user("ann", {.password = "right"}).value();
  const AccessKey key = opened.node.add_access_key("ann").value();
  const auto inside = make_inproc_transport();
  const Server server = Server::start(opened.node, {"inproc://keys"}, {.transports = {inside}}).value();
  const Credentials credentials{.user = "ann", .password = "right"};
  Client ann =
      Client::connect({"inproc://keys"}, {.credentials = credentials, .transports = {inside}}).value();
  CHECK(ann.add_access_key("ann").error() == errc::permission_denied);
  CHECK(ann.remove_access_key("ann", key.id).error() == errc::permission_denied);
  opened.node.update_user("ann", {.administrator = true}).value();
  CHECK(ann.add_access_key("ann").error() == errc::ok);
  CHECK(ann.remove_access_key("ann", key.id).error() == errc::ok);
}

}  // namespace
}  // namespace peerq::test
