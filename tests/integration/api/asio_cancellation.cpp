// The cancellation slot ends an Asio operation, and its result says truthfully what happened (S115).

#include <algorithm>
#include <array>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <deque>
#include <functional>
#include <set>
#include <thread>

#include "integration/support/clustered.hpp"
#include "integration/support/opened.hpp"
#include "peerq/asio.hpp"
#include "peerq/peerq.hpp"
#include "peerq/server.hpp"
#include "support/eventually.hpp"
#include "support/net/fault_proxy.hpp"

namespace peerq::test::asio_cancellation {
namespace {

namespace asio = boost::asio;
using Type = asio::cancellation_type;
using Network = FaultProxy::Network;

/// Operations with cancellation slots, on one io_context. It must outlive the node.
class Operations {
 public:
  struct Operation {
    asio::cancellation_signal signal;
    /// Empty while it is pending. For a batch, the code of the last message.
    std::optional<errc> code;
    std::chrono::steady_clock::time_point cancelled_at;
    bool used_grace_period = false;

    /// A stalled machine may confirm the cancellation too late.
    bool was_withdrawn() const {
      return code == errc::cancelled || (code == errc::outcome_unknown && used_grace_period);
    }
  };

  auto token() {
    Operation& added = all_.emplace_back();
    return asio::bind_cancellation_slot(added.signal.slot(), asio::bind_executor(io_, Handler{&added}));
  }
  void cancel(Type type = Type::terminal) {
    for (Operation& one : all_) {
      if (one.code) continue;
      one.cancelled_at = std::chrono::steady_clock::now();
      one.signal.emit(type);
    }
  }
  /// Returns whether the io_context ran out of work. The default is far below the timeout of the calls.
  bool run(Milliseconds limit = wait_limit) {
    io_.restart();
    io_.run_for(limit);
    return io_.stopped();
  }
  std::size_t count(std::optional<errc> code) const {
    return static_cast<std::size_t>(std::ranges::count(all_, code, &Operation::code));
  }
  const std::deque<Operation>& all() const { return all_; }

 private:
  struct Handler {
    template <class T>
    void operator()(const Result<T>& result) const {
      if constexpr (requires { result->back().error(); }) {
        if (result) return (*this)(result->back());
      }
      CHECK_FALSE(operation->code.has_value());
      operation->code = result.error().code;
      operation->used_grace_period =
          std::chrono::steady_clock::now() - operation->cancelled_at >= limits::cancellation_grace;
    }
    Operation* operation;
  };

  asio::io_context io_;
  std::deque<Operation> all_;
};

enum class Write : std::uint8_t { send, batch, request, transaction, publish, publish_each };
constexpr std::array all_writes{Write::send,        Write::batch,   Write::request,
                                Write::transaction, Write::publish, Write::publish_each};

/// Writes to one queue, directly or through its topic. A body is the index of its operation.
struct Writer {
  QueueService& service;
  Operations& operations;
  Topic topic = service.declare_topic("events").value().within(10min);
  Queue queue = topic.subscribe("jobs").value().within(10min);

  void start(Write write, const std::stop_token& stop = {}) const {
    const std::string body = std::to_string(operations.all().size());
    const SendOptions options{.stop = stop};
    const std::vector<Message> batch{{body, options}, {body}};
    auto token = operations.token();
    switch (write) {
      case Write::send: return async_send(queue, body, options, token);
      case Write::batch: return async_send_each(queue, batch, {.atomic = true}, token);
      case Write::request: return async_send_request(queue, body, {.timeout = 10min, .stop = stop}, token);
      case Write::publish: return async_publish(topic, body, options, token);
      case Write::publish_each: return async_publish_each(topic, batch, {.atomic = true}, token);
      case Write::transaction:
        return async_transact(service, Transaction().send(queue, body),
                              {.timeout = 10min, .wait_for_room = true, .stop = stop}, token);
    }
  }
  void start_all(const std::stop_token& stop = {}) const {
    for (const Write write : all_writes) start(write, stop);
  }

