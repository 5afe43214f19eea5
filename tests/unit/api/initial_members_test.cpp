// Initial members that cannot be stored in a log make `Node::open` fail.

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <memory>
#include <string>
#include <utility>
#include <variant>

#include "adapters/wire/protocol.hpp"
#include "peerq/node.hpp"
#include "peerq/transports/inproc.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

/// Another peer, which knows the feature bits `features`. It reports that its id is 0.
class MemberWithoutId final : public port::ConnectionHandler {
 public:
  MemberWithoutId(std::shared_ptr<port::Connection> connection, std::uint64_t features)
      : connection_(std::move(connection)), features_(features) {}

  void on_open() override {}
  void on_frame(SharedBytes frame) override {
    const auto decoder = codec_->make_decoder();
    const port::ProtocolMessage* const message = decoder->decode_from_peer(std::move(frame)).value().message;
    if (const auto* hello = std::get_if<port::Hello>(message)) {
      send(port::Greeting{.features = hello->features & features_,
                          .cluster = hello->cluster.value_or(ClusterId()),
                          .peer = PeerId(2)});
    } else if (std::holds_alternative<port::Login>(*message)) {
      send(port::Welcome());
    } else {
      send(port::BootstrapStatus{.peer = PeerId(0)});
    }
  }
  void on_end(const Error&) override { connection_.reset(); }

 private:
  void send(const port::ProtocolMessage& message) { (void)connection_->send(codec_->encode(message)); }

  std::shared_ptr<port::Connection> connection_;
  const std::uint64_t features_;
  const std::shared_ptr<port::ProtocolCodec> codec_ = wire::make_protocol_codec();
};

Error open_beside(std::uint64_t features, std::vector<std::string> peers) {
  const TemporaryDirectory scratch;
  const auto transport = make_inproc_transport();
  const auto listener =
      transport->listen("inproc://b", {}, [=](std::shared_ptr<port::Connection> connection) {
        return std::make_shared<MemberWithoutId>(std::move(connection), features);
      });
  REQUIRE(listener);
  NodeOptions options{.data_dir = scratch.inside("data")};
  options.cluster = ClusterOptions{
      .address = "inproc://a", .peers = std::move(peers), .forming_timeout = 20s, .transports = {transport}};
  return Node::open(options).error();
}

TEST_CASE("initial members: a peer that reports the id 0 is an error") {
  CHECK(open_beside(~std::uint64_t{0}, {"inproc://a", "inproc://b"}) == errc::frame_invalid);
}

TEST_CASE("S53 a bootstrap or a join ends at once at a peer of a release before 0.6.0") {
  constexpr std::uint64_t features_of_0_5 = 0x5f7f;
  for (const Error& error : {open_beside(features_of_0_5, {"inproc://a", "inproc://b"}),
                             open_beside(features_of_0_5, {"inproc://b"})}) {
    CHECK(error == errc::version_mismatch);
    CHECK(error.detail.contains("inproc://b: the server runs a peerq release before 0.6.0"));
  }
}

TEST_CASE("initial members: an address with a NUL character is an error") {
  const TemporaryDirectory scratch;
  NodeOptions options{.data_dir = scratch.inside("data")};
  SECTION("in a new directory") {}
  SECTION("in the directory of a single node") { REQUIRE(Node::open(options)); }
  const std::string address = std::string("inproc://a") + '\0';
  options.cluster =
      ClusterOptions{.address = address, .peers = {address}, .transports = {make_inproc_transport()}};
  CHECK(Node::open(options).error() == errc::invalid_argument);
}

}  // namespace
}  // namespace peerq::test
