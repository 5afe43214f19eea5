// Frames between client and server: every kind there and back, whose bytes are copied, what is refused.
#include <catch2/catch_test_macros.hpp>
#include <cstring>
#include <fstream>
#include <random>
#include <sstream>
#include <string>
#include <vector>

#include "adapters/wire/entry.hpp"
#include "harness/fuzz/fuzz.hpp"
#include "support/joined.hpp"
#include "unit/adapters/wire/golden.hpp"
#include "unit/adapters/wire/protocol_samples.hpp"
#include "unit/adapters/wire/samples.hpp"

using namespace peerq;
using test::joined;
using test::protocol_codec;

namespace {

bool lies_in(Bytes part, const SharedBytes& whole) {
  const Bytes bytes = whole.bytes();
  return part.data() >= bytes.data() && part.data() + part.size() <= bytes.data() + bytes.size();
}

/// Messages of several sizes, as a client sends them: each a buffer of its own.
struct OwnedSend {
  explicit OwnedSend(const std::vector<std::size_t>& body_sizes) {
    buffers.reserve(body_sizes.size());
    for (const std::size_t size : body_sizes) {
      const std::string body(size, static_cast<char>('a' + buffers.size()));
      port::MessageParts parts;
      parts.body = as_bytes(body);
      const auto& own = buffers.emplace_back(test::codec().make_message(parts));
      items.push_back(
          {.payload = own.bytes(), .own = &own, .counted_bytes = static_cast<std::uint32_t>(size)});
    }
  }
  port::Call call(std::uint64_t number = 1) const {
    port::Call call;
    call.number = number;
    call.body = engine::Command{{}, engine::Send{.queue = QueueId(7), .items = items}};
    return call;
  }

  std::vector<SharedBytes> buffers;
  std::vector<engine::SendItem> items;
};

const engine::Send& send_in(const port::ProtocolMessage& message) {
  return std::get<engine::Send>(std::get<engine::Command>(std::get<port::Call>(message).body).body);
}

SharedBytes changed(const SharedBytes& frame, std::size_t at, std::uint8_t to) {
  auto copy = SharedBytes::copy(frame.bytes());
  const_cast<std::byte*>(copy.bytes().data())[at] = std::byte{to};
  return copy;
}

/// The frame as a forger writes it: what points to `small` bytes points to the `large` ones too.
SharedBytes laid_over(const SharedBytes& frame, std::size_t large, std::size_t small) {
  auto copy = SharedBytes::copy(frame.bytes());
  auto* const bytes = const_cast<std::byte*>(copy.bytes().data());
  const auto word = [bytes](std::size_t index) {
    std::uint64_t out = 0;
    std::memcpy(&out, bytes + 8 * index, 8);
    return out;
  };
  const auto pointer_to = [&](std::size_t size) {
    std::size_t index = 0;
    while ((word(index) & 3) != 1 || word(index) >> 32 != (size << 3 | 2)) ++index;
    return index;
  };
  const std::size_t from = pointer_to(small);
  const std::size_t to = pointer_to(large);
  const std::uint64_t moved = word(to) + 4 * to - 4 * from;  // it counts words from where it stands
  std::memcpy(bytes + 8 * from, &moved, 8);
  return copy;
}

}  // namespace

TEST_CASE("every kind of frame comes back with every field") {
  const test::ProtocolSamples samples;
  const auto decoder = protocol_codec().make_decoder();
  REQUIRE(samples.all().size() > 60);
  for (std::size_t i = 0; i < samples.all().size(); ++i) {
    const auto& [name, message] = samples.all()[i];
    INFO(i << ": " << name);
    const auto frame = joined(protocol_codec().encode(message));
    CHECK(frame.size() % 8 == 0);
    const auto decoded = decoder->decode_from_peer(frame);
    REQUIRE(decoded);
    CHECK(test::same(*decoded->message, message));
    CHECK_FALSE(test::same(*decoded->message, samples.all()[(i + 1) % samples.all().size()].message));
  }
}

