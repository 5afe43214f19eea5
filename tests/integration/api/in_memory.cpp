// A node without a data directory (S114).

#include <sys/resource.h>

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <optional>
#include <string>

#include "adapters/runtime/thread_pool.hpp"
#include "integration/support/acting_user.hpp"
#include "integration/support/opened.hpp"
#include "peerq/detail/declaration_support.hpp"
#include "peerq/peerq.hpp"
#include "peerq/server.hpp"
#include "peerq/transports/inproc.hpp"

namespace peerq::test::in_memory {
namespace {

/// The node itself, or a client of it.
struct MemoryService {
  explicit MemoryService(bool is_remote) {
    if (!is_remote) return;
    ServerOptions serving;
    ClientOptions connecting{.observer = log};
    serving.transports = connecting.transports = {make_inproc_transport()};
    server.emplace(Server::start(node, {"inproc://in-memory"}, serving).value());
    client.emplace(Client::connect(server->addresses(), connecting).value());
  }
  QueueService& get() { return client ? static_cast<QueueService&>(*client) : node; }

  std::shared_ptr<RecordedLog> log = std::make_shared<RecordedLog>();
  Node node = Node::open_in_memory({.observer = log}).value();
  std::optional<Server> server;
  std::optional<Client> client;
};

TEST_CASE("S114 a queue is in memory by default, and a durable one is refused", "[api]") {
  MemoryService opened(GENERATE(false, true));
  QueueService& service = opened.get();
  for (int repeat = 0; repeat < 2; ++repeat)
    CHECK(service.declare_queue("jobs").value().options().value().durability == Durability::memory);
  CHECK(service.create_queue("named", {.durability = Durability::memory}));
  const Topic topic = service.declare_topic("events").value();
  for (const Durability durable : {Durability::sync, Durability::interval}) {
    for (const Error& error : {service.declare_queue("new", {.durability = durable}).error(),
                               service.declare_queue("jobs", {.durability = durable}).error(),
                               service.create_queue("new", {.durability = durable}).error(),
                               service.update_queue("jobs", QueueOptions{.durability = durable}).error(),
                               topic.subscribe("new", {.queue = {.durability = durable}}).error()}) {
      CHECK(error == errc::not_supported);
      CHECK(error.detail.contains("has no data directory"));
    }
  }
  CHECK(service.create_queue("new").error().detail.contains("the default of create_queue"));
  CHECK(service.spread_queue("jobs").error() == errc::not_supported);
  CHECK(service.declare_topic("wide", {.placement = QueuePlacement::spread}).error() == errc::not_supported);
  CHECK(service.list_queues().value().size() == 2);
  CHECK(opened.log->warnings().empty());
}

TEST_CASE("S114 topics and transactions work in memory", "[api]") {
  MemoryService opened(GENERATE(false, true));
  QueueService& service = opened.get();
  const Queue jobs = service.declare_queue("jobs").value();
  service.declare_topic("events").value();
  const Topic topic = service.declare_topic("events").value();
  const Queue all = topic.subscribe("all").value();
  service.declare_queue("some").value();
  const Queue some = topic.subscribe("some", {.subjects = {"a."}}).value();
  CHECK(all.options().value().durability == Durability::memory);
  for (const std::string& body : {std::string("small"), std::string(100'000, 'x')}) {
    topic.publish(body, {.subject = "a.b"}).value();
    const Delivery copy = await_delivery(some);
    CHECK(copy.body() == body);
    service.transact(Transaction().erase(copy).send(jobs, "next").publish(topic, body + "!")).value();
    CHECK(await_delivery(all).body() == body);
    CHECK(await_delivery(all).body() == body + "!");
    CHECK(await_delivery(jobs).body() == "next");
  }
  CHECK(some.wait_until_empty());
  CHECK(topic.statistics().value().published == 4);
  CHECK(topic.unsubscribe("some").value());
  CHECK(service.delete_topic("events"));
  CHECK(detail::declare_subscribed_topic(service, "imported", {}, {{"some", {}}}));
}

TEST_CASE("S114 requests, reply queues and dead letters work in memory", "[api]") {
  MemoryService opened(GENERATE(false, true));
  QueueService& service = opened.get();
  const Queue jobs = service.declare_queue("jobs", {.max_receives = 1, .dead_letter_queue = "dead"}).value();
  const MessageId request = jobs.send_request("?", {.timeout = 1h}).value().id;
  await_delivery(jobs).done("answer").value();
  CHECK(jobs.outcome(request).value().result == "answer");

  Session session = service.open_session().value();
  const Queue replies = session.reply_queue().value();
  jobs.send("?", {.reply_to = replies.name()}).value();
  const Delivery job = await_delivery(jobs);
  job.reply("reply").value();
  CHECK(await_delivery(replies).body() == "reply");
  session.close().value();
  CHECK(eventually([&] { return replies.statistics().error() == errc::queue_deleted; }));

  job.nack().value();
  const Queue dead = service.declare_queue("dead").value();
  CHECK(dead.statistics().value().ready == 1);
  dead.redrive().value();
  CHECK(await_delivery(jobs).id() == job.id());
}

TEST_CASE("S114 what needs a directory is refused, and monitoring works", "[api]") {
  for (const NodeOptions& options :
       {NodeOptions{.data_dir = "data"}, NodeOptions{.max_disk_bytes = 1U << 30U},
        NodeOptions{.call_timeout = 0ms}, NodeOptions{.cluster = ClusterOptions()},
        NodeOptions{.shared = true}})
    CHECK(Node::open_in_memory(options).error() == errc::invalid_argument);
  Node node = Node::open_in_memory().value();
  node.declare_queue("jobs").value().send("a").value();
  CHECK(Node::open_in_memory().value().open_queue("jobs").error() == errc::queue_not_found);
  const TemporaryDirectory directory;
  CHECK(node.backup(directory.inside("copy")).error() == errc::not_supported);
  CHECK(eventually([&] { return node.readiness().ready; }));
  CHECK(node.metrics().value().queues.size() == 1);
  CHECK(node.statistics().value().log_bytes == 0);
  CHECK(node.close());
}

TEST_CASE("S114 a node in memory runs on the application's executor", "[api]") {
  const std::shared_ptr<runtime::ThreadPool> pool = runtime::make_thread_pool(std::make_shared<Observer>());
  Node node = Node::open_in_memory({.executor = pool}).value();
  const Queue queue = node.declare_queue("jobs").value();
  queue.send("a", {.delay = 5ms}).value();
  CHECK(Consumer(queue, [](const Delivery&) {}).drain({.timeout = wait_limit}));
  CHECK(node.close());
  pool->stop();
}

TEST_CASE("S114 a node in memory opens no file, so it can leave none behind", "[api][no_descriptors]") {
  rlimit before{};
  REQUIRE(::getrlimit(RLIMIT_NOFILE, &before) == 0);
  const rlimit none{0, before.rlim_max};
  REQUIRE(::setrlimit(RLIMIT_NOFILE, &none) == 0);
  const auto work = [] {
    Node node = Node::open_in_memory().value();
    const Queue queue = node.declare_queue("jobs").value();
    queue.send("a").value();
    Consumer(queue, [](const Delivery&) {}).drain().value();
    node.close().value();
  };
  CHECK_NOTHROW(work());
  REQUIRE(::setrlimit(RLIMIT_NOFILE, &before) == 0);
}

}  // namespace
}  // namespace peerq::test::in_memory
