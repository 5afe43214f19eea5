// The bridge suite: how fast a backlog moves from an embedded node to a server or to three peers. The floors
// are a client that sends the same batches itself, and RabbitMQ's shovel.
//
// Each side has 1,000 messages in flight, which for peerq are four batches of 250. The rate is that of
// arrivals in the target, after the first 2,000. A quick run has three rounds, and a full one five.
//
// In `shovel/`, both systems reach their three replicas through a proxy, which adds nothing or 50 ms to a
// round trip. The shovel's source shares a node with the target's leader.

#include <fmt/format.h>

#include <future>
#include <thread>
#include <utility>
#include <vector>

#include "benchmarks/peers/delay_proxy.hpp"
#include "benchmarks/peers/forwarder.hpp"
#include "benchmarks/peers/peerq_contender.hpp"
#include "benchmarks/support/open_queue.hpp"
#include "benchmarks/support/varied.hpp"
#include "peerq/bridge.hpp"

namespace peerq::bench::peers {

namespace {

constexpr std::uint32_t forwarded_batches = 4;
constexpr std::uint32_t forwarded_batch_size = forwarding_window / forwarded_batches;

std::vector<Message> batch_to_forward() {
  return std::vector<Message>(forwarded_batch_size, Message{.body = random_body(forwarded_body_bytes)});
}

/// One bridge serves all rounds, as the shovel does.
class BridgeForwarder final : public Forwarder {
 public:
  BridgeForwarder(const Settings& settings, Queue target, const std::string& address)
      : source_({.parent = settings.data, .name = "device"}),
        target_(std::move(target)),
        bridge_(source_.queue(), {.addresses = {address},
                                  .queue = target_.name(),
                                  .batch_size = forwarded_batch_size,
                                  .batches_in_flight = forwarded_batches}) {}

  void prepare(std::uint64_t count) override {
    source_.queue().pause().value();
    const std::vector<Message> batch = batch_to_forward();
    for (std::uint64_t sent = 0; sent < count; sent += batch.size()) source_.queue().send_all(batch).value();
  }
  void start() override { source_.queue().resume().value(); }
  std::uint64_t arrived() override { return target_.statistics().value().ready; }

  void finish() override {
    const auto deadline = Clock::now() + stall_limit;
    while (bridge_.status().state != BridgeState::idle) {
      if (Clock::now() > deadline) throw CannotMeasure("the bridge does not empty its source");
      std::this_thread::sleep_for(std::chrono::milliseconds(10));
    }
  }

 private:
  OpenQueue source_;
  Queue target_;
  Bridge bridge_;
};

/// Sends batches with deduplication ids from memory, on one connection.
class DirectSender final : public Forwarder {
 public:
  explicit DirectSender(Queue target) : target_(std::move(target)) {}

  void prepare(std::uint64_t count) override { share_ = count / forwarded_batches; }

  void start() override {
    for (std::uint32_t i = 0; i < forwarded_batches; ++i) {
      senders_.push_back(std::async(std::launch::async, [this, first = next_id_] { send_share(first); }));
      next_id_ += share_;
    }
  }

  std::uint64_t arrived() override { return target_.statistics().value().ready; }

  void finish() override {
    for (std::future<void>& sender : senders_) sender.get();
    senders_.clear();
  }

 private:
  void send_share(std::uint64_t first_id) const {
    std::vector<Message> batch = batch_to_forward();
    for (std::uint64_t id = first_id; id < first_id + share_;) {
      for (Message& message : batch) write_id(id++, message.options.deduplication_id);
      target_.send_all(batch).value();
    }
  }

