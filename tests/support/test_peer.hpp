#pragma once
// One peer of a cluster as others meet it: its server and its ways to them. What it does with what it hears
// is left to the test. Several may use one node.

#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "peerq/node.hpp"
#include "remote/peer/peer_links.hpp"
#include "remote/server/server.hpp"

namespace peerq::test {

/// Writes down what others say. **Thread** any.
class HeardWords final : public port::PeerListener {
 public:
  struct Frame {
    PeerId from;
    std::vector<port::PeerEnvelope> words;
  };

  void on_messages(PeerId from, std::vector<port::PeerEnvelope>&& words) override {
    const std::lock_guard lock(mutex_);
    frames_.push_back({from, std::move(words)});
  }

  std::vector<Frame> frames() const {
    const std::lock_guard lock(mutex_);
    return frames_;
  }
  /// The numbers that this peer has said (`TestPeer::say`), in their order.
  std::vector<std::uint64_t> numbers(PeerId from) const;

 private:
  mutable std::mutex mutex_;
  std::vector<Frame> frames_;
};

struct TestPeerOptions {
  PeerId id = {};
  /// Where it listens.
  std::string address = {};
  /// What it listens with, and what it dials with.
  std::vector<std::shared_ptr<port::Transport>> transports = {};
  ClusterId cluster = {{std::byte{7}}};
  std::shared_ptr<const port::LoginKey> key = nullptr;
  bool insecure = false;
  /// Empty: its own.
  std::shared_ptr<port::PeerListener> listener = nullptr;
  /// What its clients ask; empty: the node's.
  std::shared_ptr<node::Service> service = nullptr;
};

struct TestPeer {
  TestPeer(const Node& node, const TestPeerOptions& options);
  ~TestPeer();
  TestPeer(const TestPeer&) = delete;
  TestPeer& operator=(const TestPeer&) = delete;

  /// As the others know it.
  port::Server server_at(const std::string& host = "") const;
  void say(PeerId to, std::uint64_t number, std::size_t size = 8) const;
  bool reaches(PeerId to) const { return links->unsent_bytes(to).has_value(); }

  PeerId id;
  std::shared_ptr<HeardWords> heard = std::make_shared<HeardWords>();
  std::shared_ptr<remote::PeerAuthenticator> authenticator;
  std::shared_ptr<remote::PeerLinks> links;
  std::shared_ptr<remote::Server> server;
  std::string address;
};

}  // namespace peerq::test
