#pragma once
// Compares the room on two peers' disks, for the choice of a leader (docs/internals/replication.md, degraded
// disks).

#include <algorithm>

#include "peerq/port/peer_network.hpp"

namespace peerq::node {

/// A leader leaves for a disk that is this many times as fast, or has this many times the room. Disks that
/// are alike never differ so much for long.
inline constexpr int disk_advantage_min = 4;
/// With this much room, a disk takes a message of any size.
inline constexpr int ample_room_mib = 16;
/// With less room than this, a leader leaves before it has to refuse a send.
inline constexpr int scarce_room_mib = 4;

inline bool has_much_more_room(const port::DiskReport& one, const port::DiskReport& other) {
  return one.room_mib >= disk_advantage_min * std::max<int>(other.room_mib, 1);
}

/// A follower refuses nothing, so only its room tells that it would as a leader.
inline bool is_short_of_room(const port::DiskReport& disk, const port::DiskReport& leaders) {
  return disk.is_low || (disk.room_mib < ample_room_mib && has_much_more_room(leaders, disk));
}

/// Whether a leader should leave for the other disk although it has refused nothing. The other has so much
/// room that the former leader then `is_short_of_room` until its own is ample.
inline bool is_running_out_of_room(const port::DiskReport& leaders, const port::DiskReport& other) {
  return leaders.room_mib < scarce_room_mib && other.room_mib >= disk_advantage_min * ample_room_mib;
}

}  // namespace peerq::node
