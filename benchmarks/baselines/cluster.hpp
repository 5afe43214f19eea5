#pragma once
// The baseline of the cluster suite: replication and nothing else. This process writes a batch to its disk
// and sends it to two others, which do the same; it continues once a majority has the batch. There are no
// terms, elections, checksums or queues.

#include <array>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "benchmarks/support/child.hpp"
#include "benchmarks/support/log_counters.hpp"
#include "benchmarks/support/statistics.hpp"

namespace peerq::bench {

/// Where each of them keeps batches: one value of LMDB each, or a plain file that grows.
inline constexpr const char* keeps_in_lmdb = "lmdb";
inline constexpr const char* keeps_in_file = "file";

class BareStore;

/// **Errors** all members throw CannotMeasure.
class BareCluster {
 public:
  /// New files below `folder`, and two processes.
  BareCluster(const std::filesystem::path& folder, const std::string& keeps_in);
  BareCluster(const BareCluster&) = delete;
  BareCluster& operator=(const BareCluster&) = delete;
  ~BareCluster();

  /// One after the other.
  Latencies append_singly(std::size_t values, std::size_t value_bytes);
  /// As many batches of as many bytes. Seconds.
  double append(const Commits& commits);

 private:
  struct Follower;

  void append_one(std::uint64_t bytes);
  void await_one(std::uint64_t batch);

  std::unique_ptr<BareStore> store_;
  std::array<std::unique_ptr<Follower>, 2> followers_;
  std::uint64_t batches_ = 0;
  std::vector<std::byte> bytes_;
};

/// The other processes: PORT FOLDER KEEPS_IN. The exit status.
int run_bare_follower(const std::vector<std::string>& arguments);

}  // namespace peerq::bench
