// Bridges in /metrics and in the dashboard's API.

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <string>

#include "http/json.hpp"
#include "interfaces/http/support/served_node.hpp"
#include "peerq/bridge.hpp"
#include "support/eventually.hpp"

namespace peerq::test::bridge_monitoring {
namespace {

void await_series(const ServedNode& served, const std::string& line) {
  const auto is_shown = [&] { return served.get("/metrics").body.contains("\npeerq_" + line + "\n"); };
  INFO(line);
  REQUIRE(eventually(is_shown, wait_limit, 100ms));
}

TEST_CASE("S106 the metrics and the dashboard show a bridge's outage and recovery") {
  ServedNode served({.insecure = true});
  const Queue outbox = served.node.create_queue("outbox").value();
  outbox.send("one").value();
  std::atomic<bool> is_up = false;
  const auto send = [&is_up](BridgeFunction::Batch) {
    return BridgeFunction::Verdicts{is_up ? BridgeVerdict::stored() : BridgeVerdict::retry("no \xff\nroute")};
  };
  const Bridge bridge(outbox, {.send = send, .name = "uplink", .max_backoff = Milliseconds(100)});
  await_series(served, R"(bridge_state{queue="outbox",bridge="uplink",state="offline"} 1)");
  await_series(served, R"(bridge_backlog_messages{queue="outbox",bridge="uplink"} 1)");
  await_series(served, "bridges_unhealthy 1");
  auto health = nlohmann::json::parse(served.post("/ui/api/health", "{}", {{"X-Peerq-Dashboard", "1"}}).body);
  CHECK(health["problems"].back()["text"] == "bridge uplink of queue outbox is not forwarding: offline");
  CHECK(health["bridges"][0]["last_error"]["error"] == "unreachable");
  CHECK(health["bridges"][0]["last_error"]["message"] == "no \\xff\\x0aroute");

  is_up = true;
  await_series(served, R"(bridge_forwarded_total{queue="outbox",bridge="uplink"} 1)");
  await_series(served, R"(bridge_healthy{queue="outbox",bridge="uplink"} 1)");
  await_series(served, "bridges_unhealthy 0");
}

}  // namespace
}  // namespace peerq::test::bridge_monitoring
