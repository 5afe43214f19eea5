#pragma once
// What the scale suite shares with programs/meter.cpp, the library that it preloads into its peers.

#include <atomic>
#include <cstdint>

namespace peerq::bench::scale {

/// The contents of the file that the benchmark and one peer both map.
struct Meter {
  /// The limit on `log_bytes`, set before the peer starts; 0 = none.
  std::uint64_t log_bytes_per_second = 0;
  /// Written to the journals and LMDB logs of the root and all replicas, including padding.
  std::atomic<std::uint64_t> log_bytes{0};
  /// Sent over sockets.
  std::atomic<std::uint64_t> network_bytes{0};
};

/// The environment variable with the path of that file.
inline constexpr const char* meter_variable = "PEERQ_BENCH_METER";

}  // namespace peerq::bench::scale
