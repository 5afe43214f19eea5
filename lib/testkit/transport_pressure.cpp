// Cases: readers that are slower than their senders.

#include "testkit/transport_cases.hpp"

namespace peerq::testkit::stage {

namespace {

constexpr std::size_t brick_size = 64 * 1024;
/// More than any system takes into its own buffers.
constexpr std::size_t wall = 768;

}  // namespace

void slow_reader(Stage& stage) {
  port::DialOptions options;
  options.limits.unsent_bytes_low = 256 * 1024;
  const auto [end, other] = stage.connect(sleeping_reader(brick_size), {}, options);
  const SharedBytes brick = pattern(brick_size, 1);
  for (std::size_t i = 0; i < wall; ++i) send(end, brick);
  expect(end->unsent_bytes() > options.limits.unsent_bytes_low,
         "unsent_bytes must exceed unsent_bytes_low while the reader is paused");
  const std::size_t writable = stage.look([&] { return end.record->writable_count; });
  expect(stage.look([&] { return other.record->frames_count; }) == 0, "a paused reader got frames");
  other->resume_reading();
  stage.wait_for_frames(other, wall);
  stage.wait("on_writable", [&] { return end.record->writable_count > writable; });
  stage.wait("unsent_bytes to be 0", [&] { return end->unsent_bytes() == 0; });
}

void paused_reader(Stage& stage) {
  // The reader stops itself at every tenth frame. That none comes then is checked by its handler.
  auto& record = stage.keep<std::shared_ptr<Record>>();
  const auto pause = [&](port::Connection& connection, const SharedBytes&) {
    if (stage.look([&] { return record->frames_count % 10; }) != 0) return;
    connection.pause_reading();
    stage.note([&] { record->paused = true; });
  };
  const auto [watched, watched_other] = stage.connect();
  const auto [end, other] = stage.connect({.reactions = {.on_frame = pause}});
  stage.note([&] { record = other.record; });
  for (std::uint32_t i = 0; i < 100; ++i) send(end, pattern(100, i));
  for (std::size_t round = 1; round <= 10; ++round) {
    stage.wait("the reader to pause", [&] { return other.record->paused; });
    // Time enough for a frame that must not come: other connections are served meanwhile.
    for (std::size_t i = 1; i <= 10; ++i) {
      send(watched, pattern(10, i));
      stage.wait_for_frames(watched_other, (round - 1) * 10 + i);
    }
    expect(stage.look([&] { return other.record->frames_count; }) == round * 10,
           "frames were delivered while reading was paused");
    stage.note([&] { other.record->paused = false; });
    other->resume_reading();
  }
}

void slow_consumer(Stage& stage) {
  port::DialOptions options;
  options.limits.unsent_bytes_max = 1024 * 1024;
  const auto [end, other] = stage.connect(sleeping_reader(brick_size), {}, options);
  const SharedBytes brick = pattern(brick_size, 1);
  Result<void> sent;
  for (std::size_t i = 0; i < 2 * wall && sent; ++i) {
    sent = end->send({&brick, 1});
    expect(end->unsent_bytes() <= options.limits.unsent_bytes_max, "unsent_bytes exceeds unsent_bytes_max");
  }
  expect(!sent && sent.error() == errc::slow_consumer, "a send beyond the limit must return slow_consumer");
  stage.wait_for_end(end, {errc::slow_consumer});
  other->resume_reading();
  stage.wait_for_end(other, {errc::closed, errc::unreachable, errc::slow_consumer});
}

}  // namespace peerq::testkit::stage
