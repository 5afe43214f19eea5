// Numbered queue options between a client and a server of which one does not know them.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <cstddef>
#include <memory>
#include <variant>
#include <vector>

#include "adapters/wire/codec.hpp"
#include "api/calls.hpp"
#include "api/node_state.hpp"
#include "api/open/client_dependencies.hpp"
#include "api/open/identification.hpp"
#include "node/remote/forwarding.hpp"
#include "peerq/testkit/cluster.hpp"
#include "peerq/transports/inproc.hpp"
#include "support/net/simulated_server.hpp"

namespace peerq::test {
namespace {

/// For each update in the peer's log, whether it keeps the numbered options.
std::vector<bool> keeping_in_logged_updates(const testkit::SimCluster& cluster, std::size_t peer) {
  const auto codec = wire::make_codec();
  const auto decoder = codec->make_decoder();
  std::vector<bool> keeps;
  const auto visit = [&](const port::LogRecord& record) -> Result<void> {
    if (record.type != port::EntryType::command) return {};
    const auto entry = decoder->decode(record.body).value();
    for (const engine::Command& command : entry.commands) {
      if (const auto* update = std::get_if<engine::UpdateQueue>(&command.body))
        keeps.push_back(update->keeps_numbered_options);
    }
    return {};
  };
  const testkit::SimPeerProgress progress = cluster.progress(peer, catalog_shard);
  REQUIRE(cluster.store(peer)->log().read(catalog_shard, progress.first, progress.last, visit));
  return keeps;
}

TEST_CASE("only an older client's update keeps the numbered queue options, also when it is forwarded") {
  const bool is_older = GENERATE(false, true);
  const bool is_forwarded = GENERATE(false, true);
  CAPTURE(is_older, is_forwarded);
  testkit::SimCluster cluster({.peers = 3, .full_stack = true});
  for (std::size_t peer = 0; peer < cluster.size(); ++peer) REQUIRE(cluster.start(peer));
  REQUIRE(cluster.node(0).create_queue("jobs"));
  const std::size_t leader = cluster.leader().value();
  const std::size_t asked = is_forwarded ? (leader + 1) % cluster.size() : leader;

  const auto network = std::make_shared<testkit::SimExecutor>(cluster.scheduler());
  const auto link = std::make_shared<Wire>(make_inproc_transport({.executor = network}));
  if (is_older) link->hidden_features = remote::feature_numbered_options;
  const Server server = Server::start(cluster.node(asked), {first_address}, {.transports = {link}}).value();
  Client client =
      peerq::detail::assemble_client({.clock = cluster.scheduler().shared_clock(),
                                      .executor = std::make_shared<testkit::SimExecutor>(cluster.scheduler()),
                                      .entropy = std::make_shared<testkit::SeededEntropy>(1),
                                      .identification = peerq::detail::make_identification({}).value()},
                                     {first_address}, {.transports = {link}})
          .value();

  REQUIRE(client.update_queue("jobs", {.max_receives = 7}));
  REQUIRE(client.edit_queue("jobs", [](QueueOptions& options) { ++options.max_receives; }));
  CHECK(client.describe_queue("jobs").value().options.max_receives == 8);
  cluster.scheduler().run_for(Milliseconds(500));
  CHECK(keeping_in_logged_updates(cluster, leader) == std::vector<bool>{is_older, is_older});
}

TEST_CASE("a numbered queue option is not sent to a server that would drop it") {
  SimulatedServer served;
  served.wire->hidden_features = remote::feature_numbered_options;
  Client client = connect_client(served.simulation, served.wire, served.addresses);
  REQUIRE(client.create_queue("jobs"));
  auto& state = *peerq::detail::Access::state(client);
  const QueueOptions newer{.unknown_options = {{9'000, "value"}}};
  const char* const refusal = "not_supported: the server is too old for these queue options; upgrade it";
  CHECK(peerq::detail::execute(state, engine::CreateQueue{"other", newer}).error().text() == refusal);
  CHECK(peerq::detail::execute(state, engine::UpdateQueue{"jobs", {}, newer}).error().text() == refusal);
  CHECK(client.declare_topic("orders").error() == errc::not_supported);
  CHECK(client.list_topics().error() == errc::not_supported);
  CHECK(client.update_queue("jobs", {.max_receives = 7}));
  const Queue jobs = client.open_queue("jobs").value();
  CHECK(jobs.cancel_running({}).error().text() ==
        "not_supported: the server is too old for cancellations of running jobs; upgrade it");
}

}  // namespace
}  // namespace peerq::test
