// What the transport inside one process does beyond the contract: it hands over buffers, and under the test
// kit's executor everything happens in the order that the seed decides.
#include <array>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "peerq/testkit/executor.hpp"
#include "peerq/testkit/scheduler.hpp"
#include "peerq/transports/inproc.hpp"

using namespace peerq;
using namespace std::chrono_literals;

namespace {

/// A transport in virtual time, whose listeners and diallers write into one trace.
struct InprocWorld {
  explicit InprocWorld(std::uint64_t seed = 1)
      : scheduler(seed),
        executor(std::make_shared<testkit::SimExecutor>(scheduler)),
        transport(make_inproc_transport({.executor = executor})) {}

  void note(const std::string& text) { trace += std::to_string(scheduler.now().ns) + " " + text + "\n"; }

  std::string trace;  // written to until the transport is gone
  testkit::SimScheduler scheduler;
  std::shared_ptr<testkit::SimExecutor> executor;
  std::shared_ptr<port::Transport> transport;
};

class Tracer final : public port::ConnectionHandler {
 public:
  Tracer(InprocWorld& world, std::string name) : world_(world), name_(std::move(name)) {}
  void on_open() override { world_.note(name_ + " open"); }
  void on_frame(SharedBytes frame) override {
    world_.note(name_ + " " +
                std::string(as_text(frame.bytes().first(std::min<std::size_t>(20, frame.size())))));
    frames.push_back(std::move(frame));
    if (answers && connection != nullptr) (void)connection->send({&frames.back(), 1});
  }
  void on_end(const Error& why) override {
    world_.note(name_ + " " + std::string(name_of(why.code)));
    end = why;
    connection.reset();
  }

  std::vector<SharedBytes> frames;
  std::optional<Error> end;
  std::shared_ptr<port::Connection> connection;
  bool answers = false;

 private:
  InprocWorld& world_;
  std::string name_;
};

struct Pair {
  explicit Pair(InprocWorld& in, const std::string& name = "a") : world(in) {
    listener = world.transport
                   ->listen("inproc://" + name, {},
                            [this, name](std::shared_ptr<port::Connection> connection) {
                              there = std::make_shared<Tracer>(world, name + " there");
                              there->connection = std::move(connection);
                              return there;
                            })
                   .value();
    here = std::make_shared<Tracer>(world, name + " here");
    here->connection = world.transport->dial("inproc://" + name, {}, here);
    world.scheduler.run_for(1ms);
  }

  InprocWorld& world;
  std::unique_ptr<port::Listener> listener;
  std::shared_ptr<Tracer> here;
  std::shared_ptr<Tracer> there;
};

std::string busy_network_trace(std::uint64_t seed) {
  InprocWorld world(seed);
  std::vector<std::unique_ptr<Pair>> pairs;
  for (const char* const name : {"a", "b", "c"}) pairs.push_back(std::make_unique<Pair>(world, name));
  for (int i = 0; i < 100; ++i) {
    Pair& pair = *pairs[world.scheduler.below(3)];
    world.scheduler.after(Microseconds(world.scheduler.below(500)), [&pair, i] {
      const SharedBytes frame = SharedBytes::copy(as_bytes(std::to_string(i)));
      pair.there->answers = true;
      (void)pair.here->connection->send({&frame, 1});
    });
  }
  world.scheduler.run_for(1s);
  world.transport.reset();
  return world.trace;
}

}  // namespace

TEST_CASE("Inside one process a frame of one part is handed over, not copied") {
  InprocWorld world;
  const Pair pair(world);
  const SharedBytes frame = SharedBytes::copy(as_bytes("hand this over"));
  const std::array<SharedBytes, 3> with_empty_parts = {SharedBytes(), frame, SharedBytes()};
  REQUIRE(pair.here->connection->send({&frame, 1}));
  REQUIRE(pair.here->connection->send(with_empty_parts));
  world.scheduler.run_for(1ms);
  REQUIRE(pair.there->frames.size() == 2);
  for (const SharedBytes& came : pair.there->frames) CHECK(came.bytes().data() == frame.bytes().data());
}

TEST_CASE("Inside one process several parts or a crooked one become one aligned frame") {
  InprocWorld world;
  const Pair pair(world);
  const SharedBytes text = SharedBytes::copy(as_bytes("0123456789"));
  const std::array<SharedBytes, 2> parts = {text.slice(text.bytes().subspan(1, 3)), text};
  REQUIRE(pair.here->connection->send(parts));
  REQUIRE(pair.here->connection->send(std::span(parts).first(1)));
  world.scheduler.run_for(1ms);
  REQUIRE(pair.there->frames.size() == 2);
  CHECK(as_text(pair.there->frames[0].bytes()) == "1230123456789");
  CHECK(as_text(pair.there->frames[1].bytes()) == "123");
  for (const SharedBytes& came : pair.there->frames) {
    CHECK(reinterpret_cast<std::uintptr_t>(came.bytes().data()) % 8 == 0);
  }
}

TEST_CASE("Inside one process both sides hear exactly why a connection ended") {
  InprocWorld world;
  const auto refuse = [](const std::shared_ptr<port::Connection>&) {
    return std::shared_ptr<port::ConnectionHandler>();
  };
  const auto listener = world.transport->listen("inproc://refuses", {}, refuse).value();
  const auto refused = std::make_shared<Tracer>(world, "refused");
  refused->connection = world.transport->dial("inproc://refuses", {}, refused);
  const Pair pair(world);
  const SharedBytes large = SharedBytes::copy(std::vector<std::byte>(10'000));
  REQUIRE(pair.here->connection->send({&large, 1}));
  world.scheduler.run_for(1ms);
  CHECK(refused->end == errc::peer_rejected);
  CHECK(pair.here->end == errc::frame_too_large);
  CHECK(pair.there->end == errc::frame_too_large);
}

TEST_CASE("Inside one process the same seed gives the same order of calls") {
  const std::string first = busy_network_trace(1);
  CHECK(first == busy_network_trace(1));
  CHECK(first != busy_network_trace(2));
  CHECK(first.contains("c here closed"));
}

TEST_CASE("Inside one process a busy connection leaves room for others") {
  InprocWorld world;
  const Pair busy(world, "busy");
  const Pair quiet(world, "quiet");
  const SharedBytes frame = SharedBytes::copy(as_bytes("x"));
  for (int i = 0; i < 10'000; ++i) REQUIRE(busy.here->connection->send({&frame, 1}));
  REQUIRE(quiet.here->connection->send({&frame, 1}));
  world.scheduler.run_until([&] { return !quiet.there->frames.empty(); }, world.scheduler.now() + 1s);
  CHECK(quiet.there->frames.size() == 1);
  CHECK(busy.there->frames.size() < 1'000);
}

TEST_CASE("Inside one process the handlers of a killed executor are let go") {
  InprocWorld world;
  std::weak_ptr<Tracer> here;
  {
    const Pair pair(world);
    here = pair.here;
    world.executor->stop();
  }
  CHECK_FALSE(here.expired());  // it holds its connection, which holds it
  world.transport.reset();
  CHECK(here.expired());
}
