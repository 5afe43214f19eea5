// The cluster key is changed by rolling restarts.

#include <cstddef>
#include <string>

#include "sim/deployment/instances_rig.hpp"

namespace peerq::test {

TEST_CASE("three rolling restarts change the cluster key, and the old one is then refused") {
  InstancesRig instances(1, 3, 3);
  REQUIRE(instances.node(0)->create_queue("orders"));
  const std::string old_key = instances.options(0).key_file;
  const std::string new_key = instances.make_key("new.key");
  const auto restart = [&instances](std::size_t i, const std::string& key, const std::string& second) {
    instances.kill(i);
    instances.options(i).key_file = key;
    instances.options(i).second_key_file = second;
    instances.start(i);
    return instances.run_until([&] { return instances.is_ready(i); }, 10s);
  };
  const auto restart_all = [&](const std::string& key, const std::string& second) {
    for (std::size_t i = 0; i < instances.size(); ++i) {
      REQUIRE(restart(i, key, second));
      REQUIRE(instances.queue_at(i, "orders").send("order"));
    }
  };
  restart_all(old_key, new_key);
  restart_all(new_key, old_key);
  restart_all(new_key, "");
  CHECK_FALSE(restart(2, old_key, new_key));
  CHECK(instances.queue_at(0, "orders").statistics().value().ready == 9);
}

}  // namespace peerq::test
