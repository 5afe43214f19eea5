#pragma once
// What a node remembers of the machine's clocks from one run to the next (S2, S64).
// Implementations: the directory's CLOCK file (lib/adapters/storage) and the test kit's simulated machine.
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <optional>

#include "peerq/base/ids.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/time.hpp"

namespace peerq::port {

/// One boot of one machine. An id is 0 if the system does not tell it.
struct Boot {
  std::uint64_t machine = 0;
  std::uint64_t id = 0;
  /// What `Clock::steady` read when the machine started. It is not 0 in a time namespace.
  SteadyTime began;
};

/// A shard's times and the machine's clocks at one moment.
struct ClockRecord {
  std::uint64_t machine = 0;
  std::uint64_t boot = 0;
  Microseconds uptime{0};
  /// The shard's lease time, and the latest wall time that it considered plausible.
  Stamps stamps;
  /// The reading of the wall clock, trusted or not.
  WallTime clock;
  /// The Raft term in which this peer led the shard; 0 if the shard is not replicated.
  Term term;

  friend bool operator==(const ClockRecord&, const ClockRecord&) = default;
};

/// One record for each shard. Records survive the process, but a power failure may lose any of them.
/// **Thread** any. No method waits for a sync.
class ClockRecords {
 public:
  virtual ~ClockRecords() = default;
  /// The boot in which this process runs.
  virtual Boot boot() const noexcept = 0;
  /// None if the record is missing or corrupt.
  virtual std::optional<ClockRecord> read(ShardId shard) const = 0;
  /// Call it only while the node's store is open. **Errors** storage_full, limit_exceeded,
  /// data_dir_unsupported.
  virtual Result<void> write(ShardId shard, const ClockRecord& record) = 0;
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
