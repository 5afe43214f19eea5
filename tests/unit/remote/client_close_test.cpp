// The last steps of closing a client.

#include <catch2/catch_test_macros.hpp>
#include <chrono>

#include "support/net/simulated_server.hpp"

namespace peerq::test {
namespace {

TEST_CASE("a client that closes its connection does not dial again, however slow its thread is") {
  SimulatedServer served;
  served.wire->after_close = [&served] { served.run_for(std::chrono::seconds(1)); };
  REQUIRE(served.client.close());
  CHECK(served.wire->dials() == 1);
}

}  // namespace
}  // namespace peerq::test
