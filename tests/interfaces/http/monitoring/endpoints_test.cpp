// /metrics, /healthz and /readyz on a real node.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <string>

#include "http/encoding.hpp"
#include "http/monitoring/exposition.hpp"
#include "interfaces/http/support/served_node.hpp"
#include "peerq/base/queue_counters.hpp"
#include "support/eventually.hpp"

namespace peerq::test {
namespace {

HttpHeaders basic_login(const std::string& credentials) {
  return {{"Authorization", "Basic " + http::base64_encode(credentials)}};
}

bool page_has(const HttpReply& reply, std::string_view text) { return reply.body.contains(text); }

TEST_CASE("http monitoring: health checks need no login and follow the node") {
  ServedNode served;
  for (const char* path : {"/healthz", "/readyz"}) {
    const HttpReply reply = served.get(path);
    CHECK(reply.status == 200);
    CHECK(reply.body == "ok\n");
    CHECK(served.post(path, "").status == 405);
    HttpClient client = served.connect();
    REQUIRE(client.send({.method = "HEAD", .target = path}));
    CHECK(client.receive(false).status == 200);
    CHECK(client.request({.target = path}).body == "ok\n");
  }
  REQUIRE(served.node.close());
  CHECK(served.get("/healthz").status == 503);
  CHECK(served.get("/readyz").body == "the node is closed\n");
}

TEST_CASE("http monitoring: a node with a full disk is not ready until space returns") {
  ServedNode served({.insecure = true}, {.max_disk_bytes = 1 << 20});
  CHECK(served.get("/readyz").status == 200);
  const Queue queue = served.node.create_queue("orders").value();
  const std::string body(4'000, 'x');

  // A checkpoint can free some space after the first refusal.
  REQUIRE(eventually([&] { return !queue.send(body) && page_has(served.get("/readyz"), "no disk space"); }));
  CHECK(served.get("/healthz").status == 200);
  CHECK(page_has(served.get("/metrics"), "\npeerq_disk_limit_bytes 1048576\n"));
  CHECK(served.node.metrics().value().failed_sends > 0);

  REQUIRE(queue.purge());
  CHECK(eventually([&] { return served.get("/readyz").status == 200; }));
}

TEST_CASE("http monitoring: metrics need a password or an access key") {
  ServedNode served;
  served.node.add_user("ann", {.password = "with:colon"}).value();
  const AccessKey key = served.node.add_access_key("ann").value();
  const auto status_for = [&](const std::string& login) {
    return served.get("/metrics", basic_login(login)).status;
  };

  CHECK(served.get("/metrics").header("www-authenticate").starts_with("Basic "));
  for (const char* header : {"Basic", "Basic ====", "Basic !!!!", "Basic YW5u", "Basic YW5uO", "Bearer YTpi"})
    CHECK(served.get("/metrics", {{"Authorization", header}}).status == 401);
  CHECK(status_for("ann:with:colon") == 200);
  CHECK(status_for("ann:with:colon") == 200);
  CHECK(status_for("ann:with") == 401);
  CHECK(status_for(key.id + ":" + key.secret) == 200);
  CHECK(status_for(key.id + ":" + key.secret + "x") == 401);

  SECTION("a removed user is refused although its password was remembered") {
    served.node.remove_user("ann").value();
    CHECK(status_for("ann:with:colon") == 401);
    CHECK(status_for(key.id + ":" + key.secret) == 401);
  }
  SECTION("many wrong passwords end the checks, but not the access keys") {
    unsigned status = 401;
    for (int attempt = 0; attempt < 30 && status == 401; ++attempt) status = status_for("ann:wrong");
    CHECK(status == 429);
    CHECK(status_for(key.id + ":" + key.secret) == 200);
  }
}

TEST_CASE("http monitoring: metrics show what the user's rights allow") {
  ServedNode served;
  served.node.create_queue("orders").value().send("one").value();
  served.node.create_queue("secrets").value();
  served.node.add_user("ann", {.password = "unused"}).value();
  served.node.grant("ann", "orders", Right::look).value();
  served.node.grant("ann", "secrets", Right::send).value();
  const AccessKey key = served.node.add_access_key("ann").value();
  const auto scrape = [&] { return served.get("/metrics", basic_login(key.id + ":" + key.secret)); };

  HttpReply page = scrape();
  CHECK(page.header("content-type").starts_with("text/plain; version=0.0.4"));
  CHECK(page_has(page, "\npeerq_queue_messages{queue=\"orders\",partition=\"0\",state=\"ready\"} 1\n"));
  CHECK(page_has(page, "\npeerq_send_duration_seconds_bucket{le=\"+Inf\"} 1\n"));
  CHECK(page_has(page, "\npeerq_shard_leader{shard=\"data\"} 1\n"));
  for (const char* hidden : {"secrets", "peerq_messages", "(owner)", "peerq_requests_total"})
    CHECK_FALSE(page_has(page, hidden));

  served.node.grant("ann", "*", Right::look).value();
  page = scrape();
  CHECK(page_has(page, "secrets"));
  CHECK(page_has(page, "\npeerq_queues 2\n"));
  CHECK_FALSE(page_has(page, "(owner)"));

  served.node.update_user("ann", {.administrator = true}).value();
  CHECK(page_has(scrape(), "\npeerq_user_requests_total{user=\"(owner)\"} "));
}

TEST_CASE("http monitoring: the number of series does not grow with the queues") {
  ServedNode served({.insecure = true, .max_metrics_queues = 2});
  const auto lines_with = [&](int first, int end) {
    for (int i = first; i < end; ++i) served.node.create_queue("q" + std::to_string(i)).value();
    return std::ranges::count(served.get("/metrics").body, '\n');
  };
  const auto few = lines_with(0, 2);
  CHECK(lines_with(2, 12) == few);
  CHECK(page_has(served.get("/metrics"), "\npeerq_queues_omitted 10\n"));
}

TEST_CASE("each counter of a queue is in a series that has its name") {
  for (const auto& counter : peerq::detail::queue_counters<QueueStatistics>) {
    CAPTURE(counter.name);
    Metrics metrics;
    metrics.queues.emplace_back().statistics.*counter.field = 4'711;
    const std::string page = peerq::http::monitoring::exposition_of(metrics, {}, {}, {}, {});
    const auto end = page.find("} 4711");
    REQUIRE(end != std::string::npos);
    CHECK(page.find(counter.name, page.rfind('\n', end)) < end);
  }
}

}  // namespace
}  // namespace peerq::test
