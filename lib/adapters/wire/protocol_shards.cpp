// The status of the spread shards and of the parts of queues, in an answer.

#include "adapters/wire/entry_columns.hpp"
#include "adapters/wire/protocol_answer.hpp"
#include "adapters/wire/protocol_reading.hpp"
#include "adapters/wire/queue_options.hpp"
#include "adapters/wire/segment.hpp"

namespace peerq::wire {

namespace {

void write_replica(schema::Shards::Replica::Builder to, const port::ReplicaView& replica) {
  to.setId(replica.place.id.value);
  to.setPeer(replica.place.peer.value);
  to.setStage(static_cast<std::uint8_t>(replica.place.stage));
  to.setLost(replica.place.is_lost);
  to.setVotes(replica.votes);
  to.setLacksBytes(replica.lacks_bytes);
  to.setReachability(static_cast<std::uint8_t>(replica.reachability));
  to.setProblem(static_cast<std::uint8_t>(replica.problem));
}

port::ReplicaView read_replica(schema::Shards::Replica::Reader from) {
  return {.place = {.id = ReplicaId(from.getId()),
                    .peer = PeerId(from.getPeer()),
                    .stage = enumerator(from.getStage(), engine::ReplicaStage::leaving, "an unknown stage"),
                    .is_lost = from.getLost()},
          .votes = from.getVotes(),
          .lacks_bytes = from.getLacksBytes(),
          .reachability =
              enumerator(from.getReachability(), port::Reachability::unreachable, "an unknown reachability"),
          .problem = read_problem(from.getProblem())};
}

void write_shard(schema::Shards::Shard::Builder to, const port::ShardView& shard) {
  to.setId(shard.id.value);
  to.setVersion(shard.version);
  to.setPreferredLeader(shard.preferred_leader.value);
  to.setQueues(shard.queues);
  to.setLeader(shard.leader.value);
  to.setReconciled(shard.is_reconciled);
  to.setIdle(shard.is_idle);
  to.setTransfers(shard.has_transfers);
  to.setBytes(shard.bytes);
  to.setOperationsPerSecond(shard.operations_per_second);
  auto replicas = to.initReplicas(list_size(shard.replicas));
  for (unsigned i = 0; i < replicas.size(); ++i) write_replica(replicas[i], shard.replicas[i]);
}

port::ShardView read_shard(schema::Shards::Shard::Reader from) {
  port::ShardView shard{.id = ShardId(from.getId()),
                        .version = from.getVersion(),
                        .preferred_leader = PeerId(from.getPreferredLeader()),
                        .queues = from.getQueues(),
                        .leader = PeerId(from.getLeader()),
                        .is_reconciled = from.getReconciled(),
                        .is_idle = from.getIdle(),
                        .has_transfers = from.getTransfers(),
                        .bytes = from.getBytes(),
                        .operations_per_second = from.getOperationsPerSecond()};
  require(from.getReplicas().size() <= limits::peers_max, "too many replicas");
  for (const auto replica : from.getReplicas()) shard.replicas.push_back(read_replica(replica));
  return shard;
}

}  // namespace

void write_shards(schema::Shards::Builder to, const port::ShardsView& view) {
  write_shard_options(to.initOptions(), view.options);
  auto shards = to.initShards(list_size(view.shards));
  for (unsigned i = 0; i < shards.size(); ++i) write_shard(shards[i], view.shards[i]);
}

port::ShardsView read_shards(schema::Shards::Reader from) {
  port::ShardsView view{.options = read_shard_options(from.getOptions())};
  require(from.getShards().size() <= limits::shards_max, "too many shards");
  for (const auto shard : from.getShards()) view.shards.push_back(read_shard(shard));
  return view;
}

void write_parts_fields(schema::Answer::Builder to, const port::Answer& answer) {
  to.setShardDown(answer.is_shard_down);
  to.setPartsToAvoid(answer.parts_to_avoid);
  const auto& missing = answer.missing_shards;
  if (!missing.empty()) to.setMissingShards(kj::arrayPtr(missing.data(), missing.size()));
  if (answer.handover) to.setHandover(to_data(as_bytes(row_bytes(*answer.handover))));
  if (answer.spreading.empty()) return;
  auto list = to.initSpreading(list_size(answer.spreading));
  for (unsigned i = 0; i < list.size(); ++i) {
    const SpreadStatus& status = answer.spreading[i];
    list[i].setQueue(to_text(status.queue));
    list[i].setStage(static_cast<std::uint8_t>(status.stage));
    list[i].setShards(status.shards);
    list[i].setMessagesLeft(status.messages_left);
    list[i].setGroupsLeft(status.groups_left);
  }
}

void read_parts_fields(schema::Answer::Reader from, std::size_t words, port::Answer& answer) {
  answer.is_shard_down = from.getShardDown();
  answer.parts_to_avoid = from.getPartsToAvoid();
  const auto missing = from.getMissingShards();
  require(missing.size() <= limits::partitions_max, "too many missing shards");
  for (const std::uint32_t shard : missing) answer.missing_shards.push_back(shard);
  if (from.hasHandover())
    require(engine::decode_row(from_data(from.getHandover()), answer.handover.emplace()),
            "an invalid handover");
  require(fits<schema::Answer::Spreading>(from.getSpreading().size(), words), "more queues than fit");
  for (const auto status : from.getSpreading()) {
    require(status.getQueue().size() <= limits::queue_name_size_max, "a queue's name is too long");
    answer.spreading.push_back({std::string(from_text(status.getQueue())),
                                enumerator(status.getStage(), SpreadStage::complete, "an unknown stage"),
                                status.getShards(), status.getMessagesLeft(), status.getGroupsLeft()});
  }
}

}  // namespace peerq::wire
