// Replies to messages of a queue with several parts (S77).

#include <catch2/generators/catch_generators.hpp>
#include <string>

#include "integration/spread/spread.hpp"
#include "integration/support/opened.hpp"

namespace peerq::test {

TEST_CASE("replies from every part reach a spread queue or a session's reply queue (S77, S84)", "[ways]") {
  Opened opened;
  REQUIRE(opened.node.configure_shards({.spread_by_default = true}));
  const Queue work = opened.create("work", spread_over(3));
  const Session session = opened.node.open_session().value();
  const Queue replies =
      GENERATE(true, false) ? session.reply_queue().value() : opened.create("answers", spread_over(2));
  auto questions = one_per_group(12);
  for (Message& question : questions) {
    question.options.reply_to = replies.name();
    question.options.correlation_id = question.body;
  }
  REQUIRE(parts_among(send_all(work, questions)) == 3);
  for (std::size_t i = 0; i < questions.size(); ++i) {
    const Delivery question = work.receive().value().at(0);
    CHECK_FALSE(question.reply("to " + std::string(question.body())).value().requester_gone);
    const Delivery answer = replies.receive().value().at(0);
    CHECK(answer.correlation_id() == question.body());
    CHECK(answer.body() == "to " + std::string(question.body()));
  }
  CHECK(replies.statistics().value().sent == 12);
}

TEST_CASE("a reply from a spread queue finds that the requester's session has ended (S77, S84)", "[ways]") {
  Opened opened;
  const Queue work = opened.create("work", spread_over(3));
  const Session session = opened.node.open_session().value();
  const std::string name = session.reply_queue().value().name();
  REQUIRE(work.send("question", {.reply_to = name}));
  REQUIRE(session.close());
  REQUIRE(eventually([&] { return !opened.node.open_queue(name); }));
  CHECK(work.receive().value().at(0).reply("answer").value().requester_gone);
}

}  // namespace peerq::test
