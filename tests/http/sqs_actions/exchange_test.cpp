// C++ programs and SQS clients that use the same queues.

#include <catch2/catch_test_macros.hpp>
#include <nlohmann/json.hpp>
#include <string>

#include "http/sqs/actions/actions.hpp"
#include "http/support/served_node.hpp"
#include "integration/support/eventually.hpp"

namespace peerq::test::sqs_actions {
namespace {

using namespace std::chrono_literals;
using Json = nlohmann::json;

/// `members` are those of a JSON object. The request is for the queue `app.jobs`.
HttpRequest action_request(const std::string& action, const std::string& members) {
  return {"POST",
          "/",
          {{"Content-Type", "application/x-amz-json-1.0"}, {"X-Amz-Target", "AmazonSQS." + action}},
          R"({"QueueUrl":"/000000000000/app.jobs",)" + members + "}"};
}

struct SharedQueue {
  explicit SharedQueue(const QueueOptions& options = {})
      : queue(served.node.create_queue("app.jobs", options).value()) {}

  Json call(const std::string& action, const std::string& members) const {
    const HttpReply reply = served.request(action_request(action, members));
    INFO(reply.body);
    REQUIRE(reply.status == 200);
    return Json::parse(reply.body);
  }
  Json take(const std::string& members = R"("MessageAttributeNames":["All"])") const {
    return call("ReceiveMessage", members).at("Messages").at(0);
  }
  Delivery receive() const { return queue.receive().value().at(0); }

