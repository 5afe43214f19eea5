#pragma once
// The PLACE file, by which a single node notices that its data directory is a copy (S58). Copies that went on
// with the same sequence numbers would issue the same message ids, and bridges would take them for repeats.
//
// The file consists of five little-endian numbers:
//
//   directory hash | machine hash | boot id hash | sequence floor | checksum
//
// The checksum is XXH3-64 of the first 32 bytes. The file is never synced: if it is missing or corrupt, the
// directory counts as a copy, which only skips numbers.

#include <cstdint>
#include <string>

#include "peerq/port/entropy.hpp"

namespace peerq::storage {

/// Hashes of what a copy of a data directory does not share with its original.
struct Place {
  /// The inode of the directory and the time of its creation.
  std::uint64_t directory = 0;
  /// The machine's id, serial number and hardware addresses.
  std::uint64_t machine = 0;
  /// 0 if it is not known. Containers of one boot are on one machine, whatever each of them sees of it.
  std::uint64_t boot = 0;

  friend bool operator==(const Place&, const Place&) = default;
};

/// `root` is put before the paths in /proc, /sys and /etc.
Place read_place(const std::string& directory, const std::string& root = "");

/// Records the place of a directory that has just been created, and so is no copy.
void record_first_place(const std::string& directory, const Place& here);

/// Returns the sequence number from which the directory's messages must be numbered. In a new place, that is
/// a random number far above `current`, the floor in use. The directory must be locked.
std::uint64_t sequence_floor_at(const std::string& directory, const Place& here, std::uint64_t current,
                                port::Entropy& entropy);

}  // namespace peerq::storage
