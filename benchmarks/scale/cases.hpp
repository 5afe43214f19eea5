#pragma once
// The cases of the scale suite.

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <string>
#include <utility>
#include <vector>

#include "benchmarks/scale/peer_process.hpp"
#include "benchmarks/support/session.hpp"

namespace peerq::bench::scale {

/// Runs all cases, even if some fail. **Errors** throws CannotMeasure afterwards if one has failed.
void run_scale_suite(Session& session);

// throttled_cases.cpp
void run_queues(Session& session);
void run_shared_control(Session& session);
void run_one_standard_queue(Session& session);
void run_one_fifo_queue(Session& session);
void run_growth(Session& session);
void run_spread_later(Session& session);
// cost_cases.cpp
void run_cores(Session& session);
void run_no_regression(Session& session);
void run_real_cost(Session& session);
// size_case.cpp
void run_size(Session& session);
// space_cases.cpp
void run_capacity(Session& session);
void run_node_shrinking(Session& session);
void run_cluster_shrinking(Session& session);
// latency_cases.cpp
void run_receive(Session& session);
void run_busy_failure(Session& session);
void run_idle_failure(Session& session);

using Extras = std::vector<std::pair<std::string, double>>;

/// A case whose value should be at least `target` times its floor.
inline Case scale_case(std::string name, std::string unit, std::string floor, double target = 1) {
  return {"scale", std::move(name), std::move(unit), std::move(floor), target};
}

/// Reports a single measurement. With `Kind::latency`, the floor is an upper limit.
inline void report_once(Session& session, const Case& of, Kind kind, double value, double floor,
                        Extras extras = {}) {
  Rounds rounds(kind);
  rounds.add(value, floor);
  session.report(of, rounds, std::move(extras));
}

inline std::chrono::milliseconds scaled_seconds(const Session& session, std::size_t quick, std::size_t full) {
  return std::chrono::seconds(session.settings().scaled(quick, full));
}

/// What each peer has used per second since `before` was taken, `seconds` ago.
inline std::vector<PeerUsage> usage_rates(const std::vector<PeerUsage>& before, std::vector<PeerUsage> now,
                                          double seconds) {
  for (std::size_t peer = 0; peer < now.size(); ++peer) {
    for (const auto field : {&PeerUsage::cpu_seconds, &PeerUsage::log_bytes, &PeerUsage::network_bytes})
      now[peer].*field = (now[peer].*field - before.at(peer).*field) / seconds;
  }
  return now;
}

inline double busiest(const std::vector<PeerUsage>& peers, double PeerUsage::* field) {
  return std::ranges::max(peers, {}, field).*field;
}

inline double total(const std::vector<PeerUsage>& peers, double PeerUsage::* field) {
  double sum = 0;
  for (const PeerUsage& peer : peers) sum += peer.*field;
  return sum;
}

}  // namespace peerq::bench::scale
