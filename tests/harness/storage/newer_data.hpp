#pragma once
// Writes what a later release could leave in a data directory: entries of a newer version, and rows with
// more fields.

#include <cstdint>
#include <memory>
#include <span>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include "adapters/replication/configuration.hpp"
#include "adapters/security/system_entropy.hpp"
#include "adapters/storage/integrity/row_checksum.hpp"
#include "adapters/storage/open_store.hpp"
#include "adapters/storage/snapshot/snapshot_chunk.hpp"
#include "adapters/storage/snapshot/snapshot_stream.hpp"
#include "adapters/storage/state/write_checkpoint.hpp"
#include "adapters/wire/codec.hpp"
#include "harness/storage/state_file.hpp"

namespace peerq::test {

inline Result<std::unique_ptr<port::Store>> open_store_with_formats(
    const std::string& directory, std::shared_ptr<storage::FormatShare> formats, bool is_replica = false) {
  static storage::SystemFileSystem file_system;
  static Observer silent;
  const port::StoreOptions options{
      .directory = directory,
      .memory_budget = limits::memory_budget_min,
      .initial_configuration = replication::encode_configuration({{PeerId(1), "local"}}),
      .has_only_data = is_replica};
  return storage::open_store(options, file_system, *security::make_system_entropy(), silent, nullptr, nullptr,
                             {}, nullptr, storage::Sharing::none, {}, std::move(formats));
}

/// Opens a store as a release whose newest entry version is `newest`.
inline Result<std::unique_ptr<port::Store>> open_store_of_version(const std::string& directory,
                                                                  std::uint16_t newest) {
  return open_store_with_formats(
      directory, std::make_shared<storage::FormatShare>(storage::format_for_entry_version(newest)));
}

/// Appends a tick of this version to the log of the data shard.
inline Result<void> commit_entry_of_version(port::Store& store, std::uint16_t version) {
  const engine::Command tick{{}, engine::Tick{}};
  engine::EntryHeader header;
  header.version = version;
  const port::ShardLogState log = store.log().state(data_shard).value();
  std::vector<port::LogWrite> writes(1);
  writes[0].shard = data_shard;
  writes[0].records.push_back({next(log.last), log.last_term, port::EntryType::command,
                               wire::make_codec()->encode_entry(header, std::span(&tick, 1))});
  return store.log().commit(writes);
}

/// Replaces one stored row by itself and eight more bytes, with a valid checksum.
class LongerRow final : public storage::RowSource {
 public:
  LongerRow(ShardId shard, const storage::ChunkRow& row)
      : table_(row.table),
        key_(row.key.empty() ? std::string(storage::single_row_key) : row.key),
        value_(row.row + std::string(8, '\0')) {
    storage::append_row_checksum(shard, table_, as_bytes(key_), value_);
  }

  Result<void> write_to(storage::RowSink& sink) const override {
    return sink.put(table_, as_bytes(key_), as_bytes(value_), true);
  }
  std::uint64_t write_size() const override { return 64 * 1024; }

 private:
  engine::TableId table_;
  std::string key_;
  std::string value_;
};

/// Adds fields to the first row of a table. The store must be closed, and must not have installed a snapshot.
inline void add_fields_to_row(const std::string& directory, ShardId shard, engine::TableId table) {
  StateFile state(directory + "/state");
  state.open().value();
  const SharedBytes chunk =
      storage::make_snapshot_stream(shard, state.store().pin().value(), std::size_t{1} << 30)->next().value();
  storage::ChunkReader rows = storage::ChunkReader::open(chunk.bytes()).value();
  while (const auto row = rows.next().value()) {
    if (row->table != table) continue;
    storage::write_checkpoint(state.store(), shard, LongerRow(shard, *row), false).value();
    return;
  }
  throw std::runtime_error(storage::table_text(shard, table) + " has no row");
}

}  // namespace peerq::test
