#pragma once
// What the clients do. Each is a process of this program that logs in as an ordinary user and records its
// calls in `<name>.history`.

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "peerq/queue_service.hpp"

namespace peerq::partition {

inline constexpr const char* fifo_queue = "fifo";
/// Has the large messages. It is consumed only by `drain_queues`.
inline constexpr const char* bulk_queue = "bulk";

struct ClientPlan {
  /// From 1, and unique in a trial.
  std::uint32_t producer = 0;
  std::vector<std::string> addresses = {};
  /// Sends time out after 2 s, and every fifth after 250 ms.
  bool impatient = false;
  /// If not 0, the client sends this many messages to the bulk queue, one at a time, and exits. Otherwise it
  /// pipelines sends to its group of the FIFO queue, and consumes from all groups, until SIGTERM.
  std::size_t bulk_count = 0;
  std::size_t bulk_bytes = 0;

  std::string name() const { return "client" + std::to_string(producer); }
  /// The command line that leads to `run_client`.
  std::vector<std::string> command() const;
};

/// The main function of a client process, which runs in the trial's directory.
int run_client(int count, char** arguments);

/// Creates the user, its key file and the queues.
void prepare_workload(QueueService& owner, const std::string& directory);
/// When the client made its latest acknowledged send to the FIFO queue; 0 if there is none.
std::int64_t last_acknowledged_us(const std::string& directory, const ClientPlan& client);
/// Receives and deletes all that is left, and records that in `drain.history`.
void drain_queues(QueueService& owner, const std::string& directory);

}  // namespace peerq::partition
