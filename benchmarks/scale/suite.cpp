// The scale suite: how speed, cost and capacity change with the number of peers, and what a cluster returns
// when its load falls.

#include <fmt/format.h>

#include <exception>

#include "benchmarks/scale/cases.hpp"

namespace peerq::bench::scale {

void run_scale_suite(Session& session) {
  struct Entry {
    const char* name;
    void (*run)(Session&);
  };
  // The latency cases come first. After the large cases have freed their memory, a virtual machine may
  // return it to its host, which stalls every sync for about 100 ms at a time.
  constexpr Entry entries[] = {{"receive", run_receive},
                               {"failure/busy", run_busy_failure},
                               {"failure/idle", run_idle_failure},
                               {"queues/spread", run_queues},
                               {"queues/shared", run_shared_control},
                               {"one-queue/standard", run_one_standard_queue},
                               {"one-queue/fifo", run_one_fifo_queue},
                               {"growth", run_growth},
                               {"spread-later", run_spread_later},
                               {"cores", run_cores},
                               {"no-regression", run_no_regression},
                               {"real-cost", run_real_cost},
                               {"capacity", run_capacity},
                               {"size", run_size},
                               {"shrinking/node", run_node_shrinking},
                               {"shrinking/cluster", run_cluster_shrinking}};
  std::size_t failures = 0;
  for (const Entry& entry : entries) {
    try {
      if (session.begins(entry.name)) entry.run(session);
    } catch (const std::exception& error) {
      fmt::print(stderr, "bench: {} failed: {}\n", entry.name, error.what());
      ++failures;
    }
  }
  session.finish_suite();
  if (failures != 0) throw CannotMeasure(fmt::format("{} of the scale cases failed", failures));
}

}  // namespace peerq::bench::scale
