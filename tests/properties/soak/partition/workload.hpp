#pragma once
// What the clients do. Each is a process of this program that logs in as an ordinary user and records its
// calls in `<name>.history`.

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <vector>

#include "harness/partition/waiting.hpp"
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

struct Load {
  /// A *pipelined* load sends at a fixed rate, whatever the answers. In a *blocking* load each sender waits
  /// for its answer, so that its rate shows any delay, and each client has a group in every part.
  bool blocks = false;
  /// The time between two sends of a stream.
  Duration pause{10};

  std::span<const SteadyQueue> queues() const;
};

/// The sends of one client to one queue, and in a FIFO queue to one group. Gaps and rates are measured for
/// each.
struct Stream {
  /// In the bodies; unique in a trial.
  std::uint32_t producer = 0;
  const SteadyQueue* queue = nullptr;
  /// Empty in a standard queue.
  std::string group = {};

  /// The part that stores the group, if the queue has this many.
  std::size_t part_among(std::size_t parts) const;
};

struct ClientPlan {
  /// From 1, and unique in a trial.
  std::uint32_t number = 0;
  Load load = {};
  std::vector<std::string> addresses = {};
  /// The number of parts of the blocking load's spread queues.
  std::size_t parts = 0;
  /// Sends time out after 2 s, and every fifth after 250 ms.
  bool impatient = false;
  /// The client sends one message for each stream, and exits.
  bool sends_once = false;
  /// If not 0, the client sends this many messages to the bulk queue, one at a time, and exits. Without
  /// either option it sends its streams, and consumes from all groups, until SIGTERM.
  std::size_t bulk_count = 0;
  std::size_t bulk_bytes = 0;

  std::string name() const { return "client" + std::to_string(number); }
  std::vector<Stream> streams() const;
  /// The command line that leads to `run_client`.
  std::vector<std::string> command() const;
};

/// For each spread queue, the shard of each part.
using QueueShards = std::map<std::string, std::vector<std::uint32_t>>;

/// The main function of a client process, which runs in the trial's directory.
int run_client(int count, char** arguments);

/// Creates the user, its key file and the queues.
QueueShards prepare_workload(QueueService& owner, const std::string& directory, const Load& load);
/// When the stream's latest acknowledged send was made; 0 if there is none.
std::int64_t last_acknowledged_us(const std::string& directory, const Stream& stream);
/// Receives and deletes all that is left, and records that in `drain.history`.
void drain_queues(QueueService& owner, const std::string& directory, const Load& load);

}  // namespace peerq::partition
