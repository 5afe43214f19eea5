// The dashboard's files and JSON API, through a real server.

#include <catch2/catch_test_macros.hpp>
#include <map>

#include "http/dashboard/sessions.hpp"
#include "http/json.hpp"
#include "http/login_throttle.hpp"
#include "interfaces/http/support/served_node.hpp"
#include "support/eventually.hpp"

namespace peerq::test::dashboard_api {
namespace {

using Json = nlohmann::json;
using Arguments = std::map<std::string, std::string>;
using http::LoginThrottle;
using http::dashboard::Sessions;

/// Makes calls as the dashboard's script does, and keeps the cookie.
struct Browser {
  HttpReply post(const std::string& name, const Arguments& arguments = {}, HttpHeaders headers = {}) const {
    headers.emplace_back("X-Peerq-Dashboard", "1");
    if (!cookie.empty()) headers.emplace_back("Cookie", "other=1; " + cookie);
    return served.post("/ui/api/" + name, Json(arguments).dump(), std::move(headers));
  }

  Json call(const std::string& name, const Arguments& arguments = {}) const {
    const HttpReply reply = post(name, arguments);
    INFO(name << ": " << reply.body);
    REQUIRE(reply.status == 200);
    return Json::parse(reply.body);
  }

  /// Repeats the call until its reply satisfies `is_done`, because the server samples the queues in
  /// intervals.
  template <class IsDone>
  Json await(const std::string& name, const Arguments& arguments, IsDone is_done) const {
    Json reply;
    const bool is_in_time =
        eventually([&] { return is_done(reply = call(name, arguments)); }, wait_limit, 50ms);
    INFO(name << ": " << reply.dump());
    REQUIRE(is_in_time);
    return reply;
  }

  /// The names on a page of the overview, separated by spaces.
  std::string listed(const Arguments& query = {}) const {
    Json reply = await("overview", query, [](Json& overview) { return overview.contains("queues"); });
    std::string names;
    for (Json& row : reply["queues"]) names += (names.empty() ? "" : " ") + row["name"].get<std::string>();
    return names;
  }

  HttpReply log_in(const std::string& password = "secret", HttpHeaders headers = {}) {
    HttpReply reply = post("login", {{"user", "ann"}, {"password", password}}, std::move(headers));
    const std::string set = reply.header("set-cookie");
    if (!set.empty()) cookie = set.substr(0, set.find(';'));
    return reply;
  }

