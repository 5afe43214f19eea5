// The work of a TCP transport's thread: it delivers frames in bursts, and never waits for the disk.

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <future>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "integration/support/eventually.hpp"
#include "integration/support/recorder.hpp"
#include "integration/support/temporary_directory.hpp"
#include "peerq/client.hpp"
#include "peerq/server.hpp"
#include "peerq/transports/tcp.hpp"

namespace peerq::test {
namespace {

/// Records its frames as text, each burst in brackets, and the end as a full stop. The frame "p" pauses
/// reading, and "x" cancels the connection.
class BurstTrace final : public port::ConnectionHandler {
 public:
  void dial(port::Transport& transport, const std::string& address) {
    const std::lock_guard lock(mutex_);
    connection_ = transport.dial(address, {}, {std::shared_ptr<void>(), this});
  }
  void resume() { connection_->resume_reading(); }
  bool becomes(std::string_view expected) {
    return eventually([&] {
      const std::lock_guard lock(mutex_);
      return text_ == expected;
    });
  }

  void on_open() override {}
  void on_burst_begin() override { add("["); }
  void on_frame(SharedBytes frame) override {
    const std::string_view text = as_text(frame.bytes());
    add(text);
    if (text == "p") connection_->pause_reading();
    if (text == "x") connection_->cancel();
  }
  void on_burst_end() override { add("]"); }
  void on_end(const Error&) override { add("."); }

 private:
  void add(std::string_view text) {
    const std::lock_guard lock(mutex_);
    text_ += text;
  }

  std::mutex mutex_;
  std::shared_ptr<port::Connection> connection_;
  std::string text_;
};

/// A connection from `sender` to `trace`, which outlives the transport.
struct TracedConnection {
  TracedConnection() {
    trace.dial(*transport, host.address());
    sender = host.accepted(0).connection;
  }
  /// Sends the texts as frames, with one call.
  Result<void> send_all(const std::vector<std::string>& texts) const {
    std::vector<std::vector<SharedBytes>> frames;
    frames.reserve(texts.size());
    for (const std::string& text : texts) frames.push_back({SharedBytes::copy(as_bytes(text))});
    return sender->send_all(frames);
  }

  BurstTrace trace;
  const std::shared_ptr<port::Transport> transport = make_tcp_transport({.first_byte_time = {}});
  RecordingHost host{*transport, "tcp://127.0.0.1:0"};
  std::shared_ptr<port::Connection> sender;
};

/// Holds the next log commit, as a slow disk would.
struct CommitHolder final : Observer {
  void counter(std::string_view name, std::uint64_t) noexcept override {
    if (name == "log.commits" && holds_next.exchange(false)) released.wait();
  }

  std::atomic<bool> holds_next{false};
  std::promise<void> release;
  const std::future<void> released = release.get_future();
};

TEST_CASE("tcp threads: frames that are sent together arrive as one burst") {
  TracedConnection traced;
  REQUIRE(traced.send_all({"a", "b", "c"}));
  CHECK(traced.trace.becomes("[abc]"));
  CHECK(traced.send_all({}));
  CHECK(traced.send_all({"d", ""}).error() == errc::invalid_argument);
  REQUIRE(traced.send_all({"e"}));
  CHECK(traced.trace.becomes("[abc][e]"));
  traced.sender->close();
  CHECK(traced.send_all({"f"}).error() == errc::closed);
  CHECK(traced.trace.becomes("[abc][e]."));
}

TEST_CASE("tcp threads: a burst ends when its handler pauses or cancels the connection") {
  TracedConnection traced;
  REQUIRE(traced.send_all({"a", "p", "b", "x", "c"}));
  REQUIRE(traced.trace.becomes("[ap]"));
  traced.trace.resume();
  CHECK(traced.trace.becomes("[ap][bx]."));
}

TEST_CASE("tcp threads: the server goes on while a commit waits for the disk") {
  const TemporaryDirectory directory;
  const auto holder = std::make_shared<CommitHolder>();
  auto node = Node::open({.data_dir = directory.inside("data"), .observer = holder}).value();
  auto server = Server::start(node, {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
  auto client = Client::connect(server.addresses()).value();
  const Queue durable = client.create_queue("durable").value();
  const Queue in_memory = client.create_queue("memory", {.durability = Durability::memory}).value();
  REQUIRE(durable.send("opens the session"));

  holder->holds_next = true;
  auto sent = std::async(std::launch::async, [&] { return durable.send("held").has_value(); });
  CHECK(eventually([&] { return !holder->holds_next; }));
  CHECK(in_memory.send("meanwhile"));
  CHECK(Client::connect(server.addresses()));
  CHECK(sent.wait_for(std::chrono::seconds(0)) == std::future_status::timeout);
  holder->release.set_value();
  CHECK(sent.get());
}

}  // namespace
}  // namespace peerq::test
