#pragma once
// A cluster of nodes in this process, over the transport that PEERQ_TEST_WAY names: `inproc` (the default),
// `shm`, `tcp` or `tls`. Each node has its own directory, threads and connections. Tests tagged [cluster] run
// over each transport.

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/client.hpp"
#include "peerq/node.hpp"
#include "support/certificates.hpp"
#include "support/eventually.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {

class Clustered {
 public:
  /// `founders`: how many of them begin the cluster; 0 = all. The others join it once they were added.
  /// `way`: for a test of one way alone.
  explicit Clustered(std::size_t peers = 3, std::size_t founders = 0, std::string_view way = {});

  /// For the peers that are opened from now on.
  void set_election_timeout(std::chrono::milliseconds timeout) noexcept { election_timeout_ = timeout; }
  /// Of a peer; may be changed before it is opened.
  NodeOptions options(std::size_t peer) const;
  /// A client may do everything from now on, at each peer that runs.
  void admit_client();
  /// Such a client, which is given the addresses of these peers.
  Result<Client> connect(const std::vector<std::size_t>& peers) const;

  /// Opens the founders all at once, as new ones wait for each other.
  void open();
  /// As `Node::open`.
  Result<void> open(std::size_t peer) { return open(peer, options(peer)); }
  Result<void> open(std::size_t peer, const NodeOptions& options);
  void close(std::size_t peer);
  /// As if its process had ended: nothing is handed over.
  void abandon(std::size_t peer) { nodes_[peer].reset(); }
  Node& node(std::size_t peer) { return *nodes_[peer]; }
  bool runs(std::size_t peer) const { return nodes_[peer].has_value(); }

  /// The active leader, as all running peers see it.
  std::size_t leader();
  /// One that does not.
  std::size_t follower() { return (leader() + 1) % nodes_.size(); }

  /// Under which id `asked` has a peer; 0: it has none at that address.
  std::uint64_t id_at(std::size_t asked, std::size_t peer);

  const std::string& address(std::size_t peer) const { return addresses_[peer]; }
  std::string directory_of(std::size_t peer) const { return directory_.inside(std::to_string(peer)); }
  const TemporaryDirectory& directory() const noexcept { return directory_; }
  const Authority& authority() const noexcept { return authority_; }

 private:
  CertificateFiles certificate_of(std::size_t peer) const;

  const std::string way_;
  TemporaryDirectory directory_;
  Authority authority_{directory_.path(), "authority"};
  /// What `inproc` shares.
  std::vector<std::shared_ptr<port::Transport>> inside_;
  std::vector<std::string> addresses_;
  std::size_t founders_;
  std::chrono::milliseconds election_timeout_ = ClusterOptions().election_timeout;
  mutable std::mutex mutex_;
  mutable std::map<std::uint64_t, CertificateFiles> certificates_;
  std::string key_file_;
  std::string user_key_file_;
  std::string user_key_;
  std::vector<std::optional<Node>> nodes_;
};

/// A cluster whose founders are open and have a leader.
struct OpenedCluster : Clustered {
  explicit OpenedCluster(std::size_t peers = 3, std::size_t founders = 0, std::string_view way = {})
      : Clustered(peers, founders, way) {
    open();
  }
};

/// The body of the next message, which must be new and is deleted; or what came instead.
std::string next_body(const Queue& queue, std::chrono::milliseconds wait = wait_limit);

}  // namespace peerq::test
