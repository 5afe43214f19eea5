// Frames between peers: payload copying, permitted senders and rejected input. The round trip of every
// kind is in protocol_test.cpp.

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/port/framing.hpp"
#include "support/joined.hpp"
#include "unit/adapters/wire/protocol_samples.hpp"

namespace peerq::test {
namespace {

SharedBytes body_of(std::size_t size, char what) {
  return SharedBytes::copy(as_bytes(std::string(size, what)));
}

port::PeerEnvelopes append(const std::vector<SharedBytes>& bodies) {
  port::AppendEntries append{LogIndex(10), Term(1), LogIndex(9), {}};
  for (const auto& body : bodies) {
    append.records.push_back({LogIndex(11 + append.records.size()), Term(2), port::EntryType::command, body});
  }
  port::PeerEnvelopes said;
  said.words.push_back({data_shard, port::PeerMessage{{}, Term(2), std::move(append)}});
  return said;
}

const std::vector<port::LogRecord>& records_in(const port::ProtocolMessage& message) {
  const auto& word = std::get<port::PeerEnvelopes>(message).words.at(0);
  return std::get<port::AppendEntries>(std::get<port::PeerMessage>(word.what).body).records;
}

bool contains(const std::vector<SharedBytes>& parts, const SharedBytes& body) {
  return std::any_of(parts.begin(), parts.end(),
                     [&](const auto& part) { return part.bytes().data() == body.bytes().data(); });
}

/// A frame with one of its bytes changed.
SharedBytes with(const SharedBytes& frame, std::size_t at, std::uint8_t to) {
  auto [copy, room] = SharedBytes::allocate(frame.size());
  std::copy(frame.bytes().begin(), frame.bytes().end(), room.begin());
  room[at] = std::byte{to};
  return copy;
}

}  // namespace

TEST_CASE("bodies of records and chunks are parts of a peer's frame as they are, and arrive aligned") {
  const std::vector<SharedBytes> bodies{body_of(80'000, 'a'), body_of(8, 'b'), {}, body_of(5'001, 'c')};
  auto said = append(bodies);
  const SharedBytes chunk = body_of(1'234'567, 'd');
  said.words.push_back({catalog_shard, port::SnapshotChunk{1, 2, chunk}});
  const auto parts = protocol_codec().encode(said);
  CHECK(contains(parts, bodies[0]));
  CHECK_FALSE(contains(parts, bodies[1]));
  CHECK(contains(parts, bodies[3]));
  CHECK(contains(parts, chunk));

  const auto frame = joined(parts);
  CHECK(frame.size() % 8 == 0);
  std::vector<port::LogRecord> kept;
  {
    const auto decoder = protocol_codec().make_decoder();
    kept = records_in(*decoder->decode_from_peer(frame).value().message);
  }
  REQUIRE(kept.size() == 4);
  for (std::size_t i = 0; i < kept.size(); ++i) {
    CHECK(kept[i].index == LogIndex(11 + i));
    CHECK(equal(kept[i].body.bytes(), bodies[i].bytes()));
    CHECK(reinterpret_cast<std::uintptr_t>(kept[i].body.bytes().data()) % 8 == 0);
  }
}

TEST_CASE("a received record keeps its receive buffer in memory only if it nearly fills it") {
  const auto keeps_buffer = [](const std::vector<SharedBytes>& bodies) {
    const auto frame = joined(protocol_codec().encode(append(bodies)));
    const auto kept = records_in(*protocol_codec().make_decoder()->decode_from_peer(frame).value().message);
    CHECK(equal(kept.at(0).body.bytes(), bodies[0].bytes()));
    return frame.use_count() > 1;
  };
  constexpr std::size_t shared_min = port::FrameSplitter::buffer_size_max / 8 * 7;
  CHECK_FALSE(keeps_buffer({body_of(200, 'a')}));
  CHECK_FALSE(keeps_buffer({body_of(shared_min - 1, 'a')}));
  CHECK(keeps_buffer({body_of(shared_min, 'a')}));
  CHECK(keeps_buffer({body_of(1'000'000, 'a')}));
  CHECK_FALSE(keeps_buffer({body_of(1'000'000, 'a'), body_of(1'000'000, 'b')}));
}

TEST_CASE("peer messages, and calls with a principal, are frame_invalid from a non-peer") {
  const auto decoder = protocol_codec().make_decoder();
  const ProtocolSamples samples;
  int only_from_peers = 0;
  for (const auto& [name, message] : samples.all()) {
    INFO(name);
    const auto* call = std::get_if<port::Call>(&message);
    const bool is_peers = std::holds_alternative<port::PeerEnvelopes>(message) ||
                          std::holds_alternative<port::BootstrapStatus>(message) ||
                          (call != nullptr && call->principal);
    const auto frame = joined(protocol_codec().encode(message));
    CHECK(decoder->decode_from_peer(frame).has_value());
    CHECK(decoder->decode(frame).has_value() != is_peers);
    only_from_peers += int{is_peers};
  }
  CHECK(only_from_peers == 5);
}

TEST_CASE("a peer's frame whose bodies are not what was announced is frame_invalid") {
  const auto decoder = protocol_codec().make_decoder();
  const auto frame = joined(protocol_codec().encode(append({body_of(64, 'a'), body_of(16, 'b')})));
  REQUIRE(decoder->decode_from_peer(frame).has_value());
  const auto refused = [&](const SharedBytes& changed) {
    const auto decoded = decoder->decode_from_peer(changed);
    return !decoded && decoded.error() == errc::frame_invalid;
  };
  CHECK(refused(frame.slice(frame.bytes().first(frame.size() - 8))));
  CHECK(refused(joined({frame, body_of(8, 'c')})));
  // The last two words of the head are the second record: its term, then its size and type.
  const std::size_t record = frame.size() - 64 - 16 - 8;
  CHECK(refused(with(frame, record, 24)));
  CHECK(refused(with(frame, record + 4, 0)));
  CHECK(refused(with(frame, record + 4, 4)));
  CHECK_FALSE(refused(with(frame, record + 4, 3)));

  // Calls pass through peers, nothing else.
  port::Call call;
  call.body = port::Ask{};
  call.principal = PrincipalId(7);
  const auto parts = protocol_codec().encode(call);
  REQUIRE(parts.size() == 2);
  CHECK(decoder->decode_from_peer(joined(parts)).has_value());
  CHECK(refused(joined({parts[0], joined(protocol_codec().encode(port::Ping{1}))})));
  CHECK(refused(joined({parts[0], joined(parts)})));
  CHECK(refused(parts[0]));
}

TEST_CASE("the views in a peer's frame name no more peers together than its size allows") {
  port::StatusReport standing;
  standing.view.emplace().peers.resize(1);
  port::PeerEnvelopes said;
  said.words.assign(2, {data_shard, standing});
  // The tag of a list of one peer, of nine words and four pointers, becomes that of seven which take no room.
  const auto inflated = [](const SharedBytes& frame) {
    const auto tag = as_bytes(std::string_view("\4\0\0\0\11\0\4\0", 8));
    const auto found = std::search(frame.bytes().begin(), frame.bytes().end(), tag.begin(), tag.end());
    const auto at = static_cast<std::size_t>(found - frame.bytes().begin());
    REQUIRE(at < frame.size());
    return with(with(with(frame, at, 7 << 2), at + 4, 0), at + 6, 0);
  };
  const auto decoder = protocol_codec().make_decoder();
  const SharedBytes one = inflated(joined(protocol_codec().encode(said)));
  CHECK(decoder->decode_from_peer(one).has_value());
  const auto both = decoder->decode_from_peer(inflated(one));
  REQUIRE_FALSE(both.has_value());
  CHECK(both.error() == errc::frame_invalid);
}

}  // namespace peerq::test
