// Events that could put two clusters behind one service name.

#include <catch2/matchers/catch_matchers_string.hpp>
#include <cstddef>
#include <string>

#include "sim/deployment/deployed_service.hpp"

namespace peerq::test::second_cluster {

using Catch::Matchers::ContainsSubstring;

namespace {

constexpr std::size_t founders = SimInstances::listed;

/// Replaces the three instances before `first` with those from `first` on, which know only the service name.
void deploy(DeployedService& service, std::size_t first) {
  for (std::size_t added = first; added < first + founders; ++added) {
    service.join_through(added);
    REQUIRE(service.node(added - founders)->leave_cluster(60s));
    service.wipe(added - founders);
  }
}

}  // namespace

TEST_CASE("rollback: empty founders join the cluster that they have left (R44)", "[sim]") {
  const std::size_t deploys = GENERATE(1U, 2U);
  CAPTURE(deploys);
  DeployedService service(1, founders * (deploys + 1));
  const std::size_t newest = founders * deploys;
  for (std::size_t first = founders; first <= newest; first += founders) deploy(service, first);
  for (std::size_t i = newest; i < service.size(); ++i) service.kill(i);
  for (std::size_t i = newest; i < service.size(); ++i) service.start(i);
  REQUIRE(service.run_until([&] { return service.count_serving(newest) == founders; }));

  service.start_founders();
  service.await([&] { return service.count_serving() == founders; }, 20s);
  for (std::size_t i = 0; i < founders; ++i)
    REQUIRE((service.identity(i)->cluster == service.identity(newest)->cluster));
  for (std::size_t i = newest; i < service.size(); ++i) {
    service.leavers.insert(i);
    REQUIRE(service.node(i)->leave_cluster(60s));
    service.kill(i);
  }
  service.pass(1s);
  service.check_messages();
}

TEST_CASE("rollback: empty founders wait for a cluster that has no quorum, and then join it (R44)", "[sim]") {
  DeployedService service(2, 6);
  deploy(service, 3);
  service.kill(4);
  service.kill(5);
  service.start_founders();
  service.run_for(25s);
  for (std::size_t i = 0; i < founders; ++i) {
    REQUIRE_FALSE(service.identity(i));
    CHECK_FALSE(service.is_ready(i));
  }
  service.start(4);
  if (!service.run_until([&] { return service.count_serving() == founders; })) FAIL(service.describe());
  service.check_messages();
}

TEST_CASE("rollback: founders that are admitted, and restart before they get any data, still join", "[sim]") {
  DeployedService service(3, 6);
  deploy(service, 3);
  service.start_founders();
  const auto is_admitted = [&] { return service.node(0) != nullptr; };
  for (int step = 0; step < 10'000 && !is_admitted(); ++step) service.run_for(Milliseconds(1));
  REQUIRE(is_admitted());
  for (std::size_t i = 0; i < founders; ++i) service.kill(i);
  service.start(0);
  REQUIRE(service.run_until([&] { return service.serves(0); }));
  service.check_messages();
}

TEST_CASE("rollback: founders with another key form their own cluster without delay (R44)", "[sim]") {
  DeployedService service(4, 6);
  deploy(service, 3);
  const std::string key = service.make_key("other.key");
  for (std::size_t i = 0; i < founders; ++i) service.options(i).key_file = key;
  service.start_founders();
  REQUIRE(service.run_until([&] { return service.count_serving() == founders; }, 4s));
  service.run_for(5s);
  CHECK(service.count_serving() == founders);
  CHECK(service.node(0)->create_queue("other").value().send("stored"));
  CHECK(service.count_logged(0, "another cluster") == 0);
}

TEST_CASE("rollback: a second cluster refuses sends while the first one has a quorum (R41)", "[sim]") {
  DeployedService service(5, 6);
  deploy(service, 3);
  for (std::size_t member = founders; member < service.size(); ++member) {
    for (std::size_t i = 0; i < founders; ++i) service.network().cut(member, i);
  }
  service.start_founders();
  REQUIRE(service.run_until([&] { return service.count_serving() == founders; }));
  REQUIRE((service.identity(0)->cluster != service.identity(3)->cluster));
  REQUIRE(service.node(0)->create_queue("orders").value().send("accepted"));
  service.kill_and_restart(2);
  REQUIRE(service.run_until([&] { return service.count_serving() == founders; }));

  service.network().heal();
  service.run_for(12s);
  CHECK(service.count_serving() == 0);
  for (std::size_t i = 0; i < founders; ++i)
    check_error(service.queue_at(i, "orders").send("refused").error(), errc::no_quorum, "another cluster");
  const Outcomes outcomes;
  service.queue_at(0, "orders").send_async("refused", {}, outcomes);
  service.pass(1s);
  CHECK(outcomes.codes() == std::vector{errc::no_quorum});
  CHECK(service.queue_at(0, "orders").receive({.max_messages = 10}).value().size() == 1);
  service.check_messages();

  service.kill(4);
  service.kill(5);
  service.run_for(35s);
  CHECK(service.count_serving() == 0);
  CHECK(service.queue_at(0, "orders").send("accepted"));
  service.start(4);
  service.run_for(3s);
  CHECK(service.queue_at(0, "orders").send("refused").error() == errc::no_quorum);
}

TEST_CASE("rollback: all members of a second cluster yield if one founder is called (R41)", "[sim]") {
  constexpr std::size_t joiner = 6;
  DeployedService service(7, joiner + 1);
  deploy(service, 3);
  const auto cut_founders_from = [&](std::size_t first) {
    for (std::size_t member = founders; member < joiner; ++member) {
      for (std::size_t i = first; i < founders; ++i) service.network().cut(member, i);
    }
  };
  cut_founders_from(0);
  service.start_founders();
  REQUIRE(service.run_until([&] { return service.count_serving() == founders; }));
  service.options(joiner).peers = service.options(0).peers;
  service.start(joiner);
  REQUIRE(service.run_until([&] { return service.serves(joiner); }));
  REQUIRE((service.identity(joiner)->cluster != service.identity(3)->cluster));
  REQUIRE(service.node(0)->promote_peer(service.id(joiner)));
  service.run_for(2s);
  REQUIRE(service.node(0)->transfer_leadership(service.id(joiner)));
  const Queue orders = service.node(joiner)->create_queue("orders").value();
  REQUIRE(orders.send("accepted"));

  service.network().heal();
  cut_founders_from(1);
  service.run_for(14s);
  CHECK(service.count_serving() == 0);
  CHECK_FALSE(service.is_ready(joiner));
  CHECK(orders.send("refused").error() == errc::no_quorum);
  CHECK(service.count_logged(joiner, "another cluster") == 1);
  CHECK(service.count_serving(3) == founders);
  CHECK(service.queue_at(3, "orders").send("stored"));

  for (std::size_t member = founders; member < joiner; ++member) service.kill(member);
  service.run_for(35s);
  CHECK(service.count_serving() == founders);
  CHECK(service.is_ready(joiner));
  CHECK(orders.send("accepted"));
  CHECK(orders.statistics().value().ready == 2);
}

TEST_CASE("service name: an instance joins neither of two clusters that have a quorum (R45)", "[sim]") {
  DeployedService service(6, 7);
  for (std::size_t i = 3; i < 6; ++i) {
    service.options(i).peers = {"sim://3", "sim://4", "sim://5"};
    service.start(i);
  }
  REQUIRE(service.run_until([&] { return service.count_serving(3) == founders; }));
  service.start_through(6, SimInstances::service);
  REQUIRE(service.run_until([&] { return service.failure(6) != errc::ok; }, 1s));
  CHECK(service.failure(6) == errc::peer_rejected);
  CHECK_THAT(service.failure(6).detail, ContainsSubstring("two clusters") &&
                                            ContainsSubstring("sim://service at sim://0") &&
                                            ContainsSubstring("sim://service at sim://3"));
  service.kill(6);
  for (const std::size_t i : {0U, 3U}) CHECK(service.node(i)->cluster_status().value().peers.size() == 3);

  // The remaining record of the other cluster comes first.
  service.kill(1);
  service.kill(2);
  service.start(6);
  REQUIRE(service.run_until([&] { return service.serves(6); }));
  CHECK((service.identity(6)->cluster == service.identity(3)->cluster));
}

}  // namespace peerq::test::second_cluster
