// A failed allocation leaves the queues and counters of the transports and executors consistent.

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "adapters/runtime/lane_executor.hpp"
#include "peerq/transports/all.hpp"
#include "peerq/transports/inproc.hpp"
#include "properties/allocations/sweep.hpp"
#include "support/certificates.hpp"
#include "support/eventually.hpp"
#include "support/temporary_directory.hpp"
#include "transports/shm/outbox.hpp"
#include "transports/tcp/send_queue.hpp"

namespace peerq::test {
namespace {

/// Allows `work` this many allocations, and returns whether it threw at the next one.
template <class Work>
bool throws_after(std::int64_t successes, Work work) {
  const FailingAllocations failing(successes);
  return !AllocationTrial::attempt(work);
}

SharedBytes frame_of_size(std::size_t size) { return SharedBytes::copy(as_bytes(std::string(size, 'x'))); }

struct CountingHandler final : port::ConnectionHandler {
  void on_open() override { ++opens; }
  void on_frame(SharedBytes frame) override { bytes += frame.size(); }
  void on_end(const Error&) override { ++ends; }

  std::atomic<int> opens{0};
  std::atomic<int> ends{0};
  std::atomic<std::size_t> bytes{0};
};

/// A listener for one connection at a time, and a client of the same transport.
class ConnectionPair {
 public:
  explicit ConnectionPair(const std::string& scheme) {
    std::string address = scheme + "://127.0.0.1:0";
    if (scheme == "inproc") {
      transport_ = make_inproc_transport();
    } else if (scheme == "shm") {
      transport_ = make_shm_transport();
      address = "shm://" + directory_.inside("socket");
    } else {
      const Authority authority(directory_.path(), "authority");
      const auto files = authority.issue("both");
      transport_ = make_tcp_transport(
          {.tls = {files.certificate, files.key, authority.file()}, .first_byte_time = {}});
    }
    const auto accept = [this](std::shared_ptr<port::Connection> incoming) {
      const FailingAllocations::Exempt exempt;
      if (is_server_paused) incoming->pause_reading();
      server_connections_.push_back(std::move(incoming));
      ++accepted;
      return server;
    };
    listener_ = transport_->listen(address, {.connections_max = 1}, accept).value();
  }

  /// Waits until both sides are open or the client's has ended. Only the transport's thread can throw.
  bool dial() {
    const FailingAllocations::Exempt exempt;
    client = std::make_shared<CountingHandler>();
    const int before = server->opens;
    connection = transport_->dial(listener_->address(), {}, client);
    return eventually([&] {
      connection->resume_reading();  // inproc retries a task that it could not post at the next call
      return client->ends == 1 || (client->opens == 1 && server->opens > before);
    });
  }

  /// Returns whether every handler has received `on_end`.
  bool disconnect() {
    connection->cancel();
    return eventually([this] { return client->ends == 1 && server->ends == accepted; });
  }

  const std::shared_ptr<CountingHandler> server = std::make_shared<CountingHandler>();
  std::shared_ptr<CountingHandler> client;
  std::shared_ptr<port::Connection> connection;
  std::atomic<bool> is_server_paused{false};
  std::atomic<int> accepted{0};

 private:
  TemporaryDirectory directory_;
  std::vector<std::shared_ptr<port::Connection>> server_connections_;
  std::shared_ptr<port::Transport> transport_;
  std::unique_ptr<port::Listener> listener_;
};

TEST_CASE("allocations: a failed connect ends both sides and frees the listener's slot") {
  const std::string scheme = GENERATE("inproc", "shm", "tcp");
  ConnectionPair pair(scheme);
  REQUIRE(pair.dial());
  REQUIRE(pair.disconnect());
  bool has_failed = true;
  for (int successes = 0; has_failed; ++successes) {
    CAPTURE(scheme, successes);
    const FailingAllocations failing(successes);
    const bool is_settled = pair.dial();
    FailingAllocations::stop();
    has_failed = FailingAllocations::has_failed();
    REQUIRE(is_settled);
    REQUIRE(pair.disconnect());
  }
  // The recovery from the last exception may still end one more connection.
  CHECK(eventually([&] { return pair.client->ends == 0 || (pair.dial() && pair.client->ends == 0); }));
}

TEST_CASE("allocations: an inproc send that throws does not count as unsent") {
  ConnectionPair pair("inproc");
  pair.is_server_paused = true;
  REQUIRE(pair.dial());
  const SharedBytes frame = frame_of_size(8);
  const bool is_sent = AllocationTrial::attempt([&] {
    const FailingAllocations failing(0, FailingAllocations::all);
    return pair.connection->send(std::span(&frame, 1)).has_value();
  });
  REQUIRE_FALSE(is_sent);
  CHECK(pair.connection->unsent_bytes() == 0);
}

TEST_CASE("allocations: a tcp send that throws queues no part of its frames") {
  tcp::SendQueue queue({});
  const std::vector frames(3, std::vector(3, frame_of_size(8)));
  const int successes = GENERATE(1, 2, 3);
  REQUIRE(throws_after(successes, [&] { queue.push_all(frames); }));
  CHECK(queue.unsent_bytes() == 0);
  for (const tcp::FrameQueue& unsent : queue.discard()) CHECK(unsent.empty());
}

TEST_CASE("allocations: a tls connection ends if its sender cannot buffer a record") {
  ConnectionPair pair("tls");
  pair.is_server_paused = true;
  REQUIRE(pair.dial());
  const SharedBytes frame = frame_of_size(15'000);
  const auto send = [&] {
    std::this_thread::sleep_for(std::chrono::milliseconds(1));  // so that the sender writes the frame itself
    return pair.connection->send(std::span(&frame, 1));
  };
  // After these, a send needs no memory until the socket's buffer is full.
  for (int i = 0; i < 4; ++i) {
    REQUIRE(send());
    REQUIRE(eventually([&] { return pair.connection->unsent_bytes() == 0; }));
  }
  throws_after(0, [&] {
    while (!FailingAllocations::has_failed() && send()) {
    }
  });
  CHECK(eventually([&] { return pair.client->ends == 1; }));
}

TEST_CASE("allocations: a shm connection fails if the rest of a frame cannot be queued") {
  auto offer = shm::make_offer(os::Descriptor(), shm::ring_bytes_min, true).value();
  const auto channel = std::make_shared<shm::Channel>(std::move(offer.channel));
  shm::Outbox outbox({}, [] {});
  outbox.open(channel);
  const SharedBytes frame = frame_of_size(2 * shm::ring_bytes_min);
  REQUIRE(throws_after(0, [&] { return outbox.send(std::span(&frame, 1)).has_value(); }));
  CHECK((outbox.take_events() & shm::Outbox::failed) != 0);
  CHECK_FALSE(outbox.send(std::span(&frame, 1)).has_value());
  outbox.end();
  CHECK(channel.use_count() == 1);
}

TEST_CASE("allocations: a timer that could not be replaced does not stay due") {
  runtime::TimerSet timers;
  timers.set(&timers, SteadyTime{1}, [] {});
  Task later = [] {};
  const int successes = GENERATE(0, 1);
  REQUIRE(throws_after(successes, [&] { timers.set(&timers, SteadyTime{2}, std::move(later)); }));
  CHECK(timers.next() == SteadyTime::never());
  timers.set(&timers, SteadyTime{3}, [] {});
  CHECK(timers.next() == SteadyTime{3});
}

}  // namespace
}  // namespace peerq::test
