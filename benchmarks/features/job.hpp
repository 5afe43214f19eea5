#pragma once
// A job of the features suite, and the interfaces that can run it.

#include <array>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

#include "peerq/users.hpp"

namespace peerq::bench::features {

/// ../programs/python_features.py makes the same calls for each of them.
enum class Feature : std::uint8_t {
  send,
  consume,      ///< Receives and deletes.
  fifo,         ///< Sends to 200 groups, then receives and deletes.
  topic,        ///< Publishes with 200 subjects. One subscriber gets all of them, and another half.
  unique,       ///< Sends to a `keep_last` queue. A third of the messages repeat a key.
  transaction,  ///< Receives a batch; one transaction deletes its messages and sends them again.
  request,      ///< Sends, receives and answers one request at a time, and reads its outcome.
  list,         ///< Reads pages with bodies.
};
inline constexpr std::array feature_names{"send",   "consume",     "fifo",    "topic",
                                          "unique", "transaction", "request", "list"};

struct Job {
  Feature feature;
  /// Has the directory `data`, and `bodies` and `labels` as files with one on each line.
  std::filesystem::path folder;
  /// The queue or topic.
  std::string target;
  /// Those of the listed messages.
  std::string status;
  AccessKey key;
  std::vector<std::string> bodies;
  /// The group, subject or unique key of each message.
  std::vector<std::string> labels;
  /// How many of the messages to use, and how many in one call.
  std::size_t count = 0;
  std::size_t batch = 0;

  std::string directory() const { return folder / "data"; }
};

struct Cost {
  double seconds = 0;
  double cpu_seconds = 0;
};

// Each opens the directory as its only process, and closes it. **Errors** all throw if a call fails.

Cost run_with_node(const Job& job);
/// Also counts the open and the close, as `run_with_tool` has to.
Cost run_with_new_node(const Job& job);
Cost run_with_client(const Job& job);
Cost run_with_c(const Job& job);
Cost run_with_python(const Job& job);
Cost run_with_tool(const Job& job);
/// The processor time is that of the server alone.
Cost run_with_sqs(const Job& job);

}  // namespace peerq::bench::features
