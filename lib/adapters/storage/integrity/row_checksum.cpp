#include "adapters/storage/integrity/row_checksum.hpp"

#include <fmt/format.h>

#include "os/checksum/checksum.hpp"
#include "peerq/base/plant.hpp"

namespace peerq::storage {

std::uint32_t row_checksum(ShardId shard, engine::TableId table, Bytes key, Bytes row) noexcept {
  const std::uint64_t place = (std::uint64_t{shard.value} << 8) | static_cast<std::uint8_t>(table);
  return static_cast<std::uint32_t>(checksum(checksum(place, key), row));
}

void append_row_checksum(ShardId shard, engine::TableId table, Bytes key, std::string& value) {
  const std::uint32_t stored = row_checksum(shard, table, key, as_bytes(value));
  engine::RowWriter(value).field(stored);
}

std::optional<Bytes> verify_row(ShardId shard, engine::TableId table, Bytes key, Bytes value) noexcept {
  if (value.size() < row_checksum_size) return std::nullopt;
  const Bytes row = value.first(value.size() - row_checksum_size);
  std::uint32_t stored = 0;
  engine::RowReader(value.last(row_checksum_size)).field(stored);
  if (stored != row_checksum(shard, table, key, row) && !PEERQ_PLANTED(checksum_skipped)) return std::nullopt;
  return row;
}

void payload_key(MessageId id, std::string& out) {
  out.clear();
  engine::detail::BufferedWriter<true> writer(out);
  writer.field(id.incarnation);
  writer.field(id.sequence);
  writer.flush();
}

std::string table_text(ShardId shard, engine::TableId table) {
  return fmt::format("shard {}, table {}", shard.value, static_cast<int>(table));
}

Error corrupt_row(ShardId shard, engine::TableId table) {
  return {errc::corrupt, table_text(shard, table) + ": a row does not match its checksum or layout"};
}

Error newer_row(ShardId shard, engine::TableId table) {
  return {errc::version_mismatch,
          table_text(shard, table) + ": a row is intact, but has fields of a newer version; upgrade peerq"};
}

}  // namespace peerq::storage
