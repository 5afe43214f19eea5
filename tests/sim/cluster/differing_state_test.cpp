// Peers whose states have diverged, in virtual time (I12).
#include <algorithm>
#include <set>
#include <utility>

#include "adapters/wire/codec.hpp"
#include "sim/scenario.hpp"

namespace peerq::test {

namespace {

/// Replaces the next send with a no-op entry for some peers, to simulate memory corruption.
class Mishearing {
 public:
  explicit Mishearing(std::set<std::size_t> peers) : peers_(std::move(peers)) {}

  void operator()(std::size_t to, port::PeerEnvelope& word) {
    auto* const append = raft_message<port::AppendEntries>(word);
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

void send_misheard_by(SimRig& rig, std::set<std::size_t> peers) {
  const Queue orders = rig.create("orders");
  rig.run_for(2s);
  rig.set_links({.alter = Mishearing(std::move(peers))});
  REQUIRE(orders.send("one"));
  rig.run_for(4s);
}

}  // namespace

TEST_CASE("I12: a follower whose state diverges from the majority stops and logs an error") {
  SimRig rig;
  send_misheard_by(rig, {rig.follower});
  for (std::size_t peer = 0; peer < 3; ++peer)
    CHECK(rig.times(peer, NodeEvent::shard_stopped) == (peer == rig.follower ? 1 : 0));
  CHECK(rig.lines_containing(rig.follower, LogLevel::error, "differs from that of the majority") > 0);
  CHECK(rig.serves(rig.first));
}

TEST_CASE("I12: a leader whose state diverges from all followers stops, and another peer takes over") {
  SimRig rig;
  send_misheard_by(rig, {rig.follower, rig.third});
  for (std::size_t peer = 0; peer < 3; ++peer)
    CHECK(rig.times(peer, NodeEvent::shard_stopped) == (peer == rig.first ? 1 : 0));
  CHECK(rig.await_leader() != rig.first);
}

}  // namespace peerq::test
