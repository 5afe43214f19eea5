// What the leader checks about subscriptions and users, whichever client asks and however the calls overlap.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "adapters/wire/protocol.hpp"
#include "api/calls.hpp"
#include "api/node_state.hpp"
#include "call/request.hpp"
#include "peerq/topic.hpp"
#include "support/net/simulated_server.hpp"

namespace peerq::test::simultaneous_changes {
namespace {

using namespace std::chrono_literals;
using Subjects = std::vector<std::string>;

/// Submits the command as it is, without the checks of the API.
std::shared_ptr<node::CommandRequest> submit(QueueService& service, engine::CommandBody command) {
  auto request = node::make_command(std::move(command));
  detail::Access::state(service)->service()->submit(request);
  return request;
}

QueueId id_of_topic(Node& node) {
  const node::FindQueue ask{.name = "events", .is_topic = true};
  return detail::query(*detail::Access::state(node), ask, 1s).value().config.id;
}

bool is_subscribe(std::span<const SharedBytes> parts) {
  std::string bytes;
  for (const SharedBytes& part : parts) bytes += as_text(part.bytes());
  const SharedBytes frame = SharedBytes::copy(as_bytes(bytes));
  const auto decoder = wire::make_protocol_codec()->make_decoder();
  const auto* call = std::get_if<port::Call>(decoder->decode(frame).value().message);
  const auto* command = call != nullptr ? std::get_if<engine::Command>(&call->body) : nullptr;
  return command != nullptr && std::holds_alternative<engine::Subscribe>(command->body);
}

TEST_CASE("S100 two simultaneous subscribes of one queue lose no subject") {
  const Resubscribe how = GENERATE(Resubscribe::add, SubscribeOptions().resubscribe);
  const bool exists = GENERATE(false, true);
  SimulatedServer served;
  const Topic topic = served.client.declare_topic("events").value();
  const QueueId id = id_of_topic(served.node);
  if (exists) topic.subscribe("copy", {.subjects = {"paid.eu"}}).value();
  // The other call is made after this one has read the subjects.
  bool has_raced = false;
  served.wire->before_send = [&](std::span<const SharedBytes> parts) {
    if (!is_subscribe(parts) || std::exchange(has_raced, true)) return;
    submit(served.node, engine::Subscribe{"events", id, "copy", {{"paid.eu", "sent."}}});
  };
  const Error error = topic.subscribe("copy", {.subjects = {"paid."}, .resubscribe = how}).error();
  const Subjects stored = served.node.describe_topic("events").value().subscriptions.at(0).subjects;
  CHECK(error == (how == Resubscribe::add ? errc::ok : errc::invalid_argument));
  CHECK(std::ranges::count(stored, "sent.") == 1);
  CHECK(std::ranges::count(stored, "paid.") == (how == Resubscribe::add ? 1 : 0));
}

struct Office : SimulatedServer {
  Office() {
    node.add_user("ann").value();
    for (const char* name : {"events", "copy"}) node.grant("ann", name, Rights::all()).value();
  }

  Topic topic = node.declare_topic("events").value();
};

TEST_CASE("S103 the server refuses a revoke, and a short secret, that a client has not checked") {
  Office office;
  office.topic.subscribe("copy").value();
  const auto revoke = submit(office.client, engine::RevokeRights{"ann", "events", Right::receive});
  const auto key = submit(office.client, engine::AddAccessKey{"ann", "id", "short"});
  office.run_for(1s);
  CHECK(revoke->error == errc::in_use);
  CHECK(key->error == errc::invalid_argument);
  CHECK(office.client.revoke("ann", "events", Right::receive, {.keep_subscriptions = true}));
}

TEST_CASE("S103 of a revoke and a simultaneous subscribe of its user, only the first succeeds") {
  const bool revokes_first = GENERATE(false, true);
  Office office;
  const QueueId id = id_of_topic(office.node);
  const auto subscribe = node::make_command(engine::Subscribe{"events", id, "copy"});
  subscribe->origin.principal = PrincipalId(1);
  const auto revoke = node::make_command(engine::RevokeRights{"ann", "events", Right::receive});
  const auto service = detail::Access::state(office.node)->service();
  service->submit(revokes_first ? revoke : subscribe);
  service->submit(revokes_first ? subscribe : revoke);
  office.run_for(1s);
  CHECK(revoke->error == (revokes_first ? errc::ok : errc::in_use));
  CHECK(subscribe->error == (revokes_first ? errc::permission_denied : errc::ok));
}

}  // namespace
}  // namespace peerq::test::simultaneous_changes
