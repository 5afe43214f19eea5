// Three nodes that list each other as peers form one queue service, over each transport.

#include <algorithm>
#include <array>
#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <filesystem>
#include <future>
#include <set>
#include <string>
#include <thread>

#include "integration/support/clustered.hpp"
#include "peerq/consumer.hpp"
#include "peerq/users.hpp"
#include "support/eventually.hpp"

namespace peerq::test {

TEST_CASE("a queue made at one peer is sent to at another and received from at the third (S49)",
          "[cluster][every_way]") {
  OpenedCluster cluster;
  for (std::size_t i = 0; i < 3; ++i) {
    const std::string name = "orders" + std::to_string(i);
    REQUIRE(cluster.node(i).create_queue(name));
    REQUIRE(cluster.node((i + 1) % 3).open_queue(name).value().send("from " + name));
    CHECK(next_body(cluster.node((i + 2) % 3).open_queue(name).value()) == "from " + name);
  }
  const auto status = cluster.node(cluster.leader()).cluster_status().value();
  REQUIRE(status.peers.size() == 3);
  for (const auto& peer : status.peers) {
    CHECK(peer.lag.has_value());
    CHECK(peer.lag_bytes.has_value());
    CHECK(peer.silent_for.has_value() != peer.is_this);
  }
  CHECK(eventually([&] {
    const auto told = cluster.node(cluster.follower()).cluster_status().value();
    const auto is_even = [&](const PeerStatus& peer) { return peer.lag == 0 && peer.digest == told.digest; };
    return std::count_if(told.peers.begin(), told.peers.end(), is_even) == 3;
  }));
}

TEST_CASE("a receiver waits on while the leader closes, and gets what is sent then (S22, S56)", "[cluster]") {
  OpenedCluster cluster;
  REQUIRE(cluster.node(0).create_queue("orders"));
  const std::size_t first = cluster.leader();
  const std::size_t waiting = (first + 1) % 3;
  const std::size_t sending = (first + 2) % 3;
  auto late = std::async(std::launch::async,
                         [&] { return next_body(cluster.node(waiting).open_queue("orders").value()); });
  std::this_thread::sleep_for(200ms);
  cluster.close(first);
  REQUIRE(cluster.node(sending).open_queue("orders").value().send("late"));
  CHECK(late.get() == "late");
  CHECK(cluster.leader() != first);
  REQUIRE(cluster.open(first));
  CHECK(cluster.node(first).open_queue("orders").value().send("again"));
  CHECK(next_body(cluster.node(sending).open_queue("orders").value()) == "again");
}

TEST_CASE("acknowledged sends survive leader failure without duplicates (S18, S48)", "[cluster][every_way]") {
  OpenedCluster cluster;
  REQUIRE(cluster.node(0).create_queue("orders"));
  const std::size_t first = cluster.leader();
  std::atomic<bool> stop{false};
  std::atomic<int> sent{0};
  auto producer = std::async(std::launch::async, [&] {
    std::set<std::string> errors;
    const Queue queue = cluster.node((first + 1) % 3).open_queue("orders").value();
    while (!stop) {
      const auto result = queue.send(std::to_string(sent));
      if (!result) errors.insert(result.error().text());
      if (result) ++sent;
    }
    return errors;
  });
  CHECK(eventually([&] { return sent > 20; }));
  cluster.abandon(first);
  const int before = sent;
  CHECK(eventually([&] { return sent > before + 20; }));
  stop = true;
  CHECK(producer.get() == std::set<std::string>{});
  const Queue queue = cluster.node((first + 2) % 3).open_queue("orders").value();
  for (int i = 0; i < sent; ++i) REQUIRE(next_body(queue) == std::to_string(i));
  CHECK(next_body(queue, 0s) == "nothing");
}

TEST_CASE("a peer that takes over does not refuse its own calls for what they did before (S57)",
          "[cluster]") {
  OpenedCluster cluster;
  Node& node = cluster.node(0);
  std::atomic<bool> stop{false};
  std::atomic<int> named{0};
  std::atomic<int> made{0};
  const auto make_and_delete = [&] {
    std::set<std::string> errors;
    // A leader that steps down between the catalog entry and the data entry cannot know the outcome.
    const auto is_done = [&errors](const auto& result) {
      if (!result && result.error() != errc::outcome_unknown) errors.insert(result.error().text());
      return result.has_value();
    };
    while (!stop) {
      const std::string name = "queue" + std::to_string(named++);
      if (is_done(node.create_queue(name)) && is_done(node.delete_queue(name))) ++made;
    }
    return errors;
  };
  const std::array transfer_targets{cluster.id_at(0, 1), cluster.id_at(0, 0)};
  std::array<std::future<std::set<std::string>>, 4> callers;
  for (auto& caller : callers) caller = std::async(std::launch::async, make_and_delete);
  for (std::size_t turn = 0; turn < 10; ++turn) {
    const int before = made;
    CHECK(eventually([&] { return made > before + 8; }));
    CHECK(cluster.node(2).transfer_leadership(transfer_targets[turn % 2]));
  }
  stop = true;
  for (auto& caller : callers) CHECK(caller.get() == std::set<std::string>{});
}

TEST_CASE("with no majority a call ends with no_quorum, a long poll too (S48)", "[cluster]") {
  OpenedCluster cluster;
  const Queue queue = cluster.node(0).create_queue("orders").value();
  cluster.close(1);
  cluster.close(2);
  const auto sent = queue.send("one", {.timeout = 2s});
  REQUIRE_FALSE(sent);
  CHECK((sent.error() == errc::no_quorum || sent.error() == errc::outcome_unknown));
  const auto again = queue.send("two", {.timeout = 1s});
  REQUIRE(again.error() == errc::no_quorum);
  const auto got = queue.receive({.wait = 100ms, .timeout = 1s});
  REQUIRE(got.error() == errc::no_quorum);
}

TEST_CASE("with no majority a peer still shows what it has, to its clients too (S28)", "[cluster]") {
  OpenedCluster cluster;
  cluster.admit_client();
  REQUIRE(cluster.node(0).create_queue("orders").value().send("one"));
  const auto shown = [](QueueService& service) {
    const auto queue = service.open_queue("orders", {.stale_ok = true});
    const auto page = queue ? queue->peek({.stale_ok = true}) : Result<ListPage>(queue.error());
    if (!page) return page.error().text();
    return page->messages.empty() || page->applied == 0 ? "nothing" : page->messages.front().body;
  };
  // It hears of the message a moment later.
  REQUIRE(eventually([&] { return shown(cluster.node(0)) == "one"; }));
  cluster.close(1);
  cluster.close(2);
  CHECK(shown(cluster.node(0)) == "one");
  auto client = cluster.connect({0}).value();
  CHECK(shown(client) == "one");
  CHECK(client.close());
}

TEST_CASE("a client may be given any peer's address, and finds the next one", "[cluster][every_way]") {
  OpenedCluster cluster;
  cluster.admit_client();
  const std::size_t follower = cluster.follower();
  const std::size_t other = (follower + 1) % 3;
  auto client = cluster.connect({follower, other}).value();
  const Queue queue = client.create_queue("orders").value();
  REQUIRE(queue.send("one"));
  CHECK(next_body(queue) == "one");
  cluster.close(follower);
  REQUIRE(queue.send("two"));
  CHECK(next_body(queue) == "two");
  CHECK(client.close());
}

TEST_CASE("a receive that another peer serves can be cancelled, and its peer closed", "[cluster]") {
  OpenedCluster cluster;
  const std::size_t follower = cluster.follower();
  const Queue queue = cluster.node(follower).create_queue("orders").value();
  std::atomic<int> handled{0};
  {
    const Consumer consumer(queue, {.concurrency = 2}, [&](const Delivery&) { ++handled; });
    for (int i = 0; i < 20; ++i) REQUIRE(queue.send("one"));
    CHECK(eventually([&] { return handled == 20; }));
  }
  auto waiting = std::async(std::launch::async, [&] { return queue.receive({.wait = 1h}); });
  std::this_thread::sleep_for(100ms);
  CHECK(time_of([&] { CHECK(cluster.node(follower).close(1h)); }) < 20s);
  REQUIRE(waiting.wait_for(wait_limit) == std::future_status::ready);
  CHECK(waiting.get().error() == errc::closed);
}

// Inside one process nobody is asked for a key.
TEST_CASE("an initial member with another key is rejected and all peers report it",
          "[cluster][every_way][not_inproc][not_shm]") {
  Clustered cluster;
  const std::string other_key = cluster.directory().inside("other.key");
  REQUIRE(create_login_key(other_key));
  std::vector<std::future<std::string>> opened;
  for (std::size_t i = 0; i < 3; ++i) {
    auto options = cluster.options(i);
    options.cluster->key_file = i == 2 ? other_key : cluster.directory().inside("cluster.key");
    options.cluster->forming_timeout = 1s;
    opened.push_back(std::async(std::launch::async, [options = std::move(options)] {
      const auto node = Node::open(options);
      return node ? std::string("opened") : node.error().text();
    }));
  }
  for (std::size_t i = 0; i < 3; ++i) {
    const std::string said = opened[i].get();
    INFO(said);
    CHECK(said.starts_with("timeout"));
    CHECK(said.contains(cluster.address(i == 2 ? 0 : 2)));
  }
}

TEST_CASE("a cluster that was closed opens again with what it had", "[cluster]") {
  OpenedCluster cluster;
  REQUIRE(cluster.node(0).create_queue("orders").value().send("one"));
  for (std::size_t i = 0; i < 3; ++i) cluster.close(i);
  // No peer waits for another, so this runs sequentially.
  for (std::size_t i = 0; i < 3; ++i) REQUIRE(cluster.open(i));
  CHECK(next_body(cluster.node(2).open_queue("orders").value()) == "one");
}

TEST_CASE("a directory that was lost does not come back as the peer that it was (S51)", "[cluster]") {
  OpenedCluster cluster;
  REQUIRE(cluster.node(0).create_queue("orders"));
  cluster.close(1);
  std::filesystem::remove_all(cluster.directory_of(1));
  const auto back = cluster.open(1);
  REQUIRE(back.error() == errc::peer_rejected);
  CHECK(back.error().detail.contains("without this directory"));
  CHECK(cluster.node(0).open_queue("orders"));
}

TEST_CASE("mismatched peers form no cluster and report the missing members", "[cluster]") {
  Clustered cluster;
  auto options = cluster.options(0);
  options.cluster->forming_timeout = 500ms;
  SECTION("the other peers are not running") {
    const auto opened = Node::open(options);
    REQUIRE(opened.error() == errc::timeout);
    CHECK(opened.error().detail.contains(cluster.address(1)));
    CHECK(opened.error().detail.contains(cluster.address(2)));
  }
  SECTION("a directory of a peer is no node's, and the reverse") {
    cluster.open();
    cluster.close(0);
    CHECK(Node::open({.data_dir = cluster.directory_of(0)}).error() == errc::invalid_argument);
    cluster.close(1);
    auto at_another_address = cluster.options(1);
    at_another_address.data_dir = cluster.directory_of(0);
    CHECK(Node::open(at_another_address).error() == errc::invalid_argument);
    auto moved = cluster.options(0);
    moved.data_dir = cluster.directory().inside("alone");
    REQUIRE(Node::open({.data_dir = moved.data_dir}).value().close());
    CHECK(Node::open(moved).error() == errc::invalid_argument);
  }
}

}  // namespace peerq::test