TEST_CASE("an answer about the cluster comes back as it was") {
  port::Answer answer;
  answer.number = 7;
  port::ClusterView& cluster = answer.cluster.emplace();
  cluster.self = PeerId(1);
  cluster.serving = PeerId(2);
  cluster.last = LogIndex(4);
  cluster.progress = {Term(3), LogIndex(5), {6, 7}};
  cluster.peers.push_back({.server = {PeerId(2), "tls://b:1", port::ServerRole::voter},
                           .stage = port::PeerStage::leaving,
                           .drained = true,
                           .has = LogIndex(0),
                           .lacks_bytes = 8,
                           .silent_for = Milliseconds(0),
                           .progress = port::PeerProgress{Term(9), LogIndex(10), {11, 12}},
                           .traits = port::PeerTraits{.is_new = true}});
  cluster.peers.push_back({.server = {PeerId(3), "tls://d:1", port::ServerRole::standby},
                           .has = {},
                           .silent_for = {},
                           .traits = port::PeerTraits{.lists_itself = true}});
  cluster.peers.push_back({.server = {PeerId(0), "tls://c:1", port::ServerRole::standby},
                           .stage = port::PeerStage::awaited,
                           .has = {},
                           .lacks_bytes = 0,
                           .silent_for = {}});
  const auto decoder = protocol_codec().make_decoder();
  const auto decoded = decoder->decode(joined(protocol_codec().encode(answer)));
  REQUIRE(decoded);
  const auto& read = std::get<port::Answer>(*decoded->message);
  CHECK(read.number == 7);
  CHECK(read.cluster == cluster);
}

TEST_CASE("random frames come back as they were, all through one decoder") {
  const auto decoder = protocol_codec().make_decoder();
  for (std::uint64_t seed = 1; seed < 500; ++seed) {
    const test::ProtocolSamples samples(seed);
    for (std::size_t i = 0; i < samples.all().size(); ++i) {
      INFO("seed " << seed << ", " << i);
      const auto frame = joined(protocol_codec().encode(samples.all()[i].message));
      const auto decoded = decoder->decode_from_peer(frame);
      REQUIRE(decoded);
      REQUIRE(test::same(*decoded->message, samples.all()[i].message));
    }
  }
}

