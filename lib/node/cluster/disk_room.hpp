#pragma once
// Compares the free space on two peers' disks, for the choice of a leader (docs/contributing/replication.md,
// degraded disks).

#include <algorithm>

#include "peerq/port/peer_network.hpp"

namespace peerq::node {

/// A disk counts as much better than the leader's if it is this many times as fast, or has this many times
/// the free space. Similar disks never differ so much for long, so they cause no leadership transfers.
inline constexpr int disk_advantage_min = 4;
/// A disk with this much free space can take a message of any size.
inline constexpr int ample_room_mib = 16;
/// If a leader has less free space than this, it transfers leadership before it has to refuse a send.
inline constexpr int scarce_room_mib = 4;

inline bool has_much_more_room(const port::DiskReport& one, const port::DiskReport& other) {
  return one.room_mib >= disk_advantage_min * std::max<int>(other.room_mib, 1);
}

/// Whether `disk` has too little free space for its peer to become the leader. `leaders` is the current
/// leader's disk. `is_low` alone is not enough for this test: that flag is set when a peer refuses a send for
/// lack of space, which only a leader does. The function therefore also compares the free space of the two
/// disks.
inline bool is_short_of_room(const port::DiskReport& disk, const port::DiskReport& leaders) {
  return disk.is_low || (disk.room_mib < ample_room_mib && has_much_more_room(leaders, disk));
}

/// Whether the leader's disk (`leaders`) is so nearly full that the leader should transfer leadership to the
/// peer with the disk `other`, before it has to refuse a send.
///
/// `other` must have far more free space, so that leadership does not move straight back. After the transfer,
/// the new leader considers the former leader's disk too full (`is_short_of_room`) until that disk has
/// `ample_room_mib` free again.
inline bool is_running_out_of_room(const port::DiskReport& leaders, const port::DiskReport& other) {
  return leaders.room_mib < scarce_room_mib && other.room_mib >= disk_advantage_min * ample_room_mib;
}

}  // namespace peerq::node
