#pragma once
// The clock records of a simulated machine.
#include "peerq/base/header_begin.ipp"

#include <map>
#include <optional>

#include "peerq/port/clock_records.hpp"

namespace peerq::testkit {

/// **Thread** the simulation's thread only.
class SimClockRecords final : public port::ClockRecords {
 public:
  port::Boot boot() const noexcept override { return boot_; }
  std::optional<port::ClockRecord> read(ShardId shard) const override {
    const auto found = records_.find(shard);
    return found == records_.end() ? std::nullopt : std::optional(found->second);
  }
  Result<void> write(ShardId shard, const port::ClockRecord& record) override {
    records_[shard] = record;
    return {};
  }

  /// The machine starts again at `now`.
  void reboot(SteadyTime now) noexcept { boot_ = {boot_.machine, boot_.id + 1, now}; }
  /// The directory is moved to another machine, which has run since `began`.
  void move(SteadyTime began) noexcept { boot_ = {boot_.machine + 1, boot_.id + 1, began}; }
  /// Loses all records, as the restore of a backup does.
  void clear() noexcept { records_.clear(); }

 private:
  port::Boot boot_{.machine = 1, .id = 1, .began = {}};
  std::map<ShardId, port::ClockRecord> records_;
};

}  // namespace peerq::testkit

#include "peerq/base/header_end.ipp"
