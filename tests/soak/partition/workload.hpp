#pragma once
// What the clients do. Each is a process of this program that logs in as an ordinary user and records its
// calls in `<name>.history`.

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "peerq/queue_service.hpp"

namespace peerq::partition {

/// A queue that every steady client sends to and consumes from.
struct SteadyQueue {
  const char* name;
  QueueType type;
  QueuePlacement placement;
  std::uint32_t partitions;
  /// Consumers reject some messages of a queue that has one.
  const char* dead_letter_queue = "";
};

/// A spread queue with one part.
inline constexpr const char* dead_queue = "dead";
inline constexpr std::array<SteadyQueue, 4> steady_queues{{
    {"fifo", QueueType::fifo, QueuePlacement::shared, 1},
    {"fifo_one_part", QueueType::fifo, QueuePlacement::spread, 1},
    {"fifo_parts", QueueType::fifo, QueuePlacement::spread, 4},
    {"standard_parts", QueueType::standard, QueuePlacement::spread, 3, dead_queue},
}};
/// Has the large messages. It is consumed only by `drain_queues`.
inline constexpr const char* bulk_queue = "bulk";

struct ClientPlan {
  /// From 1, and unique in a trial.
  std::uint32_t producer = 0;
  std::vector<std::string> addresses = {};
  /// Sends time out after 2 s, and every fifth after 250 ms.
  bool impatient = false;
  /// If not 0, the client sends this many messages to the bulk queue, one at a time, and exits. Otherwise it
  /// pipelines sends to its group of each steady queue, and consumes from all groups, until SIGTERM.
  std::size_t bulk_count = 0;
  std::size_t bulk_bytes = 0;

  std::string name() const { return "client" + std::to_string(producer); }
  /// The producer in the bodies for this steady queue. Each has its own, so that gaps are measured by queue.
  std::uint32_t producer_for(std::size_t queue) const {
    return producer + 100 * static_cast<std::uint32_t>(queue);
  }
  /// The command line that leads to `run_client`.
  std::vector<std::string> command() const;
};

/// The main function of a client process, which runs in the trial's directory.
int run_client(int count, char** arguments);

/// Creates the user, its key file and the queues.
void prepare_workload(QueueService& owner, const std::string& directory);
/// When the client made its latest acknowledged send to this steady queue; 0 if there is none.
std::int64_t last_acknowledged_us(const std::string& directory, const ClientPlan& client, std::size_t queue);
/// Receives and deletes all that is left, and records that in `drain.history`.
void drain_queues(QueueService& owner, const std::string& directory);

}  // namespace peerq::partition
