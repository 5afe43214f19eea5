#include "adapters/storage/state/erased_rows.hpp"

#include "adapters/storage/state/verified_row.hpp"

namespace peerq::storage {

namespace {

/// Payloads need no check, because they are read only for messages that exist.
bool is_erased_message(Snapshot& snapshot, ShardId shard, engine::TableId table, Bytes key) {
  if (table != engine::TableId::messages || snapshot.empty(shard, erased_table)) return false;
  if (key.size() != ErasedSpan::key_size) return false;  // corrupt, which the caller reports
  return read_erased_span(snapshot, shard, ErasedSpan::key_of(table, key))
      .has(std::to_integer<std::uint8_t>(key.back()));
}

}  // namespace

std::string ErasedSpan::key_of(engine::TableId table, Bytes key) {
  return std::string(1, static_cast<char>(table)).append(as_text(key.first(key_size - 1)));
}

ErasedSpan read_erased_span(Snapshot& snapshot, ShardId shard, const std::string& span_key) {
  ErasedSpan span;
  const auto bytes = read_verified_row(snapshot, shard, erased_table, as_bytes(span_key));
  if (bytes && (!engine::decode_row(*bytes, span) || span.empty())) {
    throw engine::TablesFailure{corrupt_row(shard, erased_table)};
  }
  return span;
}

std::optional<Bytes> read_live_row(Snapshot& snapshot, ShardId shard, engine::TableId table, Bytes key) {
  if (is_erased_message(snapshot, shard, table, key)) return std::nullopt;
  return read_verified_row(snapshot, shard, table, key);
}

std::optional<Bytes> next_live_key(Snapshot& snapshot, ShardId shard, engine::TableId table, Bytes from,
                                   bool after) {
  auto key = snapshot.next(shard, table, from, after);
  while (key && is_erased_message(snapshot, shard, table, *key))
    key = snapshot.next(shard, table, *key, true);
  return key;
}

}  // namespace peerq::storage
