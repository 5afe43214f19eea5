#include "storage/runs/run_sink.hpp"

#include "storage/integrity/row_checksum.hpp"

namespace peerq::storage {

Result<void> RunSink::put(engine::TableId table, Bytes key, Bytes value, bool exists_below) {
  if (!is_in_runs(table) || (exists_below && is_in_tree(table, key))) {
    return target_->put(table, key, value, exists_below);
  }
  add(table, {as_text(key), as_text(value.first(value.size() - row_checksum_size))});
  return {};
}

Result<void> RunSink::erase(engine::TableId table, Bytes key) {
  if (!is_in_runs(table) || is_in_tree(table, key)) return target_->erase(table, key);
  add(table, {as_text(key), std::nullopt});
  return {};
}

Result<void> RunSink::finish() {
  end_run();
  return changes_.write_to(*target_);
}

bool RunSink::is_in_tree(engine::TableId table, Bytes key) const {
  return stored_.snapshot->get(stored_.shard, table, key).has_value();
}

void RunSink::add(engine::TableId table, const RunEntry& entry) {
  if (table != stored_.table) {
    end_run();
    stored_.table = table;
    manifest_ = stored_.manifest();
    builder_.emplace(table, manifest_.runs.emplace_back(RunInfo{.id = manifest_.next_id++}), changes_);
  }
  builder_->add(entry);
  bytes_ += entry.size();
}

void RunSink::end_run() {
  if (!builder_) return;
  builder_->end_segment();
  changes_.put_manifest(stored_.table, manifest_, manifest_.runs.back().id > 1);
  builder_.reset();
}

}  // namespace peerq::storage
