#pragma once
// The stored form of rows and keys: the engine's encoding, with a four-byte checksum after each row. The
// checksum also covers the shard, table and key, so a misplaced row is detected like a modified one.
//
//   key       the fields of `Row::Key::layout`; a text comes last, without its length
//   value     the fields of `Row::layout`, in which a text follows its length (4), and then the checksum (4)
//   checksum  the low 32 bits of X(X(shard << 8 | table, key), fields), where X(seed, bytes) is XXH3-64

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>

#include "os/testkit_api.hpp"
#include "peerq/base/bytes.hpp"
#include "peerq/base/errc.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/engine/rows/layout.hpp"
#include "peerq/engine/rows/rows.hpp"

namespace peerq::storage {

inline constexpr std::size_t row_checksum_size = 4;

/// The checksum of an encoded row together with its shard, table and key.
std::uint32_t row_checksum(ShardId shard, engine::TableId table, Bytes key, Bytes row) noexcept;

/// Appends the checksum to `value`, which holds the encoded row.
void append_row_checksum(ShardId shard, engine::TableId table, Bytes key, std::string& value);

/// Returns the encoded row within a stored value; none if the checksum does not match.
std::optional<Bytes> verify_row(ShardId shard, engine::TableId table, Bytes key, Bytes value) noexcept;

/// The stored key of a table with one row: LMDB has no empty keys.
inline constexpr std::string_view single_row_key{"\0", 1};

/// Replaces `out` with the stored form of `key`.
template <class Row>
void disk_key(const typename Row::Key& key, std::string& out) {
  out.clear();
  engine::encode_key<Row>(key, out);
  if (out.empty()) out.append(single_row_key);
}

template <class Row>
[[nodiscard]] bool read_disk_key(Bytes in, typename Row::Key& key) {
  if constexpr (std::is_same_v<typename Row::Key, engine::SingleKey>) {
    return as_text(in) == single_row_key;
  } else {
    return engine::decode_key<Row>(in, key);
  }
}

/// The key of a payload: (incarnation, sequence), 16 bytes, big-endian.
PEERQ_TESTKIT_API void payload_key(MessageId id, std::string& out);

/// Names a table in error messages, for example `shard 1, table 5`.
std::string table_text(ShardId shard, engine::TableId table);

/// The error for a stored row that does not match its checksum or layout.
Error corrupt_row(ShardId shard, engine::TableId table);

/// The error for an engine's row that matches its checksum, but that this version cannot decode. It is as it
/// was written, so it is not corrupt, and nothing may repair or drop it.
Error newer_row(ShardId shard, engine::TableId table);

}  // namespace peerq::storage
