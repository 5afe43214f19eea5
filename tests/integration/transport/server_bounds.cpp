// A server limits the resources of each client, and a client at those limits still makes progress.

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <future>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "adapters/wire/codec.hpp"
#include "adapters/wire/protocol.hpp"
#include "integration/faults/sender.hpp"
#include "integration/support/opened.hpp"
#include "integration/support/recorded_log.hpp"
#include "integration/support/recorder.hpp"
#include "peerq/client.hpp"
#include "peerq/server.hpp"
#include "remote/forwarding.hpp"
#include "remote/transport_for.hpp"
#include "support/eventually.hpp"
#include "support/joined.hpp"
#include "support/net/process_facts.hpp"

namespace peerq::test {
namespace {

constexpr std::size_t one_mebibyte = 1024 * 1024;

/// Keeps the log, and can hold the node up in the middle of its work.
class Holdup final : public RecordedLog {
 public:
  void counter(std::string_view name, std::uint64_t) noexcept override {
    if (name != "log.commits" || !holds_) return;
    is_held_ = true;
    holds_.wait(true);
  }
  void hold() { holds_ = true; }
  void release() {
    holds_ = false;
    holds_.notify_all();
  }
  bool is_held() const { return is_held_; }

 private:
  std::atomic<bool> holds_{false};
  std::atomic<bool> is_held_{false};
};

/// A node that is served to the processes of this machine, in one of two ways.
struct BoundedServer {
  TemporaryDirectory directory;
  std::shared_ptr<Holdup> observer = std::make_shared<Holdup>();
  Node node = Node::open({.data_dir = directory.inside("data"), .observer = observer}).value();
  std::string address = GENERATE(as<std::string>(), "shm://", "tcp://127.0.0.1:0");
  Server server = Server::start(node, {address == "shm://" ? address + directory.inside("socket") : address},
                                {.insecure = true})
                      .value();
};

/// Says what a client may say, without a client's manners.
class Blunt {
 public:
  explicit Blunt(const BoundedServer& at)
      : connection_(dial(*remote::transport_for(transports_, at.address), at.server.addresses().front())) {
    REQUIRE(connection_.recorder->opens());
    say(port::Hello{.features = remote::feature_last_release, .cluster = {}});
    REQUIRE_FALSE(connection_.recorder->frame(0).empty());
    say(port::Login());
    REQUIRE_FALSE(connection_.recorder->frame(1).empty());
  }
  ~Blunt() { connection_.connection->cancel(); }
  Blunt(const Blunt&) = delete;
  Blunt& operator=(const Blunt&) = delete;

  void say(const port::ProtocolMessage& message) {
    REQUIRE(connection_.connection->send(codec_->encode(message)));
  }
  void send(std::uint64_t number, QueueId queue, const SharedBytes& message) {
    const engine::SendItem item{.payload = message.bytes(), .own = &message};
    port::Call call{.number = number, .shard = data_shard, .proofs = {}, .body = {}};
    call.body = engine::Command{{}, engine::Send{.queue = queue, .items = {&item, 1}}};
    say(call);
  }
  /// Whether the other side has taken everything, or does so soon.
  bool is_heard() const {
    return eventually([this] { return connection_.connection->unsent_bytes() == 0; }, 1s);
  }
  bool hears(std::size_t frames) const { return !connection_.recorder->frame(frames - 1).empty(); }

 private:
  const std::vector<std::shared_ptr<port::Transport>> transports_ = all_transports();
  const std::unique_ptr<port::ProtocolCodec> codec_ = wire::make_protocol_codec();
  const RecordingHost::Accepted connection_;
};

}  // namespace

TEST_CASE("server: nine thousand receives that wait do not keep their client's other calls from being heard",
          "[heavy]") {
  std::atomic<int> served{0};
  const BoundedServer at;
  Client client = Client::connect(at.server.addresses()).value();
  const Queue idle = client.create_queue("idle").value();
  const Queue busy = client.create_queue("busy").value();
  for (int i = 0; i < 9'000; ++i) {
    idle.receive_async({.wait = wait_limit},
                       [&served](const auto& got) { served += got && !got->empty() ? 1 : 0; });
  }
  REQUIRE(busy.send("x", {.timeout = wait_limit}));
  CHECK(busy.receive_and_delete().value().size() == 1);
  REQUIRE(idle.send("x", {.timeout = wait_limit}));
  CHECK(eventually([&] { return served == 1; }));
  CHECK(client.close());
}

TEST_CASE("server: sends that wait for room do not keep out the receives that make it") {
  std::atomic<int> sent{0};
  const BoundedServer at;
  Client client = Client::connect(at.server.addresses()).value();
  const std::size_t size = GENERATE(std::size_t{10}, one_mebibyte);
  const int count = size == 10 ? 9'000 : 50;
  const QueueOptions options{.durability = Durability::memory,
                             .max_message_size = 2 * one_mebibyte,
                             .max_messages = count / 10,
                             .overflow = Overflow::block};
  const Queue full = client.create_queue("full", options).value();
  const std::string body(size, 'x');
  for (int i = 0; i < count; ++i)
    full.send_async(body, {.timeout = wait_limit}, [&sent](const auto& answer) { sent += answer ? 1 : 0; });
  int received = 0;
  CHECK(eventually([&] {
    received += static_cast<int>(full.receive_and_delete({.max_messages = 1'000, .wait = 1s}).value().size());
    return received == count;
  }));
  CHECK(eventually([&] { return sent == count; }));
  CHECK(client.close());
}

TEST_CASE("server: a client that sends faster than the node writes is made to wait, not kept in memory") {
  BoundedServer at;
  const Queue queue = at.node.create_queue("q", {.max_message_size = limits::max_message_size_max}).value();
  const QueueId id = queue.send("first").value().id.incarnation;
  Blunt client(at);
  at.observer->hold();
  auto standing = std::async(std::launch::async, [&] { return queue.send("second"); });
  REQUIRE(eventually([&] { return at.observer->is_held(); }));

  const std::string body(8 * one_mebibyte, 'x');
  port::MessageParts parts;
  parts.body = as_bytes(body);
  const SharedBytes message = wire::make_codec()->make_message(parts);
  const PeakMemory memory;
  std::uint64_t said = 0;
  do client.send(++said, id, message);
  while (client.is_heard() && said < 40);
  CHECK(said < 10);
  CHECK(memory.grown() < 100 * one_mebibyte + sanitizer_bytes);

  at.observer->release();
  CHECK(standing.get());
  client.say(port::Ping());
  CHECK(client.hears(2 + said + 1));
  CHECK(queue.statistics().value().ready == 2 + said);
}

TEST_CASE("server: receives that bring more than a connection holds are answered one after the other",
          "[heavy]") {
  std::atomic<int> received{0};
  const BoundedServer at;
  Client client = Client::connect(at.server.addresses()).value();
  const QueueOptions options{.durability = Durability::memory,
                             .max_message_size = limits::max_message_size_max};
  const Queue queue = client.create_queue("q", options).value();
  constexpr int count = 11;
  const std::string body(15 * one_mebibyte, 'x');
  for (int i = 0; i < count; ++i) REQUIRE(queue.send(body));
  for (int i = 0; i < count; ++i) {
    queue.receive_async({.max_bytes = limits::receive_bytes_max},
                        [&](const auto& got) { received += got ? static_cast<int>(got->size()) : 0; });
  }
  CHECK(eventually([&] { return received == count; }));
  CHECK(at.observer->warnings().empty());
  CHECK(client.close());
}

}  // namespace peerq::test
