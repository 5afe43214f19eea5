#pragma once
// The work done for each record: hashing the file that it names.

#include <string>

#include "journal.hpp"

namespace demo {

/// Returns the 128-bit BLAKE2b digest of the file, or of the line if it names no readable file. Thread-safe.
Digested digest_record(RecordNumber number, const std::string& line);

}  // namespace demo