  /// Empties the queue, and compares what it had with the results.
  void check_stored() const {
    REQUIRE(eventually([&] { return queue.send("after all others").has_value(); }));
    std::set<std::string> stored;
    // Unlike a deleting receive, this one is repeated if the leader changes.
    while (!stored.contains("after all others") || queue.statistics().value().ready != 0) {
      const auto deliveries = queue.receive({.max_messages = 1'000}).value();
      for (const Delivery& one : deliveries) stored.emplace(one.body());
      if (!deliveries.empty()) REQUIRE(queue.erase(deliveries));
    }
    for (std::size_t i = 0; i < operations.all().size(); ++i) {
      const errc code = operations.all()[i].code.value();
      CAPTURE(i, name_of(code));
      if (code != errc::outcome_unknown) CHECK(stored.contains(std::to_string(i)) == (code == errc::ok));
    }
  }
};

Queue make_full_queue(QueueService& service) {
  const Queue queue =
      service.create_queue("full", {.partitions = 1, .max_messages = 2, .overflow = Overflow::block}).value();
  REQUIRE(queue.send_all(std::vector<Message>(2)));
  return queue.within(10min);
}

/// A client that has opened its session, behind a network that the test can break.
struct Proxied {
  Proxied() { writer.check_stored(); }

  Operations operations;
  OpenedNode opened;
  Server server = Server::start(opened.node, {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
  FaultProxy proxy{server.addresses().at(0)};
  Client client = Client::connect({proxy.address()}).value();
  Writer writer{client, operations};
};

void check_ends_wait_for_room(const std::vector<Write>& writes) {
  Operations operations;
  Opened opened;
  const Writer writer{
      .service = opened.node, .operations = operations, .queue = make_full_queue(opened.node)};
  for (const Type type : {Type::terminal, Type::partial, Type::total, Type::none}) {
    std::stop_source stop;
    for (const Write write : writes) writer.start(write, stop.get_token());
    operations.cancel(Type::none);
    operations.run(50ms);
    REQUIRE(operations.count(std::nullopt) == writes.size());
    operations.cancel(type);
    if (type == Type::none) stop.request_stop();
    REQUIRE(operations.run());
  }
  for (const auto& one : operations.all()) CHECK(one.was_withdrawn());
  REQUIRE(writer.queue.purge());
  writer.check_stored();
}

TEST_CASE("each type of cancellation ends a send that waits for room (S115)", "[api][asio][ways]") {
  check_ends_wait_for_room({Write::send, Write::batch, Write::request});
}

TEST_CASE("each type of cancellation ends a transaction that waits for room (S115)", "[api][asio][ways]") {
  check_ends_wait_for_room({Write::transaction});
}

TEST_CASE("a partly stored batch ignores a total cancellation, and obeys a partial one (S115)",
          "[api][asio]") {
  Operations operations;
  OpenedNode opened;
  const Queue queue = make_full_queue(opened.node);
  REQUIRE(queue.receive_and_delete());
  async_send_each(queue, std::vector<Message>(2), {}, operations.token());
  REQUIRE(eventually([&] { return queue.statistics().value().sent == 3; }));
  operations.cancel(Type::total);
  CHECK_FALSE(operations.run(100ms));
  operations.cancel(Type::partial);
  REQUIRE(operations.run());
  CHECK(operations.all().at(0).was_withdrawn());

  async_send_each(queue, std::vector<Message>(), {}, operations.token());
  operations.cancel();
  REQUIRE(operations.run());
  CHECK(operations.all().at(1).code == errc::invalid_argument);
}

TEST_CASE("cancelled writes end on a peer without a quorum (S115)", "[asio][cluster]") {
  const bool is_leader = GENERATE(true, false);
  CAPTURE(is_leader);
  Operations operations;
  OpenedCluster cluster;
  const std::size_t survivor = is_leader ? cluster.leader() : cluster.follower();
  const Writer writer{cluster.node(survivor), operations};
  writer.check_stored();
  cluster.abandon((survivor + 1) % 3);
  cluster.abandon((survivor + 2) % 3);

  const auto cancel_all_writes = [&] {
    writer.start_all();
    operations.run(50ms);
    operations.cancel();
    REQUIRE(operations.run());
  };
  cancel_all_writes();
  CHECK(operations.count(errc::cancelled) + operations.count(errc::outcome_unknown) == all_writes.size());

  // Once the peer knows that there is no leader, a write does not leave it.
  REQUIRE(
      eventually([&] { return writer.queue.send("probe", {.timeout = 100ms}).error() == errc::no_quorum; }));
  cancel_all_writes();
  for (std::size_t i = all_writes.size(); i < operations.all().size(); ++i)
    CHECK(operations.all()[i].was_withdrawn());

  REQUIRE(eventually([&] { return cluster.open((survivor + 1) % 3).has_value(); }));
  writer.check_stored();
}

TEST_CASE("cancelled writes to a frozen server end with outcome_unknown (S115)", "[api][asio]") {
  Proxied scene;
  scene.proxy.become(Network::black_hole);
  scene.writer.start_all();
  scene.operations.run(50ms);
  scene.operations.cancel(GENERATE(Type::terminal, Type::partial));
  REQUIRE(scene.operations.run());
  CHECK(scene.operations.count(errc::outcome_unknown) == all_writes.size());
  scene.proxy.become(Network::healthy);
  scene.writer.check_stored();
}

TEST_CASE("cancelled writes to a server that is gone are never sent (S115)", "[api][asio]") {
  Proxied scene;
  scene.proxy.become(Network::refusing);
  REQUIRE(eventually([&] {
    return scene.writer.queue.send("probe", {.timeout = 50ms}).error().happened() == Happened::no;
  }));
  scene.writer.start_all();
  scene.operations.cancel();
  REQUIRE(scene.operations.run());
  CHECK(scene.operations.count(errc::cancelled) == all_writes.size());
  scene.proxy.become(Network::healthy);
  scene.writer.check_stored();
}

TEST_CASE("a stored write keeps its result after a stop token or a total cancellation (S115)",
          "[api][asio]") {
  Proxied scene;
  const Queue direct = scene.opened.node.open_queue("jobs").value();
  std::stop_source stop;
  scene.proxy.become(Network::one_way);
  scene.writer.start_all(stop.get_token());
  REQUIRE(eventually([&] { return direct.statistics().value().ready == 8; }));
  stop.request_stop();
  scene.operations.cancel(Type::total);
  scene.operations.run(limits::cancellation_grace + 100ms);
  scene.proxy.become(Network::healthy);
  REQUIRE(scene.operations.run());
  CHECK(scene.operations.count(errc::ok) == all_writes.size());
}

TEST_CASE("cancelled reads from a frozen server end, and lose no message (S115, S69)", "[api][asio]") {
  Proxied scene;
  Operations& operations = scene.operations;
  const Queue& queue = scene.writer.queue;
  const Queue direct = scene.opened.node.open_queue("jobs").value();
  REQUIRE(queue.send_all(std::vector<Message>(4)));
  const Delivery held = queue.receive().value().at(0);
  const MessageId request = queue.send_request("", {.message = {.delay = 5min}, .timeout = 10min}).value().id;
  scene.proxy.become(Network::one_way);
  async_erase(queue, held, operations.token());
  async_receive_and_delete(queue, {}, operations.token());
  async_receive(queue, {}, operations.token());
  async_receive_from(scene.client, {{queue}}, {}, operations.token());
  async_outcome(queue, request, {}, operations.token());
  async_statistics(queue, operations.token());
  REQUIRE(eventually([&] { return direct.statistics().value().ready == 0; }));
  operations.cancel();
  REQUIRE(eventually([&] { return operations.run(1ms) || operations.count(errc::cancelled) == 4; }));
  CHECK(operations.count(std::nullopt) == 2);

  scene.proxy.become(Network::healthy);
  REQUIRE(operations.run());
  CHECK(operations.all().at(0).code == errc::ok);
  CHECK(operations.all().at(1).code == errc::ok);
  REQUIRE(eventually([&] { return direct.statistics().value().ready == 2; }));
  CHECK(direct.receive().value().at(0).receive_count() == 1);
}

/// Receives from the queues, and cancels the receive when it has leased all their messages.
std::vector<Delivery> receive_despite_cancellation(QueueService& service, const std::vector<Queue>& queues) {
  asio::io_context io;
  asio::cancellation_signal signal;
  std::vector<Delivery> deliveries;
  const auto keep = [&](Result<std::vector<Delivery>> result) { deliveries = std::move(result).value(); };
  std::vector<WeightedQueue> sources;
  for (const Queue& queue : queues) sources.push_back({queue});
  async_receive_from(service, sources, {.max_messages = 10},
                     asio::bind_cancellation_slot(signal.slot(), asio::bind_executor(io, keep)));
  for (const Queue& queue : queues)
    REQUIRE(eventually([&] { return queue.statistics().value().ready == 0; }));
  // A later change of the same shard is answered after the receive.
  REQUIRE(service.declare_queue("later").value().send("change"));
  signal.emit(Type::terminal);
  io.run();
  return deliveries;
}

TEST_CASE("the result of a cancelled receive returns only if all of it is discarded unread (S115, S110)",
          "[api][asio]") {
  OpenedNode opened;
  const std::vector queues{opened.create("a", {.visibility_timeout = 1h}),
                           opened.create("b", {.visibility_timeout = 1h})};
  for (const Queue& queue : queues) REQUIRE(queue.send("job"));
  auto deliveries = receive_despite_cancellation(opened.node, queues);
  REQUIRE(deliveries.size() == 2);
  std::optional<Delivery> copy = deliveries.back();
  deliveries.clear();
  std::uint64_t returned = 0;
  SECTION("unread") { returned = 2; }
  SECTION("read") { CHECK(copy->body() == "job"); }
  SECTION("known by its receipt") { CHECK_FALSE(copy->receipt().empty()); }
  SECTION("deleted") { CHECK(copy->erase()); }
  copy.reset();
  std::uint64_t received = 0;
  for (const Queue& queue : queues) {
    for (const Delivery& again : queue.receive({.wait = returned > 0 ? 10s : 20ms}).value())
      received += again.receive_count();
    CHECK(queue.statistics().value().redelivered == 0);
  }
  CHECK(received == returned);
}

TEST_CASE("a receive that loses against a timer leaves no message leased (S115)", "[api][asio][ways]") {
  using namespace asio::experimental::awaitable_operators;
  constexpr int races = 200;
  Opened opened;
  const Queue queue = opened.create("jobs", {.visibility_timeout = 1h});
  REQUIRE(queue.send_all(std::vector<Message>(races)));
  const auto race = [&]() -> asio::awaitable<void> {
    for (int i = 0; i < races; ++i) {
      asio::steady_timer timer(co_await asio::this_coro::executor, std::chrono::microseconds(2 * i));
      const auto winner =
          co_await (async_receive(queue, asio::use_awaitable) || timer.async_wait(asio::use_awaitable));
      if (winner.index() != 0) continue;
      for (const Delivery& delivery : std::get<0>(winner).value()) CHECK(delivery.erase());
    }
  };
  asio::io_context io;
  auto ended = asio::co_spawn(io, race(), asio::use_future);
  io.run();
  ended.get();
  eventually([&] { return queue.statistics().value().in_flight == 0; });
  CHECK(queue.statistics().value().in_flight == 0);
  CHECK(queue.statistics().value().redelivered == 0);
}

/// Cancels groups of writes after a delay that grows, so that they are caught at different stages.
void race_cancellations(const Writer& writer) {
  Operations& operations = writer.operations;
  for (std::size_t i = 1; i <= 1'000; ++i) {
    writer.start(all_writes[i % all_writes.size()]);
    if (i % 5 != 0) continue;
    std::this_thread::sleep_for(std::chrono::microseconds(i % 10 == 0 ? 0 : 3 * i));
    operations.cancel();
    REQUIRE(operations.run());
  }
  for (const auto& one : operations.all()) {
    CAPTURE(name_of(one.code.value()));
    CHECK((one.code == errc::ok || one.code == errc::cancelled || one.code == errc::outcome_unknown));
  }
  writer.check_stored();
}

TEST_CASE("in 1,000 races, no write that reported cancelled is stored (S115)", "[api][asio][ways]") {
  Operations operations;
  Opened opened;
  race_cancellations({opened.node, operations});
}

TEST_CASE("in 1,000 races on a follower, no write that reported cancelled is stored (S115)",
          "[asio][cluster]") {
  Operations operations;
  OpenedCluster cluster;
  race_cancellations({cluster.node(cluster.follower()), operations});
}

TEST_CASE("in 1,000 races with a receiver that makes room, no cancelled send is stored (S115)",
          "[api][asio][ways]") {
  Operations operations;
  Opened opened;
  const Writer writer{
      .service = opened.node, .operations = operations, .queue = make_full_queue(opened.node)};
  std::set<std::string> stored;
  const auto make_room = [&] {
    for (const Delivery& one : writer.queue.receive_and_delete({.max_messages = 2}).value())
      stored.emplace(one.body());
  };
  // At most four of each five sends can fit, so some are cancelled whatever the timing is.
  for (int round = 0; round < 200; ++round) {
    for (int i = 0; i < 5; ++i) writer.start(Write::send);
    auto receiving = soon(make_room, 0ms);
    std::this_thread::sleep_for(std::chrono::microseconds(10 * round));
    operations.cancel();
    REQUIRE(operations.run());
    receiving.get();
  }
  make_room();
  CHECK(operations.count(errc::cancelled) > 0);
  for (std::size_t i = 0; i < operations.all().size(); ++i) {
    const auto& one = operations.all()[i];
    CAPTURE(i, name_of(one.code.value()));
    CHECK((one.code == errc::ok || one.was_withdrawn()));
    if (one.code != errc::outcome_unknown)
      CHECK(stored.contains(std::to_string(i)) == (one.code == errc::ok));
  }
}

}  // namespace
}  // namespace peerq::test::asio_cancellation
