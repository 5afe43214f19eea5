// Copies of a process, restored from one memory snapshot, share their client's session (S18). A test clones a
// client by giving a second one the same random numbers until its session is open.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "peerq/testkit/entropy.hpp"
#include "sim/scenario.hpp"
#include "support/net/simulated_server.hpp"

namespace peerq::test::cloned_client {
namespace {

/// The kernel's generator, which is seeded again when a snapshot is restored.
struct KernelEntropy final : port::Entropy {
  void fill(std::span<std::byte> out) noexcept override { generator->fill(out); }

  std::unique_ptr<port::Entropy> generator = std::make_unique<testkit::SeededEntropy>(1);
};

struct Clone {
  Clone(SimulatedServer& served, std::uint64_t seed)
      : wire(std::make_shared<Wire>(served.wire)),
        client(connect_client(served.simulation, wire, served.addresses, limits::max_waiting_bytes_default,
                              entropy)),
        queue(client.open_queue("orders").value()) {
    const Queue own = served.node.create_queue("own" + std::to_string(seed)).value();
    client.open_queue(own.name()).value().send("opens the session").value();
    entropy->generator = std::make_unique<testkit::SeededEntropy>(seed);
  }

  std::shared_ptr<KernelEntropy> entropy = std::make_shared<KernelEntropy>();
  std::shared_ptr<Wire> wire;
  Client client;
  Queue queue;
};

struct Clones {
  Clones() { served.run_for(2s); }

  SimulatedServer served;
  Queue other = served.node.create_queue("other").value();
  Queue orders = served.node.create_queue("orders").value();
  Clone first{served, 2};
  Clone second{served, 3};
};

/// A restored process finds its connection dead only when it writes to it, so it sends that call twice.
void lose_next_write(SimulatedServer& served, Clone& clone) {
  clone.wire->frozen.insert(first_address);
  served.simulation.scheduler().after(10ms, [&clone] {
    clone.wire->frozen.clear();
    clone.wire->cut();
  });
}

TEST_CASE("S18 the sends of a cloned client are stored once and in order") {
  const int ahead = GENERATE(1, 50);
  const bool is_connection_dead = GENERATE(false, true);
  CAPTURE(ahead, is_connection_dead);
  Clones clones;
  Bodies sent;
  const auto send = [&](const Clone& clone) {
    CHECK(clone.queue.send(sent.emplace_back(std::to_string(sent.size()))).error() == errc::ok);
  };
  for (int i = 0; i < ahead; ++i) send(clones.first);
  if (is_connection_dead) lose_next_write(clones.served, clones.second);
  for (int i = 0; i < 10; ++i) {
    send(clones.second);
    send(clones.first);
  }
  CHECK(receive_bodies(clones.orders) == sent);
}

TEST_CASE("S18 of a clone's sends in flight, just the acknowledged ones are stored, in order") {
  const int ahead = GENERATE(1, 2, 50);
  const bool is_connection_dead = GENERATE(false, true);
  CAPTURE(ahead, is_connection_dead);
  Clones clones;
  Bodies acknowledged;
  for (int i = 0; i < ahead; ++i) clones.first.queue.send(acknowledged.emplace_back("first")).value();
  if (is_connection_dead) lose_next_write(clones.served, clones.second);
  std::vector<errc> results(40, errc::cancelled);
  for (std::size_t i = 0; i < results.size(); ++i) {
    clones.second.queue.send_async(std::to_string(i), {},
                                   [&, i](const Result<Sent>& result) { results[i] = result.error().code; });
  }
  clones.served.run_for(5s);
  for (std::size_t i = 0; i < results.size(); ++i) {
    if (results[i] == errc::ok) acknowledged.push_back(std::to_string(i));
    CHECK((results[i] == errc::ok || results[i] == errc::timeout || results[i] == errc::outcome_unknown));
  }
  CHECK(clones.second.queue.send(acknowledged.emplace_back("last")).error() == errc::ok);
  CHECK(receive_bodies(clones.orders) == acknowledged);
}

TEST_CASE("S18 a clone whose numbers the session has forgotten is told, and goes on in a new one") {
  Clones clones;
  const Queue busy = clones.first.client.open_queue("other").value();
  for (std::uint32_t i = 0; i < limits::session_window + 10; ++i) busy.send("x").value();
  CHECK(clones.second.queue.send("1").error() == errc::outcome_unknown);
  CHECK(clones.second.queue.send("2").error() == errc::ok);
  CHECK(receive_bodies(clones.orders) == Bodies{"2"});
}

TEST_CASE("S18 a clone's send whose answer is lost is stored once") {
  Clones clones;
  clones.first.queue.send("first").value();
  clones.second.wire->silent.insert(first_address);
  clones.served.simulation.scheduler().after(1s, [&] { clones.second.wire->cut(); });
  CHECK(clones.second.queue.send("second").error() == errc::ok);
  CHECK(receive_bodies(clones.orders) == Bodies{"first", "second"});
}

TEST_CASE("S21 cloned clients do not receive the same message") {
  Clones clones;
  for (const char* body : {"1", "2"}) clones.orders.send(body).value();
  const Delivery one = clones.first.queue.receive().value().at(0);
  CHECK(clones.second.queue.receive().value().at(0).body() == "2");
}

}  // namespace
}  // namespace peerq::test::cloned_client
