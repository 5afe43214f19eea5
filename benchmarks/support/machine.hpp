#pragma once
// Information about the machine and this process.

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <string>

namespace peerq::bench {

/// Processor, memory, disk of `data`, system, compiler, libraries, in one line.
std::string machine_facts(const std::filesystem::path& data);

/// A number of /proc/self/status, e.g. "RssAnon" in KiB or "Threads". **Errors** throws CannotMeasure.
std::uint64_t process_status(const std::string& field);

/// The bytes that this process has caused to be written to storage. **Errors** throws CannotMeasure.
std::uint64_t bytes_written();

/// What all processes together have used since boot.
struct MachineUse {
  double cpu_seconds = 0;
  double written_bytes = 0;
};
MachineUse machine_use();

/// The sum of the sizes of the files below a folder, and of the blocks that they take.
struct FolderSize {
  std::uint64_t bytes = 0;
  std::uint64_t allocated = 0;
};
FolderSize folder_size(const std::filesystem::path& folder);

/// Whether the folder is on a file system that lives in memory, where syncing costs nothing.
bool in_memory(const std::filesystem::path& folder);

}  // namespace peerq::bench
