#include "adapters/storage/runs/run_builder.hpp"

#include <utility>

#include "adapters/storage/integrity/row_checksum.hpp"
#include "adapters/storage/runs/run_filter.hpp"

namespace peerq::storage {

namespace {

/// The limit for a block's entries plus its last key. With the rest of its key, its checksum and LMDB's
/// header, four blocks fill a page of 4 KiB.
constexpr std::size_t run_block_bytes = 990;
/// What a transaction writes besides the changed rows: branch pages, bucket checksums and the free list.
constexpr std::uint64_t run_commit_bytes = 64 * 1024;

}  // namespace

void RunChanges::insert(const RunPartKey& key, std::string value) {
  put(key.encode(), std::move(value), false);
}

void RunChanges::erase(const RunPartKey& key) { changes_[key.encode()] = {}; }

void RunChanges::put_manifest(engine::TableId table, const RunManifest& manifest, bool replaces) {
  put(manifest_key(table), manifest.encode(), replaces);
}

void RunChanges::put(std::string key, std::string value, bool replaces) {
  append_row_checksum(shard_, runs_table, as_bytes(key), value);
  bytes_ += key.size() + value.size();
  changes_[std::move(key)] = {std::move(value), replaces};
}

Result<void> RunChanges::write_to(RowSink& sink) const {
  for (const auto& [key, change] : changes_) {
    auto done = change.value ? sink.put(runs_table, as_bytes(key), as_bytes(*change.value), change.replaces)
                             : sink.erase(runs_table, as_bytes(key));
    if (!done) return done;
  }
  return {};
}

std::uint64_t RunChanges::write_size() const { return bytes_ + bytes_ / 8 + run_commit_bytes; }

void RunBuilder::add(const RunEntry& entry) {
  if (hashes_.size() == RunFilter::keys_max) end_segment();
  if (!block_.empty() && block_.size() + entry.size() + entry.key.size() > run_block_bytes) end_block();
  if (block_.empty()) block_.reserve(run_block_bytes);
  last_key_offset_ = block_.size() + RunEntry::header_size;
  last_key_size_ = entry.key.size();
  entry.append_to(block_);
  hashes_.push_back(RunFilter::hash(entry.key));
  ++(entry.row ? run_->rows : run_->tombstones);
  run_->bytes += entry.size();
}

void RunBuilder::end_block() {
  const std::string last = block_.substr(last_key_offset_, last_key_size_);
  changes_->insert({RunPart::block, table_, run_->id, run_->segments, last}, std::exchange(block_, {}));
}

void RunBuilder::end_segment() {
  if (hashes_.empty()) return;
  const std::string_view last = std::string_view(block_).substr(last_key_offset_, last_key_size_);
  changes_->insert({RunPart::filter, table_, run_->id, run_->segments, last},
                   RunFilter::build(run_->id, run_->segments, hashes_));
  end_block();
  hashes_.clear();
  ++run_->segments;
}

}  // namespace peerq::storage