  ServedNode served{{.insecure = true}};
  Queue queue;
};

}  // namespace

TEST_CASE("a C++ receiver gets the plain values of an SQS message", "[sqs]") {
  const SharedQueue shared;
  shared.call("SendMessage",
              R"("MessageBody":"hi","MessageAttributes":{"a":{"DataType":"String","StringValue":"1"}})");
  const Delivery plain = shared.receive();
  CHECK(plain.body() == "hi");
  CHECK(plain.attributes() == Attributes{{"a", "1"}});

  shared.call("SendMessage",
              R"("MessageBody":"hi","MessageAttributes":{"b":{"DataType":"Binary","BinaryValue":"/w=="}})");
  CHECK(shared.receive().attributes() ==
        Attributes{{"b", "\xff"}, {"peerq.sqs", R"({"types":{"b":"Binary"}})"}});
}

TEST_CASE("any body of a C++ sender passes through an SQS client unchanged", "[sqs]") {
  const SharedQueue shared;
  for (const std::string& body : {std::string(), std::string("\0\xff", 2)}) {
    shared.queue.send(body).value();
    const Json message = shared.take(R"("MaxNumberOfMessages":1)");
    CHECK(message.at("Body") == (body.empty() ? "(empty)" : "AP8="));
    const Json& attributes = message.at("MessageAttributes");
    CHECK(attributes.at("peerq.body").at("StringValue") == (body.empty() ? "empty" : "base64"));

    shared.call("SendMessage", R"("MessageBody":)" + message.at("Body").dump() + R"(,"MessageAttributes":)" +
                                   attributes.dump());
    const Delivery forwarded = shared.receive();
    CHECK(forwarded.body() == body);
    CHECK(forwarded.attributes().empty());
  }
}

TEST_CASE("all attributes of a C++ sender reach an SQS client", "[sqs]") {
  const SharedQueue shared;
  const Attributes sent{{"a b", "text"}, {"bytes", "\xff"}, {"none", ""}, {"peerq.body", "base64"}};
  shared.queue.send("x", {.attributes = sent, .group_id = "\xff"}).value();
  const Json message = shared.take(R"("MessageAttributeNames":["All"],"AttributeNames":["All"])");
  CHECK(message.at("Attributes").at("MessageGroupId") == "/w==");
  CHECK(message.at("MessageAttributes") == Json::parse(R"({
      "a b": {"DataType": "String", "StringValue": "text"},
      "bytes": {"DataType": "Binary", "BinaryValue": "/w=="},
      "none": {"DataType": "Binary", "BinaryValue": ""},
      "peerq.body_": {"DataType": "String", "StringValue": "base64"}})"));
}

TEST_CASE("a malformed reserved attribute reaches an SQS client as an ordinary one", "[sqs]") {
  const SharedQueue shared;
  for (const std::string& metadata : std::vector<std::string>{
           "{", "[]", std::string(20'000, '['), R"({"types":7})", R"({"types":{"a":7}})",
           R"({"types":{"absent":"Number"}})", R"({"types":{"a":"String"}})", R"({"types":{"b":"Number"}})",
           R"({"names":{"a":"b"}})", R"({"trace_header":"\u0000"})"}) {
    INFO(metadata.substr(0, 40));
    shared.queue.send("x", {.attributes = {{"a", "\xff"}, {"b", "text"}, {"peerq.sqs", metadata}}}).value();
    const Json attributes = shared.take().at("MessageAttributes");
    CHECK(attributes.at("a").at("BinaryValue") == "/w==");
    CHECK(attributes.at("b").at("DataType") == "String");
    CHECK(attributes.at("peerq.sqs").at("StringValue") == metadata);
  }
}

TEST_CASE("SetQueueAttributes leaves the other options of an application's queue alone", "[sqs]") {
  QueueOptions options;
  options.visibility_timeout = 1'500ms;
  options.max_receives = 3;
  options.max_in_flight = 7;
  options.tags = {{"team", "billing"}, {"peerq.sqs", "malformed"}};
  const SharedQueue shared(options);
  options = shared.queue.options().value();
  shared.call("SetQueueAttributes",
              R"("Attributes":{"DelaySeconds":"5","VisibilityTimeout":"2","RedrivePolicy":""})");
  const QueueOptions changed = shared.queue.options().value();
  options.delay = 5s;
  options.tags["peerq.sqs"] = changed.tags.at("peerq.sqs");
  CHECK(changed == options);
  CHECK(Json::parse(changed.tags.at("peerq.sqs")).at("modified") > 0);
}

TEST_CASE("a long poll whose client has left costs no message a receive", "[sqs]") {
  const SharedQueue shared;
  {
    HttpClient client = shared.served.connect();
    REQUIRE(
        client.send(action_request("ReceiveMessage", R"("WaitTimeSeconds":20,"VisibilityTimeout":3600)")));
    shared.call("ReceiveMessage", R"("WaitTimeSeconds":1)");  // meanwhile the first poll begins to wait
  }
  REQUIRE(eventually([&] { return shared.served.server.connections() == 0; }));
  shared.queue.send("x").value();
  CHECK(shared.queue.receive({.wait = 120s}).value().at(0).receive_count() == 1);
}

TEST_CASE("messages whose response cannot be written are released uncounted", "[sqs]") {
  const SharedQueue shared({.max_message_size = limits::max_message_size_max});
  // The response is larger than the sockets' buffers, so it is still being written when the client leaves.
  shared.queue.send(std::string(limits::max_message_size_max, 'x')).value();
  HttpClient client = shared.served.connect();
  REQUIRE(client.send(action_request("ReceiveMessage", R"("VisibilityTimeout":3600)")));
  REQUIRE(eventually([&] { return client.is_readable(); }));
  client.close();
  CHECK(shared.queue.receive({.wait = 120s}).value().at(0).receive_count() == 1);
}

TEST_CASE("a message id of the SQS API finds the message in C++", "[sqs]") {
  const SharedQueue shared;
  const std::string id = shared.call("SendMessage", R"("MessageBody":"x")").at("MessageId");
  CHECK(shared.queue.get(parse_message_id(id).value()).value().body == "x");
}

TEST_CASE("a visibility timeout beyond the queue's max_lease_time is refused", "[sqs]") {
  const SharedQueue shared({.max_lease_time = 60s});
  shared.queue.send("x").value();
  CHECK(shared.served.request(action_request("ReceiveMessage", R"("VisibilityTimeout":61)")).status == 400);
  CHECK(shared.take(R"("VisibilityTimeout":60)").at("Body") == "x");
}

TEST_CASE("a call that waited for a worker until its client left changes nothing", "[sqs]") {
  struct HeldWorkers final : http::Workers {
    void post(UniqueFunction<void()> task) override { tasks.push_back(std::move(task)); }
    std::vector<UniqueFunction<void()>> tasks;
  } workers;
  const SharedQueue shared;
  shared.queue.send("kept").value();
  const http::Context context{NodeAccess(shared.served.node), {}, workers, workers, workers};
  const auto actions = http::sqs::make_actions(context);
  std::stop_source client;
  int refused = 0;
  for (const char* action : {"PurgeQueue", "DeleteQueue", "SendMessage"}) {
    actions->run({.action = action,
                  .input = {{"QueueUrl", "/000000000000/app.jobs"}, {"MessageBody", "late"}},
                  .stop = client.get_token(),
                  .arrived_at = std::chrono::steady_clock::now() - 1min},
                 [&refused](const http::sqs::Outcome& outcome) { refused += outcome.error ? 1 : 0; });
  }
  client.request_stop();
  for (auto& task : workers.tasks) task();
  CHECK(refused == 3);
  CHECK(shared.queue.statistics().value().ready == 1);
}

TEST_CASE("closing the server answers a long poll with no messages", "[sqs]") {
  SharedQueue shared;
  HttpClient client = shared.served.connect();
  REQUIRE(client.send(action_request("ReceiveMessage", R"("WaitTimeSeconds":20)")));
  shared.call("ReceiveMessage", R"("WaitTimeSeconds":1)");  // meanwhile the first poll begins to wait
  shared.served.server.close();
  const HttpReply reply = client.receive();
  CHECK(reply.status == 200);
  CHECK(reply.body == "{}");
}

}  // namespace peerq::test::sqs_actions
