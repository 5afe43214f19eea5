// The values that share a field of the protocol with another, as released peers and clients encode them.

#include "remote/encodings.hpp"
#include "node/shard/corrupt_messages.hpp"

#include <catch2/catch_test_macros.hpp>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "adapters/wire/protocol.hpp"
#include "support/joined.hpp"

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

TEST_CASE("the cause of an error crosses the wire, whatever the error's text") {
  using enum port::ErrorCause;
  const auto codec = wire::make_protocol_codec();
  const auto request = node::make_command(engine::ChangeMembers{});
  for (const Error& error : {Error(errc::queue_full), Error(errc::corrupt, "message 1"),
                             Error(errc::no_quorum, "not caught up")}) {
    for (const port::ErrorCause cause : {other, waited_for_capacity, corrupt_message, endangers_majority}) {
      request->cause = cause;
      port::Answer answer;
      answer.error = error;
      encode_result(*request, answer);
      const auto decoder = codec->make_decoder();
      const auto frame = decoder->decode(test::joined(codec->encode(answer))).value();
      CHECK(cause_of(*request, std::get<port::Answer>(*frame.message)) == cause);
    }
  }
}

TEST_CASE("the cause of an error of 0.6.0 is read from its detail") {
  using enum port::ErrorCause;
  const auto cause = [](const node::Request& request, Error error) {
    port::Answer answer;
    answer.error = std::move(error);
    return cause_of(request, answer);
  };
  const node::ReceiveRequest receive;
  const Error checksum(errc::corrupt, "wrong checksum");
  CHECK(cause(receive, node::corrupt_message_error("jobs", {}, checksum)) == corrupt_message);
  CHECK(cause(receive, checksum) == other);
  const node::SendRequest send;
  CHECK(cause(send, errc::queue_full) == waited_for_capacity);
  CHECK(cause(send, {errc::queue_full, "`max_messages` is 1"}) == other);
  const auto change = node::make_command(engine::ChangeMembers{});
  const Error minority(errc::no_quorum, "without peer 2 there would be 2 voters");
  CHECK(cause(*change, minority) == endangers_majority);
  CHECK(cause(*change, errc::no_quorum) == other);
  CHECK(cause(send, minority) == other);
}

TEST_CASE("the id of a catalog change travels as a request number without a session") {
  const auto request = node::make_command(engine::CreateQueue{.name = "jobs", .options = {}});
  request->condition.change_id = 7;
  request->origin.principal = PrincipalId(3);
  CHECK(node::origin_of(*request) == engine::Origin{{}, 7, PrincipalId(3)});
}

}  // namespace peerq::remote
