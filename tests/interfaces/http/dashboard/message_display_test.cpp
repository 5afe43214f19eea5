// Which attributes and which count of receives are shown for a message.

#include "peerq/detail/message_display.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include "http/sqs/actions/message_format.hpp"
#include "interfaces/http/support/served_node.hpp"

namespace peerq::test::message_display {
namespace {

using peerq::detail::receives_before_death;
using peerq::detail::split_attributes;

TEST_CASE("message display: an SQS message has its sender's attributes under their own names") {
  const std::string long_name(200, 'n');
  const std::string trace = GENERATE("", "Root=\"1\"\\\n\t\r\\n\"types\":{");
  const http::sqs::SqsMessage sent{.body = "x",
                                   .attributes = {{"größe", {"Number", "1"}},
                                                  {long_name, {"String", "2"}},
                                                  {"trace_header", {"Binary", "3"}}},
                                   .deduplication_id = R"("trace_header":"no")",
                                   .trace_header = trace};
  const auto split = split_attributes(http::sqs::to_stored_message(sent).options.attributes);
  CHECK(split.user == Attributes{{"größe", "1"}, {long_name, "2"}, {"trace_header", "3"}});
  CHECK(split.sqs_deduplication_id == sent.deduplication_id);
  CHECK(split.sqs_trace_header == trace);
}

TEST_CASE("message display: the subject and a bridge's time are not the sender's attributes") {
  const auto split = split_attributes({{"peerq.subject", "eu"}, {"peerq.sent_at", "1500"}, {"own", "1"}});
  CHECK(split.user == Attributes{{"own", "1"}});
  CHECK(split.subject == "eu");
  CHECK(split.first_sent_at.value().time_since_epoch() == Milliseconds(1'500));
}

TEST_CASE("message display: an attribute that only resembles one of peerq's stays visible") {
  const std::string value = GENERATE("", "12 o'clock", "-1", "9223372036854775807");
  const Attributes own{
      {"peerq.sent_at", value}, {"peerq.sqs", value}, {"peerq.sqs.0", value}, {"peerq.x", value}};
  CHECK(split_attributes(own).user == own);
}

TEST_CASE("message display: a dead letter keeps its receives, even if it is parked afterwards") {
  ServedNode served;
  const Queue dead = served.node.create_queue("dead").value();
  const Queue jobs = served.node.create_queue("jobs", {.dead_letter_queue = "dead"}).value();
  const MessageId id = jobs.send("x").value().id;
  REQUIRE(jobs.receive().value()[0].nack({.delay = Milliseconds(0)}));
  CHECK_FALSE(receives_before_death(jobs.get(id).value()));
  REQUIRE(jobs.receive().value()[0].reject());
  CHECK(receives_before_death(dead.get(id).value()) == 2U);
  REQUIRE(dead.receive().value()[0].reject());
  const MessageSummary parked = dead.get(id).value();
  REQUIRE(parked.status == MessageStatus::parked);
  CHECK(receives_before_death(parked) == 2U);
}

}  // namespace
}  // namespace peerq::test::message_display
