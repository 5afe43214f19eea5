// The shared memory transport delivers frames in bursts.

#include <catch2/catch_test_macros.hpp>

#include "integration/support/burst_trace.hpp"
#include "peerq/transports/shm.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

TEST_CASE("shm: frames that are sent together arrive as one burst", "[transport]") {
  const TemporaryDirectory directory;
  TracedConnection traced(make_shm_transport(), "shm://" + directory.inside("socket"));
  REQUIRE(traced.send_all({"a", "b", "c"}));
  REQUIRE(traced.trace.becomes("[abc]"));
  CHECK(traced.send_all({}));
  REQUIRE(traced.send_all({"d", "e"}));
  traced.sender->close();
  CHECK(traced.send_all({"f"}).error() == errc::closed);
  CHECK(traced.trace.becomes("[abc][de]."));
}

TEST_CASE("shm: a burst ends when its handler pauses or cancels the connection", "[transport]") {
  const TemporaryDirectory directory;
  TracedConnection traced(make_shm_transport(), "shm://" + directory.inside("socket"));
  REQUIRE(traced.send_all({"a", "p", "b", "x", "c"}));
  REQUIRE(traced.trace.becomes("[ap]"));
  traced.trace.resume();
  CHECK(traced.trace.becomes("[ap][bx]."));
}

}  // namespace
}  // namespace peerq::test