TEST_CASE("a command's frame ends with the bytes of an entry that has it alone") {
  const auto sample = test::every_command(test::codec());
  std::vector<engine::Command> commands = sample.commands;
  const OwnedSend sent({5'000, 10, 2'000, 3'000, 20, 30});
  commands.push_back(std::get<engine::Command>(sent.call().body));
  const std::vector<engine::Transact::Part> parts = {{QueueId(1), {}, sent.items},
                                                     {QueueId(2), {}, sent.items}};
  commands.push_back({{}, engine::Transact{parts}});
  for (const auto& command : commands) {
    port::Call call;
    call.body = command;
    const auto frame = joined(protocol_codec().encode(call));
    const auto entry = test::codec().encode_entry({}, {&command, 1});
    REQUIRE(frame.size() > entry.size());
    CHECK(equal(frame.bytes().last(entry.size()), entry.bytes()));
  }
}

TEST_CASE("large payloads of a send are parts of its frame as they are, small ones are copied together") {
  const OwnedSend sent({10, 5'000, 20, 30, 2'000, 2'000, 40});
  const auto parts = protocol_codec().encode(sent.call());
  REQUIRE(parts.size() == 6);
  CHECK(parts[1].bytes().data() == sent.buffers[1].bytes().data());
  CHECK(parts[2].size() == sent.buffers[2].size() + sent.buffers[3].size());
  CHECK(parts[3].bytes().data() == sent.buffers[4].bytes().data());
  CHECK(parts[4].bytes().data() == sent.buffers[5].bytes().data());
  CHECK(parts[5].size() == sent.buffers[6].size());
  CHECK(sent.buffers[1].use_count() == 2);
}

TEST_CASE("payloads of a call are slices of its frame that outlive the decoder") {
  const OwnedSend sent({10, 5'000});
  auto decoder = protocol_codec().make_decoder();
  auto frame = joined(protocol_codec().encode(sent.call()));
  std::vector<SharedBytes> kept;
  const auto decoded = decoder->decode(frame);
  REQUIRE(decoded);
  for (const auto& item : send_in(*decoded->message).items) {
    CHECK(lies_in(item.payload, frame));
    REQUIRE(item.own != nullptr);
    CHECK(item.own->bytes().data() == item.payload.data());
    kept.push_back(*item.own);
  }
  REQUIRE(kept.size() == 2);
  decoder.reset();
  frame = {};
  for (std::size_t i = 0; i < kept.size(); ++i) {
    CHECK(equal(kept[i].bytes(), sent.buffers[i].bytes()));
    CHECK(test::codec().read_message(kept[i]).has_value());
  }
}

TEST_CASE("payloads of an answer are not copied on either side") {
  const OwnedSend sent({3'000, 2'000});
  port::Answer answer;
  for (const auto& buffer : sent.buffers) answer.reply.grants.emplace_back().payload.bytes = buffer;
  const auto parts = protocol_codec().encode(answer);
  REQUIRE(parts.size() == 3);
  CHECK(parts[1].bytes().data() == sent.buffers[0].bytes().data());
  CHECK(parts[2].bytes().data() == sent.buffers[1].bytes().data());
  const auto frame = joined(parts);
  const auto decoder = protocol_codec().make_decoder();
  const auto decoded = decoder->decode(frame);
  REQUIRE(decoded);
  for (const auto& grant : std::get<port::Answer>(*decoded->message).reply.grants) {
    CHECK(lies_in(grant.payload.bytes.bytes(), frame));
  }
}

TEST_CASE("an answer says whether its grants keep their turns") {
  const OwnedSend sent({10, 10});
  for (const bool keeps_turn : {false, true}) {
    port::Answer answer;
    for (const auto& buffer : sent.buffers) {
      engine::Grant& grant = answer.reply.grants.emplace_back();
      grant.payload.bytes = buffer;
      grant.keeps_turn = keeps_turn;
    }
    const auto decoder = protocol_codec().make_decoder();
    const auto decoded = decoder->decode(joined(protocol_codec().encode(answer)));
    REQUIRE(decoded);
    const auto& grants = std::get<port::Answer>(*decoded->message).reply.grants;
    CHECK(grants.at(0).keeps_turn == keeps_turn);
    CHECK(grants.at(1).keeps_turn == keeps_turn);
  }
}

TEST_CASE("a decoder holds the last frame until it lets go of it") {
  const OwnedSend sent({10});
  const auto decoder = protocol_codec().make_decoder();
  const auto first = joined(protocol_codec().encode(sent.call()));
  const auto second = joined(protocol_codec().encode(port::Ping{1}));
  REQUIRE(decoder->decode(first).has_value());
  CHECK(first.use_count() > 1);
  decoder->release();
  CHECK(first.use_count() == 1);
  REQUIRE(decoder->decode(first).has_value());
  REQUIRE(decoder->decode(second).has_value());
  CHECK(first.use_count() == 1);
  decoder->release();
  CHECK(second.use_count() == 1);
}

TEST_CASE("before a login only hello, login and ping are read, and only small ones") {
  const auto decoder = protocol_codec().make_decoder();
  const test::ProtocolSamples samples;
  for (const auto& [name, message] : samples.all()) {
    INFO(name);
    const bool early = std::holds_alternative<port::Hello>(message) ||
                       std::holds_alternative<port::Login>(message) ||
                       std::holds_alternative<port::Ping>(message);
    const auto decoded = decoder->decode_handshake(joined(protocol_codec().encode(message)));
    CHECK(decoded.has_value() == early);
    const bool calls =
        std::holds_alternative<port::Call>(message) || std::holds_alternative<port::CancelCall>(message);
    if (!early) CHECK(decoded.error() == (calls ? errc::auth_required : errc::frame_invalid));
  }
  port::Login login{port::LoginMethod::password, "user", std::string(port::handshake_size_max - 200, 'p')};
  CHECK(decoder->decode_handshake(joined(protocol_codec().encode(login))).has_value());
  login.proof += std::string(200, 'p');
  const auto large = joined(protocol_codec().encode(login));
  CHECK(decoder->decode_handshake(large).error() == errc::frame_invalid);
  CHECK(decoder->decode(large).has_value());
}

TEST_CASE("frames with unknown kinds, flags, sizes and numbers are frame_invalid") {
  const auto decoder = protocol_codec().make_decoder();
  const auto refused = [&](const SharedBytes& frame) {
    return !decoder->decode(frame) && decoder->decode(frame).error() == errc::frame_invalid;
  };
  const auto ping = joined(protocol_codec().encode(port::Ping{1}));
  REQUIRE(decoder->decode(ping).has_value());
  CHECK(refused(changed(ping, 0, 0)));
  CHECK(refused(changed(ping, 0, 14)));
  CHECK(refused(changed(ping, 1, 1)));
  CHECK(refused(changed(ping, 2, 1)));
  CHECK(refused(changed(ping, 4, 0)));
  CHECK(refused(changed(ping, 4, 3)));
  CHECK(refused(changed(ping, 7, 0x80)));
  CHECK(refused(ping.slice(ping.bytes().first(8))));
  CHECK(refused({}));
  CHECK(refused(joined({ping, SharedBytes::copy(as_bytes("12345678"))})));

  port::Call call;
  port::Ask ask;
  ask.question = static_cast<port::Question>(static_cast<int>(port::Question::bridges) + 1);
  call.body = ask;
  CHECK(refused(joined(protocol_codec().encode(call))));
  CHECK(refused(joined(protocol_codec().encode(port::Login{static_cast<port::LoginMethod>(4), "", ""}))));
  CHECK(refused(joined(protocol_codec().encode(port::Refusal{}))));
}

TEST_CASE("a call whose parts lie over each other, so that it grows on its way, is frame_invalid") {
  const auto decoder = protocol_codec().make_decoder();
  const auto is_refused_when_laid_over = [&](const port::Call& call, std::size_t large, std::size_t small) {
    const auto frame = joined(protocol_codec().encode(call));
    REQUIRE(decoder->decode(frame));
    const auto forged = decoder->decode(laid_over(frame, large, small));
    return !forged && forged.error().detail.contains("overlapping");
  };
  const OwnedSend sent({2 * 1024 * 1024, 10});
  CHECK(is_refused_when_laid_over(sent.call(), sent.buffers[0].size(), sent.buffers[1].size()));
  const std::string name(1'000, 'x');
  port::Call call;
  call.body =
      port::Ask{.question = port::Question::list_queues, .queue = {}, .name = name, .after = "y", .page = {}};
  CHECK(is_refused_when_laid_over(call, name.size() + 1, 2));
}

TEST_CASE("an error that only a newer version knows is carried as it is") {
  const auto decoder = protocol_codec().make_decoder();
  port::Answer answer;
  answer.error = {static_cast<errc>(200), "new"};
  answer.reply.items.emplace_back().code = static_cast<errc>(201);
  const auto decoded = decoder->decode(joined(protocol_codec().encode(answer)));
  REQUIRE(decoded);
  const auto& read = std::get<port::Answer>(*decoded->message);
  CHECK(read.error.code == static_cast<errc>(200));
  CHECK(read.error.happened() == Happened::unknown);
  CHECK(read.reply.items.at(0).code == static_cast<errc>(201));
}

TEST_CASE("a frame that holds several commands, or none, is frame_invalid") {
  const auto decoder = protocol_codec().make_decoder();
  const std::vector<engine::Command> commands(2);
  port::Call call;
  call.body = commands[0];
  const auto frame = joined(protocol_codec().encode(call));
  const std::size_t entry_size = test::codec().encode_entry({}, {commands.data(), 1}).size();
  const auto head = frame.slice(frame.bytes().first(frame.size() - entry_size));
  const auto with = [&](std::size_t count) {
    return joined({head, test::codec().encode_entry({}, {commands.data(), count})});
  };
  CHECK(decoder->decode(with(1)).has_value());
  CHECK(decoder->decode(with(0)).error() == errc::frame_invalid);
  CHECK(decoder->decode(with(2)).error() == errc::frame_invalid);
}

TEST_CASE("frames are written as they were always written, and can be read") {
  const test::ProtocolSamples samples;
  const auto decoder = protocol_codec().make_decoder();
  std::size_t files = 0;
  for (const auto& [name, message] : samples.all()) {
    if (name.empty()) continue;
    ++files;
    const std::string file = "protocol_1/" + name + ".hex";
    test::compare(file, test::hex(joined(protocol_codec().encode(message)).bytes(), 8));
    const auto decoded = decoder->decode_from_peer(test::from_hex(file));
    REQUIRE(decoded);
    CHECK(test::same(*decoded->message, message));
  }
  CHECK(files == 24);
}

TEST_CASE("the frames that 0.5.0 writes can be read") {
  const test::ProtocolSamples samples;
  const auto decoder = protocol_codec().make_decoder();
  for (const auto& [name, message] : samples.all()) {
    if (name.empty()) continue;
    INFO(name);
    const auto decoded =
        decoder->decode_from_peer(test::from_hex("protocol_1/last_release/" + name + ".hex"));
    REQUIRE(decoded);
    CHECK(test::same(*decoded->message, message));
  }
}

TEST_CASE("a peer of an older version does not say what its calendar shows, nor how far it is") {
  const auto decoder = protocol_codec().make_decoder();
  const auto decoded = decoder->decode_from_peer(test::from_hex("protocol_1/standing_without_clock.hex"));
  REQUIRE(decoded);
  const auto& said = std::get<port::PeerEnvelopes>(*decoded->message);
  REQUIRE(said.words.size() == 1);
  const auto& standing = std::get<port::StatusReport>(said.words[0].what);
  CHECK(standing.is_full);
  CHECK(standing.wall == WallTime());
  CHECK_FALSE(standing.view);
}

TEST_CASE("a report of an older version names no problem and no acknowledged entry") {
  const auto decoder = protocol_codec().make_decoder();
  const auto decoded = decoder->decode_from_peer(test::from_hex("protocol_1/standing_without_problem.hex"));
  REQUIRE(decoded);
  const auto& standing =
      std::get<port::StatusReport>(std::get<port::PeerEnvelopes>(*decoded->message).words.at(0).what);
  CHECK(standing.problem == port::PeerProblem::none);
  CHECK(standing.term == Term(0));
  CHECK(standing.acknowledged == LogIndex(0));
  CHECK(standing.view.value().peers.at(0).reachability == port::Reachability::unknown);
}

TEST_CASE("errors have the numbers that the protocol's page says") {
  std::ifstream page(test::source_dir() + "docs/contributing/wire_formats.md");
  std::string line;
  while (std::getline(page, line) && line != "## Errors") {
  }
  while (std::getline(page, line) && line != "```") {
  }
  unsigned last = 0;
  while (std::getline(page, line) && line != "```") {
    std::istringstream words(line);
    unsigned number = 0;
    for (std::string name; words >> number >> name; last = number) {
      CHECK(number == last + 1);
      CHECK(name == name_of(static_cast<errc>(number)));
    }
  }
  CHECK(last >= 44);
  CHECK(name_of(static_cast<errc>(last + 1)) == "unknown");
}

TEST_CASE("damaged frames are refused or read as something harmless") {
  const test::ProtocolSamples samples;
  const auto decoder = protocol_codec().make_decoder();
  std::mt19937_64 random(4);
  std::size_t refused = 0;
  std::size_t read = 0;
  for (const auto& sample : samples.all()) {
    const auto frame = joined(protocol_codec().encode(sample.message));
    for (int round = 0; round < 500; ++round) {
      const auto copy = SharedBytes::copy(frame.bytes());
      auto* const bytes = const_cast<std::byte*>(copy.bytes().data());
      for (std::size_t flips = 1 + random() % 4; flips > 0; --flips) {
        auto& byte = bytes[random() % copy.size()];
        byte = random() % 2 == 0 ? static_cast<std::byte>(random())
                                 : byte ^ static_cast<std::byte>(1U << (random() % 8));
      }
      ++(decoder->decode_from_peer(copy) ? read : refused);
      test::fuzz_protocol(copy.bytes());
      test::fuzz_peers(copy.bytes());
    }
  }
  CHECK(refused > 1'000);
  CHECK(read > 1'000);
}

TEST_CASE("frames cut anywhere are refused or read as something harmless") {
  const test::ProtocolSamples samples;
  for (const auto& sample : samples.all()) {
    const auto frame = joined(protocol_codec().encode(sample.message));
    for (std::size_t size = 0; size < frame.size(); ++size) {
      test::fuzz_protocol(frame.bytes().first(size));
      test::fuzz_peers(frame.bytes().first(size));
    }
  }
}
