// The values that share a field of the protocol with another, as released peers and clients encode them.

#include "remote/encodings.hpp"
#include "node/shard/corrupt_messages.hpp"

#include <catch2/catch_test_macros.hpp>
#include <cstdint>
#include <string>
#include <vector>

namespace peerq::remote {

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
