// C++ programs and SQS clients that use the same queues.

#include <catch2/catch_test_macros.hpp>
#include <set>
#include <string>
#include <vector>

#include "http/json.hpp"
#include "http/sqs/actions/actions.hpp"
#include "http/sqs/actions/errors.hpp"
#include "integration/spread/spread.hpp"
#include "interfaces/http/support/served_node.hpp"
#include "peerq/sqs_rules.hpp"
#include "support/eventually.hpp"

namespace peerq::test::sqs_actions {
namespace {

using Json = nlohmann::json;

/// `members` are those of a JSON object. An action that takes a QueueUrl gets that of `app.jobs`.
HttpRequest action_request(const std::string& action, const std::string& members) {
  Json input = Json::parse("{" + members + "}");
  if (!action.contains("MoveTask")) input["QueueUrl"] = "/000000000000/app.jobs";
  return {"POST",
          "/",
          {{"Content-Type", "application/x-amz-json-1.0"}, {"X-Amz-Target", "AmazonSQS." + action}},
          input.dump()};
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

/// Calls a batch action, of which every entry must succeed, and returns the entries' results.
Json call_batch(const SharedQueue& shared, const std::string& action, Json entries) {
  for (std::size_t i = 0; i < entries.size(); ++i) entries[i]["Id"] = std::to_string(i);
  const Json result = shared.call(action, R"("Entries":)" + entries.dump());
  INFO(result.dump());
  REQUIRE(result.at("Successful").size() == entries.size());
  return result.at("Successful");
}

/// Sends one message to each of the groups "0" to "9". In a FIFO queue, its body is its deduplication id.
Json send_to_groups(const SharedQueue& shared, const std::string& body) {
  const bool is_fifo = shared.queue.options().value().type == QueueType::fifo;
  Json entries = Json::array();
  for (std::size_t i = 0; i < 10; ++i) {
    entries[i]["MessageBody"] = body;
    entries[i]["MessageGroupId"] = std::to_string(i);
    if (is_fifo) entries[i]["MessageDeduplicationId"] = body;
  }
  return call_batch(shared, "SendMessageBatch", entries);
}

Json take_ten(const SharedQueue& shared) {
  Json messages = Json::array();
  while (messages.size() < 10)
    messages.push_back(shared.take(R"("AttributeNames":["All"],"VisibilityTimeout":600)"));
  return messages;
}

/// Returns a copy of `entry` for each message, with its receipt handle.
Json receipt_entries(const Json& messages, Json entry = Json::object()) {
  Json entries = Json::array();
  for (const Json& message : messages) {
    entry["ReceiptHandle"] = message.at("ReceiptHandle");
    entries.push_back(entry);
  }
  return entries;
}

std::set<MessageId> message_ids(const Json& messages) {
  std::set<MessageId> ids;
  for (const Json& message : messages)
    ids.insert(parse_message_id(message.at("MessageId").get<std::string>()).value());
  return ids;
}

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

TEST_CASE("an SQS client gets a body in base64 if it is not UTF-8", "[sqs]") {
  const SharedQueue shared;
  shared.queue.send("caf\xc3").value();
  CHECK(shared.take(R"("MaxNumberOfMessages":1)").at("Body") == "Y2Fmww==");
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
  CHECK(shared.queue.receive({.wait = wait_limit}).value().at(0).receive_count() == 1);
}

TEST_CASE("messages whose response cannot be written are released uncounted", "[sqs]") {
  const SharedQueue shared({.max_message_size = limits::max_message_size_max});
  // The response is larger than the sockets' buffers, so it is still being written when the client leaves.
  shared.queue.send(std::string(limits::max_message_size_max, 'x')).value();
  HttpClient client = shared.served.connect();
  REQUIRE(client.send(action_request("ReceiveMessage", R"("VisibilityTimeout":3600)")));
  REQUIRE(eventually([&] { return client.is_readable(); }));
  client.close();
  CHECK(shared.queue.receive({.wait = wait_limit}).value().at(0).receive_count() == 1);
}

TEST_CASE("a message id of the SQS API finds the message in C++", "[sqs]") {
  const SharedQueue shared;
  const std::string id = shared.call("SendMessage", R"("MessageBody":"x")").at("MessageId");
  CHECK(shared.queue.get(parse_message_id(id).value()).value().body == "x");
}

TEST_CASE("a message id is shown as a version 4 UUID, and its earlier forms are still read", "[sqs]") {
  const auto with_hyphens = [](std::string digits) {
    for (const std::size_t position : {20U, 16U, 12U, 8U}) digits.insert(position, 1, '-');
    return digits;
  };
  for (std::uint8_t lane = 0; lane < limits::lane_count; ++lane) {
    for (const std::uint64_t queue : {1ULL, 0x4000ULL, 0x8000'f040ULL, 0xffff'ffff'81ff'ffffULL}) {
      const MessageId id{QueueId(queue), Sequence::make(lane, queue & ((1ULL << 58U) - 1))};
      const std::string uuid = to_uuid(id);
      CHECK((uuid.size() == 36 && uuid[14] == '4' && uuid[19] == 'b'));
      for (const std::string& text : {uuid, to_string(id), with_hyphens(to_string(id))})
        CHECK(parse_message_id(text).value() == id);
    }
  }
  const MessageId too_large{QueueId(1ULL << 25U), Sequence::make(4, 1)};
  CHECK(to_uuid(too_large) == with_hyphens(to_string(too_large)));
}

TEST_CASE("an older receipt deletes through SQS, and stays stale in C++ (S87)", "[sqs]") {
  const SharedQueue shared(spread_over(4));
  shared.queue.send("x").value();
  const std::string old = shared.take(R"("VisibilityTimeout":0)").at("ReceiptHandle");
  shared.take(R"("VisibilityTimeout":600)");
  CHECK(shared.queue.erase(old).error() == errc::stale_receipt);
  shared.call("DeleteMessage", R"("ReceiptHandle":)" + Json(old).dump());
  CHECK(shared.queue.statistics().value().deleted == 1);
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

TEST_CASE("SQS messages go through their life cycle in a queue with several parts (S84)", "[sqs]") {
  const SharedQueue shared(spread_over(4));
  const auto attribute = [&shared](const char* name) {
    return shared.call("GetQueueAttributes", R"("AttributeNames":["All"])")
        .at("Attributes")
        .at(name)
        .get<std::string>();
  };
  const auto ids = message_ids(send_to_groups(shared, "x"));
  REQUIRE(ids.size() == 10);
  REQUIRE(parts_among(std::vector<MessageId>(ids.begin(), ids.end())) > 1);
  CHECK(attribute("ApproximateNumberOfMessages") == "10");

  const Json first = take_ten(shared);
  CHECK(message_ids(first) == ids);
  Json change;
  change["VisibilityTimeout"] = 3'600;
  call_batch(shared, "ChangeMessageVisibilityBatch", receipt_entries(first, change));
  CHECK(attribute("ApproximateNumberOfMessagesNotVisible") == "10");
  change["VisibilityTimeout"] = 0;
  call_batch(shared, "ChangeMessageVisibilityBatch", receipt_entries(first, change));

  const Json second = take_ten(shared);
  CHECK(message_ids(second) == ids);
  for (const Json& message : second) CHECK(message.at("Attributes").at("ApproximateReceiveCount") == "2");
  call_batch(shared, "DeleteMessageBatch", receipt_entries(second));
  CHECK(shared.queue.statistics().value().deleted == 10);

  shared.call("SetQueueAttributes", R"("Attributes":{"DelaySeconds":"900"})");
  send_to_groups(shared, "x");
  CHECK(attribute("ApproximateNumberOfMessagesDelayed") == "10");
  shared.call("PurgeQueue", "");
  CHECK(attribute("ApproximateNumberOfMessagesDelayed") == "0");
}

TEST_CASE("an SQS FIFO queue with several parts orders and deduplicates each group (S84)", "[sqs]") {
  const SharedQueue shared(spread_fifo(4));
  const auto number_of = [](const Json& object) {
    return std::stoull(object.at("SequenceNumber").get<std::string>());
  };
  const Json first = send_to_groups(shared, "first");
  const Json second = send_to_groups(shared, "second");
  CHECK(send_to_groups(shared, "first") == first);
  for (std::size_t group = 0; group < 10; ++group)
    CHECK(number_of(first.at(group)) < number_of(second.at(group)));
  for (const Json* sent : {&first, &second}) {
    const Json received = take_ten(shared);
    CHECK(message_ids(received) == message_ids(*sent));
    for (const Json& message : received) {
      const Json& attributes = message.at("Attributes");
      const std::size_t group = std::stoul(attributes.at("MessageGroupId").get<std::string>());
      CHECK(number_of(attributes) == number_of(sent->at(group)));
    }
    call_batch(shared, "DeleteMessageBatch", receipt_entries(received));
  }
  CHECK(shared.queue.receive().value().empty());
}

TEST_CASE("a move task covers all parts of a dead-letter queue (S84)", "[sqs]") {
  SharedQueue shared(spread_over(4));
  QueueOptions options{.partitions = 4, .beside = "app.jobs"};
  options.dead_letter_queue = "app.jobs";
  const Queue source = shared.served.node.create_queue("source", options).value();
  send_all(source, one_per_group(400));
  for (auto got = source.receive({.max_messages = 100}).value(); !got.empty();
       got = source.receive({.max_messages = 100}).value())
    REQUIRE(source.reject(got, "failed"));
  const std::string arn = R"("SourceArn":"arn:aws:sqs:us-east-1:000000000000:app.jobs")";
  const auto task = [&]() -> Json { return shared.call("ListMessageMoveTasks", arn).at("Results").at(0); };

  const Json started = shared.call("StartMessageMoveTask", arn + R"(,"MaxNumberOfMessagesPerSecond":4)");
  CHECK(task().at("TaskHandle") == started.at("TaskHandle"));
  CHECK(task().at("MaxNumberOfMessagesPerSecond") == 4);
  shared.call("CancelMessageMoveTask", R"("TaskHandle":)" + started.at("TaskHandle").dump());
  CHECK(task().at("Status") == "CANCELLED");

  shared.call("StartMessageMoveTask", arn);
  REQUIRE(eventually([&] { return task().at("Status") == "COMPLETED"; }));
  CHECK(source.statistics().value().ready == 400);
}

TEST_CASE("sqs: a limit on pending calls throttles a batch entry, and a full queue does not") {
  const auto code_of_entry = [](errc code) {
    const Json entry = peerq::http::sqs::failed_entry("0", peerq::http::sqs::to_message_error(Error(code)));
    return entry.at("Code").get<std::string>();
  };
  CHECK(code_of_entry(errc::limit_exceeded) == "RequestThrottled");
  CHECK(code_of_entry(errc::queue_full) == "OverLimit");
}

}  // namespace peerq::test::sqs_actions
