// How a server converts calls to requests.

#include "remote/server/requests.hpp"

#include <catch2/catch_test_macros.hpp>

#include "api/node_state.hpp"
#include "peerq/testkit/node.hpp"

namespace peerq::remote {
namespace {

TEST_CASE("a catalog command becomes a request for the catalog shard even if its call names the data shard") {
  testkit::Simulation simulation;
  const Node opened = testkit::open_node(simulation).value();
  const auto& state = detail::Access::state(opened);
  const node::Service& service = *state->service();
  const CallContext context{service.codec(), service.calendar(), state->sealer(), PrincipalId()};

  port::Call call;
  call.shard = data_shard;
  call.body = engine::Command{{}, engine::CreateQueue{.name = "jobs", .options = {}}};
  const auto request = request_of(call, SharedBytes(), service.clock().steady(), context);
  REQUIRE(request);
  CHECK(node::holds<engine::CreateQueue>(**request));
  CHECK((*request)->shard == catalog_shard);
}

}  // namespace
}  // namespace peerq::remote
