// Clients of other protocol versions against this server. The exact bytes that the first version sent are in
// tests/unit/adapters/wire/golden/protocol_1.

#include <catch2/catch_test_macros.hpp>
#include <memory>
#include <string>
#include <utility>

#include "adapters/wire/protocol.hpp"
#include "integration/support/opened.hpp"
#include "integration/support/recorder.hpp"
#include "peerq/server.hpp"
#include "peerq/transports/inproc.hpp"
#include "remote/forwarding.hpp"
#include "support/joined.hpp"
#include "unit/adapters/wire/golden.hpp"

namespace peerq::test {
namespace {

/// A server, and a client that says what it is told.
struct Conversation {
  void say(const port::ProtocolMessage& message) { say(joined(codec->encode(message))); }
  void say(const SharedBytes& frame) { connection->send(std::span(&frame, 1)).value(); }

  /// Empty if the connection has ended.
  std::string next_frame() { return heard->frame(frames_heard++); }
  template <class Message>
  Message hear() {
    const SharedBytes frame = SharedBytes::copy(as_bytes(next_frame()));
    REQUIRE_FALSE(frame.empty());
    auto* const message = decoder->decode(frame).value().message;
    REQUIRE(std::holds_alternative<Message>(*message));
    return std::move(std::get<Message>(*message));
  }

  OpenedNode opened;
  std::shared_ptr<port::Transport> transport = make_inproc_transport();
  Server server = Server::start(opened.node, {"inproc://here"}, {.transports = {transport}}).value();
  std::unique_ptr<port::ProtocolCodec> codec = wire::make_protocol_codec();
  std::unique_ptr<port::FrameDecoder> decoder = codec->make_decoder();
  std::shared_ptr<Recorder> heard = std::make_shared<Recorder>();
  std::size_t frames_heard = 0;
  std::shared_ptr<port::Connection> connection =
      transport->dial("inproc://here", {.limits = {.frame_bytes_max = 1024 * 1024}}, heard);
};

TEST_CASE("protocol: the current server understands frames written by version 1") {
  Conversation with;
  with.say(port::Hello{.version_min = 1,
                       .version_max = 1,
                       .features = remote::feature_last_release,
                       .cluster = {},
                       .nonce = {}});
  CHECK(with.hear<port::Greeting>().version == 1);
  with.say(port::Login());
  with.hear<port::Welcome>();
  for (const char* kept : {"ask", "call_send", "call_receive", "call_settle"}) {
    CAPTURE(kept);
    const SharedBytes frame = from_hex(std::string("protocol_1/") + kept + ".hex");
    const auto reader = with.codec->make_decoder();
    const auto number = std::get<port::Call>(*reader->decode(frame).value().message).number;
    with.say(frame);
    const auto answer = with.hear<port::Answer>();
    CHECK(answer.number == number);
    // Its queue is none of this server's, and its proofs are not either.
    CHECK(answer.error.code != errc::ok);
    CHECK(answer.error.code != errc::frame_invalid);
  }
  with.say(from_hex("protocol_1/cancel_call.hex"));
  with.say(from_hex("protocol_1/ping.hex"));
  with.hear<port::Pong>();
}

TEST_CASE("S53 protocol: the hellos of 0.6.0 get a greeting, and those of earlier releases a refusal") {
  const auto greets = [](std::uint64_t features) {
    Conversation with;
    with.say(port::Hello{.features = features, .cluster = {}});
    return with.hear<port::Greeting>().features;
  };
  // 0.6.0 requires bit 14 in the greeting.
  CHECK(greets(0xdf7f) == 0xd020);  // a client
  CHECK(greets(0xefff) == 0xc020);  // a peer link
  // A client, a peer link and a joining peer of 0.5.0, and a client of 0.4.0.
  for (const std::uint64_t features : {0x5f7fU, 0x20a0U, 0U, 0x1f7fU}) {
    Conversation with;
    with.say(port::Hello{.features = features, .cluster = {}});
    CHECK(with.hear<port::Refusal>().error.text() ==
          "version_mismatch: the client runs a peerq release before 0.6.0, which is too old; upgrade it to "
          "0.6.0 or later, and a running cluster to 0.6.0 first");
    CHECK(with.next_frame().empty());
    CHECK(with.heard->has_ended());
  }
}

TEST_CASE("protocol: a newer client and this server speak what both know, or part in clear words") {
  {
    Conversation with;
    with.say(port::Hello{.version_min = 1, .version_max = 9, .features = ~0ULL, .cluster = {}, .nonce = {}});
    const auto greeting = with.hear<port::Greeting>();
    CHECK(greeting.version == port::protocol_version_max);
    CHECK(greeting.features == 0x4'd020);  // bits 5 and 12, and those of three releases
  }
  Conversation with;
  with.say(port::Hello{.version_min = 8, .version_max = 9, .features = 0, .cluster = {}, .nonce = {}});
  const Error why = with.hear<port::Refusal>().error;
  CHECK(why.code == errc::version_mismatch);
  CHECK(why.detail == "the client speaks versions 8 to 9, this server 1 to 1");
  CHECK(with.next_frame().empty());
  CHECK(with.heard->has_ended());
}

}  // namespace
}  // namespace peerq::test
