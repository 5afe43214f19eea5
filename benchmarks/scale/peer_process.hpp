#pragma once
// One peer of the scale suite in a process of its own, and the resources that it uses.

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "benchmarks/scale/meter.hpp"
#include "benchmarks/support/child.hpp"

namespace peerq::bench::scale {

struct PeerSettings {
  /// Whether log and network bytes are counted, which costs a system call per write.
  bool is_metered = false;
  /// The speed of the disk that all logs of a peer share; 0 = not throttled. Needs `is_metered`.
  std::uint64_t log_bytes_per_second = 0;
  std::uint64_t max_disk_bytes = 0;
};

/// Totals since the process started.
struct PeerUsage {
  double cpu_seconds = 0;
  double log_bytes = 0;
  double network_bytes = 0;
};

/// Destroying it kills the process with SIGKILL. **Errors** the members throw CannotMeasure.
class PeerProcess {
 public:
  /// `members` are the initial members; a peer that is not among them waits to be added.
  PeerProcess(std::filesystem::path directory, const std::string& address,
              const std::vector<std::string>& members, const PeerSettings& settings);

  const std::filesystem::path& directory() const noexcept { return directory_; }
  PeerUsage usage() const;
  /// A number from /proc/PID/status, such as "Threads", or "VmRSS" in KiB.
  double status(const std::string& field) const;
  /// The bytes that the process has caused to be written to storage. Files in memory do not count.
  double written_bytes() const;

 private:
  double proc_field(const char* name, const std::string& field) const;

  std::filesystem::path directory_;
  std::shared_ptr<Meter> meter_;
  ProgramBeside program_;
};

/// The main function of that process: DIRECTORY MAX_DISK_BYTES ADDRESS MEMBER... It does not return.
int run_scale_peer(const std::vector<std::string>& arguments);

}  // namespace peerq::bench::scale
