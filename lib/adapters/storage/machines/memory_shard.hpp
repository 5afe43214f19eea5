#pragma once
// What a state machine runs on if its shard is not stored.

#include <cstddef>
#include <memory>

#include "adapters/storage/snapshot/snapshot_stream.hpp"
#include "adapters/storage/tables/memory_tables.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/time.hpp"
#include "peerq/engine/commands/query.hpp"

namespace peerq::storage {

/// The state of an in-memory shard. It has the interface of ShardDelta, but never writes a checkpoint.
/// **Thread** the shard's strand.
class MemoryShard {
 public:
  using Tables = MemoryTables;

  Tables& tables() noexcept { return *tables_; }
  LogIndex applied() const noexcept { return applied_; }
  Stamps stamps() const noexcept { return stamps_; }
  /// Always empty: the shard has no replicas to compare with.
  StateDigest digest() const noexcept { return {}; }

  void begin_entry(Bytes entry) noexcept { tables_->begin_entry(entry.size()); }
  void applied(LogIndex index, Term, Stamps stamps, std::size_t) noexcept {
    applied_ = index;
    stamps_ = stamps;
  }
  void passed(LogIndex index, Term, bool, Bytes) noexcept { applied_ = index; }

  std::unique_ptr<port::StateStream> stream(std::size_t) const {
    return make_failed_stream(errc::not_supported);
  }
  bool checkpoint_due() const noexcept { return false; }
  bool over_budget() const noexcept { return false; }
  bool nearly_over_budget(std::size_t /*incoming*/) const noexcept { return false; }
  bool small_checkpoint_due() const noexcept { return false; }
  std::size_t take_peak_bytes() noexcept { return tables_->take_peak_bytes(); }
  void stop() noexcept {}
  bool freeze(LogIndex) noexcept { return false; }
  void thaw() noexcept {}
  Result<void> write() { return Error(errc::not_supported); }
  Result<engine::Checkpoint> finish() { return Error(errc::not_supported); }

 private:
  std::unique_ptr<MemoryTables> tables_ = std::make_unique<MemoryTables>();
  LogIndex applied_;
  Stamps stamps_;
};

}  // namespace peerq::storage
