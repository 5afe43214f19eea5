#pragma once
// The texts that describe a peer's problems, both in log messages and in the cluster status.

#include <string_view>

#include "peerq/port/membership.hpp"

namespace peerq::node {

/// Returns the cause of the problem and its remedy, worded to follow a name such as "peer 7 ".
constexpr std::string_view explain(port::PeerProblem problem) noexcept {
  switch (problem) {
    case port::PeerProblem::none: break;
    case port::PeerProblem::disk_full:
      return "has a full disk; free space there or raise max_disk_bytes (--max-disk), and it catches up by "
             "itself";
    case port::PeerProblem::disk_stalled:
      return "has a disk that does not complete writes; check the disk. The peer catches up when it responds";
    case port::PeerProblem::old_copy:
      return "has lost entries that it acknowledged, as when it is started from an old copy of its "
             "directory; it rebuilds itself from a snapshot, which needs a majority without it";
    case port::PeerProblem::shard_stopped:
      return "has a stopped shard; its log says why, and whether it is being rebuilt";
    case port::PeerProblem::version_too_old:
      return "cannot read the entries that the cluster writes; upgrade it";
    case port::PeerProblem::receiving_snapshot:
      return "was too far behind for the log and is receiving a snapshot; it then catches up by itself";
    case port::PeerProblem::not_applying:
      return "is reachable but has stopped applying entries; check its log, its disk and its link. If it was "
             "started from an old copy of its directory, replace it";
  }
  return {};
}

// The texts for a disk that is slow or low on space. Neither condition is a `PeerProblem`, but the texts are
// worded like those of `explain`.

inline constexpr std::string_view slow_disk_text =
    "has a slow disk, on which a write takes 100 ms or more; check the disk. Peers with much faster disks "
    "lead in its place";
inline constexpr std::string_view low_disk_text =
    "has recently refused a request for lack of disk space; free space there or raise max_disk_bytes "
    "(--max-disk). Peers with much more space lead in its place";

}  // namespace peerq::node
