// Cases: how connections end.

#include <atomic>
#include <chrono>
#include <thread>
#include <utility>
#include <vector>

#include "testkit/transport_cases.hpp"

namespace peerq::testkit::stage {

namespace {

/// How a side may hear that the other one ended the connection without `close`.
constexpr std::initializer_list<errc> gone = {errc::closed, errc::unreachable};

/// Sends from several threads, on one side, until that fails.
class Load {
 public:
  Load(Stage& stage, const End& end, int threads) : stage_(stage), running_(threads) {
    for (int i = 0; i < threads; ++i) threads_.emplace_back([this, end] { run(end); });
  }
  ~Load() { stopping_.store(true); }

  /// How many sends were successful until now.
  std::size_t sent() const noexcept { return sent_.load(); }

  /// Waits until every thread was told that the connection has ended.
  void wait_for_end() {
    stage_.wait("send to fail after the end", [&] { return running_.load() == 0; });
    expect(error_.load() == errc::closed, "send must return closed after on_end");
  }

 private:
  void run(const End& end) {
    const SharedBytes frame = pattern(1'000, 1);
    while (!stopping_.load()) {
      // Respects backpressure, so that no sender reaches the limit here.
      if (end->unsent_bytes() > 4 * 1024 * 1024) {
        std::this_thread::yield();
        continue;
      }
      const auto sent = end->send({&frame, 1});
      if (!sent) {
        error_.store(sent.error().code);
        break;
      }
      sent_.fetch_add(1);
    }
    running_.fetch_sub(1);
  }

  Stage& stage_;
  std::atomic<int> running_;
  std::atomic<bool> stopping_{false};
  std::atomic<std::size_t> sent_{0};
  std::atomic<errc> error_{errc::ok};
  std::vector<std::jthread> threads_;
};

}  // namespace

void close_delivers(Stage& stage) {
  const auto [end, other] = stage.connect({.reactions = {.keeps_frames = false}});
  const SharedBytes frame = pattern(5'000, 1);
  for (int i = 0; i < 2'000; ++i) send(end, frame);
  end->close();
  const auto late = end->send({&frame, 1});
  expect(!late && late.error() == errc::closed, "send must return closed after close");
  stage.wait_for_end(other, {errc::closed});
  stage.wait_for_end(end, {errc::closed});
  expect(stage.look([&] { return other.record->frames_count; }) == 2'000, "close lost frames sent before it");
}

void close_under_load(Stage& stage) {
  for (int round = 0; round < 5; ++round) {
    const auto [end, other] = stage.connect({.reactions = {.keeps_frames = false}}, {.keeps_frames = false});
    Load load(stage, end, 2);
    Load opposite(stage, other, 2);
    stage.wait_for_frames(other, 1'000);
    stage.wait_for_frames(end, 1'000);
    end->close();
    stage.wait_for_end(other, {errc::closed});
    stage.wait_for_end(end, {errc::closed});
    load.wait_for_end();
    opposite.wait_for_end();
    expect(stage.look([&] { return other.record->frames_count; }) == load.sent(),
           "close lost frames sent before it while the remote side was also sending");
  }
}

void close_without_a_reader(Stage& stage) {
  const auto [end, other] = stage.connect(sleeping_reader(64 * 1024));
  const SharedBytes brick = pattern(64 * 1024, 1);
  for (int i = 0; i < 768; ++i) send(end, brick);
  const auto begin = std::chrono::steady_clock::now();
  end->close();
  stage.wait_for_end(end, {errc::closed});
  expect(std::chrono::steady_clock::now() - begin < std::chrono::seconds(10), "close took more than 10 s");
  other->resume_reading();
  stage.wait("the other side to end", [&] { return other.record->end.has_value(); });
}

void cancel_under_load(Stage& stage) {
  for (int round = 0; round < 10; ++round) {
    const auto [end, other] = stage.connect({.reactions = {.keeps_frames = false}}, {.keeps_frames = false});
    Load load(stage, end, 2);
    Load opposite(stage, other, 2);
    stage.wait_for_frames(other, 500);
    end->cancel();
    end->cancel();
    stage.wait_for_end(end, {errc::closed});
    stage.wait_for_end(other, gone);
    load.wait_for_end();
    opposite.wait_for_end();
  }
}

void last_pointer(Stage& stage) {
  for (const bool dialled : {true, false}) {
    auto [end, other] = stage.connect();
    End& dropped = dialled ? end : other;
    const End& left = dialled ? other : end;
    dropped.connection.reset();
    stage.wait_for_end(dropped, {errc::closed});
    stage.wait_for_end(left, gone);
  }
}

void everything_from_handlers(Stage& stage) {
  // The listening side answers each frame, closes at the tenth; the dialling one lets its pointer go in a
  // call.
  const auto echo = [](port::Connection& connection, const SharedBytes& frame) {
    (void)connection.send({&frame, 1});
    connection.pause_reading();
    connection.resume_reading();
    connection.allow_frames(10'000);
    if (frame.size() == 10) connection.close();
  };
  const auto [end, other] = stage.connect({.reactions = {.on_frame = echo}});
  for (std::size_t i = 1; i <= 10; ++i) send(end, pattern(i, i));
  stage.wait_for_frames(end, 10);
  stage.wait_for_end(end, {errc::closed});

  const auto host = stage.listen();
  for (const auto how : {&port::Connection::close, &port::Connection::cancel}) {
    const End ended = stage.dial(host->address(), {.on_open = [how](port::Connection& c) { (c.*how)(); }});
    stage.wait_for_end(ended, {errc::closed});
  }
  auto& held = stage.keep<std::shared_ptr<port::Connection>>();
  const auto drop = [&](port::Connection&, const SharedBytes&) {
    (void)stage.look([&] { return std::exchange(held, nullptr); });
  };
  auto [dropping, sender] = stage.connect({}, {.on_frame = drop});
  stage.note([&] { held = std::move(dropping.connection); });
  send(sender, pattern(1, 1));
  stage.wait_for_end(dropping, {errc::closed});
}

void transport_destroyed(Stage& stage) {
  const auto [end, other] = stage.connect({.reactions = {.keeps_frames = false}}, {.keeps_frames = false});
  const auto host = stage.listen();
  const End under_way = stage.dial(host->address());
  Load load(stage, end, 2);
  stage.wait_for_frames(other, 100);
  stage.destroy_subject();
  for (const End& one : {end, other, under_way}) {
    expect(stage.look([&] { return one.record->end.has_value(); }),
           "the transport's destructor returned before on_end");
  }
  load.wait_for_end();
}

}  // namespace peerq::testkit::stage
