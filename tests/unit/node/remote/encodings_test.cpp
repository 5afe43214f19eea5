// The values that share a field of the protocol with another, as released peers and clients encode them.

#include "node/remote/encodings.hpp"
#include "node/shard/corrupt_messages.hpp"

#include <catch2/catch_test_macros.hpp>
#include <cstdint>
#include <string>
#include <vector>

namespace peerq::remote {

TEST_CASE("a question about available messages travels in the fields of other questions") {
  const node::Availability asked{
      .wait = Milliseconds(20'000), .attempt_id = "try", .retried = {SessionId(5), 9, {}}};
  port::Ask ask;
  encode_question(asked, ask);
  CHECK(ask.max == 20'000);
  CHECK(std::string(ask.name) == "try");
  CHECK(ask.id == MessageId{QueueId(5), Sequence{9}});
  const node::Availability decoded = decode_question(ask);
  CHECK(decoded.wait == asked.wait);
  CHECK(decoded.attempt_id == asked.attempt_id);
  CHECK(decoded.retried == asked.retried);
}

TEST_CASE("a remembered call travels as a count of all ones") {
  for (const bool is_remembered : {false, true}) {
    node::QueryRequest served({.question = port::Question::available});
    served.availability.is_remembered = is_remembered;
    served.availability.count = is_remembered ? 0 : 7;
    port::Answer answer;
    encode_result(served, answer);
    CHECK(answer.reply.count == (is_remembered ? ~std::uint64_t{0} : 7));

    node::QueryRequest sent({.question = port::Question::available});
    sent.reply = answer.reply;
    decode_result(sent);
    CHECK(sent.availability.is_remembered == is_remembered);
    CHECK(sent.availability.count == served.availability.count);
  }
}

TEST_CASE("the details of a batch's items travel as the lines of a successful result") {
  node::SendRequest served;
  served.item_details = {"", "two\nlines", ""};
  port::Answer answer;
  encode_result(served, answer);
  CHECK(answer.error == Error(errc::ok, "\ntwo lines\n\n"));

  node::SendRequest sent;
  sent.reply.items.resize(3);
  sent.error = answer.error;
  decode_result(sent);
  CHECK(sent.item_details == std::vector<std::string>{"", "two lines", ""});
  CHECK(sent.error.detail.empty());
}

TEST_CASE("a client tells a corrupt message from a stopped shard") {
  const Error cause(errc::corrupt, "wrong checksum");
  node::ReceiveRequest sent;
  sent.error = node::corrupt_message_error("jobs", {}, cause);
  decode_result(sent);
  CHECK(sent.is_message_corrupt);

  sent.error = cause;
  decode_result(sent);
  CHECK_FALSE(sent.is_message_corrupt);
}

TEST_CASE("the id of a catalog change travels as a request number without a session") {
  const auto request = node::make_command(engine::CreateQueue{.name = "jobs", .options = {}});
  request->condition.change_id = 7;
  request->origin.principal = PrincipalId(3);
  CHECK(node::origin_of(*request) == engine::Origin{{}, 7, PrincipalId(3)});
}

}  // namespace peerq::remote
