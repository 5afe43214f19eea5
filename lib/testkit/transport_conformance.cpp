// The cases of the conformance suite for transports, and their list.
#include "peerq/testkit/transport_conformance.hpp"

#include <dirent.h>
#include <algorithm>
#include <array>
#include <atomic>
#include <bit>
#include <chrono>
#include <cstring>
#include <fstream>
#include <limits>
#include <random>
#include <thread>
#include <utility>
#include <vector>

#include "peerq/port/framing.hpp"
#include "testkit/transport_stage.hpp"

namespace peerq::testkit {
namespace stage {
namespace {

// How connections begin.

/// How the dialling side may hear that the listening one ended it without `close`.
constexpr std::initializer_list<errc> ended_there = {errc::unreachable, errc::closed, errc::peer_rejected};

std::size_t open_descriptors() {
  DIR* const directory = ::opendir("/proc/self/fd");
  if (directory == nullptr) return 0;
  std::size_t count = 0;
  while (::readdir(directory) != nullptr) ++count;
  ::closedir(directory);
  return count;
}

std::shared_ptr<port::ConnectionHandler> refuse_all(const std::shared_ptr<port::Connection>&) {
  return nullptr;
}

void send_greeting(port::Connection& connection) {
  const SharedBytes greeting = pattern(10, 1);
  (void)connection.send({&greeting, 1});
}

void answer_once(Stage& stage, const End& from, const End& to) {
  const std::size_t before = stage.look([&] { return to.record->frames_count; });
  send(from, pattern(100, before));
  stage.wait_for_frames(to, before + 1);
}

void dial_without_listener(Stage& stage) {
  const auto host = stage.listen();
  const std::string address = host->address();
  host->listener.reset();
  const End end = stage.dial(address);
  stage.wait_for_end(end, {errc::unreachable});
  expect(!stage.look([&] { return end.record->open; }), "the connection opened without a listener");
  const SharedBytes frame = pattern(10, 1);
  const auto sent = end->send({&frame, 1});
  expect(!sent && sent.error() == errc::closed, "send must return closed after on_end");
}

void bad_address(Stage& stage) {
  for (const char* const address : {"", "nonsense", "no-such-scheme://somewhere"}) {
    const auto listener = stage.subject().listening().listen(address, {}, refuse_all);
    expect(!listener && listener.error() == errc::invalid_argument, "listen must return invalid_argument");
    stage.wait_for_end(stage.dial(address), {errc::invalid_argument});
  }
}

void refusal_by_the_acceptor(Stage& stage) {
  auto& refuses = stage.keep<std::atomic<bool>>(true);
  const auto host = stage.listen({.accepts = [&refuses] { return !refuses.load(); }});
  stage.wait_for_end(stage.dial(host->address()), ended_there);
  refuses = false;
  const End end = stage.dial(host->address());
  answer_once(stage, end, stage.accepted(*host));
}

void two_listeners(Stage& stage) {
  const auto first = stage.listen();
  const auto second = stage.subject().listening().listen(first->address(), {}, refuse_all);
  expect(!second && second.error() == errc::in_use, "the second listen must return in_use");
  const End end = stage.dial(first->address());
  answer_once(stage, end, stage.accepted(*first));
}

void address_is_free_again(Stage& stage) {
  const auto first = stage.listen();
  const std::string address = first->address();
  const End old_end = stage.dial(address);
  const End old_other = stage.accepted(*first);
  first->listener.reset();
  const auto second = stage.listen({}, address);
  const End end = stage.dial(address);
  answer_once(stage, end, stage.accepted(*second));
  answer_once(stage, old_end, old_other);  // a listener that goes leaves its connections alone
}

void listener_goes_under_dials(Stage& stage) {
  for (int round = 0; round < 20; ++round) {
    auto& gone = stage.keep<std::atomic<bool>>(false);
    const auto host = stage.listen({.accepts = [&stage, &gone] {
      if (gone.load()) stage.broken("the acceptor ran after its listener was destroyed");
      return true;
    }});
    const std::string address = host->address();
    std::vector<End> ends;
    std::jthread dialler([&] {
      for (int i = 0; i < 20; ++i) ends.push_back(stage.dial(address));
    });
    stage.wait("a connection", [&] { return !host->accepted.empty(); });
    host->listener.reset();
    gone = true;
    dialler.join();
    // Each is accepted, or told that nobody is there.
    for (const End& end : ends) {
      stage.wait("each dial to be answered", [&] { return end.record->open || end.record->end; });
      end->cancel();
      stage.wait("on_end", [&] { return end.record->end.has_value(); });
    }
  }
}

void connections_at_once(Stage& stage) {
  const auto host = stage.listen({.listen = {.connections_max = 2}, .reactions = {.on_open = send_greeting}});
  std::vector<End> ends;
  for (int i = 0; i < 6; ++i) ends.push_back(stage.dial(host->address()));
  const End first = stage.accepted(*host);
  const End second = stage.accepted(*host);
  stage.wait("two greetings", [&] {
    return std::count_if(ends.begin(), ends.end(),
                         [](const End& end) { return end.record->frames_count != 0; }) >= 2;
  });
  expect(stage.look([&] { return host->accepted.size(); }) == 2,
         "the number of accepted connections differs from connections_max");
  for (const End& end : ends) end->cancel();
  stage.wait("the first two to end", [&] { return first.record->end && second.record->end; });
  // There is room again as soon as the transport has noticed, and has let go of those that waited.
  while (true) {
    const End again = stage.dial(host->address());
    stage.wait("an answer", [&] { return again.record->frames_count != 0 || again.record->end; });
    if (stage.look([&] { return again.record->frames_count != 0; })) return;
  }
}

void identity(Stage& stage) {
  const auto [end, other] = stage.connect();
  const port::PeerIdentity& a = end->peer();
  const port::PeerIdentity& b = other->peer();
  expect(!a.address.empty() && !b.address.empty(), "the remote address is empty");
  expect(a.same_process == b.same_process, "same_process differs between the two sides");
  expect(!a.same_process || a.is_private, "an in-process connection must set is_private");
  expect(a.is_private == b.is_private, "is_private differs between the two sides");
  expect(a.uid.has_value() == b.uid.has_value() && a.uid == b.uid, "both sides must report the same uid");
  expect(a.channel_binding == b.channel_binding, "the channel binding must be the same on both sides");
}

void cancelled_dials(Stage& stage) {
  const auto host = stage.listen({.reactions = {.keeps_frames = false}});
  for (int i = 0; i < 200; ++i) {
    const End end = stage.dial(host->address());
    if (i % 2 == 1) send(end, pattern(100, 1));
    end->cancel();
    stage.wait_for_end(end, {errc::closed});
  }
}

void reconnecting(Stage& stage) {
  struct Dialler {
    Stage& stage;
    std::string address;
    std::vector<End> ends;

    void dial() {
      Reactions reactions{.on_open = send_greeting};
      reactions.on_end = [this] {
        if (stage.look([&] { return ends.size(); }) < 200) dial();
      };
      End end = stage.dial(address, std::move(reactions));
      stage.note([&] { ends.push_back(std::move(end)); });
    }
  };
  // The listening side closes each connection at its first frame; the dialling one comes back at once.
  const auto host = stage.listen({.reactions = {.on_frame = [](port::Connection& connection,
                                                               const SharedBytes&) { connection.close(); }}});
  auto& dialler = stage.keep<Dialler>(Dialler{stage, host->address(), {}});
  dialler.dial();
  stage.wait("200 consecutive connections", [&] { return dialler.ends.size() >= 200; });
  for (const End& end : stage.look([&] { return dialler.ends; })) stage.wait_for_end(end, {errc::closed});
}

void many_connects(Stage& stage) {
  constexpr std::size_t batch = 100;
  // On a busy machine, the handshakes of a batch can outlast the default timeout.
  const port::DialOptions patient{.timeout = std::chrono::minutes(1)};
  const auto host = stage.listen({.reactions = {.keeps_frames = false}});
  const std::size_t all = stage.subject().connects();
  std::size_t before = 0;
  for (std::size_t made = 0; made < all; made += batch) {
    std::vector<std::pair<End, End>> pairs;
    for (std::size_t i = 0; i < batch; ++i)
      pairs.emplace_back(stage.dial(host->address(), {}, patient), End());
    for (auto& [end, other] : pairs) {
      send(end, pattern(10, made));
      other = stage.accepted(*host);
    }
    for (const auto& [end, other] : pairs) stage.wait_for_frames(other, 1);
    for (const auto& [end, other] : pairs) (made / batch % 2 == 0 ? end : other)->close();
    for (const auto& [end, other] : pairs) {
      stage.wait_for_end(end, {errc::closed});
      stage.wait_for_end(other, {errc::closed});
    }
    if (made == 0) before = open_descriptors();
  }
  stage.wait("file descriptors to be released", [&] { return open_descriptors() <= before + batch / 2; });
}

// What is sent arrives, whole and in order.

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

// Readers that are slower than their senders.

constexpr std::size_t brick_size = 64 * 1024;
/// More than any system takes into its own buffers.
constexpr std::size_t wall = 768;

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

// How connections end.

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

// What comes from a process that is no transport of ours, or dies.

/// A stream to a new host, and the connection that the host made of it.
struct Raw {
  std::shared_ptr<Host> host;
  std::unique_ptr<RawStream> stream;
  End other;
};

Raw connect_raw(Stage& stage, HostOptions options = {}) {
  Raw raw;
  raw.host = stage.listen(std::move(options));
  raw.stream = stage.subject().connect_raw(raw.host->address());
  expect(raw.stream != nullptr, "connect_raw returned no stream");
  raw.other = stage.accepted(*raw.host);
  return raw;
}

std::vector<std::byte> framed(const SharedBytes& frame) {
  const auto head = port::frame_head(frame.size());
  std::vector<std::byte> bytes(head.size() + frame.size() + port::padding_of(frame.size()));
  std::copy(head.begin(), head.end(), bytes.begin());
  std::copy(frame.bytes().begin(), frame.bytes().end(), bytes.begin() + head.size());
  return bytes;
}

/// The largest size that this process's memory ever had, used or not.
std::size_t peak_kib() {
  std::ifstream status("/proc/self/status");
  for (std::string line; std::getline(status, line);) {
    if (line.starts_with("VmPeak:")) return std::stoull(line.substr(7));
  }
  return 0;
}

std::array<std::byte, port::frame_head_size> head_of(std::uint32_t magic, std::uint32_t size) {
  return std::bit_cast<std::array<std::byte, port::frame_head_size>>(std::array{magic, size});
}

/// The stream begins with these bytes; it must end with one of these errors, and others must not notice.
void expect_refused(Stage& stage, Bytes bytes, std::initializer_list<errc> errors) {
  const Raw raw = connect_raw(stage);
  const End healthy = stage.dial(raw.host->address());
  const End healthy_other = stage.accepted(*raw.host);
  raw.stream->write(bytes);
  stage.wait_for_end(raw.other, errors);
  std::array<std::byte, 1'024> room{};
  while (raw.stream->read(room) != 0) {
  }
  expect(stage.look([&] { return raw.other.record->frames_count; }) == 0,
         "invalid data was delivered as a frame");
  send(healthy, pattern(10, 1));
  stage.wait_for_frames(healthy_other, 1);
}

void death_of_the_other_side(Stage& stage) {
  const auto host = stage.listen();
  const SharedBytes frame = pattern(123, 1);
  expect(stage.subject().send_and_die(host->address(), frame.bytes()),
         "the subject cannot simulate a crash (send_and_die)");
  const End other = stage.accepted(*host);
  stage.wait_for_end(other, {errc::unreachable, errc::closed});
  const auto frames = stage.look([&] { return other.record->frames; });
  expect(frames.size() == 1 && is_pattern(frames[0].bytes(), 1), "the frame sent before the crash was lost");
}

void death_inside_a_frame(Stage& stage) {
  const auto whole = framed(pattern(100, 1));
  for (const std::size_t size : {std::size_t{1}, port::frame_head_size, whole.size() - 1}) {
    Raw raw = connect_raw(stage);
    raw.stream->write(whole);
    raw.stream->write(Bytes(whole).first(size));
    raw.stream.reset();
    stage.wait_for_end(raw.other, {errc::unreachable});
    expect(stage.look([&] { return raw.other.record->frames_count; }) == 1,
           "only the complete frame must be delivered");
  }
}

void one_byte_at_a_time(Stage& stage) {
  const Raw raw = connect_raw(stage);
  constexpr std::size_t count = 40;
  for (std::size_t size = 1; size <= count; ++size) {
    const auto bytes = framed(pattern(size, size));
    for (std::size_t at = 0; at < bytes.size(); ++at) raw.stream->write(Bytes(bytes).subspan(at, 1));
  }
  stage.wait_for_frames(raw.other, count);
  const auto frames = stage.look([&] { return raw.other.record->frames; });
  for (std::size_t size = 1; size <= count; ++size) {
    expect(frames[size - 1].size() == size && is_pattern(frames[size - 1].bytes(), size),
           "a frame received byte by byte arrived corrupted");
  }
}

void layout_of_the_stream(Stage& stage) {
  const Raw raw = connect_raw(stage);
  std::vector<std::byte> expected;
  for (const std::size_t size : {1, 8, 13, 5'000}) {
    const SharedBytes frame = pattern(size, size);
    send(raw.other, frame);
    const auto bytes = framed(frame);
    expected.insert(expected.end(), bytes.begin(), bytes.end());
  }
  std::vector<std::byte> came(expected.size());
  for (std::size_t at = 0; at < came.size();) {
    const std::size_t count = raw.stream->read(std::span(came).subspan(at));
    expect(count != 0, "the stream ended early");
    at += count;
  }
  expect(came == expected, "the stream layout does not match peerq/port/framing.hpp");
}

void garbage(Stage& stage) {
  expect_refused(stage, as_bytes("GET / HTTP/1.1\r\nHost: somewhere\r\n\r\n"), {errc::frame_invalid});
  expect_refused(stage, pattern(10'000, 3).bytes(), {errc::frame_invalid});
  expect_refused(stage, head_of(port::frame_magic + 1, 8), {errc::frame_invalid});
}

void empty_frame_in_the_stream(Stage& stage) {
  expect_refused(stage, head_of(port::frame_magic, 0), {errc::frame_invalid});
}

void size_without_memory(Stage& stage) {
  constexpr std::uint32_t largest = std::numeric_limits<std::uint32_t>::max();
  expect_refused(stage, head_of(port::frame_magic, 8'193), {errc::frame_too_large});  // threads are there now
  const std::size_t before = peak_kib();
  expect_refused(stage, head_of(port::frame_magic, largest), {errc::frame_too_large});
  expect(peak_kib() - before < largest / 1'024 / 2, "memory was allocated for a rejected frame");
}

// The list of cases.

template <void (*body)(Stage&)>
std::optional<std::string> run_case(const TransportFactory& make) {
  try {
    Stage stage(make);
    body(stage);
    stage.finish();
    return std::nullopt;
  } catch (const CaseFailed& failed) {
    return failed.text;
  }
}

constexpr auto connections = TransportNeeds::connections;
constexpr auto death = TransportNeeds::death;
constexpr auto stream = TransportNeeds::stream;

constexpr auto all_cases = std::to_array<TransportCase>({
    {"frames of any size and part count arrive intact", connections, run_case<sizes_and_parts>},
    {"a dial fails without a listener", connections, run_case<dial_without_listener>},
    {"a bad address is refused", connections, run_case<bad_address>},
    {"the acceptor may refuse", connections, run_case<refusal_by_the_acceptor>},
    {"two listeners cannot share an address", connections, run_case<two_listeners>},
    {"destroying a listener frees its address", connections, run_case<address_is_free_again>},
    {"a listener can be destroyed during dials", connections, run_case<listener_goes_under_dials>},
    {"the connection limit is enforced", connections, run_case<connections_at_once>},
    {"both sides report consistent identities", connections, run_case<identity>},
    {"a pending dial can be cancelled", connections, run_case<cancelled_dials>},
    {"frames sent before on_open arrive", connections, run_case<sends_before_open>},
    {"frames of 1 byte and of 16 MiB arrive", connections, run_case<huge_frames>},
    {"a frame above the limit ends the connection", connections, run_case<frame_above_the_limit>},
    {"a raised limit applies to the next frame", connections, run_case<raised_limit>},
    {"an empty frame is not sent", connections, run_case<empty_frame>},
    {"each thread's frames stay ordered in both directions", connections, run_case<order_of_many_threads>},
    {"a slow reader causes backpressure", connections, run_case<slow_reader>},
    {"a paused reader gets no frames until it resumes", connections, run_case<paused_reader>},
    {"exceeding the unsent limit ends the connection", connections, run_case<slow_consumer>},
    {"close delivers what was sent before", connections, run_case<close_delivers>},
    {"close under load loses nothing that was sent", connections, run_case<close_under_load>},
    {"close completes without a reader", connections, run_case<close_without_a_reader>},
    {"cancel under load ends both sides", connections, run_case<cancel_under_load>},
    {"destroying the last pointer ends both sides", connections, run_case<last_pointer>},
    {"handlers may use every function", connections, run_case<everything_from_handlers>},
    {"destroying a transport ends its connections", connections, run_case<transport_destroyed>},
    {"a side can reconnect after losing its connection", connections, run_case<reconnecting>},
    {"thousands of connections leak nothing", connections, run_case<many_connects>},
    {"a crash of the remote side is reported", death, run_case<death_of_the_other_side>},
    {"a truncated frame is reported", stream, run_case<death_inside_a_frame>},
    {"frames received byte by byte arrive intact", stream, run_case<one_byte_at_a_time>},
    {"the stream is laid out as documented", stream, run_case<layout_of_the_stream>},
    {"invalid data ends only its own connection", stream, run_case<garbage>},
    {"an empty frame in the stream ends it", stream, run_case<empty_frame_in_the_stream>},
    {"an oversized frame header allocates no memory", stream, run_case<size_without_memory>},
});

}  // namespace
}  // namespace stage

std::span<const TransportCase> transport_cases() noexcept { return stage::all_cases; }

std::unique_ptr<RawStream> TransportSubject::connect_raw(const std::string&) { return nullptr; }

bool TransportSubject::send_and_die(const std::string& address, Bytes frame) {
  const auto raw = connect_raw(address);
  if (raw == nullptr) return false;
  static constexpr std::array<std::byte, port::frame_alignment> zeros{};
  raw->write(port::frame_head(frame.size()));
  raw->write(frame);
  raw->write(Bytes(zeros).first(port::padding_of(frame.size())));
  return true;
}

}  // namespace peerq::testkit
