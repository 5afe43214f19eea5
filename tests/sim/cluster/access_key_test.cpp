// Access keys, the monitor right and imported pasts in a simulated cluster.

#include <string>
#include <vector>

#include "peerq/import.hpp"
#include "sim/scenario.hpp"

namespace peerq::test {
namespace {

/// Returns the secret that the peer's own copy of the users has for this id, or an empty text.
std::string secret_at(SimRig& rig, std::size_t peer, std::string_view id) {
  rig.run_for(2s);
  const auto key = rig.service(peer)->permissions()->find_access_key(id);
  return key ? std::string(key->secret) : "";
}

TEST_CASE("an access key reaches every peer, and can be removed after the leader has failed") {
  SimRig rig({.full_stack = true});
  REQUIRE(rig.leading().add_user("ann"));
  const AccessKey key = rig.node(rig.follower).add_access_key("ann").value();
  for (std::size_t peer = 0; peer < 3; ++peer) CHECK(secret_at(rig, peer, key.id) == key.secret);

  rig.kill(rig.first);
  CHECK(rig.node(rig.follower).remove_access_key("ann", key.id).error() == errc::ok);
  CHECK(rig.node(rig.follower)
            .add_access_key("ann", {.id = "next", .secret = "a-long-enough-secret"})
            .error() == errc::ok);
  REQUIRE(rig.start(rig.first));
  for (std::size_t peer = 0; peer < 3; ++peer) {
    CHECK(secret_at(rig, peer, "next") == "a-long-enough-secret");
    CHECK(secret_at(rig, peer, key.id).empty());
  }
}

TEST_CASE("the monitor right and the pasts of messages outlast the leader") {
  SimRig rig({.full_stack = true});
  REQUIRE(rig.leading().add_user("ann"));
  const Queue queue = rig.node(1).create_queue("orders").value();
  const std::vector<Message> messages{{.body = "stuck"}};
  const std::vector<MessagePast> pasts{{.receive_count = 3, .parked = true}};
  CHECK(rig.node(1).grant("ann", "*", Right::monitor).error() == errc::ok);
  const MessageId id = send_with_pasts(queue, messages, pasts, {}).value().at(0).value().id;

  rig.kill(rig.first);
  Node& survivor = rig.node(rig.follower);
  const MessageSummary stored = survivor.open_queue("orders").value().get(id).value();
  CHECK(stored.status == MessageStatus::parked);
  CHECK(stored.receive_count == 3);
  CHECK(survivor.revoke("ann", "*", Right::monitor).error() == errc::ok);
}

}  // namespace
}  // namespace peerq::test