  Queue target_;
  /// The messages of one sender in this round.
  std::uint64_t share_ = 0;
  std::uint64_t next_id_ = 0;
  std::vector<std::future<void>> senders_;
};

/// Returns the number of messages in the target once it is at least `count`.
std::uint64_t await_arrivals(Forwarder& forwarder, std::uint64_t count) {
  const auto deadline = Clock::now() + 4 * stall_limit;
  for (;; std::this_thread::sleep_for(std::chrono::milliseconds(5))) {
    const std::uint64_t arrived = forwarder.arrived();
    if (arrived >= count) return arrived;
    if (Clock::now() > deadline)
      throw CannotMeasure(fmt::format("only {} of {} messages arrive", arrived, count));
  }
}

/// The first two windows are not timed, because the shovel has read one of them before it is started.
double forwarding_rate(Forwarder& forwarder, std::uint64_t count) {
  const std::uint64_t before = forwarder.arrived();
  const std::uint64_t end = before + count;
  forwarder.prepare(count);
  forwarder.start();
  const std::uint64_t first = await_arrivals(forwarder, before + 2 * forwarding_window);
  const auto began = Clock::now();
  await_arrivals(forwarder, end);
  const double seconds = seconds_since(began);
  forwarder.finish();
  if (forwarder.arrived() != end) throw CannotMeasure("a message has arrived twice");
  if (first == end) throw CannotMeasure("the backlog has arrived too quickly to be timed");
  return static_cast<double>(end - first) / seconds;
}

std::uint64_t bridged_count(const Settings& settings) { return settings.scaled(40'000, 100'000); }

Rounds alternate_forwarders(const Settings& settings, Forwarder& bridge, Forwarder& floor,
                            std::uint64_t floor_count) {
  Rounds rounds(Kind::rate);
  while (rounds.count() < settings.scaled(3, 5)) {
    const double value = forwarding_rate(bridge, bridged_count(settings));
    rounds.add(value, forwarding_rate(floor, floor_count));
  }
  return rounds;
}

void compare_with_direct_sends(Session& session, const std::string& name, std::size_t peer_count) {
  if (!session.begins(name)) return;
  const Settings& settings = session.settings();
  RemoteNodes nodes(settings, peer_count, own_server_command);
  BridgeForwarder bridge(settings, nodes.client->open_queue("bench").value(), nodes.address);
  DirectSender direct(nodes.client->create_queue("direct").value());
  session.report({"bridge", name, "messages/s", "deduplicated batch sends", 0.6},
                 alternate_forwarders(settings, bridge, direct, bridged_count(settings)));
}

struct ShovelCase {
  const char* name;
  std::chrono::milliseconds round_trip;
  double target;
};

void compare_with_shovel(Session& session, const ShovelCase& of, Shovel& shovel) {
  const Settings& settings = session.settings();
  RemoteNodes nodes(settings, 3, own_server_command);
  const int port = unused_port();
  DelayProxy proxy(port, std::stoi(nodes.address.substr(nodes.address.rfind(':') + 1)));
  proxy.set_round_trip(of.round_trip);
  shovel.set_round_trip(of.round_trip);
  BridgeForwarder bridge(settings, nodes.client->open_queue("bench").value(),
                         fmt::format("tcp://127.0.0.1:{}", port));
  const Rounds rounds = alternate_forwarders(settings, bridge, shovel, settings.scaled(14'000, 50'000));
  // After an election, a client moves to the new leader's own address.
  if (proxy.bytes() < bridge.arrived() * forwarded_body_bytes)
    throw CannotMeasure("the bridge has bypassed the proxy, because the leader has changed");
  session.report(
      {"bridge", of.name, "messages/s", "RabbitMQ shovel", of.target, {{"floor_version", shovel.version()}}},
      rounds);
}

}  // namespace

void run_bridge_suite(Session& session) {
  compare_with_direct_sends(session, "direct/server", 1);
  compare_with_direct_sends(session, "direct/cluster", 3);
  constexpr ShovelCase shovel_cases[] = {{"shovel/loopback", std::chrono::milliseconds(0), 2},
                                         {"shovel/50ms", std::chrono::milliseconds(50), 0.9}};
  std::unique_ptr<Shovel> shovel;
  for (const ShovelCase& of : shovel_cases) {
    if (!session.begins(of.name)) continue;
    if (!shovel) shovel = start_rabbitmq_shovel(session.settings());
    compare_with_shovel(session, of, *shovel);
  }
  session.finish_suite();
}

}  // namespace peerq::bench::peers
