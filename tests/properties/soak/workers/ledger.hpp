#pragma once
// What the processes of one setting tell each other, in shared memory.

#include <sys/types.h>

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>

namespace peerq::workers {

inline constexpr std::size_t stages_max = 3;
/// A killed worker's jobs wait for their leases to end, so several lanes of each workload take turns.
inline constexpr std::size_t pipeline_lanes = 2;
inline constexpr std::size_t fifo_lanes = 5;
/// A closed window holds the lease of the running job, and one that was received with the last delete.
inline constexpr std::uint64_t closed_window_leases_max = 2;

using Count = std::atomic<std::uint64_t>;

/// The kills of one stage, in all lanes.
struct Kills {
  Count count;
  /// The leases that they left behind.
  Count leases;
  /// Those that left more leases than a closed window has.
  Count in_open_window;
};

/// What has happened in the current phase of a setting.
struct Phase {
  std::array<Kills, stages_max> pipeline;
  Kills fifo;
  /// Kills of a worker whose finished jobs waited for room in the `block` queue.
  Count held_back;
  /// FIFO workers that wait for `pause_until_us`, and those of them that opened their window afterwards.
  Count paused;
  Count opened_after_pause;
  std::atomic<bool> is_over;
};

struct LaneLedger {
  std::atomic<std::uint32_t> sent;
  std::atomic<std::uint32_t> rounds;
  /// When each stage's worker last started a job or its consumer; 0 before that.
  std::array<std::atomic<std::int64_t>, stages_max> active_at_us;
  /// What each stage's last kill left behind, and the room in the `block` queue when its sender died.
  std::array<Count, stages_max> leases;
  Count room;
  /// The jobs in the last queue after the last kill.
  Count finished;
};

/// What the checks at the end have counted for one workload.
struct Audit {
  Count jobs;
  Count repeats;
  Count failures;
  /// The jobs that reached the last queue before the last kill, and the sum of the sizes of their commits.
  Count committed;
  Count commit_sizes;
};

struct Ledger {
  Phase phase;
  std::array<LaneLedger, pipeline_lanes + fifo_lanes> lanes;
  /// A leader that the next worker kills in the middle of its work; 0 if there is none.
  std::atomic<pid_t> doomed_leader;
  /// During a failover, a worker may be idle although it has jobs and room.
  std::atomic<bool> lacks_leader;
  /// Each FIFO worker waits in its first job until then.
  std::atomic<std::int64_t> pause_until_us;
  Audit pipeline;
  Audit fifo;
  Count lost;
  Count violations;
};

}  // namespace peerq::workers
