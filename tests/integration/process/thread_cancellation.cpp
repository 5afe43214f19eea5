// `pthread_cancel` does not act inside a call of the library (S95).

#include <pthread.h>

#include <catch2/catch_test_macros.hpp>
#include <exception>
#include <string>
#include <thread>

#include "peerq/client.hpp"
#include "peerq/consumer.hpp"
#include "peerq/salvage.hpp"
#include "peerq/server.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

/// Runs `work` on a thread whose cancellation is pending, so that any cancellation point would end it.
void check_finishes_when_cancelled(void (*work)(const TemporaryDirectory&)) {
  const TemporaryDirectory directory;
  std::string outcome = "cancelled";
  int state_afterwards = PTHREAD_CANCEL_DISABLE;
  std::thread([&] {
    ::pthread_cancel(::pthread_self());
    try {
      work(directory);
      outcome = "finished";
    } catch (const std::exception& error) {
      outcome = error.what();
    }
    ::pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &state_afterwards);
  }).join();
  CHECK(outcome == "finished");
  CHECK(state_afterwards == PTHREAD_CANCEL_ENABLE);
}

void make_usual_calls(QueueService& service) {
  const Queue jobs = service.declare_queue("jobs").value();
  jobs.send("first").value();
  jobs.receive().value().at(0).erase().value();
  jobs.receive({.wait = Milliseconds(5)}).value();
  jobs.put_schedule("yearly", {.specification = "0 3 1 1 *", .zone = "Asia/Tokyo"}).value();
  jobs.schedules().value();
  service.open_session().value().close().value();
  service.add_user("ann", {.password = "a long password"}).value();
  service.add_access_key("ann").value();
  Consumer stopped(jobs, {}, [](const Delivery&) {});
  jobs.request("second").value();
  stopped.stop();
  const Consumer destroyed(jobs, {}, [](const Delivery&) {});
}

TEST_CASE("a cancelled thread finishes its calls on a node and its files (S95)", "[process]") {
  check_finishes_when_cancelled([](const TemporaryDirectory& directory) {
    const std::string data = directory.inside("data");
    Node node = Node::open({.data_dir = data}).value();
    make_usual_calls(node);
    node.metrics().value();
    node.backup(directory.inside("live")).value();
    node.close().value();
    inspect(data).value();
    backup(data, directory.inside("closed")).value();
    salvage(data, directory.inside("salvaged")).value();
    restore(directory.inside("live"), directory.inside("restored")).value();
    create_login_key(directory.inside("key")).value();
    public_key_of(directory.inside("key")).value();
    const Node destroyed = Node::open({.data_dir = data}).value();
  });
}

TEST_CASE("a cancelled thread finishes its calls on a shared directory (S95)", "[process]") {
  check_finishes_when_cancelled([](const TemporaryDirectory& directory) {
    Client client = Client::open({.data_dir = directory.inside("data")}).value();
    make_usual_calls(client);
    client.backup(directory.inside("backup")).value();
  });
}

TEST_CASE("a cancelled thread finishes its calls on a server and its client (S95)", "[process]") {
  check_finishes_when_cancelled([](const TemporaryDirectory& directory) {
    const Node node = Node::open({.data_dir = directory.inside("data")}).value();
    Server server = Server::start(node, {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
    Client client = Client::connect(server.addresses()).value();
    make_usual_calls(client);
    client.close().value();
    server.close();
    (void)Client::connect({"shm://" + directory.inside("nobody")}, {.connect_timeout = Milliseconds(10)});
  });
}

}  // namespace
}  // namespace peerq::test
