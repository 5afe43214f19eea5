#include "harness/storage/made_state.hpp"

#include "adapters/storage/integrity/row_checksum.hpp"

namespace peerq::test {

Result<SharedBytes> MadeState::next() {
  if (header_.last) return SharedBytes();
  storage::ChunkWriter chunk(options_.chunk_bytes);
  while (made_ < options_.messages && !chunk.full()) add_message(chunk);
  header_.last = made_ == options_.messages;
  if (header_.last) add_shard(chunk);
  SharedBytes bytes = chunk.finish(header_);
  ++header_.number;
  return bytes;
}

void MadeState::add_message(storage::ChunkWriter& chunk) {
  const engine::MessageKey key{QueueId(1), Sequence{++made_}};
  engine::MessageRow row;
  row.counted_bytes = static_cast<std::uint32_t>(options_.payload_bytes);
  key_.clear();
  row_.clear();
  engine::encode_key<engine::MessageRow>(key, key_);
  engine::encode_row<engine::MessageRow>(row, row_);
  chunk.add(engine::MessageRow::table, key_, row_);
  storage::payload_key(row.id(key), key_);
  row_.assign(options_.payload_bytes, static_cast<char>('a' + (made_ + header_.applied.value) % 26));
  chunk.add(engine::TableId::payloads, key_, row_);
}

void MadeState::add_shard(storage::ChunkWriter& chunk) {
  engine::ShardRow now;
  now.applied = options_.applied;
  now.applied_term = Term(1);
  now.configuration_index = LogIndex(1);
  now.configuration = "configuration";
  row_.clear();
  engine::encode_row<engine::ShardRow>(now, row_);
  chunk.add(engine::ShardRow::table, "", row_);
}

}  // namespace peerq::test
