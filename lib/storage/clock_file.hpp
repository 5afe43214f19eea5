#pragma once
// The CLOCK file of a data directory, which holds the clock records of the root and of all spread shards.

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
