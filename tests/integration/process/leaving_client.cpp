// A client that is closed while it connects to the host of its directory.

#include <poll.h>
#include <sys/socket.h>

#include <catch2/catch_test_macros.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>

#include "harness/shm/raw_side.hpp"
#include "integration/support/recorded_log.hpp"
#include "integration/support/shared_scene.hpp"
#include "transports/shm/socket_file.hpp"

namespace peerq::test::shared_directory {
namespace {

TEST_CASE("shared directory: a client that leaves before its login causes no warning", "[process]") {
  const Scene scene;
  const auto log = std::make_shared<RecordedLog>();
  Node node = Node::open({.data_dir = scene.path, .observer = log, .shared = true}).value();
  const std::string path = scene.path + "/SOCKET";
  SECTION("before it has the shared memory") {
    const os::Descriptor socket = shm::make_socket();
    REQUIRE(shm::connect_to(socket, path) == shm::ConnectResult::connected);
    REQUIRE(::shutdown(socket.number(), SHUT_RD) == 0);
    REQUIRE(shm::send_hello(socket));
    pollfd hangup{socket.number(), 0, 0};
    REQUIRE(::poll(&hangup, 1, wait_limit / 1ms) == 1);
  }
  SECTION("after it has the shared memory") { const RawSide leaving("shm://" + path); }
  send_once(scene, "job");  // one thread serves both clients, so it has then seen the first one leave
  CHECK(node.close());
  CHECK_THAT(log->warnings(), !Catch::Matchers::ContainsSubstring("client"));
}

}  // namespace
}  // namespace peerq::test::shared_directory
