// Batches of frames on the sending side of a shared-memory connection.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <memory>
#include <string>
#include <vector>

#include "transports/shm/frame_reader.hpp"
#include "transports/shm/outbox.hpp"

namespace peerq::shm {
namespace {

using Frames = std::vector<std::vector<SharedBytes>>;

SharedBytes filled(std::size_t size, char value) {
  return SharedBytes::copy(as_bytes(std::string(size, value)));
}

TEST_CASE("shm outbox: batches arrive in order, whether or not they fit the ring", "[transports]") {
  const auto size = static_cast<std::size_t>(GENERATE(1, 1001, 1016, 5000));
  auto offer = make_offer(os::Descriptor(), ring_bytes_min, true);
  REQUIRE(offer);
  const auto channel = std::make_shared<Channel>(std::move(offer->channel));
  Outbox outbox({}, [] {});
  outbox.open(channel);
  Frames frames;
  for (char value = 'a'; value <= 'z'; ++value) frames.push_back({filled(size, value)});
  REQUIRE(outbox.try_send_all(std::span(frames).first(10)));
  REQUIRE(outbox.try_send_all(std::span(frames).subspan(10)));

  FrameReader reader(channel->outgoing);
  for (const auto& parts : frames) {
    auto frame = reader.next(size);
    while (frame && !*frame && outbox.flush()) frame = reader.next(size);
    REQUIRE((frame && *frame));
    CHECK(std::ranges::equal((*frame)->bytes(), parts[0].bytes()));
  }
  CHECK(outbox.unsent_bytes() == 0);
}

TEST_CASE("shm outbox: a batch that might be refused has no effect", "[transports]") {
  Outbox outbox({.unsent_bytes_max = 24}, [] {});
  CHECK_FALSE(outbox.try_send_all(Frames{{filled(8, 'a')}, {}}));
  CHECK_FALSE(outbox.try_send_all(Frames{{filled(8, 'a')}, {filled(17, 'b')}}));
  CHECK(outbox.unsent_bytes() == 0);
  CHECK(outbox.try_send_all(Frames{{filled(8, 'a')}, {filled(16, 'b')}}));
  CHECK(outbox.unsent_bytes() == 24);

  Outbox closed({}, [] {});
  closed.close();
  CHECK_FALSE(closed.try_send_all(Frames{{filled(8, 'a')}}));
}

}  // namespace
}  // namespace peerq::shm
