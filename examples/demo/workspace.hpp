#pragma once
// The demo's directory: what lies where in it. Supervisor and worker share nothing else.

#include <fmt/format.h>

#include <cstddef>
#include <filesystem>
#include <string>

namespace demo {

struct Workspace {
  std::filesystem::path root;

  /// The input: record n is line n, counted from 0.
  std::filesystem::path records() const { return root / "records.txt"; }
  /// Records whose send was acknowledged.
  std::filesystem::path acknowledged() const { return root / "acknowledged.journal"; }
  /// Deliveries that came to a handler, with their receive counts.
  std::filesystem::path received() const { return root / "received.journal"; }
  /// Records that a handler finished, with what it found.
  std::filesystem::path processed() const { return root / "processed.journal"; }
  /// Records that were taken from the dead-letter queue.
  std::filesystem::path dead_lettered() const { return root / "dead_lettered.journal"; }
  /// Of the second act: how the server is reached, and the key of its consumer.
  std::string shm_address() const { return "shm://" + (root / "socket").string(); }
  std::filesystem::path tcp_address() const { return root / "address"; }
  std::filesystem::path key() const { return root / "consumer.key"; }
  /// Of the third act: the addresses of all peers, the key that they share, the data directory of each, and
  /// the longest time without an acknowledgement, in milliseconds.
  std::filesystem::path peers() const { return root / "peers"; }
  std::filesystem::path cluster_key() const { return root / "cluster.key"; }
  std::filesystem::path queues_of(std::size_t peer) const { return root / fmt::format("peer{}.peerq", peer); }
  std::filesystem::path longest_gap() const { return root / "longest_gap"; }
  /// The data directory of peerq.
  std::filesystem::path queues() const { return root / "queues.peerq"; }
};

/// Makes the directory, and removes it at the end unless it is to be kept.
class OwnedWorkspace {
 public:
  /// `directory` must not exist or be empty; without a name a fresh temporary one is made. Throws
  /// std::system_error.
  OwnedWorkspace(const std::string& directory, bool keep);
  ~OwnedWorkspace();
  OwnedWorkspace(const OwnedWorkspace&) = delete;
  OwnedWorkspace& operator=(const OwnedWorkspace&) = delete;

  const Workspace& workspace() const noexcept { return workspace_; }

 private:
  Workspace workspace_;
  bool keep_;
};

}  // namespace demo
