// Cases: what is sent arrives, whole and in order.

#include <array>
#include <atomic>
#include <cstring>
#include <random>
#include <thread>

#include "testkit/transport_cases.hpp"

namespace peerq::testkit::stage {

namespace {

/// `whole` cut at random places into parts, some of them empty.
std::vector<SharedBytes> cut(const SharedBytes& whole, std::mt19937_64& random) {
  std::vector<SharedBytes> parts;
  Bytes rest = whole.bytes();
  while (!rest.empty()) {
    const std::size_t size = random() % 4 == 0 ? 0 : 1 + random() % rest.size();
    parts.push_back(whole.slice(rest.first(size)));
    rest = rest.subspan(size);
  }
  return parts;
}

/// A frame of one of several threads: its sender, its sequence number, and data derived from both.
struct Stamp {
  std::uint32_t thread = 0;
  std::uint32_t number = 0;
};

SharedBytes stamped(Stamp stamp, std::size_t size) {
  auto [frame, room] = SharedBytes::allocate(sizeof stamp + size);
  std::memcpy(room.data(), &stamp, sizeof stamp);
  const SharedBytes rest = pattern(size, stamp.thread + 100 * stamp.number);
  if (size != 0) std::memcpy(room.data() + sizeof stamp, rest.bytes().data(), size);
  return frame;
}

void check_stamped(const std::vector<SharedBytes>& frames, std::size_t threads) {
  std::vector<std::uint32_t> next(threads);
  for (const SharedBytes& frame : frames) {
    Stamp stamp;
    expect(frame.size() >= sizeof stamp, "a frame was truncated");
    std::memcpy(&stamp, frame.bytes().data(), sizeof stamp);
    expect(stamp.thread < threads && stamp.number == next[stamp.thread]++,
           "frames of one thread are out of order");
    expect(is_pattern(frame.bytes().subspan(sizeof stamp), stamp.thread + 100 * stamp.number),
           "a frame's bytes were changed");
  }
}

}  // namespace

void sizes_and_parts(Stage& stage) {
  std::mt19937_64 random(7);
  const auto [end, other] = stage.connect();
  std::vector<std::size_t> sizes = {1, 2, 7, 8, 9, 63, 64, 65, 4'095, 4'096, 8'191, 8'192};
  for (int i = 0; i < 200; ++i) sizes.push_back(1 + random() % 8'192);
  for (const std::size_t size : sizes) send(end, cut(pattern(size, size), random));
  stage.wait_for_frames(other, sizes.size());
  const auto frames = stage.look([&] { return other.record->frames; });
  for (std::size_t i = 0; i < sizes.size(); ++i) {
    expect(frames[i].size() == sizes[i], "a received frame differs in size from the one sent");
    expect(is_pattern(frames[i].bytes(), sizes[i]), "a received frame differs in content from the one sent");
  }
}

void sends_before_open(Stage& stage) {
  const auto host = stage.listen();
  const End end = stage.dial(host->address());
  for (std::uint32_t i = 0; i < 50; ++i) send(end, stamped({0, i}, i));
  const End other = stage.accepted(*host);
  stage.wait_for_frames(other, 50);
  check_stamped(stage.look([&] { return other.record->frames; }), 1);
}

void huge_frames(Stage& stage) {
  constexpr std::size_t huge = 16 * 1024 * 1024;
  const auto allow = [](port::Connection& connection) { connection.allow_frames(huge); };
  const auto [end, other] = stage.connect({.reactions = {.on_open = allow}}, {.on_open = allow});
  const std::array<std::size_t, 5> sizes = {1, huge, 1, huge - 1, 1};
  for (const std::size_t size : sizes) {
    send(end, pattern(size, size));
    send(other, pattern(size, size + 1));
  }
  for (const auto& [side, seed] : {std::pair(other, 0), std::pair(end, 1)}) {
    stage.wait_for_frames(side, sizes.size());
    const auto frames = stage.look([&] { return side.record->frames; });
    for (std::size_t i = 0; i < sizes.size(); ++i) {
      expect(frames[i].size() == sizes[i] && is_pattern(frames[i].bytes(), sizes[i] + seed),
             "a large frame arrived corrupted");
    }
  }
}

void frame_above_the_limit(Stage& stage) {
  HostOptions options;
  options.listen.limits.frame_bytes_max = 1'000;
  const auto [end, other] = stage.connect(std::move(options));
  send(end, pattern(1'000, 1));
  send(end, pattern(1'001, 2));
  stage.wait_for_end(other, {errc::frame_too_large});
  stage.wait_for_end(end, {errc::closed, errc::unreachable, errc::frame_too_large});
  expect(stage.look([&] { return other.record->frames_count; }) == 1,
         "only the frame within the limit must be delivered");
}

void raised_limit(Stage& stage) {
  // As a login does it: the first frame says who it is, the next one may be large.
  const auto allow = [](port::Connection& connection, const SharedBytes&) {
    connection.allow_frames(100'000);
  };
  HostOptions options{.reactions = {.on_frame = allow}};
  options.listen.limits.frame_bytes_max = 100;
  const auto [end, other] = stage.connect(std::move(options));
  send(end, pattern(100, 1));
  send(end, pattern(100'000, 2));
  stage.wait_for_frames(other, 2);
  send(end, pattern(100'001, 3));
  stage.wait_for_end(other, {errc::frame_too_large});
}

void empty_frame(Stage& stage) {
  const auto [end, other] = stage.connect();
  const std::array<SharedBytes, 2> nothing;
  for (const std::size_t parts : {0, 1, 2}) {
    const auto sent = end->send(std::span(nothing).first(parts));
    expect(!sent && sent.error() == errc::invalid_argument,
           "sending an empty frame must return invalid_argument");
  }
  send(end, pattern(1, 1));
  stage.wait_for_frames(other, 1);
}

void order_of_many_threads(Stage& stage) {
  constexpr std::uint32_t threads = 4;
  constexpr std::uint32_t count = 1'000;
  const auto [end, other] = stage.connect();
  std::atomic<bool> failed{false};
  const auto send_all = [&](const End& from, std::uint32_t thread) {
    std::mt19937_64 random(thread);
    for (std::uint32_t i = 0; i < count && !failed; ++i) {
      const auto frame = stamped({thread, i}, random() % 500);
      if (!from->send(cut(frame, random))) failed = true;
    }
  };
  {
    std::vector<std::jthread> senders;
    for (std::uint32_t thread = 0; thread < threads; ++thread) {
      senders.emplace_back([&, thread] { send_all(end, thread); });
      senders.emplace_back([&, thread] { send_all(other, thread); });
    }
  }
  expect(!failed, "send failed");
  for (const End& side : {end, other}) {
    stage.wait_for_frames(side, threads * count);
    check_stamped(stage.look([&] { return side.record->frames; }), threads);
  }
}

}  // namespace peerq::testkit::stage
