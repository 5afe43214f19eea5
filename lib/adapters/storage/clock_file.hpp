#pragma once
// The CLOCK file of a data directory, which holds the clock records of the root and of all spread shards.
//
// A shard's record has 64 bytes and lies at 64 times its id. It consists of eight little-endian numbers:
//
//   machine id hash | boot id hash | uptime | lease time | plausible wall time | wall clock | term | checksum
//
// Uptime and lease time are in microseconds, and the two wall times in milliseconds. The uptime excludes the
// offset of a time namespace. The checksum is XXH3-64 of the first 56 bytes, seeded with the shard's id.
//
// A shard overwrites its record when it starts and when the wall clock jumps, unless it has other voters.
// Slot 0 records the last `confirm_clock`, and the memory shard's slot the time that the root accepts.
// A missing or corrupt record is ignored.

#include <memory>
#include <string>

#include "peerq/port/clock_records.hpp"

namespace peerq::storage {

/// Identifies the running system. `root` is put before the paths in /proc and /etc.
port::Boot read_boot(const std::string& root = "");

/// Reads the file. The directory must be locked.
std::shared_ptr<port::ClockRecords> open_clock_file(const std::string& directory, port::Boot boot);

/// Gives the file its first block, so that records can be written after the disk has filled up.
Result<void> create_clock_file(const std::string& directory);

}  // namespace peerq::storage
