#pragma once
// The golden files of the second release, which add spread queues, access keys, the journal, a backup and an
// export. The first release lacks the API for them, so build_release.sh leaves these two files out there.

#include <string>
#include <vector>

namespace compatibility {

/// Runs `write-second node|cluster` or `read-second node|cluster|backup|export` in the current directory.
/// Returns false for other words, and throws on failure.
bool run_second_release(const std::vector<std::string>& words);

}  // namespace compatibility