  const ServedNode& served;
  std::string cookie = {};
};

bool mentions(const std::string& text, std::string_view part) { return text.contains(part); }

TEST_CASE("dashboard: its files are served with security headers") {
  const ServedNode served;
  CHECK(served.get("/ui").header("location") == "/ui/");
  CHECK(served.get("/ui/").body.starts_with("<!doctype html>"));
  CHECK(served.get("/ui/app.js").header("content-type").starts_with("text/javascript"));
  CHECK(served.get("/ui/missing.js").status == 404);
  CHECK(served.get("/ui/api/purge").status == 405);
  for (const char* path : {"/ui/", "/ui/missing.js", "/ui/api/topics"}) {
    const HttpReply reply = served.get(path);
    CHECK(mentions(reply.header("content-security-policy"), "default-src 'none'; script-src 'self';"));
    CHECK(mentions(reply.header("content-security-policy"), "frame-ancestors 'none'"));
    CHECK(reply.header("x-content-type-options") == "nosniff");
    CHECK(reply.header("cache-control") == "no-store");
  }
}

TEST_CASE("dashboard: a session lasts from login until logout or the removal of its user") {
  ServedNode served;
  served.node.add_user("ann", {.password = "secret"}).value();
  Browser browser{served};
  CHECK(browser.call("session")["user"].is_null());
  CHECK(browser.post("topics").status == 401);
  CHECK(browser.log_in("wrong").status == 401);
  CHECK(browser.cookie.empty());

  const std::string set = browser.log_in().header("set-cookie");
  CHECK(set.starts_with("peerq_session_" + std::to_string(served.port()) + "="));
  CHECK(set.ends_with("; HttpOnly; SameSite=Strict"));
  CHECK(browser.call("session")["user"] == "ann");
  CHECK(browser.post("topics").status == 200);
  browser.call("logout");
  CHECK(browser.post("topics").status == 401);

  const HttpReply proxied = browser.log_in("secret", {{"Origin", "https://" + served.host()}});
  CHECK(proxied.header("set-cookie").ends_with("; Secure"));
  CHECK(browser.post("topics").status == 200);
  served.node.remove_user("ann").value();
  served.node.add_user("ann", {.password = "secret"}).value();
  CHECK(browser.post("topics").status == 401);
}

TEST_CASE("dashboard: repeated wrong passwords are throttled") {
  ServedNode served;
  served.node.add_user("ann", {.password = "secret"}).value();
  Browser browser{served};
  // On a slow machine the window may end in between, so the exact limit is tested with a given time below.
  unsigned status = 401;
  for (int attempt = 0; attempt < 100 && status == 401; ++attempt) status = browser.log_in("wrong").status;
  CHECK(status == 429);
}

TEST_CASE("dashboard: the throttle counts the failures of each address in a window") {
  LoginThrottle throttle;
  const http::dashboard::Instant start;
  for (std::size_t i = 0; i < LoginThrottle::attempts_max; ++i) CHECK(throttle.admit("a", start));
  CHECK_FALSE(throttle.admit("a", start));
  CHECK(throttle.admit("b", start));
  throttle.refund("a");
  CHECK(throttle.admit("a", start));
  CHECK_FALSE(throttle.admit("a", start + LoginThrottle::window - std::chrono::seconds(1)));
  CHECK(throttle.admit("a", start + LoginThrottle::window));
}

TEST_CASE("dashboard: sessions expire and are bounded", "[heavy]") {
  Sessions sessions;
  const http::dashboard::Instant start;
  const std::string other = sessions.open(2, start).value();
  const std::string first = sessions.open(1, start).value();
  const auto later = start + std::chrono::seconds(1);

  SECTION("when idle") { CHECK_FALSE(sessions.use(first, start + Sessions::idle_limit)); }
  SECTION("however busy") {
    for (auto now = start; now < start + Sessions::lifetime; now += std::chrono::minutes(30))
      CHECK(sessions.use(first, now) == 1U);
    CHECK_FALSE(sessions.use(first, start + Sessions::lifetime));
  }
  SECTION("for each user") {
    for (std::size_t i = 1; i < Sessions::per_user_max; ++i) sessions.open(1, later).value();
    CHECK(sessions.use(first, start));
    sessions.open(1, later).value();
    CHECK_FALSE(sessions.use(first, later));
    CHECK(sessions.use(other, later));
  }
  SECTION("in total") {
    for (std::size_t i = 2; i < Sessions::total_max; ++i) sessions.open(10 + i, later).value();
    CHECK(sessions.use(first, start));
    CHECK(sessions.use(other, later));
    sessions.open(3, later).value();
    CHECK_FALSE(sessions.use(first, later));
    CHECK(sessions.use(other, later));
  }
}

TEST_CASE("dashboard: a user's rights apply to every call") {
  ServedNode served;
  for (const char* name : {"hidden", "orders", "outbox"})
    served.node.create_queue(name).value().send("one").value();
  served.node.add_user("ann", {.password = "secret"}).value();
  served.node.grant("ann", "orders", Right::look).value();
  served.node.grant("ann", "outbox", Right::send).value();
  Browser browser{served};
  browser.log_in();

  Json rows =
      browser.await("overview", {}, [](Json& reply) { return reply["totals"]["ready"] == "1"; })["queues"];
  REQUIRE(rows.size() == 2);
  CHECK(rows[0]["statistics"]["ready"] == "1");
  CHECK(rows[0]["may_manage"] == false);
  CHECK_FALSE(rows[1].contains("statistics"));
  CHECK_FALSE(browser.call("queue", {{"queue", "outbox"}}).contains("statistics"));
  CHECK(browser.post("queue", {{"queue", "hidden"}}).status == 403);
  CHECK(browser.post("messages", {{"queue", "outbox"}}).status == 403);
  CHECK(browser.post("cluster").status == 403);
  const Arguments orders{{"queue", "orders"}, {"confirm", "orders"}};
  for (const char* change : {"pause", "resume", "purge", "redrive", "stop_redrive"})
    CHECK(browser.post(change, orders).status == 403);

  served.node.grant("ann", "orders", Right::manage).value();
  CHECK(browser.post("purge", {{"queue", "orders"}}).status == 400);
  CHECK(browser.call("purge", orders)["purged"] == "1");
}

TEST_CASE("dashboard: requests from other sites are refused, also without a login") {
  ServedNode served({.insecure = true, .public_url = "https://queues.example"});
  const Queue queue = served.node.create_queue("orders").value();
  const Browser browser{served};
  const Arguments orders{{"queue", "orders"}};
  const HttpHeaders foreign{
      {"Origin", "http://other.example"}, {"Origin", "http://127.0.0.1:1"}, {"Origin", "null"},
      {"Sec-Fetch-Site", "cross-site"},   {"Sec-Fetch-Site", "same-site"},  {"Host", "rebound.example"}};
  for (const std::string name : {"pause", "login", "logout", "topics"}) {
    CHECK(served.post("/ui/api/" + name, Json(orders).dump()).status == 403);
    for (const auto& header : foreign) CHECK(browser.post(name, orders, {header}).status == 403);
  }
  CHECK_FALSE(queue.statistics().value().paused);

  CHECK(browser.post("topics", {}, {{"Origin", "https://queues.example"}}).status == 200);
  CHECK(browser.post("pause", orders, {{"Origin", served.url()}, {"Sec-Fetch-Site", "same-origin"}}).status ==
        200);
  CHECK(queue.statistics().value().paused);
}

TEST_CASE("dashboard: malformed calls are refused") {
  ServedNode served({.insecure = true});
  served.node.create_queue("orders").value();
  const Browser browser{served};
  for (const char* body : {"", "[]", "{", R"({"queue":1})", R"({"queue":["orders"]})"})
    CHECK(served.post("/ui/api/queue", body, {{"X-Peerq-Dashboard", "1"}}).status == 400);
  CHECK(browser.post("unknown").status == 400);
  CHECK(browser.post("topics", {{"prefix", std::string(9'000, 'a')}}).status == 400);
  CHECK(browser.post("queue", {{"queue", "missing"}}).status == 404);
  CHECK(browser.post("messages", {{"queue", "orders"}, {"after", "-1"}}).status == 400);
  CHECK(browser.post("messages", {{"queue", "orders"}, {"state", "lost"}}).status == 400);
  CHECK(browser.post("message", {{"queue", "orders"}, {"id", "7"}}).status == 400);
  CHECK(browser.post("redrive", {{"queue", "orders"}, {"rate", "4294967296"}}).status == 400);
}

TEST_CASE("dashboard: messages come in pages") {
  ServedNode served({.insecure = true});
  served.node.create_queue("q100").value().send_each(std::vector<Message>(26, {.body = "one"})).value();
  const Browser browser{served};
  Json first = browser.call("messages", {{"queue", "q100"}});
  CHECK(first["messages"].size() == 25);
  Json second = browser.call("messages", {{"queue", "q100"}, {"after", first["next"].get<std::string>()}});
  CHECK(second["messages"].size() == 1);
}

TEST_CASE("dashboard: bodies are truncated or shown as hex, and receipts are withheld") {
  ServedNode served({.insecure = true});
  const Queue queue =
      served.node.create_queue("orders", {.visibility_timeout = std::chrono::hours(1)}).value();
  const Browser browser{served};
  const auto shown = [&](const std::string& body) {
    return browser.call("message", {{"queue", "orders"}, {"id", to_string(queue.send(body).value().id)}});
  };
  const std::string id = shown("leased")["id"].get<std::string>();
  const auto leased = queue.receive().value();
  REQUIRE(leased.size() == 1);
  Json message = browser.call("message", {{"queue", "orders"}, {"id", id}});
  CHECK(message["holds"][0]["kind"] == "in_flight");
  CHECK_FALSE(mentions(message.dump(), leased[0].receipt()));

  CHECK(shown("\xff\x01")["body"]["hex"] == "ff01");
  CHECK(shown("\xed\xa0\x80")["body"]["hex"] == "eda080");
  CHECK(shown("a\xc3")["body"]["hex"] == "61c3");
  const std::string head(65'535, 'a');
  CHECK(shown(head + "a")["body"]["truncated"] == false);
  Json cut = shown(head + "\xe2\x82\xac")["body"];
  CHECK(cut["truncated"] == true);
  CHECK(cut["text"].get<std::string>().size() == head.size());
}

TEST_CASE("dashboard: dead letters show their reasons and can be redriven") {
  ServedNode served({.insecure = true});
  const Queue queue = served.node.create_queue("orders", {.dead_letter_queue = "failed"}).value();
  queue.send("one").value();
  queue.reject(queue.receive().value(), "no stock").value();
  const Browser browser{served};
  const Arguments failed{{"queue", "failed"}};
  CHECK(browser.call("count_dead_letters", failed)["sources"].dump() ==
        R"([{"count":"1","queue":"orders"}])");
  Json letter = browser.call("messages", failed)["messages"][0];
  CHECK(letter["failure_cause"] == "rejected");
  CHECK(letter["last_error"]["text"] == "no stock");
  CHECK(letter["failures"][0]["queue"] == "orders");
  CHECK_FALSE(letter.contains("attributes"));

  browser.call("redrive", failed);
  REQUIRE(queue.receive({.wait = wait_limit}).value().size() == 1);
  CHECK(browser.call("queue", failed)["redrive"]["moved"] == "1");
}

TEST_CASE("dashboard: a queue shows its duplicates, and a message its unique key (S109)") {
  ServedNode served({.insecure = true});
  const Queue jobs =
      served.node.create_queue("jobs", {.deduplication_mode = DeduplicationMode::keep_first}).value();
  const MessageId id = jobs.send("first", {.unique_key = "page 7"}).value().id;
  for (int i = 0; i < 2; ++i) jobs.send("again", {.unique_key = "page 7"}).value();
  const Browser browser{served};
  CHECK(browser.call("queue", {{"queue", "jobs"}})["statistics"]["duplicates"] == "2");
  CHECK(browser.call("message", {{"queue", "jobs"}, {"id", to_string(id)}})["unique_key"]["text"] ==
        "page 7");
  CHECK(
      served.get("/metrics").body.contains(R"(peerq_queue_duplicates_total{queue="jobs",partition="0"} 2)"));
}

/// Creates `orders` and its dead-letter queue `failed`, and returns the id of one dead letter.
std::string make_dead_letter(Node& node) {
  const Queue queue = node.create_queue("orders", {.dead_letter_queue = "failed"}).value();
  const MessageId id = queue.send("one").value().id;
  queue.reject(queue.receive().value(), "no stock").value();
  return to_string(id);
}

void create_filled(Node& node, const std::string& name, std::size_t messages,
                   const QueueOptions& options = {}) {
  node.create_queue(name, options).value().send_all(std::vector<Message>(messages, {.body = "one"})).value();
}

TEST_CASE("dashboard: the overview sums all queues, and puts the worst first") {
  ServedNode served({.insecure = true});
  for (int i = 100; i < 160; ++i) served.node.create_queue("a" + std::to_string(i)).value();
  make_dead_letter(served.node);
  create_filled(served.node, "x-Memory", 2, {.durability = Durability::memory});
  create_filled(served.node, "y-spread", 7, {.partitions = 2, .placement = QueuePlacement::spread});
  const Queue fifo = served.node.create_queue("z-parked", {.type = QueueType::fifo}).value();
  fifo.send_all(std::vector<Message>(9, {.body = "one", .options = {.group_id = "g"}})).value();
  fifo.park_group("g").value();
  const Browser browser{served};

  Json overview =
      browser.await("overview", {}, [](Json& reply) { return reply["totals"]["parked_groups"] == "1"; });
  CHECK(overview["visible"] == 65);
  CHECK(overview["totals"]["ready"] == "18");
  CHECK(overview["totals"]["dead_letters"] == "1");
  CHECK(overview["totals"]["incomplete"] == 0);
  CHECK(overview["totals"]["most"]["ready"] == "z-parked");
  CHECK(overview["history"]["points"].back()["ready"] == 18);
  CHECK(overview["next"] == "50");
  CHECK(browser.listed().starts_with("z-parked "));
  CHECK(browser.listed({{"sort", "ready"}}).starts_with("z-parked y-spread x-Memory a100 "));
  CHECK(browser.listed({{"sort", "name"}, {"offset", "59"}}) ==
        "a159 failed orders x-Memory y-spread z-parked");
  CHECK(browser.listed({{"sort", "name"}, {"reversed", "true"}, {"offset", "63"}}) == "a101 a100");
  CHECK(browser.listed({{"offset", "18446744073709551615"}}).empty());
  CHECK(browser.listed({{"search", "-mE"}}) == "x-Memory");
  CHECK(browser.call("overview", {{"dead_letters", "true"}})["queues"][0]["sources"].dump() ==
        R"(["orders"])");
  CHECK(browser.post("overview", {{"sort", "size"}}).status == 400);
  CHECK(browser.call("health")["peers"] == 0);
}

TEST_CASE("dashboard: totals, order and history reveal only what the user may see") {
  ServedNode served;
  const std::string id = make_dead_letter(served.node);
  create_filled(served.node, "hidden", 50);
  create_filled(served.node, "outbox", 20);
  create_filled(served.node, "shown", 3);
  served.node.add_user("ann", {.password = "secret"}).value();
  served.node.grant("ann", "shown", Right::look).value();
  served.node.grant("ann", "failed", Right::look).value();
  served.node.grant("ann", "outbox", Right::send).value();
  Browser browser{served};
  browser.log_in();

  Json overview = browser.await("overview", {}, [](Json& reply) { return reply["totals"]["ready"] == "3"; });
  CHECK(overview["history"]["points"].back()["ready"] == 3);
  CHECK_FALSE(mentions(overview.dump(), "hidden"));
  CHECK_FALSE(overview["queues"][2].contains("statistics"));
  CHECK(browser.listed({{"sort", "ready"}}) == "shown failed outbox");
  CHECK(browser.call("activity", {{"queue", "failed"}})["sources"].empty());
  for (const char* name : {"activity", "groups", "retries", "schedules"})
    CHECK(browser.post(name, {{"queue", "outbox"}}).status == 403);

  const Arguments letter{{"queue", "failed"}, {"id", id}, {"group", "61"}};
  served.node.grant("ann", "orders", Right::send).value();
  for (const char* change : {"retry", "cancel", "kick", "retry_now", "resume_group", "unpark_group"})
    CHECK(browser.post(change, letter).status == 403);
  const Queue orders = served.node.open_queue("orders").value();
  CHECK(orders.statistics().value().ready == 0);
  served.node.grant("ann", "failed", Right::manage).value();
  served.node.revoke("ann", "orders", Right::send).value();
  CHECK(browser.post("retry", letter).status == 403);
  served.node.grant("ann", "orders", Right::send).value();
  CHECK(browser.call("retry", letter)["queue"] == "orders");
  CHECK(orders.statistics().value().ready == 1);
  CHECK(browser.post("retry", letter).status == 404);
  CHECK(browser.post("cancel", letter).status == 404);
}

TEST_CASE("dashboard: the monitor right shows figures, but no messages") {
  ServedNode served;
  const Arguments letter{{"queue", "failed"}, {"id", make_dead_letter(served.node)}};
  served.node.add_user("ann", {.password = "secret"}).value();
  served.node.grant("ann", "*", Right::monitor).value();
  Browser browser{served};
  browser.log_in();

  browser.await("overview", {}, [](Json& reply) { return reply["totals"]["dead_letters"] == "1"; });
  CHECK(browser.call("activity", letter)["holds_dead_letters"] == true);
  Json queue = browser.call("queue", letter);
  CHECK(queue["statistics"]["ready"] == "1");
  CHECK(queue["may_look"] == false);
  for (const char* name : {"messages", "message", "groups", "schedules", "retry", "cancel"})
    CHECK(browser.post(name, letter).status == 403);
}

/// Repeats a call with each `next` cursor, and returns the last reply with the `messages` of all.
Json all_steps(const Browser& browser, const std::string& name, Arguments arguments) {
  arguments["queue"] = "failed";
  Json messages = Json::array();
  for (;;) {
    Json reply = browser.call(name, arguments);
    for (const Json& message : reply["messages"]) messages.push_back(message);
    reply["messages"] = messages;
    if (reply["next"] == "") return reply;
    arguments["cursor"] = reply["next"].get<std::string>();
  }
}

TEST_CASE("dashboard: a search of dead letters applies each filter, and refuses a bad one") {
  ServedNode served({.insecure = true});
  const std::string id = make_dead_letter(served.node);
  const Queue orders = served.node.open_queue("orders").value();
  orders.send("two", {.attributes = {{"tenant", "acme"}}}).value();
  orders.reject(orders.receive().value()).value();
  const Browser browser{served};
  const auto found = [&](const Arguments& filter) {
    Json reply = all_steps(browser, "search_dead_letters", filter);
    std::string bodies;
    for (Json& message : reply["messages"]) bodies += message["body"]["text"].get<std::string>() + ";";
    return bodies;
  };
  CHECK(found({{"limit", "1"}}) == "two;one;");
  CHECK(found({{"cause", "rejected"}, {"reason", "no stock"}}) == "one;");
  CHECK(found({{"reason", ""}}) == "two;");
  CHECK(found({{"cause", "attempts"}}).empty());
  CHECK(found({{"source", "other"}}).empty());
  CHECK(found({{"text", "STOCK"}}) == "one;");
  CHECK(found({{"attribute", "tenant"}}) == "two;");
  CHECK(found({{"attribute", "tenant"}, {"attribute_value", ""}}).empty());
  std::string most_ids;
  for (int i = 0; i < 1'000; ++i) most_ids += id + ", ";
  CHECK(found({{"ids", most_ids}}) == "one;");

  const std::vector<std::pair<std::string, std::string>> mistakes{
      {"ids", ""},     {"ids", "7"},      {"ids", most_ids + id},     {"cause", "luck"},
      {"cursor", "x"}, {"limit", "1001"}, {"attribute_value", "acme"}};
  for (const auto& mistake : mistakes) {
    INFO(mistake.first);
    CHECK(browser.post("search_dead_letters", {{"queue", "failed"}, mistake}).status == 400);
  }
}

TEST_CASE("dashboard: only a user who is logged in may upload a long selection") {
  ServedNode served;
  served.node.add_user("ann", {.password = "secret"}).value();
  Browser browser{served};
  const auto status_for_size = [&](std::size_t size) {
    HttpClient client = served.connect();
    client.send_bytes("POST /ui/api/count_dead_letters HTTP/1.1\r\nHost: " + served.host() +
                      "\r\nCookie: " + browser.cookie +
                      "\r\nExpect: 100-continue\r\nContent-Length: " + std::to_string(size) + "\r\n\r\n");
    return client.receive(false).status;
  };
  CHECK(status_for_size(16'385) == 413);
  browser.log_in();
  CHECK(status_for_size(131'072) == 100);
  CHECK(status_for_size(131'073) == 413);
}

TEST_CASE("dashboard: changing many dead letters needs the rights and a snapshot") {
  ServedNode served;
  make_dead_letter(served.node);
  served.node.add_user("ann", {.password = "secret"}).value();
  served.node.grant("ann", "failed", Right::monitor).value();
  Browser browser{served};
  browser.log_in();
  const Arguments failed{{"queue", "failed"}};
  for (const char* scan : {"search_dead_letters", "count_dead_letters"})
    CHECK(browser.post(scan, failed).status == 403);

  served.node.grant("ann", "failed", Right::look).value();
  Json counts = browser.call("count_dead_letters", failed);
  CHECK(counts["groups"][0]["reason"] == "no stock");
  const Arguments confirmed{{"queue", "failed"}, {"cursor", counts["snapshot"].get<std::string>()}};
  for (const char* change : {"retry_dead_letters", "delete_dead_letters"})
    CHECK(browser.post(change, confirmed).status == 403);

  served.node.grant("ann", "failed", Right::manage).value();
  CHECK(browser.post("delete_dead_letters", failed).status == 400);
  CHECK(all_steps(browser, "retry_dead_letters", confirmed)["done"] == "1");
  CHECK(served.node.open_queue("orders").value().statistics().value().ready == 1);
}

TEST_CASE("dashboard: a dead letter shows its earlier receives, and only the sender's attributes") {
  ServedNode served({.insecure = true});
  const Queue orders = served.node.create_queue("orders", {.dead_letter_queue = "failed"}).value();
  const Attributes attributes{{std::string(subject_attribute), "paid"}, {"tenant", "acme"}};
  const std::string id = to_string(orders.send("one", {.attributes = attributes}).value().id);
  orders.reject(orders.receive().value()).value();
  const Browser browser{served};
  Json letter = browser.call("message", {{"queue", "failed"}, {"id", id}});
  CHECK(letter["receives_before_death"] == 1);
  CHECK(letter["receive_count"] == 0);
  CHECK(letter["subject"]["text"] == "paid");
  REQUIRE(letter["attributes"].size() == 1);
  CHECK(letter["attributes"][0]["name"] == "tenant");
}

TEST_CASE("dashboard: topics are listed by the user's rights, and not as queues") {
  ServedNode served;
  for (const char* name : {"counted", "hidden", "named"})
    served.node.declare_topic(name).value().publish("unmatched").value();
  served.node.create_queue("jobs").value();
  served.node.add_user("ann", {.password = "secret"}).value();
  for (const char* name : {"counted", "jobs"}) served.node.grant("ann", name, Right::monitor).value();
  served.node.grant("ann", "named", Right::send).value();
  Browser browser{served};
  browser.log_in();

  Json topics = browser.call("topics")["topics"];
  REQUIRE(topics.size() == 2);
  CHECK(topics[0]["unmatched"] == "1");
  CHECK(topics[1]["name"] == "named");
  CHECK_FALSE(topics[1].contains("unmatched"));
  browser.await("overview", {}, [](Json& reply) {
    return reply["queues"].size() == 1 && reply["queues"][0]["name"] == "jobs";
  });
}

TEST_CASE("dashboard: it ends one retry delay, or all") {
  ServedNode served({.insecure = true});
  const Queue queue = served.node.create_queue("jobs").value();
  std::string id;
  for (int i = 0; i < 3; ++i) {
    id = to_string(queue.send("job").value().id);
    queue.receive().value().at(0).nack({.delay = std::chrono::hours(1)}).value();
  }
  const Browser browser{served};
  browser.call("retry_now", {{"queue", "jobs"}, {"id", id}});
  CHECK(browser.post("retry_now", {{"queue", "jobs"}, {"id", id}}).status == 404);
  CHECK(browser.call("retry_all_now", {{"queue", "jobs"}})["retried"] == "2");
  CHECK(queue.statistics().value().ready == 3);
}

TEST_CASE("dashboard: a parked message and a group with a binary id can be released") {
  ServedNode served({.insecure = true});
  const Queue queue =
      served.node.create_queue("jobs", {.type = QueueType::fifo, .poison = Poison::skip}).value();
  const std::string id = to_string(queue.send("one", {.group_id = "a"}).value().id);
  queue.reject(queue.receive().value()).value();
  queue.pause_group("\xff\x01").value();
  const Browser browser{served};
  CHECK(browser.call("message", {{"queue", "jobs"}, {"id", id}})["is_dead_letter"] == false);
  browser.call("kick", {{"queue", "jobs"}, {"id", id}});
  CHECK(browser.call("groups", {{"queue", "jobs"}, {"state", "paused"}})["groups"][0]["key"] == "ff01");
  CHECK(browser.post("resume_group", {{"queue", "jobs"}, {"group", "ff0"}}).status == 400);
  browser.call("resume_group", {{"queue", "jobs"}, {"group", "ff01"}});
  const QueueStatistics after = queue.statistics().value();
  CHECK(after.ready == 1);
  CHECK(after.paused_groups == 0);
}

}  // namespace
}  // namespace peerq::test::dashboard_api
