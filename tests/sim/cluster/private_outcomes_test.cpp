// Who reads the outcomes that are stored without a requester, in a cluster that was upgraded (S77).

#include <cstddef>
#include <string>

#include "sim/scenario.hpp"

namespace peerq::test::private_outcomes {
namespace {

/// Its owner has no users but those that the test adds.
struct Upgraded : SimRig {
  /// Starts on the version before private outcomes, with the queue "work".
  Upgraded() : SimRig(stopped, {.full_stack = true, .spread = true}) {
    const QueuePlacement placement = GENERATE(QueuePlacement::shared, QueuePlacement::spread);
    run_version({.newest = 10});
    create("work", {.partitions = 2, .placement = placement});
  }
  /// Stops all peers, so that none remembers what it has applied.
  void run_version(const engine::EntryVersions& versions) {
    close_all();
    for (std::size_t peer = 0; peer < size(); ++peer) set_versions(peer, versions);
    start_all();
    run_for(10s);
  }
  void add_sender(const std::string& name) {
    leading().add_user(name).value();
    leading().grant(name, "work", Right::send).value();
  }
  MessageId answered_request(const Queue& work) {
    const MessageId id = work.send_request("?", {.timeout = 1h}).value().id;
    queue("work").receive({.wait = 10s}).value().at(0).done("result").value();
    return id;
  }
  errc read_as(const std::string& name, MessageId id) {
    return connect(name, {0, 1, 2}).value().open_queue("work").value().outcome(id).error().code;
  }
};

TEST_CASE("S77 after an upgrade, a user reads the own open request, and none of the owner's new ones") {
  Upgraded rig;
  rig.add_sender("old");
  const MessageId before =
      rig.answered_request(rig.connect("old", {0, 1, 2}).value().open_queue("work").value());

  rig.run_version({});
  const MessageId owners = rig.answered_request(rig.queue("work"));
  rig.add_sender("new");
  CHECK(rig.read_as("new", before) == errc::permission_denied);
  rig.run_version({});
  REQUIRE(rig.close(rig.await_leader()));
  rig.run_for(10s);

  CHECK(rig.read_as("old", before) == errc::ok);
  CHECK(rig.read_as("old", owners) == errc::permission_denied);
  CHECK(rig.read_as("new", owners) == errc::permission_denied);
}

TEST_CASE("S77 a first user who is added after an upgrade reads no earlier outcome after a restart") {
  Upgraded rig;
  const MessageId before = rig.answered_request(rig.queue("work"));

  rig.run_version({});
  const MessageId after = rig.answered_request(rig.queue("work"));
  rig.add_sender("first");
  rig.run_for(10s);
  rig.queue("work").send("newer than the user").value();
  rig.run_version({});

  CHECK(rig.read_as("first", before) == errc::permission_denied);
  CHECK(rig.read_as("first", after) == errc::permission_denied);
}

}  // namespace
}  // namespace peerq::test::private_outcomes
