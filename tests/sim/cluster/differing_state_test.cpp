// Peers whose states have diverged, in virtual time (I12).
#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <set>
#include <string>
#include <utility>

#include "adapters/wire/codec.hpp"
#include "peerq/testkit/cluster.hpp"

using namespace peerq;
using namespace std::chrono_literals;
using testkit::SimCluster;

namespace {

/// Replaces the next send with a no-op entry for some peers, to simulate memory corruption.
class Mishearing {
 public:
  explicit Mishearing(std::set<std::size_t> peers) : peers_(std::move(peers)) {}

  void operator()(std::size_t to, port::PeerEnvelope& word) {
    auto* const message = std::get_if<port::PeerMessage>(&word.what);
    auto* const append = message == nullptr ? nullptr : std::get_if<port::AppendEntries>(&message->body);
    if (append == nullptr || word.shard != data_shard || !peers_.contains(to)) return;
    const auto decoder = codec_->make_decoder();
    for (port::LogRecord& record : append->records) {
      if (record.type != port::EntryType::command) continue;
      const auto entry = decoder->decode(record.body).value();
      const auto is_send = [](const engine::Command& command) {
        return std::holds_alternative<engine::Send>(command.body);
      };
      if (std::none_of(entry.commands.begin(), entry.commands.end(), is_send)) continue;
      const engine::Command nothing{{}, engine::Tick{}};
      record.body = codec_->encode_entry(entry.header, {&nothing, 1});
      peers_.erase(to);
      return;
    }
  }

 private:
  std::set<std::size_t> peers_;
  std::shared_ptr<const port::Codec> codec_ = wire::make_codec();
};

struct Differing {
  Differing() {
    for (std::size_t i = 0; i < cluster.size(); ++i) REQUIRE(cluster.start(i));
    leader = cluster.leader().value();
    REQUIRE(cluster.node(leader).create_queue("orders"));
    cluster.scheduler().run_for(2s);
  }

  void send_misheard_by(std::set<std::size_t> peers) {
    cluster.set_links({.alter = Mishearing(std::move(peers))});
    REQUIRE(cluster.node(leader).open_queue("orders").value().send("one"));
    cluster.scheduler().run_for(4s);
  }
  std::uint64_t stopped(std::size_t peer) const {
    return cluster.observer(peer).times(NodeEvent::shard_stopped);
  }

  SimCluster cluster;
  std::size_t leader = 0;
};

}  // namespace

TEST_CASE("I12: a follower whose state diverges from the majority stops and logs an error") {
  Differing stage;
  const std::size_t other = (stage.leader + 1) % 3;
  stage.send_misheard_by({other});
  CHECK(stage.stopped(other) == 1);
  CHECK(stage.stopped(stage.leader) == 0);
  CHECK(stage.stopped((stage.leader + 2) % 3) == 0);
  const auto errors = stage.cluster.observer(other).lines(LogLevel::error);
  CHECK(std::any_of(errors.begin(), errors.end(), [](const std::string& line) {
    return line.find("differs from that of the majority") != std::string::npos;
  }));
  CHECK(stage.cluster.serves(stage.leader));
}

TEST_CASE("I12: a leader whose state diverges from all followers stops, and another peer takes over") {
  Differing stage;
  const std::size_t one = (stage.leader + 1) % 3;
  const std::size_t other = (stage.leader + 2) % 3;
  stage.send_misheard_by({one, other});
  CHECK(stage.stopped(stage.leader) == 1);
  CHECK(stage.stopped(one) + stage.stopped(other) == 0);
  const auto next = stage.cluster.leader();
  REQUIRE(next);
  CHECK(*next != stage.leader);
}
