// A peer's connection over a link that is slow or cut, in virtual time.
#include <catch2/catch_test_macros.hpp>

#include <algorithm>
#include <deque>
#include <memory>
#include <utility>
#include <vector>

#include "peerq/testkit/node.hpp"
#include "peerq/transports/inproc.hpp"
#include "support/test_peer.hpp"

namespace peerq::test {
namespace {

using namespace std::chrono_literals;

/// Holds the frames that are sent until `drain` lets their bytes through.
class ThrottledConnection final : public port::Connection {
 public:
  explicit ThrottledConnection(std::shared_ptr<port::Connection> real) : real_(std::move(real)) {}

  void drain(std::size_t bytes) {
    while (!frames_.empty() && bytes > 0) {
      const std::size_t step = std::min(bytes, frames_.front().left);
      bytes -= step;
      unsent_ -= step;
      frames_.front().left -= step;
      if (frames_.front().left > 0) return;
      (void)real_->send(frames_.front().parts);
      frames_.pop_front();
    }
  }

  Result<void> send(std::span<const SharedBytes> parts) override {
    auto& frame = frames_.emplace_back(Frame{{parts.begin(), parts.end()}, 0});
    for (const SharedBytes& part : parts) frame.left += part.size();
    unsent_ += frame.left;
    return {};
  }
  std::size_t unsent_bytes() const noexcept override { return unsent_; }
  void pause_reading() override { real_->pause_reading(); }
  void resume_reading() override { real_->resume_reading(); }
  void allow_frames(std::size_t frame_bytes_max) override { real_->allow_frames(frame_bytes_max); }
  const port::PeerIdentity& peer() const noexcept override { return real_->peer(); }
  void close() override { real_->close(); }
  void cancel() override { real_->cancel(); }

 private:
  struct Frame {
    std::vector<SharedBytes> parts;
    std::size_t left = 0;
  };

  const std::shared_ptr<port::Connection> real_;
  std::deque<Frame> frames_;
  std::size_t unsent_ = 0;
};

class ThrottledTransport final : public port::Transport {
 public:
  explicit ThrottledTransport(std::shared_ptr<port::Transport> real) : real_(std::move(real)) {}

  bool has_scheme(std::string_view scheme) const noexcept override { return real_->has_scheme(scheme); }
  Result<std::unique_ptr<port::Listener>> listen(const std::string& address,
                                                 const port::ListenOptions& options,
                                                 port::Acceptor acceptor) override {
    return real_->listen(address, options, std::move(acceptor));
  }
  std::shared_ptr<port::Connection> dial(const std::string& address, const port::DialOptions& options,
                                         std::shared_ptr<port::ConnectionHandler> handler) override {
    ++dials;
    auto connection =
        std::make_shared<ThrottledConnection>(real_->dial(address, options, std::move(handler)));
    newest = connection;
    return connection;
  }

  std::size_t dials = 0;
  std::weak_ptr<ThrottledConnection> newest;

 private:
  const std::shared_ptr<port::Transport> real_;
};

/// Two peers; the connection from the first to the second is throttled.
struct ThrottledPeers {
  static constexpr std::size_t mib = std::size_t{1024} * 1024;

  ThrottledPeers() {
    const std::vector<port::Server> servers{one.server_at(), two.server_at()};
    two.links->connect(servers, {});
    one.links->connect(servers, {});
    run_for(100ms, mib);
    REQUIRE(one.reaches(two.id));
  }

  void run_for(std::chrono::milliseconds time, std::size_t bytes_per_second) {
    for (; time > 0ms; time -= 10ms) {
      if (const auto connection = throttled->newest.lock()) connection->drain(bytes_per_second / 100);
      simulation.run_for(10ms);
    }
  }

  testkit::Simulation simulation;
  std::shared_ptr<port::Transport> direct =
      make_inproc_transport({.executor = std::make_shared<testkit::SimExecutor>(simulation.scheduler())});
  std::shared_ptr<ThrottledTransport> throttled = std::make_shared<ThrottledTransport>(direct);
  Node node = testkit::open_node(simulation).value();
  TestPeer one{node, {.id = PeerId(1), .address = "inproc://peer1", .transports = {throttled}}};
  TestPeer two{node, {.id = PeerId(2), .address = "inproc://peer2", .transports = {direct}}};
};

}  // namespace

TEST_CASE("slow link: a connection is kept while its pings wait behind a backlog that moves") {
  ThrottledPeers peers;
  for (std::uint64_t i = 0; i < 32; ++i) peers.one.say(peers.two.id, i, ThrottledPeers::mib / 4);
  peers.run_for(9s, ThrottledPeers::mib);
  CHECK(peers.throttled->dials == 1);
  CHECK(peers.two.heard->numbers(peers.one.id).size() == 32);
}

TEST_CASE("slow link: a connection whose backlog stops moving is given up after 2 s") {
  ThrottledPeers peers;
  for (std::uint64_t i = 0; i < 32; ++i) peers.one.say(peers.two.id, i, ThrottledPeers::mib / 4);
  peers.run_for(3s, ThrottledPeers::mib);
  peers.run_for(2100ms, 0);
  CHECK_FALSE(peers.one.reaches(peers.two.id));
}

TEST_CASE("slow link: messages behind two entries of the largest size are not dropped") {
  ThrottledPeers peers;
  for (std::uint64_t i = 0; i < 2; ++i) peers.one.say(peers.two.id, i, limits::entry_size_max);
  peers.one.say(peers.two.id, 2);
  peers.run_for(1s, 100 * ThrottledPeers::mib);
  CHECK(peers.two.heard->numbers(peers.one.id) == std::vector<std::uint64_t>{0, 1, 2});
}

TEST_CASE("slow link: a long backlog drops entries and chunks, but no heartbeats or votes") {
  ThrottledPeers peers;
  for (std::uint64_t i = 0; i < 40; ++i) peers.one.say(peers.two.id, i, ThrottledPeers::mib);
  const port::LogRecord record{LogIndex(8), Term(1), port::EntryType::command,
                               SharedBytes::copy(as_bytes("entry"))};
  const auto word = [&peers](decltype(port::PeerMessage::body) body) {
    return port::PeerEnvelope{data_shard, port::PeerMessage{peers.two.id, Term(1), std::move(body)}};
  };
  peers.one.links->send(peers.two.id, {word(port::AppendEntries{LogIndex(7), Term(1), LogIndex(7), {record}}),
                                       word(port::VoteResult{.granted = true})});
  CHECK(peers.one.links->unsent_bytes(peers.two.id).value() < 18 * ThrottledPeers::mib);
  peers.run_for(1s, 100 * ThrottledPeers::mib);
  std::vector<port::PeerMessage> heard;
  for (const auto& frame : peers.two.heard->frames()) {
    for (const port::PeerEnvelope& one : frame.words) {
      if (const auto* raft = std::get_if<port::PeerMessage>(&one.what)) heard.push_back(*raft);
    }
  }
  REQUIRE(heard.size() == 2);
  CHECK(std::get<port::AppendEntries>(heard[0].body).previous == LogIndex(7));
  CHECK(std::get<port::AppendEntries>(heard[0].body).records.empty());
  CHECK(std::get<port::VoteResult>(heard[1].body).granted);
}

}  // namespace peerq::test
