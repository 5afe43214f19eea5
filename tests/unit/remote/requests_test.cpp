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

TEST_CASE("a call that names a spread queue is refused for the interval and the memory shard") {
  testkit::Simulation simulation;
  const Node opened = testkit::open_node(simulation).value();
  const auto& state = detail::Access::state(opened);
  const node::Service& service = *state->service();
  const CallContext context{service.codec(), service.calendar(), state->sealer(), PrincipalId()};
  const auto error_of = [&](ShardId shard, QueueId queue) {
    port::Call call;
    call.shard = shard;
    call.body = port::Ask{.question = port::Question::facts, .queue = queue};
    return request_of(call, SharedBytes(), service.clock().steady(), context).error().code;
  };
  QueueId next(std::uint64_t{7} << 32);
  const QueueId shared = engine::take_queue_id(next, false);
  const QueueId spread = engine::take_queue_id(next, true);
  CHECK(error_of(data_shard, spread) == errc::ok);
  for (const ShardId shard : {interval_shard, memory_shard}) {
    CHECK(error_of(shard, shared) == errc::ok);
    CHECK(error_of(shard, spread) == errc::invalid_argument);
  }
}

}  // namespace
}  // namespace peerq::remote
