#pragma once
// The layout of the demo's directory, which is all that the supervisor and its children share.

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
  /// Deliveries that reached a handler, with their receive counts.
  std::filesystem::path received() const { return root / "received.journal"; }
  /// Processed records, with their digests.
  std::filesystem::path processed() const { return root / "processed.journal"; }
  /// Records that were taken from the dead-letter queue.
  std::filesystem::path dead_lettered() const { return root / "dead_lettered.journal"; }
  /// Server scenario: the server's addresses and the consumer's key.
  std::string shm_address() const { return "shm://" + (root / "socket").string(); }
  std::filesystem::path tcp_address() const { return root / "address"; }
  std::filesystem::path key() const { return root / "consumer.key"; }
  /// Server scenario: exists once the first server listens.
  std::filesystem::path server_started() const { return root / "server_started"; }
  /// Cluster scenario: the peers' addresses, shared key and data directories, and the longest gap between
  /// acknowledgements in milliseconds.
  std::filesystem::path peers() const { return root / "peers"; }
  std::filesystem::path cluster_key() const { return root / "cluster.key"; }
  std::filesystem::path queues_of(std::size_t peer) const { return root / fmt::format("peer{}.peerq", peer); }
  std::filesystem::path longest_gap() const { return root / "longest_gap"; }
  /// Cluster scenario: exists once the peer knows the clients' user.
  std::filesystem::path peer_ready(std::size_t peer) const {
    return root / fmt::format("peer{}.ready", peer);
  }
  /// Cluster scenario: exists until the supervisor has made all its changes to the cluster.
  std::filesystem::path changes_pending() const { return root / "changes_pending"; }
  /// The data directory of peerq.
  std::filesystem::path queues() const { return root / "queues.peerq"; }
};

/// Creates the directory, and removes it on destruction unless `keep` is set.
class OwnedWorkspace {
 public:
  /// `directory` must be absent or empty. An empty name creates a temporary directory. Throws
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
