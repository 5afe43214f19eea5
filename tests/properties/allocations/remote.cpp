// Whichever allocation fails, in a client, a transport or a server, each call ends and nothing is lost.

#include <catch2/catch_test_macros.hpp>

#include "peerq/client.hpp"
#include "peerq/server.hpp"
#include "peerq/transports/inproc.hpp"
#include "properties/allocations/sweep.hpp"
#include "transports/shm/outbox.hpp"

namespace peerq::test {
namespace {

/// `address` is completed with a path for shm.
void use_client(AllocationTrial& trial, const char* address) {
  auto node = trial.open_undisturbed();
  const auto local = trial.value_of([&] { return node->open_queue("orders"); });
  if (!local) return;
  trial.allow_timeouts();
  ServerOptions serving{.insecure = true};
  ClientOptions options;
  options.connect_timeout = options.call_timeout = std::chrono::seconds(5);
  if (std::string_view(address).starts_with("inproc://")) {
    const FailingAllocations::Exempt exempt;
    serving.transports = options.transports = {make_inproc_transport()};
  }
  const auto server = trial.value_of([&] {
    const std::string path = std::string_view(address) == "shm://" ? trial.directory() + ".socket" : "";
    return Server::start(*node, {address + path}, serving);
  });
  if (!server) return;
  auto client = trial.value_of([&] { return Client::connect(server->addresses(), options); });
  if (const auto queue =
          client ? trial.value_of([&] { return client->open_queue("orders"); }) : std::nullopt) {
    trial.send(*queue);
    trial.send_async(*queue, RunOn::callback_lane);
    trial.receive_and_settle(*queue);
    (void)trial.value_of([&] { return client->metrics(); });
    trial.close(*client);
  }
  trial.check_readiness(*node, *local);
}

TEST_CASE("allocations: the calls of a client over tcp end") {
  CHECK(sweep_allocations([](auto& trial) { use_client(trial, "tcp://127.0.0.1:0"); }, 1, 30) == "");
}

TEST_CASE("allocations: the calls of a client over shm end") {
  CHECK(sweep_allocations([](auto& trial) { use_client(trial, "shm://"); }, 1, 30) == "");
}

TEST_CASE("allocations: ending a shm connection needs no memory") {
  shm::Outbox outbox({}, [] {});
  const SharedBytes frame = SharedBytes::copy(as_bytes(std::string_view("unsent")));
  REQUIRE(outbox.send(std::span(&frame, 1)).has_value());
  const bool has_ended = AllocationTrial::attempt([&outbox] {
    const FailingAllocations failing(0, FailingAllocations::all);
    outbox.end();
    outbox.close();
  });
  CHECK(has_ended);
  CHECK(outbox.unsent_bytes() == 0);
}

TEST_CASE("allocations: the calls of a client over inproc end") {
  CHECK(sweep_allocations([](auto& trial) { use_client(trial, "inproc://orders"); }, 1, 30) == "");
}

}  // namespace
}  // namespace peerq::test
