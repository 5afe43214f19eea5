// The steps of a backup, and their answers.

#include "adapters/wire/protocol_answer.hpp"
#include "adapters/wire/protocol_reading.hpp"
#include "adapters/wire/segment.hpp"

namespace peerq::wire {

void write_backup(schema::Ask::Builder to, const port::BackupAsk& ask) {
  to.setStep(static_cast<std::uint8_t>(ask.step));
  to.setShard(ask.shard.value);
  to.setTicket(ask.ticket);
  to.setFile(static_cast<std::uint8_t>(ask.file));
  to.setOffset(ask.offset);
}

port::BackupAsk read_backup(schema::Ask::Reader from) {
  return {.step = enumerator(from.getStep(), port::BackupStep::end, "an unknown step"),
          .shard = ShardId(from.getShard()),
          .ticket = from.getTicket(),
          .file = enumerator(from.getFile(), port::StoreFile::journal, "an unknown file"),
          .offset = from.getOffset()};
}

void write_backup(schema::Backup::Builder to, const port::BackupAnswer& answer) {
  to.setPausedAtNs(answer.paused_at_ns);
  to.setFormat(answer.files.format);
  to.setPeer(answer.files.peer.value);
  to.setLogBytes(answer.files.size(port::StoreFile::log));
  to.setStateBytes(answer.files.size(port::StoreFile::state));
  to.setJournalBytes(answer.files.size(port::StoreFile::journal));
  auto shards = to.initShards(list_size(answer.shards));
  for (unsigned i = 0; i < shards.size(); ++i) shards.set(i, answer.shards[i].value);
  if (!answer.block.empty()) to.setBlock(to_data(answer.block.bytes()));
}

port::BackupAnswer read_backup(schema::Backup::Reader from) {
  port::BackupAnswer answer{
      .paused_at_ns = from.getPausedAtNs(),
      .files = {.format = from.getFormat(),
                .peer = PeerId(from.getPeer()),
                .bytes = {from.getLogBytes(), from.getStateBytes(), from.getJournalBytes()}}};
  require(from.getShards().size() <= limits::shards_max, "too many shards");
  for (const std::uint32_t shard : from.getShards()) answer.shards.emplace_back(shard);
  if (from.hasBlock()) answer.block = SharedBytes::copy(from_data(from.getBlock()));
  return answer;
}

}  // namespace peerq::wire
