// The commands and frames of spread shards are decoded as they were encoded.

#include <catch2/catch_test_macros.hpp>
#include <cstddef>
#include <span>
#include <variant>
#include <vector>

#include "support/joined.hpp"
#include "unit/adapters/wire/protocol_samples.hpp"
#include "unit/adapters/wire/samples.hpp"

namespace peerq::test {

TEST_CASE("the placement of a new queue is decoded as it was encoded") {
  const std::vector<engine::ShardHolder> holders{{PeerId(1), true}, {PeerId(9), false}};
  engine::CreateQueue alone{.name = "orders", .options = {}, .holders = holders};
  alone.options.placement = QueuePlacement::spread;
  engine::CreateQueue beside{.name = "invoices", .options = {}, .any_home = true};
  beside.options.beside = "orders";
  const std::vector<engine::Command> commands{{{}, alone}, {{}, beside}};

  const auto decoder = codec().make_decoder();
  const auto entry = decoder->decode(codec().encode_entry({}, commands)).value();
  REQUIRE(entry.commands.size() == 2);
  const auto& first = std::get<engine::CreateQueue>(entry.commands[0].body);
  CHECK(first.name == "orders");
  CHECK(first.options == alone.options);
  REQUIRE(first.holders.size() == 2);
  for (std::size_t i = 0; i < holders.size(); ++i) {
    CHECK(first.holders[i].peer == holders[i].peer);
    CHECK(first.holders[i].is_reachable == holders[i].is_reachable);
  }
  const auto& second = std::get<engine::CreateQueue>(entry.commands[1].body);
  CHECK(second.options.beside == "orders");
  CHECK(second.any_home);
  CHECK(second.holders.empty());
}

TEST_CASE("a change of shards is decoded as it was encoded, and an unknown verb is corrupt") {
  engine::ChangeShards change{.verb = engine::ShardVerb::retire,
                              .shard = ShardId(7),
                              .version = 11,
                              .replica = ReplicaId(13),
                              .peer = PeerId(17),
                              .options = {.spread_by_default = true, .replicas = 5, .replicas_per_peer = 9}};
  const auto decoder = codec().make_decoder();
  const auto round_trip = [&] {
    const std::vector<engine::Command> commands{{{}, change}};
    return decoder->decode(codec().encode_entry({}, commands));
  };
  CHECK(std::get<engine::ChangeShards>(round_trip().value().commands[0].body) == change);

  change.verb = static_cast<engine::ShardVerb>(200);
  CHECK(round_trip().error() == errc::corrupt);
}

TEST_CASE("the steps of spreading a queue are decoded as they were encoded") {
  const std::vector<engine::ShardHolder> holders{{PeerId(3), false}};
  const engine::SpreadProgress progress{SpreadStage::draining, 5, 7, {{SessionId(11), 13}}};
  const engine::GroupRange range{"a", "d", {"b", "c"}};
  engine::Configure configure;
  configure.config.id = QueueId(17);
  configure.config.role = {2, {QueueId(), QueueId(19)}, engine::GroupHold::listed};
  const std::vector<engine::SendItem> items{{.payload = {}},
                                            {.payload = {}, .duplicate_of = {QueueId(23), Sequence{29}}}};
  const std::vector<engine::Command> commands{
      {{}, engine::SpreadQueue{"orders", QueueId(31), {6, true}, holders}},
      {{}, engine::AdvanceSpreading{QueueId(37), 3, progress}},
      {{}, engine::AwaitGroups{QueueId(41), range}},
      {{}, configure},
      {{}, engine::Send{QueueId(43), false, items}}};

  const auto decoder = codec().make_decoder();
  const auto entry = decoder->decode(codec().encode_entry({}, commands)).value();
  const auto& spread = std::get<engine::SpreadQueue>(entry.commands[0].body);
  CHECK((spread.name == "orders" && spread.queue == QueueId(31) && spread.holders[0].peer == PeerId(3)));
  CHECK((spread.options.shards == 6 && spread.options.deduplicate_by_group));
  const auto& advance = std::get<engine::AdvanceSpreading>(entry.commands[1].body);
  CHECK((advance.queue == QueueId(37) && advance.generation == 3 && advance.progress == progress));
  CHECK(std::get<engine::AwaitGroups>(entry.commands[2].body).range == range);
  CHECK(std::get<engine::Configure>(entry.commands[3].body).config == configure.config);
  const auto sent = std::get<engine::Send>(entry.commands[4].body).items;
  CHECK((sent[0].duplicate_of == MessageId{} && sent[1].duplicate_of == items[1].duplicate_of));
}

TEST_CASE("a message between replicas keeps its shard, its sender and its receiver") {
  port::StatusReport standing;
  standing.is_idle = true;
  port::PeerEnvelopes sent;
  sent.words.push_back({ShardId(6), standing, ReplicaId(21), ReplicaId(22)});

  const auto decoder = protocol_codec().make_decoder();
  const auto frame = decoder->decode_from_peer(joined(protocol_codec().encode(sent))).value();
  const auto& words = std::get<port::PeerEnvelopes>(*frame.message).words;
  REQUIRE(words.size() == 1);
  CHECK(words[0].shard == ShardId(6));
  CHECK(words[0].sender == ReplicaId(21));
  CHECK(words[0].receiver == ReplicaId(22));
  CHECK(std::get<port::StatusReport>(words[0].what).is_idle);
}

TEST_CASE("a step of a backup and its answer are decoded as they were encoded") {
  port::Call call;
  call.body = port::Ask{.question = port::Question::backup,
                        .backup = {port::BackupStep::read, ShardId(5), 7, port::StoreFile::journal, 9}};
  const auto decoder = protocol_codec().make_decoder();
  const auto decode = [&](const port::ProtocolMessage& message) {
    return decoder->decode(joined(protocol_codec().encode(message)));
  };
  const port::BackupAsk ask =
      std::get<port::Ask>(std::get<port::Call>(*decode(call).value().message).body).backup;
  CHECK(ask.step == port::BackupStep::read);
  CHECK(ask.shard == ShardId(5));
  CHECK(ask.ticket == 7);
  CHECK(ask.file == port::StoreFile::journal);
  CHECK(ask.offset == 9);
  std::get<port::Ask>(call.body).backup.file = static_cast<port::StoreFile>(3);
  CHECK(decode(call).error() == errc::frame_invalid);

  port::Answer sent;
  sent.backup = {
      11, {ShardId(4), ShardId(6)}, {5, PeerId(2), {1, 2, 3}}, SharedBytes::copy(as_bytes("block"))};
  const port::BackupAnswer answer = std::get<port::Answer>(*decode(sent).value().message).backup.value();
  CHECK(answer.paused_at_ns == 11);
  CHECK(answer.shards == sent.backup->shards);
  CHECK(answer.files.format == 5);
  CHECK(answer.files.peer == PeerId(2));
  CHECK(answer.files.bytes == sent.backup->files.bytes);
  CHECK(as_text(answer.block.bytes()) == "block");
}

TEST_CASE("the status of the shards is decoded as it was encoded") {
  const port::ReplicaView replica{.place = {.id = ReplicaId(3),
                                            .peer = PeerId(4),
                                            .stage = engine::ReplicaStage::leaving,
                                            .is_lost = true},
                                  .votes = true,
                                  .lacks_bytes = 5,
                                  .reachability = port::Reachability::unreachable};
  const port::ShardView shard{.id = ShardId(6),
                              .version = 7,
                              .preferred_leader = PeerId(8),
                              .queues = 9,
                              .replicas = {replica, {}},
                              .leader = PeerId(10),
                              .is_reconciled = true,
                              .is_idle = true,
                              .has_transfers = true,
                              .bytes = 11,
                              .operations_per_second = 12};
  port::Answer answer;
  answer.cluster.emplace().self = PeerId(1);
  answer.shards = {.options = {.spread_by_default = true, .replicas = 5, .replicas_per_peer = 2},
                   .shards = {shard, {.id = ShardId(13)}}};

  const auto decoder = protocol_codec().make_decoder();
  const auto frame = decoder->decode(joined(protocol_codec().encode(answer))).value();
  const auto& read = std::get<port::Answer>(*frame.message);
  CHECK(read.cluster == answer.cluster);
  CHECK(read.shards == answer.shards);
}

}  // namespace peerq::test
